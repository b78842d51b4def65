// Sends the messages without a payload that start, repair or renew a session.

import { randomId } from '../src/platform.js';
import { domainOf, resourceOf } from '../src/protocol/address.js';
import * as ns from '../src/protocol/ns.js';
import { isTrue } from '../src/protocol/xml.js';
import { xml } from '../vendor/xmpp.js';
import { Acceptance } from './acceptance.js';
import { audienceOf } from './audience.js';
import { toBase64 } from './bytes.js';
import { emptyContent, nameOf, writeEnvelope } from './envelope.js';
import { UNANSWERED_MAX } from './receiver.js';
import { addSession, encryptFor } from './sessions.js';
import { deviceOf } from './trust.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Bytes } from './bytes.js' */
/** @import { KnownDevice } from './trust.js' */

/**
 * @typedef {object} Request A device that needs an empty message from this one.
 * @property {'unanswered' | 'broken' | 'left-out'} reason With `left-out`, its message had no key for this device.
 * @property {string} person
 * @property {number} device
 * @property {string} conversation
 * @property {number} time Of the message that has caused it.
 *
 * @typedef {object} Delivery
 * @property {(device: KnownDevice) => boolean} isDue
 * @property {boolean} [startsSession] Even if the device has one.
 * @property {{key: Bytes, iv: Bytes, element?: Element}} [content]
 */

const REPAIR_INTERVAL_MS = {
    // The other device may write again before it gets the repair.
    broken: 300_000,
    // Its user may have chosen not to trust this device.
    'left-out': 86_400_000,
};
const REQUESTS_MAX = 1000;
/** Each takes a query on every connection. */
const WAITING_MAX = 100;
/** In a larger group, this device introduces itself only to those who leave it out. */
const INTRODUCED_MAX = 200;

/** @param {Request} request */
const keyOf = ({ reason, person, device }) => `${reason} ${person} ${device}`;

export class EmptyMessages {
    #base;
    #people;
    #own;
    #conversations;
    #acceptance;
    /** A request that is lost returns with the device's next message. @type {Map<string, Request>} */
    #requests = new Map();
    /** The conversations whose people may not know this device. @type {Set<string>} */
    #unintroduced = new Set();

