// Decrypts messages. The ratchet yields a message's key only once, so that key is stored, and serves each later reading.

import { Signal } from '../src/live.js';
import { readPayload, splitReply } from '../src/messages/record.js';
import { resourceOf } from '../src/protocol/address.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { fromBase64, toBase64 } from './bytes.js';
import { CatchUp } from './catch-up.js';
import { decryptText, nameOf, OMEMO, readEnvelope } from './envelope.js';
import { rivalOf } from './exchanges.js';
import { splitLink, withDetails } from './files.js';
import { readKeyMessage } from './protobuf.js';
import { decryptKey, SKIPPED_MAX } from './sessions.js';
import {
    deviceOf,
    isAccepted,
    isTrusted,
    limitSkippedKeys,
    meet,
    setChoice,
    verificationOf,
} from './trust.js';

/** @import { Message } from '../api.js' */
/** @import { Source } from '../src/cipher.js' */
/** @import { MessageRecord } from '../src/messages/record.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Envelope } from './envelope.js' */
/** @import { MessageKey, OwnKeys } from './vault.js' */

/**
 * @typedef {object} Incoming
 * @property {string} name
 * @property {string} conversation
 * @property {string} sender
 * @property {number} time
 * @property {number} notBefore A sender can state any time in a live message, but not an earlier one than this.
 * @property {boolean} hasExactTime Whether the user's own server has stated the time.
 * @property {string} [app] For one of the user's own devices.
 * @property {Envelope} envelope
 * @property {boolean} hasContent Whether its key opens a payload, or the link to a history.
 */

/** A message that is further ahead waits until the catch-up has had those before it. */
const SKIPS_BEFORE_CATCH_UP = 200;
/** XEP-0384 §6. Without an answer, a sender's keys are never renewed, and apps stop encrypting for the silent device. */
export const UNANSWERED_MAX = 53;
const RECENT_ROWS = 20;
const CLOCK_ERROR_MS = 2000;
/** Apps bind resources such as `dino.5f0c2a91`. */
const APP_NAME = /^[a-z][a-z -]{2,30}(?=[./])/i;
const QUOTATION = /^(>[^\n]*\n+)+$/;

/** The unencrypted elements that may describe an encrypted text. @param {Element} element */
export function describesText(element) {
    if (element.is('fallback', ns.FALLBACK)) return element.attrs.for === ns.REPLY;
    return [ns.REPLY, ns.CORRECT, ns.STYLING, ns.EIDER_CLIENT].includes(element.getNS() ?? '');
}

export class Receiver {
    /** @type {Signal<import('./empty-messages.js').Request>} */
    needsEmptyMessage = new Signal();
    /** The address of a conversation with a message that has no key for this device. @type {Signal<string>} */
    leftOut = new Signal();
    catchUp;
    #history;
    #connectedAt = 0;
    #base;
    #people;
    #own;
    #conversations;

    /** @param {import('./cipher.js').Base} base @param {import('./cipher.js').Shared} shared */
    constructor(base, { people, own, conversations, history }) {
        this.#history = history;
        base.session.loaders.push(async () => void (this.#connectedAt = base.session.clock.now()));
        this.#base = base;
        this.#people = people;
        this.#own = own;
        this.#conversations = conversations;
        this.catchUp = new CatchUp(base, async ({ record, stanza }) => {
            if (!record?.sender || !stanza || !isEncrypted(record, stanza)) return;
            await conversations.note(record, stanza);
            const incoming = await this.#read(record, stanza, record.sender, 'archive');
            await this.#noteOutcome(incoming, stanza, await this.#findKey(incoming, SKIPPED_MAX));
        });
    }

    /**
     * It rejects only if a request fails. Any other fault makes just this message unreadable.
     * @param {MessageRecord} record
     * @param {Element} stanza
     * @param {Source} source
     */
    decrypt(record, stanza, source) {
        if (!isEncrypted(record, stanza)) return undefined;
        const { tools } = this.#base;
        return this.#decrypt(record, stanza, source).catch((error) => {
            if (error instanceof tools.ChatError && error.isTemporary) throw error;
            tools.logUnexpected(error);
            if (record.kind !== 'message') return record;
            return {
                ...record,
                content: {
                    ...record.content,
                    encryption: { problem: /** @type {const} */ ('failed') },
                },
            };
        });
    }

