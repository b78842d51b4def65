// The ICE transport of one Jingle session (XEP-0176): candidates in both directions, and restarts.
//
// A restart follows Conversations. The offer is a `transport-info` with new credentials and no candidate. The answer is the first
// one with new credentials that follows the offer's result.

import { xml } from '../vendor/xmpp.js';
import { readCandidates, readTransport, writeCandidate, writeTransport } from './contents.js';
import { findRelays } from './relays.js';

/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Content } from './contents.js' */
/** @import { Link } from './session.js' */

const RESTART_INTERVAL_MS = 8000;
/** Both sides usually notice a failure, and the initiator's restart is enough. */
const RESPONDER_DELAY_MS = 4000;
const RELAYS_RETRY_MS = 500;
const EARLY_MAX = 200;
const RETIRED_MAX = 100;

export class Transport {
    /** Whether the server has named no TURN server that the platform accepts. */
    lacksRelay = false;
    /** This side's restart, until it is answered. @type {{isAcknowledged: boolean} | undefined} */
    restart;

    #link;
    #hasConnected = false;
    #isUp = false;
    #generation = 0;
    /** Contents with candidates that have come before their description. @type {Element[]} */
    #early = [];
    /** The other side's user names (ufrag) that are obsolete. @type {string[]} */
    #retired = [];
    /** Those that the connection has accepted. @type {RTCIceServer[]} */
    #iceServers = [];
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    #timer;

    /** @param {Link} link */
    constructor(link) {
        this.#link = link;
        link.connection.onicecandidate = ({ candidate }) =>
            candidate?.candidate && this.#send(candidate);
        link.connection.onconnectionstatechange = () => this.#followState();
    }

    get isConnected() {
        return this.#link.connection.connectionState === 'connected';
    }

