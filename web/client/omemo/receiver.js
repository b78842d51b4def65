// Decrypts messages. The ratchet yields a message's key only once, so that key is stored, and serves each later reading.

import { Signal } from '../src/live.js';
import { readPayload, splitReply } from '../src/messages/record.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { fromBase64, toBase64 } from './bytes.js';
import { CatchUp } from './catch-up.js';
import { decryptText, nameOf, OMEMO, readEnvelope } from './envelope.js';
import { splitLink } from './files.js';
import { readKeyMessage } from './protobuf.js';
import { decryptKey, SKIPPED_MAX } from './sessions.js';
import { deviceOf, isTrusted, limitSkippedKeys, meet } from './trust.js';

/** @import { Message } from '../api.js' */
/** @import { Source } from '../src/cipher.js' */
/** @import { MessageRecord } from '../src/messages/record.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Envelope } from './envelope.js' */
/** @import { MessageKey, OwnKeys } from './vault.js' */

/**
 * @typedef {{name: string, sender: string, time: number, envelope: Envelope}} Incoming
 * @typedef {{person: string, device: number, brokenAt?: number}} EmptyMessageRequest
 *     A device that needs an empty message from this one.
 */

/** A message that is further ahead waits until the catch-up has had those before it. */
const SKIPS_BEFORE_CATCH_UP = 200;
/** XEP-0384 §6. Without an answer, a sender's keys are never renewed, and apps stop encrypting for the silent device. */
export const UNANSWERED_MAX = 53;
const RECENT_ROWS = 20;
const QUOTATION = /^(>[^\n]*\n+)+$/;

/** The unencrypted elements that may describe an encrypted text. @param {Element} element */
export function describesText(element) {
    if (element.is('fallback', ns.FALLBACK)) return element.attrs.for === ns.REPLY;
    return [ns.REPLY, ns.CORRECT, ns.STYLING, ns.EIDER_CLIENT].includes(element.getNS() ?? '');
}

