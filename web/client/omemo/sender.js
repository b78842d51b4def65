// Encrypts the outbox's entries. A session is stored before its message leaves, so no key is used twice. A resend is encrypted
// again, for those who are members by then.

import { isEncryptedUrl } from '../src/messages/files.js';
import { compose } from '../src/outbox/compose.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { audienceOf } from './audience.js';
import { toBase64 } from './bytes.js';
import { encryptText, nameOf, OMEMO, writeEnvelope } from './envelope.js';
import { writeDetails } from './files.js';
import { describesText } from './receiver.js';
import { encryptFor } from './sessions.js';
import { describeDevice, needsChoice } from './trust.js';

/** @import { Entry } from '../src/outbox/outbox.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Published } from './people.js' */
/** @import { KnownDevice, Person } from './trust.js' */

const FALLBACK = 'This message is encrypted with OMEMO, which your app does not support.';
/** These say nothing about a message's content. */
const HARMLESS = [ns.RECEIPTS, ns.MARKERS, ns.CHAT_STATES, ns.STANZA_ID, ns.HINTS];
/** Each message to a smaller group reads all device lists. A larger group reuses them for some time. */
const SMALL_GROUP = 20;

export class Sender {
    #base;
    #people;
    #own;
    #conversations;

    /** @param {import('./cipher.js').Base} base @param {import('./cipher.js').Shared} shared */
    constructor(base, { people, own, conversations }) {
        this.#base = base;
        this.#people = people;
        this.#own = own;
        this.#conversations = conversations;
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
        const { vault, session, groups, tools, picomemo } = this.#base;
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

        // The server cannot remove an encrypted quotation, and does not say when the newest member was added.
        const hidesHistory = groups.find(entry.to)?.info?.hidesHistory;
        const reply = entry.reply && hidesHistory ? { ...entry.reply, text: '' } : entry.reply;
        const plain = compose({ ...entry, reply }, isGroup);
        const { key, iv, payload } = await encryptText(plain.getChildText('body') ?? '');
        const published = await this.#lookUp(connection, entry.to);
        const envelope = await vault.locked(async (own) => {
            const readers = await this.#learn(published);
            const leftOut = (isGroup && this.#conversations.get(entry.to)?.leftOut) || [];
            const missing = this.#lacking(readers)
                .map(({ address }) => address)
                .filter((address) => !leftOut.includes(address));
            if (missing.length > 0)
                throw new tools.ChatError(
                    'missing-keys',
                    `There are no trusted keys for ${missing.join(', ')}.`,
                );

            // It may be the only device that its owner still has.
            const waiting = this.#waiting(readers).find(({ person }) => !leftOut.includes(person));
            if (waiting)
                throw new tools.ChatError(
                    'missing-keys',
                    `The user has not decided about a new or changed device of ${waiting.person}.`,
                );

            const now = session.clock.now();
            const keys = readers.flatMap(({ recipients, started }) =>
                recipients.map((device) =>
                    encryptFor(picomemo, own, device, key, {
                        started: started.get(device.id),
                        now,
                    }),
                ),
            );
            const sealed = { device: own.id, iv, payload, keys };
            const advanced = readers.filter(({ recipients }) => recipients.length > 0);
            const name = nameOf(entry.to, session.account, sealed);
            await vault.queueForBackup(name);
            await settled([
                ...advanced.map(({ address, person }) => vault.people.set(address, person)),
                vault.messageKeys.set(name, { key: toBase64(key) }),
            ]);
            return sealed;
        });
        // The message does not wait for the mark.
        this.#conversations.ensureMark(connection, entry.to);
        return xml(
            'message',
            { ...plain.attrs },
            writeEnvelope(envelope),
            entry.url && entry.file && (await writeDetails(entry.url, entry.file)),
            xml('encryption', { xmlns: ns.ENCRYPTION, namespace: OMEMO, name: 'OMEMO' }),
            xml('body', {}, FALLBACK),
            plain
                .getChildElements()
                .filter((child) => describesText(child) || HARMLESS.includes(child.getNS() ?? '')),
        );
    }

    /** @param {Connection} connection @param {string} address */
    async checkKeys(connection, address) {
        const published = await this.#lookUp(connection, address);
        const readers = await this.#base.vault.locked(() => this.#learn(published));
        return { missing: this.#lacking(readers), waiting: this.#waiting(readers) };
    }

    /** @param {string} reason */
    #refusal(reason) {
        return new this.#base.tools.ChatError('cannot-encrypt', reason);
    }

    /** @param {(Published & {recipients: KnownDevice[]})[]} readers */
    #lacking(readers) {
        const { account } = this.#base.session;
        return readers
            .filter(({ address, recipients }) => address !== account && recipients.length === 0)
            .map(({ address, isUnreachable }) => ({ address, isUnreachable }));
    }

    /**
     * Only those that would get messages once they are accepted.
     * @param {{address: string, person: Person, reachable: Person['devices']}[]} readers
     */
    #waiting(readers) {
        return readers.flatMap(({ address, person, reachable }) =>
            reachable
                .filter((one) => needsChoice(person, one, this.#base.asksUser))
                .map((device) => ({ ...describeDevice(device), person: address })),
        );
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
        const addresses = await audienceOf(this.#base, connection, address);
        const keepsList = addresses.length > SMALL_GROUP;
        return Promise.all(
            addresses.map((one) => this.#people.lookUp(connection, keys, one, { keepsList })),
        );
    }
}

/** Like `Promise.all`, but no write is still running when the lock is released. @template T @param {Promise<T>[]} work */
async function settled(work) {
    await Promise.allSettled(work);
    return Promise.all(work);
}
