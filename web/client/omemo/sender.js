// Encrypts the outbox's entries, and the empty messages that repair or renew a session. A session is stored before its message
// leaves, so no key is used twice. A resend is encrypted again, for those who are members by then.

import { adminQuery } from '../src/groups/members.js';
import { isEncryptedUrl } from '../src/messages/files.js';
import { compose } from '../src/outbox/compose.js';
import { randomId } from '../src/platform.js';
import { bare, resourceOf } from '../src/protocol/address.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { toBase64 } from './bytes.js';
import { canEncrypt } from './conversations.js';
import { encryptText, nameOf, OMEMO, writeEnvelope } from './envelope.js';
import { describesText, UNANSWERED_MAX } from './receiver.js';
import { encryptKey, sendingSession, withSession } from './sessions.js';
import { deviceOf } from './trust.js';

/** @import { Entry } from '../src/outbox/outbox.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Published } from './people.js' */
/** @import { EmptyMessageRequest } from './receiver.js' */
/** @import { RatchetSession } from './sessions.js' */
/** @import { KnownDevice } from './trust.js' */

const FALLBACK = 'This message is encrypted with OMEMO, which your app does not support.';
/** These say nothing about a message's content. */
const HARMLESS = [ns.RECEIPTS, ns.MARKERS, ns.CHAT_STATES, ns.STANZA_ID, ns.HINTS];
const AFFILIATIONS = ['owner', 'admin', 'member'];
/** Each message to a smaller group reads all device lists. A larger group reuses them for some time. */
const SMALL_GROUP = 20;
const LIST_REUSE_MS = 60_000;
/** The other device may write again before it gets the repair. */
const REPAIR_INTERVAL_MS = 300_000;
const EMPTY_MESSAGES_MAX = 1000;