    /** Waits until the server can be asked. After a failover, it names other relays. */
    async loadRelays() {
        while (!this.#link.isClosed() && !(await this.#tryRelays()))
            await new Promise((resolve) => setTimeout(resolve, RELAYS_RETRY_MS));
    }

    /** Some apps send their credentials or their fingerprint only ahead of the description. @param {Content} content */
    complete(content) {
        const early = this.#early.filter(({ attrs }) => attrs.name === content.name);
        return {
            ...content,
            transport: Object.assign({}, ...early.map(readTransport), content.transport),
        };
    }

    /** Adds the candidates that came with a description, or before it. @param {Element[]} contents */
    async start(contents) {
        for (const element of [...this.#early.splice(0), ...contents])
            await this.#addCandidates(element);
        this.#watch(RESTART_INTERVAL_MS);
    }

    /** Handles a `transport-info`, and returns the condition of a refusal. @param {Element[]} contents */
    async receive(contents) {
        const { negotiation } = this.#link;
        const [first] = negotiation.remote;
        const element = contents.find(({ attrs }) => attrs.name === first?.name);
        const transport = element && readTransport(element);
        const isNew =
            transport?.ufrag &&
            transport.ufrag !== first.transport.ufrag &&
            !this.#retired.includes(transport.ufrag);

        if (element && isNew && negotiation.isBundled) {
            const isAnswer = this.restart && readCandidates(element).length > 0;
            const isTaken = isAnswer ? this.restart?.isAcknowledged : await this.#link.makeWay();
            this.#retire(isTaken ? first.transport.ufrag : transport.ufrag);
            if (!isTaken) return isAnswer ? undefined : 'tie-break';

            negotiation.setCredentials(transport);
            this.restart = undefined;
            await (isAnswer ? negotiation.takeAnswer() : this.#answerRestart());
            this.#watch(RESTART_INTERVAL_MS);
        }
        for (const one of contents) await this.#addCandidates(one);
    }

    close() {
        clearTimeout(this.#timer);
    }

    async #tryRelays() {
        const iceServers = await findRelays(this.#link.session.connection);
        if (!iceServers || this.#link.isClosed()) return false;

        // A browser refuses the whole list for one entry that it cannot use.
        if (!this.#configure(iceServers)) {
            const accepted = [];
            for (const server of iceServers)
                if (this.#configure([...accepted, server])) accepted.push(server);
        }
        this.lacksRelay = !this.#iceServers.some(({ credential }) => credential);
        return true;
    }

    /**
     * Returns whether the platform accepts them. It resets whatever is left out, and React Native has no `getConfiguration`.
     * @param {RTCIceServer[]} iceServers
     */
    #configure(iceServers) {
        const { connection, configuration } = this.#link;
        try {
            // An app's subclass can have settings of its own.
            const current = connection.getConfiguration?.();
            connection.setConfiguration({ ...current, ...configuration, iceServers });
        } catch (error) {
            console.warn('The platform refuses a relay.', error);
            return false;
        }
        this.#iceServers = iceServers;
        return true;
    }

    #followState() {
        const { connection, session, report } = this.#link;
        if (this.isConnected) {
            this.#hasConnected = this.#isUp = true;
            return report({ type: 'connected' });
        }
        if (connection.connectionState === 'failed' && !this.#hasConnected && !this.#mayRestart())
            report({ type: 'failed' });
        // A transport that is added for Dino's video makes the whole connection `connecting`.
        if (!this.#isUp || connection.connectionState === 'connecting') return;

        this.#isUp = false;
        report({ type: 'interrupted' });
        // The connection to the server has often broken too.
        session.reconnect();
        if (!this.restart) this.#watch(0);
    }

    /** Dino, which does not bundle, ignores a restart. And without a relay, a second attempt finds nothing new. */
    #mayRestart() {
        return this.#link.negotiation.isBundled && (this.#hasConnected || !this.lacksRelay);
    }

    /** Restarts after this time unless it is connected, and then at intervals. @param {number} delayMs */
    #watch(delayMs) {
        clearTimeout(this.#timer);
        if (this.#link.isClosed()) return;
        const timer = setTimeout(
            async () => {
                const isNeeded = () =>
                    this.#timer === timer &&
                    (!this.isConnected || this.restart) &&
                    this.#mayRestart();
                if (isNeeded()) await this.loadRelays();
                this.#link.inTurn(async () => isNeeded() && this.#offerRestart());
            },
            delayMs + (this.#link.role === 'responder' ? RESPONDER_DELAY_MS : 0),
        );
        this.#timer = timer;
    }

    async #offerRestart() {
        const { negotiation, requests, inTurn } = this.#link;
        await negotiation.offer({ iceRestart: true });
        this.#generation++;
        const restart = { isAcknowledged: false };
        this.restart = restart;
        const [{ name, transport }] = negotiation.local;
        const content = xml('content', { creator: 'initiator', name }, writeTransport(transport));
        requests.send(
            () =>
                this.restart === restart ? requests.compose('transport-info', content) : undefined,
            (refusal) => {
                if (this.restart !== restart) return;
                restart.isAcknowledged = !refusal;
                this.#watch(RESTART_INTERVAL_MS);
                if (refusal) return inTurn(() => this.#link.withdraw(refusal));
            },
        );
    }

    async #answerRestart() {
        await this.#tryRelays();
        this.#generation++;
        await this.#link.negotiation.takeOffer();
    }

    /** @param {string | undefined} ufrag */
    #retire(ufrag) {
        if (ufrag) this.#retired = [...this.#retired, ufrag].slice(-RETIRED_MAX);
    }

    /** @param {Element} element */
    async #addCandidates(element) {
        const { negotiation, connection } = this.#link;
        const content = negotiation.find(element.attrs.name);
        if (!content) return void (this.#early = [...this.#early, element].slice(-EARLY_MAX));

        const { ufrag = content.transport.ufrag } = readTransport(element);
        if (ufrag !== content.transport.ufrag || this.#isBundledAway(content.name)) return;
        // One address that the browser cannot use must not end the call. Nothing waits for a name that it has to resolve.
        for (const candidate of readCandidates(element))
            connection.addIceCandidate({ candidate, sdpMid: content.name }).catch(() => {});
    }

    /** @param {string} name */
    #isBundledAway(name) {
        const { isBundled, remote } = this.#link.negotiation;
        return isBundled && remote.length > 0 && name !== remote[0].name;
    }

    /** Each has its own request, because older versions of Monal read only the first. @param {RTCIceCandidate} candidate */
    #send({ candidate, sdpMid, usernameFragment }) {
        const { negotiation, requests, creatorOf, configuration, report } = this.#link;
        const name = sdpMid ?? '';
        const own = () => negotiation.local.find((content) => content.name === name)?.transport;
        // React Native names the generation only in the line.
        const ufrag = usernameFragment ?? / ufrag (\S+)/.exec(candidate)?.[1] ?? own()?.ufrag;
        const element = writeCandidate(candidate, this.#generation);
        if (!element) return;

        if (configuration.iceTransportPolicy === 'relay') {
            // A platform that ignores the policy would also send packets from this address.
            if (element.attrs.type !== 'relay') return report({ type: 'failed' });
            // The related address is the user's public one, unless the platform has hidden it.
            Object.assign(element.attrs, { 'rel-addr': '0.0.0.0', 'rel-port': '0' });
        }
        requests.notify(() => {
            const transport = own();
            if (!transport || transport.ufrag !== ufrag || this.#isBundledAway(name))
                return undefined;
            const content = xml(
                'content',
                { creator: creatorOf(name), name },
                writeTransport(transport, [element]),
            );
            return requests.compose('transport-info', content);
        });
    }
}
