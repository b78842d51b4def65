// One Jingle session (XEP-0166, XEP-0167) with one device, on one RTCPeerConnection.

import { reasonIn } from '../src/messages/calls.js';
import { randomId } from '../src/platform.js';
import { bare } from '../src/protocol/address.js';
import * as ns from '../src/protocol/ns.js';
import { serial } from '../src/tasks.js';
import { xml } from '../vendor/xmpp.js';
import {
    hasBundle,
    isAudioOrVideo,
    otherRole,
    readContent,
    writeBundle,
    writeContent,
} from './contents.js';
import { Negotiation } from './negotiation.js';
import { Requests } from './requests.js';
import { Transport } from './transport.js';

/** @import { CallSession } from '../calls.js' */
/** @import { Session } from '../src/session.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Capture } from './capture.js' */
/** @import { Content, Role } from './contents.js' */

/**
 * @typedef {object} Setup
 * @property {Session} session
 * @property {RTCPeerConnection} connection
 * @property {RTCConfiguration} configuration What the library demands of the connection, apart from the relays.
 * @property {Capture} capture
 * @property {string} id
 * @property {string} device The other side's full address.
 * @property {Role} role
 * @property {boolean} isVideo
 * @property {(event: {type: 'initiated' | 'connected' | 'interrupted' | 'terminated' | 'failed'}) => void} report
 * @property {() => void} onChange The result of `describe` may have changed.
 *
 * @typedef {object} Shared
 * @property {Negotiation} negotiation
 * @property {Requests} requests
 * @property {() => boolean} isClosed
 * @property {(work: () => Promise<unknown>) => Promise<void>} inTurn
 * @property {() => Promise<boolean>} makeWay
 * @property {(refusal: string) => Promise<void>} withdraw
 * @property {(name: string) => string} creatorOf
 *
 * @typedef {Setup & Shared} Link What the session shares with its transport.
 */

const INFO = 'urn:xmpp:jingle:apps:rtp:info:1';
/** XEP-0166 §7.2 */
const ACTIONS =
    /^(content-(accept|add|modify|reject|remove)|(description|security)-info|session-(accept|info|initiate|terminate)|transport-(accept|info|reject|replace))$/;
const CONTENTS_MAX = 4;
const WAITING_MAX = 200;
const REJECTIONS_MAX = 20;
const ORDINARY_ENDS = [undefined, 'success', 'cancel', 'decline', 'busy', 'expired', 'gone'];

/** @param {Content} content @param {Role} role */
const sends = ({ senders }, role) => senders === 'both' || senders === role;

export class JingleSession {
    #setup;
    #negotiation;
    #requests;
    #transport;
    #serial = serial();
    #waiting = 0;
    #rejections = 0;
    #isClosed = false;
    /** This side's `content-add`, until it is accepted or rejected. @type {{name: string, isAcknowledged: boolean} | undefined} */
    #addition;
    /** By content, unless it is the initiator. @type {Map<string, string>} */
    #creators = new Map();
    /** The contents that each side has declared as muted. */
    #muted = { own: new Set(), other: new Set() };
    /** By content, the latest `mute` or `unmute`. An earlier one must not be repeated after it. @type {Map<string, Element>} */
    #notices = new Map();