export class Sender {
    #base;
    #people;
    #own;
    #conversations;
    /** By group, when its members' device lists were read. @type {Map<string, number>} */
    #listsReadAt = new Map();
    /** A request that is lost returns with the device's next message. @type {Map<string, EmptyMessageRequest>} */
    #emptyMessages = new Map();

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
        const job = new base.tools.Job(base.session, async (connection) => {
            if (this.#emptyMessages.size === 0) return;
            // A later message may show that the session works.
            await receiver.catchUp.attempted(connection);
            for (const [name, request] of this.#emptyMessages) {
                await this.#sendEmptyMessage(connection, request).catch(base.tools.ignoreRefusal);
                if (this.#emptyMessages.get(name) === request) this.#emptyMessages.delete(name);
            }
        });
        base.session.online.on(() => job.schedule());
        receiver.needsEmptyMessage.on((request) => {
            const name = `${request.person} ${request.device}`;
            const isOutdated =
                Number(this.#emptyMessages.get(name)?.brokenAt) > (request.brokenAt ?? 0);
            if (base.isOff || isOutdated || this.#emptyMessages.size >= EMPTY_MESSAGES_MAX) return;
            this.#emptyMessages.set(name, request);
            job.schedule();
        });
    }

    /** @param {Connection} connection @param {Entry} entry */
    async mustEncrypt(connection, entry) {
        if (entry.isEncrypted && this.#base.isOff) throw this.#refusal('Encryption is turned off.');
        return (
            Boolean(entry.isEncrypted) || this.#conversations.isEncryptedByNow(connection, entry.to)
        );
    }

    /** @param {Connection} connection @param {Entry} entry @param {boolean} isGroup */
    async encrypt(connection, entry, isGroup) {
        const { vault, session, tools } = this.#base;
        // A retraction has only an id, which the server must read to delete the message.
        if (entry.retracts) return undefined;
        if (entry.reactions && (entry.mayBeUnencrypted || entry.reactions.emojis.length === 0))
            return undefined;
        if (!(await this.mustEncrypt(connection, entry))) {
            if (isEncryptedUrl(entry.url))
                throw this.#refusal("The file's link has its key, so it must be encrypted.");
            return undefined;
        }
        if (entry.reactions || entry.elements?.length)
            throw this.#refusal('OMEMO cannot encrypt reactions or elements.');

        const plain = compose(entry, isGroup);
        const { key, iv, payload } = await encryptText(plain.getChildText('body') ?? '');
        const published = await this.#lookUp(connection, entry.to);
        const envelope = await vault.locked(async ({ id }) => {
            const readers = await this.#learn(published);
            const leftOut = (isGroup && this.#conversations.get(entry.to)?.leftOut) || [];
            const missing = this.#lacking(readers).filter((address) => !leftOut.includes(address));
            if (missing.length > 0)
                throw new tools.ChatError(
                    'missing-keys',
                    `There are no trusted keys for ${missing.join(', ')}.`,
                );

            const keys = readers.flatMap(({ recipients, started }) =>
                recipients.map((device) => this.#encryptFor(device, started.get(device.id), key)),
            );
            const sealed = { device: id, iv, payload, keys };
            const advanced = readers.filter(({ recipients }) => recipients.length > 0);
            await settled([
                ...advanced.map(({ address, person }) => vault.people.set(address, person)),
                vault.messageKeys.set(nameOf(entry.to, session.account, sealed), {
                    key: toBase64(key),
                }),
            ]);
            return sealed;
        });
        return xml(
            'message',
            { ...plain.attrs },
            writeEnvelope(envelope),
            xml('encryption', { xmlns: ns.ENCRYPTION, namespace: OMEMO, name: 'OMEMO' }),
            xml('body', {}, FALLBACK),
            plain
                .getChildElements()
                .filter((child) => describesText(child) || HARMLESS.includes(child.getNS() ?? '')),
        );
    }

    /** @param {Connection} connection @param {string} address */
    async withoutKeys(connection, address) {
        const published = await this.#lookUp(connection, address);
        return this.#lacking(await this.#base.vault.locked(() => this.#learn(published)));
    }

    /** @param {string} reason */
    #refusal(reason) {
        return new this.#base.tools.ChatError('cannot-encrypt', reason);
    }

    /** @param {{address: string, recipients: KnownDevice[]}[]} readers */
    #lacking(readers) {
        const others = readers.filter(({ address }) => address !== this.#base.session.account);
        return others.flatMap(({ address, recipients }) => (recipients.length > 0 ? [] : address));
    }

    /** Needs the lock. @param {Published[]} published */
    #learn(published) {
        return settled(
            published.map(async (one) => ({ ...one, ...(await this.#people.learn(one)) })),
        );
    }

    /** @param {Connection} connection @param {string} address */
    async #lookUp(connection, address) {
        const keys = await this.#own.ready(connection);
        const addresses = [
            ...new Set([connection.account, ...(await this.#readersOf(connection, address))]),
        ];
        const age = performance.now() - (this.#listsReadAt.get(address) ?? -Infinity);
        const keepsList = addresses.length > SMALL_GROUP && age < LIST_REUSE_MS;
        const published = await Promise.all(
            addresses.map((one) => this.#people.lookUp(connection, keys, one, { keepsList })),
        );
        if (!keepsList && addresses.length > SMALL_GROUP)
            this.#listsReadAt.set(address, performance.now());
        return published;
    }

    /**
     * A group is asked for each message, so that a removed member gets no key.
     * @param {Connection} connection
     * @param {string} address
     */
    async #readersOf(connection, address) {
        if (resourceOf(address))
            throw this.#refusal('Private messages through a group cannot be encrypted.');
        const { groups, tools } = this.#base;
        const group = groups.find(address);
        if (!group) return [address];

        await group.ready(connection);
        if (!canEncrypt(group))
            throw this.#refusal(
                "Only a private group that shows its members' addresses can be encrypted.",
            );
        const lists = AFFILIATIONS.map((affiliation) =>
            connection.request('get', adminQuery({ affiliation }), address),
        );
        const results = await Promise.all(lists)
            .catch(tools.expectReturn)
            .catch(tools.ignoreRefusal);
        if (!results) throw this.#refusal('The group does not show its members to this user.');
        const items = results.flatMap((list) => list?.getChildren('item') ?? []);
        return items
            .map(({ attrs }) => bare(attrs.jid ?? ''))
            .filter((member) => member.includes('@'));
    }

    /**
     * Advances the device's session.
     * @param {KnownDevice} device
     * @param {RatchetSession | undefined} started
     * @param {Uint8Array} key
     */
    #encryptFor(device, started, key) {
        const { picomemo, session } = this.#base;
        if (started && !sendingSession(device, session.clock.now())) addSession(device, started);
        const current = /** @type {RatchetSession} */ (
            device.sessions.find(({ identity }) => identity === device.identity)
        );
        return { device: device.id, ...encryptKey(picomemo, current, key) };
    }

    /** @param {Connection} connection @param {EmptyMessageRequest} request */
    async #sendEmptyMessage(connection, { person: address, device: id, brokenAt }) {
        const { vault, session } = this.#base;
        /** @param {KnownDevice | undefined} device */
        const isDue = (device) => {
            const [current] = device?.sessions ?? [];
            if (brokenAt === undefined) return Number(current?.unanswered) >= UNANSWERED_MAX;
            return (
                brokenAt >= (current?.time ?? 0) &&
                session.clock.now() - (device?.repairedAt ?? 0) > REPAIR_INTERVAL_MS
            );
        };
        if (resourceOf(address) || !isDue(deviceOf(await this.#people.get(address), id))) return;

        const keys = await this.#own.ready(connection);
        const published = await this.#people.lookUp(connection, keys, address, {
            readsAll: brokenAt !== undefined,
        });
        const { key, iv } = await encryptText('');
        const encrypted = await vault.locked(async () => {
            const { person, recipients } = await this.#people.learn(published);
            const device = recipients.find((one) => one.id === id);
            const started = published.started.get(id);
            if (!device || !isDue(device)) return undefined;
            if (brokenAt !== undefined) {
                if (!started) return undefined;
                addSession(device, started);
                device.repairedAt = session.clock.now();
            }
            const result = this.#encryptFor(device, started, key);
            await vault.people.set(address, person);
            return result;
        });
        if (!encrypted) return;
        const envelope = writeEnvelope({ device: keys.id, iv, keys: [encrypted] });
        connection.send(
            xml(
                'message',
                { to: address, type: 'chat', id: randomId() },
                envelope,
                xml('store', { xmlns: ns.HINTS }),
            ),
        );
    }
}

/** Makes it the one for sending. @param {KnownDevice} device @param {RatchetSession} session */
function addSession(device, session) {
    device.sessions = withSession(device.sessions, {
        ...session,
        time: Math.max(session.time, device.sessions[0]?.time ?? 0),
    });
}

/** Like `Promise.all`, but no write is still running when the lock is released. @template T @param {Promise<T>[]} work */
async function settled(work) {
    await Promise.allSettled(work);
    return Promise.all(work);
}