    /** @param {MessageRecord} record @param {Element} stanza @param {Source} source @returns {Promise<MessageRecord>} */
    async #decrypt(record, stanza, source) {
        const noted = this.#conversations.note(record, stanza);
        if (source === 'list' && record.isGroup) noted.catch(this.#base.tools.logUnexpected);
        else await noted;

        const sender = record.sender ?? (await this.#findSender(record, source));
        const incoming = await this.#read(record, stanza, sender ?? '', source);
        const { envelope } = incoming;
        let found = sender ? await this.#findKey(incoming, SKIPS_BEFORE_CATCH_UP) : undefined;
        if (found === 'too-far') found = await this.#findKeyLater(incoming, record, source);
        if (sender) await this.#noteOutcome(incoming, stanza, found);

        // The ratchet has still advanced, for example for the encrypted fallback of a reaction.
        if (record.kind !== 'message' || record.content.unsupported !== 'encrypted') return record;
        if (!envelope.payload) return { ...record, kind: 'other' };

        const { device } = envelope;
        const text =
            typeof found === 'object'
                ? await decryptText(fromBase64(found.key), envelope)
                : undefined;
        if (typeof found !== 'object' || text === undefined) {
            const encryption = this.#explain(incoming, Boolean(found));
            return { ...record, content: { ...record.content, encryption } };
        }
        return withText({ ...record, sender }, stanza, text, {
            device,
            ...(!(await this.#isTrusted(incoming, found)) && { problem: 'untrusted' }),
        });
    }

    /** Why a message is unreadable. @param {Incoming} incoming @param {boolean} hasKey @returns {Message['encryption']} */
    #explain({ envelope: { device, keys }, time }, hasKey) {
        // Only a malformed envelope lacks the sender's device.
        if (hasKey || keys.length > 0 || !device) return { device, problem: 'failed' };
        const isEarlier = time < (this.#base.vault.keys.get()?.createdAt ?? Infinity);
        return { device, problem: 'not-for-this-device', ...(isEarlier && { isEarlier }) };
    }

    /** @param {Incoming} incoming @param {MessageKey} found */
    async #isTrusted({ sender, envelope }, { identity, isUntrusted }) {
        if (!identity) return true;
        const person = await this.#people.get(sender);
        const device = deviceOf(person, envelope.device);
        if (isAccepted(device, identity)) return true;
        return !isUntrusted && (device ? isTrusted(device, identity) : !person.hasForgotten);
    }

    /** @param {Incoming} incoming @param {Element} stanza @param {MessageKey | 'too-far' | undefined} found */
    async #noteOutcome(incoming, stanza, found) {
        const { vault, session } = this.#base;
        const { name, conversation, sender, time, envelope } = incoming;
        const keys = vault.keys.get();
        const isOwn = sender === session.account;
        if (typeof found === 'object' && !found.isImported) {
            const { identity } = found;
            if (isOwn && identity && !envelope.payload && envelope.keys.length > 0)
                await this.#history.receive(stanza, {
                    name,
                    key: fromBase64(found.key),
                    iv: envelope.iv,
                    from: { id: envelope.device, identity },
                });
            return;
        }
        if (envelope.keys.length > 0 || !envelope.device) return;