    /** @param {Setup} setup */
    constructor(setup) {
        this.#setup = setup;
        this.id = setup.id;
        this.device = setup.device;
        this.#negotiation = new Negotiation(setup.connection, setup.role);
        this.#requests = new Requests(setup.session, setup.id, setup.device, () =>
            setup.report({ type: 'terminated' }),
        );
        this.#transport = new Transport({
            ...setup,
            negotiation: this.#negotiation,
            requests: this.#requests,
            isClosed: () => this.#isClosed,
            inTurn: (work) => this.#inTurn(work),
            makeWay: () => this.#makeWay(),
            withdraw: (refusal) => this.#withdraw(refusal),
            creatorOf: (name) => this.#creatorOf(name),
        });
        this.#inTurn(() => this.#transport.loadRelays());
        if (setup.role === 'initiator') this.#inTurn(() => this.#initiate());
    }

    get lacksRelay() {
        return this.#transport.lacksRelay;
    }

    /** @returns {CallSession} */
    describe() {
        const received = this.#negotiation.remote.filter((content) =>
            sends(content, otherRole(this.#setup.role)),
        );
        const audio = received.find(({ media }) => media === 'audio');
        const video = received
            .filter(({ media, name }) => media === 'video' && !this.#muted.other.has(name))
            .at(-1);
        return {
            address: bare(this.device),
            audio: this.#transceiver(audio)?.receiver.track,
            video: this.#transceiver(video)?.receiver.track,
            isMuted: this.#muted.other.has(audio?.name),
        };
    }

    /** Sends the tracks that the capture has now. */
    update() {
        this.#inTurn(async () => {});
    }

    /** @param {Element} jingle @param {(refusal?: string) => void} reply */
    receive(jingle, reply) {
        if (jingle.attrs.action === 'session-terminate') {
            reply();
            return this.#setup.report({
                type: ORDINARY_ENDS.includes(reasonIn(jingle)) ? 'terminated' : 'failed',
            });
        }
        if (this.#waiting >= WAITING_MAX) return reply('resource-constraint');

        let hasReplied = false;
        /** @param {string} [refusal] */
        const replyOnce = (refusal) => {
            if (!hasReplied) reply(refusal);
            hasReplied = true;
        };
        this.#inTurn(async () => replyOnce(await this.#handle(jingle, replyOnce))).finally(() =>
            replyOnce(),
        );
    }

    /** The request that tells the other side of the end. @param {string} reason */
    termination(reason) {
        const jingle = this.#requests.compose('session-terminate', xml('reason', {}, xml(reason)));
        return xml('iq', { type: 'set', to: this.device, id: randomId() }, jingle);
    }

    close() {
        this.#isClosed = true;
        this.#requests.close();
        this.#transport.close();
        this.#setup.connection.close();
    }

    /** The connection takes one change at a time, and any failure ends the call. @param {() => Promise<unknown>} work */
    #inTurn(work) {
        this.#waiting++;
        return this.#serial(async () => {
            this.#waiting--;
            try {
                if (!this.#isClosed) await work();
                if (!this.#isClosed) await this.#sendTracks();
                this.#setup.onChange();
            } catch (error) {
                if (this.#isClosed) return;
                console.warn('The call cannot go on.', error);
                this.#setup.report({ type: 'failed' });
            }
        });
    }

    /**
     * Returns the condition of a refusal. A request can be repeated, if its result was lost.
     * @param {Element} jingle
     * @param {() => void} acknowledge For a result that must precede this side's next request.
     * @returns {Promise<string | undefined>}
     */
    async #handle(jingle, acknowledge) {
        const { action = '' } = jingle.attrs;
        if (!ACTIONS.test(action)) return 'bad-request';

        const contents = jingle.getChildren('content', ns.JINGLE);
        const isEstablished = this.#negotiation.remote.length > 0;
        const expected = this.#setup.role === 'initiator' ? 'session-accept' : 'session-initiate';
        if (action === 'transport-info') return this.#transport.receive(contents);
        if (action === 'session-info') return this.#receiveInfo(jingle);
        if (action === 'description-info') return 'unsupported-info';
        if (action === expected) {
            acknowledge();
            if (!isEstablished) await this.#establish(jingle, contents);
            return undefined;
        }

        if (!isEstablished || action.startsWith('session-')) return 'out-of-order';
        if (action === 'content-add') return this.#receiveAddition(contents, acknowledge);
        if (!action.startsWith('content-')) return 'feature-not-implemented';
        acknowledge();
        for (const element of contents) await this.#receiveChange(action, element);
    }

    async #initiate() {
        const { session, isVideo } = this.#setup;
        for (const media of isVideo ? ['audio', 'video'] : ['audio']) this.#addTransceiver(media);
        await this.#negotiation.offer();
        this.#sendContents('session-initiate', this.#negotiation.local, {
            initiator: session.connection?.fullAddress,
        });
    }

    /** @param {Element} jingle @param {Element[]} elements */
    async #establish(jingle, elements) {
        const { session, role, report } = this.#setup;
        report({ type: 'initiated' });
        this.#negotiation.isBundled = hasBundle(jingle);
        this.#put(elements);
        if (role === 'initiator') {
            await this.#negotiation.takeAnswer();
        } else {
            await this.#negotiation.takeOffer(() => this.#offerToSend());
            this.#sendContents('session-accept', this.#negotiation.local, {
                responder: session.connection?.fullAddress,
            });
        }
        await this.#transport.start(elements);
    }

    /** @param {Element[]} elements @param {() => void} acknowledge */
    async #receiveAddition(elements, acknowledge) {
        const negotiation = this.#negotiation;
        const added = elements.filter(
            ({ attrs: { name = '' } }) =>
                !negotiation.find(name) || negotiation.unaccepted.has(name),
        );
        if (added.length === 0) return undefined;
        if (!added.every(isAudioOrVideo)) {
            if (++this.#rejections > REJECTIONS_MAX) return 'resource-constraint';
            acknowledge();
            return void this.#rejectAddition(added);
        }
        if (!(await this.#makeWay())) return 'tie-break';

        acknowledge();
        // This side's withdrawn addition can have had the same name.
        for (const { attrs } of added) this.#creators.delete(attrs.name ?? '');
        this.#put(added);
        await negotiation.takeOffer(() => this.#offerToSend());
        const names = added.map(({ attrs }) => attrs.name);
        if (names.includes(this.#addition?.name)) this.#addition = undefined;
        this.#sendContents(
            'content-accept',
            negotiation.local.filter(({ name }) => names.includes(name)),
        );
        await this.#transport.start(added);
    }

    /** @param {Element[]} elements */
    #rejectAddition(elements) {
        const contents = elements.map(({ attrs: { creator, name } }) =>
            xml('content', { creator, name }),
        );
        const reason = xml('reason', {}, xml('unsupported-applications'));
        this.#requests.send(() => this.#requests.compose('content-reject', [contents, reason]));
    }

    /** @param {string} action @param {Element} element */
    async #receiveChange(action, element) {
        const negotiation = this.#negotiation;
        const { name, senders = 'both' } = element.attrs;
        const content = negotiation.find(name);
        const isAddition = name === this.#addition?.name;
        if (isAddition && (action === 'content-accept' || action === 'content-reject')) {
            this.#addition = undefined;
            if (action === 'content-accept') this.#put([element]);
            else this.#setup.capture.stopVideo();
            // The answer to a restart applies it too.
            if (!this.#transport.restart) await negotiation.takeAnswer();
            await this.#transport.start([element]);
        } else if (
            content &&
            !isAddition &&
            (action === 'content-modify' || action === 'content-remove')
        ) {
            // A running camera would be offered again at once.
            if (
                action === 'content-remove' &&
                content.media === 'video' &&
                sends(content, this.#setup.role)
            )
                this.#setup.capture.stopVideo();
            content.senders = action === 'content-modify' ? senders : 'none';
            if (!negotiation.hasOpenOffer) await negotiation.takeOffer();
        }
    }

    /** Returns the condition of a refusal. A notice without a name is about all contents (XEP-0167 §8.3). @param {Element} jingle */
    #receiveInfo(jingle) {
        const [info] = jingle.getChildElements();
        // An empty request is a ping.
        if (!info) return undefined;
        if (info.getNS() !== INFO) return 'unsupported-info';

        const named = [...this.#negotiation.remote, ...this.#negotiation.local]
            .map(({ name }) => name)
            .filter((name) => name === (info.attrs.name ?? name));
        for (const name of named) {
            if (info.is('mute')) this.#muted.other.add(name);
            else if (info.is('unmute') || info.is('active')) this.#muted.other.delete(name);
        }
    }

    /** @param {Element[]} elements */
    #put(elements) {
        if (
            elements.length === 0 ||
            this.#negotiation.remote.length + elements.length > CONTENTS_MAX
        )
            throw new Error('The session has no contents, or too many.');
        for (const element of elements) {
            const content = this.#transport.complete(readContent(element));
            if (element.attrs.creator === 'responder')
                this.#creators.set(content.name, 'responder');
            this.#negotiation.put(content);
        }
    }

    /** Returns whether the other side's offer can be taken. If both offer at once, the initiator wins (XEP-0166 §7.2.16). */
    async #makeWay() {
        const negotiation = this.#negotiation;
        // Conversations asks its user before it accepts video, which can take any time.
        if (negotiation.hasOpenOffer && this.#addition?.isAcknowledged && !this.#transport.restart)
            await negotiation.takeAnswer();
        if (!negotiation.hasOpenOffer) return true;
        if (this.#setup.role === 'initiator') return false;
        await this.#withdraw('conflict');
        return true;
    }

    /** Takes back this side's offer. After a tie-break, the video is offered again. @param {string} refusal */
    async #withdraw(refusal) {
        if (this.#addition && !this.#addition.isAcknowledged) {
            this.#addition = undefined;
            if (refusal !== 'conflict') this.#setup.capture.stopVideo();
        }
        this.#transport.restart = undefined;
        await this.#negotiation.withdrawOffer();
        for (const transceiver of this.#setup.connection.getTransceivers())
            if (transceiver.mid === null) transceiver.stop();
    }

    /** Turning the camera on later then needs no negotiation. */
    #offerToSend() {
        const { connection, capture } = this.#setup;
        for (const transceiver of connection.getTransceivers()) {
            if (transceiver.direction !== 'recvonly') continue;
            transceiver.direction = 'sendrecv';
            if (capture.stream) transceiver.sender.setStreams?.(capture.stream);
        }
    }

    /** @param {string} media */
    #addTransceiver(media) {
        const { connection, capture } = this.#setup;
        return connection.addTransceiver(media, {
            streams: capture.stream ? [capture.stream] : [],
        });
    }

    /** @param {Content | undefined} content */
    #transceiver(content) {
        return (
            content &&
            this.#setup.connection.getTransceivers().find(({ mid }) => mid === content.name)
        );
    }

    /** @param {string} name */
    #creatorOf(name) {
        return this.#creators.get(name) ?? 'initiator';
    }

    async #sendTracks() {
        const { capture, role } = this.#setup;
        const { remote, unaccepted } = this.#negotiation;
        const agreed = remote.filter(({ name }) => !unaccepted.has(name));
        /** @param {string} kind */
        const outgoing = (kind) =>
            agreed.find((content) => content.media === kind && sends(content, role));

        const isSettled =
            this.#transport.isConnected && !this.#negotiation.hasOpenOffer && !this.#addition;
        if (capture.video && !outgoing('video') && isSettled) {
            const incoming = agreed.find(
                ({ media, senders }) => media === 'video' && senders !== 'none',
            );
            await (incoming ? this.#joinVideo(incoming) : this.#addVideo());
        }
        await this.#sendTrack(outgoing('audio'), capture.tracks.microphone, capture.isMuted);
        await this.#sendTrack(outgoing('video'), capture.video, false);
    }

    /** @param {Content | undefined} content @param {MediaStreamTrack | undefined} track @param {boolean} isMuted */
    async #sendTrack(content, track, isMuted) {
        const sender = this.#transceiver(content)?.sender;
        if (!content || !sender) return;
        if (sender.track !== (track ?? null)) await sender.replaceTrack(track ?? null);

        const { name } = content;
        const isSilent = isMuted || !track;
        if (isSilent === this.#muted.own.has(name)) return;
        this.#muted.own[isSilent ? 'add' : 'delete'](name);
        const notice = xml(isSilent ? 'mute' : 'unmute', {
            xmlns: INFO,
            creator: this.#creatorOf(name),
            name,
        });
        this.#notices.set(name, notice);
        this.#requests.notify(() =>
            this.#notices.get(name) === notice
                ? this.#requests.compose('session-info', notice)
                : undefined,
        );
    }

    /** Dino adds video in one direction only. @param {Content} content */
    async #joinVideo(content) {
        content.senders = 'both';
        const change = xml('content', {
            creator: this.#creatorOf(content.name),
            name: content.name,
            senders: 'both',
        });
        this.#requests.send(() => this.#requests.compose('content-modify', change));
        await this.#negotiation.takeOffer();
    }

    async #addVideo() {
        const negotiation = this.#negotiation;
        const rejected =
            negotiation.isBundled &&
            negotiation.remote.find(({ name }) => negotiation.unaccepted.has(name));
        const transceiver =
            (rejected && this.#transceiver(rejected)) || this.#addTransceiver('video');
        await negotiation.offer();

        const addition = { name: transceiver.mid ?? '', isAcknowledged: false };
        this.#addition = addition;
        this.#creators.set(addition.name, this.#setup.role);
        const jingle = this.#compose(
            'content-add',
            negotiation.local.filter(({ name }) => name === addition.name),
        );
        /** @param {string} refusal */
        const withdraw = (refusal) =>
            this.#inTurn(async () => this.#addition === addition && this.#withdraw(refusal));
        this.#requests.send(
            () => (this.#addition === addition ? jingle : undefined),
            (refusal) => {
                addition.isAcknowledged = !refusal;
                if (refusal) return withdraw(refusal);
            },
            // Monal cannot add video, and does not say so. The camera must not seem to be sent.
            () => withdraw('timeout'),
        );
    }

    /** @param {string} action @param {Content[]} contents @param {Record<string, string | undefined>} [attributes] */
    #compose(action, contents, attributes) {
        const { isBundled, local } = this.#negotiation;
        const elements = contents.map((content) =>
            writeContent(content, this.#creatorOf(content.name)),
        );
        return this.#requests.compose(
            action,
            [isBundled && writeBundle(local), elements],
            attributes,
        );
    }

    /** @param {string} action @param {Content[]} contents @param {Record<string, string | undefined>} [attributes] */
    #sendContents(action, contents, attributes) {
        const jingle = this.#compose(action, contents, attributes);
        const { session, report } = this.#setup;
        let attempts = 0;
        this.#requests.send(
            () => {
                if (session.connection) attempts++;
                if (action === 'session-initiate' && session.connection)
                    report({ type: 'initiated' });
                return jingle;
            },
            (refusal) => {
                // Dino refuses a repeated acceptance, and Monal any repeated description.
                const isRepeated =
                    (action === 'session-accept' && refusal === 'unexpected-request') ||
                    (attempts > 1 && refusal === 'conflict');
                if (refusal && !isRepeated && action !== 'content-accept')
                    report({ type: 'failed' });
            },
        );
    }
}