export class Receiver {
    /** @type {Signal<EmptyMessageRequest>} */
    needsEmptyMessage = new Signal();
    catchUp;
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
        this.catchUp = new CatchUp(base, async ({ record, stanza }) => {
            if (!record?.sender || !stanza || !isEncrypted(record, stanza)) return;
            await conversations.note(record, stanza);
            await this.#findKey(await this.#read(record, stanza, record.sender), SKIPPED_MAX);
        });
    }

    /**
     * It rejects only if the store or the connection fails.
     * @param {MessageRecord} record
     * @param {Element} stanza
     * @param {Source} source
     */
    decrypt(record, stanza, source) {
        return isEncrypted(record, stanza) ? this.#decrypt(record, stanza, source) : undefined;
    }

    /** @param {MessageRecord} record @param {Element} stanza @param {Source} source @returns {Promise<MessageRecord>} */
    async #decrypt(record, stanza, source) {
        const noted = this.#conversations.note(record, stanza);
        if (source === 'list' && record.isGroup) noted.catch(this.#base.tools.logUnexpected);
        else await noted;

        const sender = record.sender ?? (await this.#findSender(record, source));
        const incoming = await this.#read(record, stanza, sender ?? '');
        const { envelope } = incoming;
        let found = sender ? await this.#findKey(incoming, SKIPS_BEFORE_CATCH_UP) : undefined;
        if (found === 'too-far') found = await this.#findKeyLater(incoming, record, source);

        // The ratchet has still advanced, for example for the encrypted fallback of a reaction.
        if (record.kind !== 'message' || record.content.unsupported !== 'encrypted') return record;
        if (!envelope.payload) return { ...record, kind: 'other' };

        const { device } = envelope;
        const text =
            typeof found === 'object'
                ? await decryptText(fromBase64(found.key), envelope)
                : undefined;
        if (typeof found !== 'object' || text === undefined) {
            const isForThisDevice = Boolean(found) || envelope.keys.length > 0;
            /** @type {'failed' | 'not-for-this-device'} */
            let problem = 'not-for-this-device';
            // Only a malformed envelope lacks the sender's device.
            if (isForThisDevice || !device) problem = 'failed';
            return { ...record, content: { ...record.content, encryption: { device, problem } } };
        }
        const isKnown =
            !found.identity ||
            isTrusted(deviceOf(await this.#people.get(incoming.sender), device), found.identity);
        return withText({ ...record, sender }, stanza, text, {
            device,
            ...(!isKnown && { problem: 'untrusted' }),
        });
    }

    /** @param {MessageRecord} record @param {Element} stanza @param {string} sender @returns {Promise<Incoming>} */
    async #read({ conversation, time }, stanza, sender) {
        const { vault, session } = this.#base;
        const keys = vault.keys.get() ?? (await vault.keys.load());
        const envelope = readEnvelope(
            /** @type {Element} */ (stanza.getChild('encrypted', OMEMO)),
            keys?.id,
        );
        return {
            name: nameOf(conversation, sender, envelope),
            sender,
            time: Math.min(time, session.clock.now()),
            envelope,
        };
    }

    /**
     * For a subscriber and the list, only the archive has the address behind a nickname.
     * @param {MessageRecord} record
     * @param {Source} source
     */
    async #findSender({ conversation, ids }, source) {
        const { session, groups, tools } = this.#base;
        const mayAsk =
            source === 'live' || (source === 'list' && groups.find(conversation)?.isLocal);
        if (!mayAsk || !session.connection || !ids.stanza) return undefined;
        const archive = new tools.Archive(session.connection, groups, conversation);
        const page = await archive
            .rawPage({ before: '', max: RECENT_ROWS })
            .catch(tools.ignoreRefusal);
        return page?.rows.find(({ id }) => id === ids.stanza)?.record?.sender;
    }

    /** @param {Incoming} incoming @param {MessageRecord} record @param {Source} source */
    async #findKeyLater(incoming, { conversation }, source) {
        const { session, entries, tools } = this.#base;
        const later = session.connected().then(async (connection) => {
            await this.catchUp.attempted(connection);
            return this.#findKey(incoming, SKIPPED_MAX);
        });
        if (source !== 'list') return later;
        later.then(
            (found) => typeof found === 'object' && entries.refresh(conversation),
            tools.logUnexpected,
        );
        return undefined;
    }

    /** @param {Incoming} incoming @param {number} skipsMax @returns {Promise<MessageKey | 'too-far' | undefined>} */
    async #findKey(incoming, skipsMax) {
        const { vault } = this.#base;
        const { name, envelope } = incoming;
        const stored = await vault.messageKeys.get(name);
        if (stored || envelope.keys.length === 0 || !envelope.device) return stored;
        return vault.locked(
            async (keys) =>
                (await vault.messageKeys.get(name)) ?? this.#advance(keys, incoming, skipsMax),
        );
    }

    /** Needs the lock. @param {OwnKeys} keys @param {Incoming} incoming @param {number} skipsMax */
    async #advance(keys, incoming, skipsMax) {
        const { sender, time, envelope } = incoming;
        const person = await this.#people.get(sender);
        const sessions = deviceOf(person, envelope.device)?.sessions ?? [];
        const failures = [];
        for (const { bytes, isExchange } of envelope.keys) {
            const message = readKeyMessage(bytes, isExchange);
            if (!message) continue;
            const result = decryptKey(this.#base.picomemo, keys, sessions, message, {
                time,
                skipsMax,
            });
            if (typeof result === 'string') {
                failures.push(result);
                continue;
            }
            const found = await this.#store(incoming, person, result);
            if (found && message.exchange)
                await this.#own.retirePreKey(keys, message.exchange.preKeyId);
            return found;
        }

        if (failures.includes('too-far') && skipsMax < SKIPPED_MAX) return 'too-far';
        if (failures.some((failure) => failure !== 'duplicate'))
            this.needsEmptyMessage.emit({
                person: sender,
                device: envelope.device,
                brokenAt: time,
            });
        return undefined;
    }

    /**
     * @param {Incoming} incoming
     * @param {import('./trust.js').Person} person
     * @param {import('./sessions.js').Decrypted} decrypted
     */
    async #store({ name, sender, envelope }, person, { key, session, sessions }) {
        const { vault } = this.#base;
        const { device, change } = meet(person, envelope.device, session.identity);
        if (!device) return undefined;
        device.sessions = sessions;
        limitSkippedKeys(person, session);
        await this.#people.announce(sender, change ? [change] : []);

        // After a crash between these writes, the session skips a message whose key is stored. The other order would lose that
        // key. An empty message has only its effect on the session to lose.
        const found = { key: toBase64(key), identity: session.identity };
        const writes = [
            () => vault.messageKeys.set(name, found),
            () => vault.people.set(sender, person),
        ];
        for (const write of envelope.payload ? writes : writes.reverse()) await write();

        if (Number(session.unanswered) >= UNANSWERED_MAX)
            this.needsEmptyMessage.emit({ person: sender, device: device.id });
        return found;
    }
}

/** An error can quote the message that it refuses. @param {MessageRecord} record @param {Element} stanza */
const isEncrypted = (record, stanza) =>
    record.kind !== 'error' && Boolean(stanza.getChild('encrypted', OMEMO));

/**
 * Anybody on the way can add elements, so a file, a mention or an app's element beside the ciphertext is ignored.
 * @param {MessageRecord} record
 * @param {Element} stanza
 * @param {string} body
 * @param {Message['encryption']} encryption
 * @returns {MessageRecord}
 */
function withText(record, stanza, body, encryption) {
    // A fallback's range is not encrypted either, and must not cut words out of the text.
    const { text } = splitReply(stanza, body);
    const isQuotation =
        body.endsWith(text) && QUOTATION.test(body.slice(0, body.length - text.length));
    const elements = stanza
        .getChildElements()
        .filter((child) => describesText(child) && (isQuotation || !child.is('fallback')));
    const payload = readPayload(xml('message', {}, xml('body', {}, body), elements));
    if (payload.kind !== 'message') return record;
    return {
        ...record,
        ...payload,
        content: { ...payload.content, ...splitLink(payload.content.text), encryption },
    };
}