        if (isOwn && envelope.device === keys?.id) {
            if (incoming.hasExactTime) await this.#own.noteRestore(time);
        } else if (envelope.payload) {
            this.leftOut.emit(conversation);
            if (keys && time > keys.createdAt) this.#requestEmptyMessage('left-out', incoming);
        }
    }

    /** @param {import('./empty-messages.js').Request['reason']} reason @param {Incoming} incoming */
    #requestEmptyMessage(reason, { sender, conversation, time, envelope }) {
        this.needsEmptyMessage.emit({
            reason,
            person: sender,
            device: envelope.device,
            conversation,
            time,
        });
    }

    /**
     * @param {MessageRecord} record
     * @param {Element} stanza
     * @param {string} sender
     * @param {Source} source
     * @returns {Promise<Incoming>}
     */
    async #read({ conversation, time: stated, isGroup }, stanza, sender, source) {
        const { vault, session, groups } = this.#base;
        const keys = vault.keys.get() ?? (await vault.keys.load());
        const envelope = readEnvelope(
            /** @type {Element} */ (stanza.getChild('encrypted', OMEMO)),
            keys?.id,
        );
        const time = Math.min(stated, session.clock.now());
        const resource =
            sender === session.account && !isGroup && resourceOf(stanza.attrs.from ?? '');
        return {
            name: nameOf(conversation, sender, envelope),
            conversation,
            sender,
            time,
            notBefore: source === 'live' ? this.#connectedAt - CLOCK_ERROR_MS : time,
            hasExactTime:
                source !== 'live' && (!isGroup || Boolean(groups.find(conversation)?.isLocal)),
            app: APP_NAME.exec(resource || '')?.[0],
            envelope,
            hasContent: Boolean(envelope.payload || stanza.getChild('history', ns.EIDER_CLIENT)),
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
        const { vault, picomemo } = this.#base;
        const { name, envelope } = incoming;
        // Another device's copy can arrive first. The session must still advance, or it would fall too far behind its sender.
        /** @param {MessageKey | undefined} known */
        const isFinal = (known) => known && !(known.isImported && picomemo.isLoaded);
        const stored = await vault.messageKeys.get(name);
        if (isFinal(stored) || envelope.keys.length === 0 || !envelope.device) return stored;
        return vault.locked(async (keys) => {
            const known = await vault.messageKeys.get(name);
            return isFinal(known)
                ? known
                : ((await this.#advance(keys, incoming, skipsMax)) ?? known);
        });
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
            if (!message.exchange) return this.#store(incoming, person, result);

            const { baseKey, preKeyId } = message.exchange;
            const claim = {
                baseKey: toBase64(baseKey),
                person: sender,
                device: envelope.device,
                time: incoming.notBefore,
            };
            const rival = rivalOf(keys, claim);
            if (rival && !(incoming.hasExactTime && time < rival.time)) return undefined;
            if (rival) await this.#distrust(rival);
            return this.#store(incoming, person, result, () =>
                this.#own.retirePreKey(keys, preKeyId, claim),
            );
        }

        if (failures.includes('too-far') && skipsMax < SKIPPED_MAX) return 'too-far';
        // A true duplicate has a stored key. Another message with a used counter comes from an app that was restored.
        if (failures.length > 0) this.#requestEmptyMessage('broken', incoming);
        return undefined;
    }

    /** Needs the lock. For a copy that was read before its original. @param {import('./exchanges.js').Claim} claim */
    async #distrust({ person: address, device: id }) {
        const { vault, session } = this.#base;
        const person = await this.#people.get(address);
        const device = deviceOf(person, id);
        if (!device) return;
        // In a store of version 0.6, this device's choice can be the only record of it.
        person.verification = verificationOf(person);
        setChoice(device, 'distrusted', session.clock.now());
        await vault.people.set(address, person);
        await vault.revision.update((revision) => revision + 1);
    }

    /**
     * @param {Incoming} incoming
     * @param {import('./trust.js').Person} person
     * @param {import('./sessions.js').Decrypted} decrypted
     * @param {() => Promise<void>} [retirePreKey] It comes first, because a message whose key is stored is not handled again.
     */
    async #store(incoming, person, { key, session, sessions }, retirePreKey) {
        const { name, sender, envelope, time, app, hasContent } = incoming;
        const { vault } = this.#base;
        const now = this.#base.session.clock.now();
        const isNew = !deviceOf(person, envelope.device);
        const { device, change } = meet(person, envelope.device, session.identity, now);
        if (!device) return undefined;
        await retirePreKey?.();
        await this.#people.announce(sender, change ? [change] : []);
        // Whoever finds the key judges the message by the stored device, and takes a missing one for trusted.
        if (isNew || change) await vault.people.set(sender, person);

        device.sessions = sessions;
        device.heardAt = Math.max(device.heardAt ?? 0, time);
        device.app = app ?? device.app;
        if (!person.listed?.includes(device.id)) this.#people.forgetList(sender);
        limitSkippedKeys(person, session);

        if (envelope.payload) await vault.queueForBackup(name);

        // After a crash between these writes, the session skips a message whose key is stored. The other order would lose that
        // key. A message without content has only its effect on the session to lose.
        const found = { key: toBase64(key), identity: session.identity };
        const writes = [
            () => vault.messageKeys.set(name, found),
            () => vault.people.set(sender, person),
        ];
        for (const write of hasContent ? writes : writes.reverse()) await write();

        if (Number(session.unanswered) >= UNANSWERED_MAX)
            this.#requestEmptyMessage('unanswered', incoming);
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
 * @returns {Promise<MessageRecord>}
 */
async function withText(record, stanza, body, encryption) {
    // A fallback's range is not encrypted either, and must not cut words out of the text.
    const { text } = splitReply(stanza, body);
    const isQuotation =
        body.endsWith(text) && QUOTATION.test(body.slice(0, body.length - text.length));
    const elements = stanza
        .getChildElements()
        .filter((child) => describesText(child) && (isQuotation || !child.is('fallback')));
    const payload = readPayload(xml('message', {}, xml('body', {}, body), elements));
    if (payload.kind !== 'message') return record;
    const split = splitLink(payload.content.text);
    const file = split.file && (await withDetails(split.file, stanza));
    return {
        ...record,
        ...payload,
        content: { ...payload.content, text: split.text, file, encryption },
    };
}