    /**
     * @param {import('./cipher.js').Base} base
     * @param {import('./cipher.js').Shared} shared
     * @param {import('./receiver.js').Receiver} receiver
     */
    constructor(base, { people, own, conversations }, receiver) {
        this.#base = base;
        this.#people = people;
        this.#own = own;
        this.#conversations = conversations;
        this.#acceptance = new Acceptance(base, conversations);
        if (base.isOff) return;

        const { session, tools, vault } = base;
        const repairs = new tools.Job(session, async (connection) => {
            if (this.#requests.size === 0 && vault.waiting.get().length === 0) return;
            // A later message may show that the session works.
            await receiver.catchUp.attempted(connection);
            await this.#answerAll(connection);
        });
        const introductions = new tools.Job(session, (connection) =>
            this.#introduceAll(connection),
        );
        for (const { on } of [session.online, this.#acceptance.changed]) {
            on(() => repairs.schedule());
            on(() => introductions.schedule());
        }

        receiver.needsEmptyMessage.on((request) => {
            const name = keyOf(request);
            const isOutdated = Number(this.#requests.get(name)?.time) > request.time;
            if (isOutdated || this.#requests.size >= REQUESTS_MAX) return;
            this.#requests.set(name, request);
            repairs.schedule();
        });
        receiver.leftOut.on((address) => {
            const isKnown =
                conversations.get(address)?.isIntroduced || this.#unintroduced.has(address);
            if (isKnown || this.#unintroduced.size >= REQUESTS_MAX) return;
            this.#unintroduced.add(address);
            introductions.schedule();
        });
    }

    /**
     * Sends a message to each trusted device of a person that is due. Returns whether there was one.
     * @param {Connection} connection
     * @param {string} address
     * @param {Delivery} delivery
     */
    async send(connection, address, { isDue, startsSession, content = emptyContent() }) {
        const { vault, session, picomemo } = this.#base;
        const published = await this.#people.lookUp(
            connection,
            await this.#own.ready(connection),
            address,
            {
                readsAll: startsSession,
            },
        );
        const envelope = await vault.locked(async (own) => {
            const { person, recipients } = await this.#people.learn(published);
            const now = session.clock.now();
            const keys = recipients.filter(isDue).flatMap((device) => {
                const started = published.started.get(device.id);
                if (startsSession) {
                    if (!started) return [];
                    addSession(device, started);
                    device.repairedAt = now;
                }
                return encryptFor(picomemo, own, device, content.key, { started, now });
            });
            if (keys.length === 0) return undefined;

            const sealed = { device: own.id, iv: content.iv, keys };
            await vault.people.set(address, person);
            // Without this, the archive's copy would look like a message from before a restore.
            await vault.messageKeys.set(nameOf(address, session.account, { ...sealed, keys: [] }), {
                key: toBase64(emptyContent().key),
            });
            return sealed;
        });
        if (!envelope) return false;

        const children = [
            writeEnvelope(envelope),
            content.element,
            xml('store', { xmlns: ns.HINTS }),
        ];
        connection.send(xml('message', { to: address, type: 'chat', id: randomId() }, children));
        return true;
    }

    /** @param {Connection} connection */
    async #answerAll(connection) {
        const { tools, vault } = this.#base;
        for (const [name, request] of this.#requests) {
            await this.#answer(connection, request).catch(tools.skipFailure(connection));
            if (this.#requests.get(name) === request) this.#requests.delete(name);
        }
        for (const request of vault.waiting.get())
            await this.#resume(connection, request).catch(tools.skipFailure(connection));
    }

    /** @param {Connection} connection @param {Request} request */
    async #answer(connection, request) {
        const { reason, person, device: id, time } = request;
        const { clock } = this.#base.session;
        /** @param {KnownDevice | undefined} device */
        const isDue = (device) => {
            const [current] = device?.sessions ?? [];
            if (reason === 'unanswered') return Number(current?.unanswered) >= UNANSWERED_MAX;
            const isRested = clock.now() - (device?.repairedAt ?? 0) > REPAIR_INTERVAL_MS[reason];
            return time >= (current?.time ?? 0) && isRested;
        };
        if (resourceOf(person) || !isDue(deviceOf(await this.#people.get(person), id))) return;
        if (!(await this.#mayAnswer(request))) return this.#postpone(request);

        await this.send(connection, person, {
            isDue: (device) => device.id === id && isDue(device),
            startsSession: reason !== 'unanswered',
        });
    }

    /** @param {Request} request */
    async #mayAnswer({ person, conversation }) {
        return (
            person === this.#base.session.account ||
            (await this.#acceptance.has(conversation)) ||
            this.#acceptance.has(person)
        );
    }

    /** Stores a stranger's request until the user accepts him. @param {Request} request */
    async #postpone(request) {
        const { vault } = this.#base;
        const { reason, person: address, device: id, time } = request;
        const known = vault.waiting.get().find((one) => keyOf(one) === keyOf(request));
        if (known && known.time >= time) return;

        await vault.locked(async () => {
            const person = await this.#people.get(address);
            const device = deviceOf(person, id);
            // Her first message precedes the repair, and he could not read it in one of these sessions.
            if (reason === 'broken' && device) {
                for (const session of device.sessions) session.brokenAt = time;
                await vault.people.set(address, person);
            }
            await vault.waiting.update((all) =>
                [...all.filter((one) => keyOf(one) !== keyOf(request)), request].slice(
                    -WAITING_MAX,
                ),
            );
        });
    }

    /** @param {Connection} connection @param {Request} request One that was postponed. */
    async #resume(connection, request) {
        const { vault } = this.#base;
        if (!(await this.#mayAnswer(request))) return;
        await this.#answer(connection, request);
        await vault.locked(() =>
            vault.waiting.update((all) => all.filter((one) => keyOf(one) !== keyOf(request))),
        );
    }

    /**
     * Apps keep the first device list of somebody who is not a contact, until a device that it lacks writes to them.
     * @param {Connection} connection
     */
    async #introduceAll(connection) {
        const { tools } = this.#base;
        for (const address of this.#unintroduced) {
            const outcome = await this.#introduce(connection, address).catch(
                tools.skipFailure(connection),
            );
            if (outcome !== 'waits') this.#unintroduced.delete(address);
        }
    }

    /** @param {Connection} connection @param {string} address @returns {Promise<'waits' | void>} */
    async #introduce(connection, address) {
        const isAccepted = await this.#acceptance.has(address);
        if (!isAccepted && this.#base.groups.find(address)) return 'waits';

        const audience = isAccepted
            ? await audienceOf(this.#base, connection, address)
            : [connection.account];
        if (audience.length > INTRODUCED_MAX) return;

        const uninformed = audience.filter((person) => !this.#isToldByServer(address, person));
        /** @param {KnownDevice} device */
        const isDue = ({ sessions }) => sessions.length === 0;
        await Promise.all(uninformed.map((person) => this.send(connection, person, { isDue })));
        if (this.#conversations.get(address))
            await this.#conversations.change(address, () => ({ isIntroduced: true }));
    }

    /**
     * The server sends a new list to contacts, and among its own users who have a bookmark for one of its groups. Empty messages
     * would count towards its limits on writing to strangers. The user's other devices need one, to offer their history.
     * @param {string} conversation
     * @param {string} person
     */
    #isToldByServer(conversation, person) {
        const { contacts, groups, session } = this.#base;
        if (person === session.account) return false;
        const group = groups.find(conversation);
        const isLocal = group?.isLocal && domainOf(person) === domainOf(session.account);
        return (
            contacts.seesPresence(person) ||
            Boolean(isLocal && isTrue(group.bookmark?.attrs.autojoin))
        );
    }
}
