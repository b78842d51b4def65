// What a user can do in one chat or group.

import { Draft } from './draft.js';
import { ChatError, invalid, logUnexpected } from './errors.js';
import { deletePrivate, deleteSeen } from './list/deletion.js';
import { elementsOf } from './messages/data.js';
import { infoOf, isEncryptedUrl } from './messages/files.js';
import { fold } from './messages/fold.js';
import { keepMentions, mentionsUser } from './messages/mentions.js';
import { furthest, readUpTo } from './messages/readable.js';
import { isEvent } from './messages/record.js';
import { Timeline } from './messages/timeline.js';
import { Typing } from './messages/typing.js';
import { firstUnread } from './messages/unread.js';
import { checkAttachment } from './outbox/attachment.js';
import { bare, resourceOf } from './protocol/address.js';
import { serial } from './tasks.js';

/** @import * as api from '../api.js' */
/** @import { Payload } from './outbox/outbox.js' */

const QUOTATION_CHARACTERS = 100;
const FLAGS = /** @type {const} */ ([
    'pinned',
    'muted',
    'mutedUntil',
    'mentionsOnly',
    'archived',
    'markedUnread',
]);

/** @param {Pick<api.Message, 'text' | 'file'>} original */
const quote = ({ text, file }) =>
    [...(text || file?.name || '').replace(/\s+/g, ' ')].slice(0, QUOTATION_CHARACTERS).join('');

/** The payload that repeats a message with another text. @param {api.Message} message @param {string} text */
function withText(message, text) {
    const { file, replyTo, isForwarded } = message;
    const reply = replyTo && {
        id: replyTo.id,
        to: replyTo.author,
        text: quote(replyTo),
        isEncrypted: replyTo.isEncrypted,
    };
    const mentions = keepMentions(message, text);
    const isEncrypted = message.encryption && true;
    return {
        text,
        file: file && infoOf(file),
        url: file?.url,
        reply,
        mentions,
        elements: elementsOf(message),
        isForwarded,
        isEncrypted,
    };
}

/** @implements {api.Conversation} */
export class Conversation {
    #parts;
    #flags;
    #draft;
    #typing;
    /** The open ones that have all messages. @type {Set<Timeline>} */
    #timelines = new Set();
    /** Calls enter the outbox in their order, although a file takes longer to store. */
    #inTurn = serial();

    /**
     * @param {import('./chat.js').Parts} parts
     * @param {import('./list/pending.js').PendingFlags} flags
     * @param {string} address
     */
    constructor(parts, flags, address) {
        this.address = address;
        this.#parts = parts;
        this.#flags = flags;
        this.#draft = new Draft(parts.session, address);
        this.draft = this.#draft.text;
        this.draftMentions = this.#draft.mentions;
        this.#typing = new Typing(parts, address);
        this.typing = this.#typing.names;
        this.typists = this.#typing.people;
    }

    /** @param {api.TimelineOptions} options */
    timeline(options = {}) {
        /** @type {Timeline} */
        const timeline = new Timeline(this.#parts, this.address, options, () =>
            this.#timelines.delete(timeline),
        );
        if (!options.onlyFiles) this.#timelines.add(timeline);
        return timeline;
    }

    /** @param {api.Content} content @param {api.SendOptions} options */
    async send(content, options = {}) {
        const { text, replyTo, mentions, data } = content;
        const elements = elementsOf(content);
        if (text !== undefined && typeof text !== 'string')
            throw invalid('The text must be a string.');
        const { blob, ...attachment } = checkAttachment(content);
        if (!text && !attachment.file && !elements?.length)
            throw invalid('A message needs a text, a file, data or elements.');
        if (data && this.#parts.session.cipher?.isEncrypted(this.address))
            throw new ChatError('cannot-encrypt', 'An encrypted conversation cannot carry data.');
        const reply = replyTo && {
            id: this.#reference(replyTo),
            to: replyTo.nickname ? `${this.address}/${replyTo.nickname}` : replyTo.sender,
            text: quote(replyTo),
            time: replyTo.time,
            isEncrypted: replyTo.encryption && true,
        };
        const payload = {
            text,
            reply,
            mentions: mentions?.map((mention) => this.#mention(mention)),
            elements,
            ...attachment,
            keepsMetadata: options.keepsMetadata || undefined,
        };
        return this.#submit([payload], options, blob);
    }

    /** @param {api.Message} message @param {api.SendOptions} options */
    async forward(
        { text, file, moreFiles = [], retracted, unsupported, encryption },
        options = {},
    ) {
        if (retracted || unsupported || (file ? !file.url : !text))
            throw invalid('This message cannot be forwarded.');
        if (
            encryption &&
            !options.mayBeUnencrypted &&
            !this.#parts.session.cipher?.isEncrypted(this.address)
        ) {
            throw new ChatError(
                'cannot-encrypt',
                'The message is encrypted, and this conversation is not.',
            );
        }
        /** @type {Payload[]} */
        const payloads = (file ? [file, ...moreFiles] : []).map((one) => ({
            file: infoOf(one),
            uri: one.url,
        }));
        payloads.push({ ...payloads.pop(), text });
        return this.#submit(
            payloads.map((payload) => ({
                ...payload,
                isForwarded: true,
                keepsMetadata: options.keepsMetadata || undefined,
            })),
            options,
        );
    }

    /** @param {api.Message} message */
    isPrivate(message) {
        return Boolean(this.#parts.groups.find(this.address)?.mayBePrivate(message));
    }

    /** @param {api.Message} message @param {string} text @param {Parameters<api.Conversation['edit']>[2]} options */
    async edit(message, text, options = {}) {
        const { key, ids, file, moreFiles } = this.#own(message);
        if (
            !ids.id ||
            message.retracted ||
            message.state === 'failed' ||
            (file && !file.url) ||
            moreFiles
        ) {
            throw invalid('This message cannot be edited.');
        }
        if (this.isPrivate(message))
            throw invalid('An edit could publish a message from when the group was private.');
        if (typeof text !== 'string') throw invalid('The text must be a string.');
        if (!text && !file) throw invalid('A message needs a text.');
        if (['delivered', 'read'].includes(message.state)) {
            // One of the contact's devices has it, so another one's refusal must not stop the edit.
            this.#parts.feed.forget(
                (record) => record.kind === 'error' && record.target === ids.id,
            );
        }
        // XEP-0308 §4: an edit replaces the whole content.
        const content = withText(message, text);
        const mentions = (options.mentions ?? content.mentions).map((mention) =>
            this.#mention(mention),
        );
        const { mayBeUnencrypted } = options;
        await this.#queue({
            changes: key,
            replaces: ids.id,
            ...content,
            mentions,
            mayBeUnencrypted,
        });
    }

    /** @param {api.Message} message @param {readonly string[]} emojis @param {{mayBeUnencrypted?: boolean}} options */
    async setReactions(message, emojis, { mayBeUnencrypted } = {}) {
        if (!Array.isArray(emojis) || emojis.some((emoji) => typeof emoji !== 'string')) {
            throw invalid('The reactions must be an array of strings.');
        }
        const reactions = { id: this.#reference(message), emojis: [...new Set(emojis)] };
        await this.#queue({ changes: message.key, reactions, mayBeUnencrypted });
    }

    /** @param {api.Message} message */
    async retract(message) {
        const { key, ids, file, moreFiles = [] } = this.#own(message);
        const isUnsent =
            this.#parts.outbox.entries.get().some(({ id }) => id === ids.origin) && !ids.stanza;
        if (isUnsent && message.state !== 'unconfirmed' && (await this.discard(message))) return;
        const reference = this.#reference(message);
        const retracts = reference === ids.origin ? (ids.id ?? reference) : reference;
        await this.#queue({
            changes: key,
            retracts,
            deletes: file && [file, ...moreFiles].flatMap(({ url }) => url ?? []),
        });
    }

    /** @param {api.Message} message @param {Pick<api.SendOptions, 'keepsMetadata'>} options */
    async retry(message, options = {}) {
        const { key, state, ids, text } = message;
        if (state === 'failed' && ids.stanza) {
            // A remote server has refused it after it was stored here, so this is a new message.
            const edits = this.#parts.outbox.entries
                .get()
                .filter((entry) => entry.replaces && entry.changes === key);
            await this.#parts.outbox.discard(this.address, key);
            const payload = withText(message, edits.at(-1)?.text ?? text);
            // The server cannot see that two encrypted messages share a file, and would delete it with either.
            await this.#queue(
                isEncryptedUrl(payload.url)
                    ? { ...payload, uri: payload.url, url: undefined, keepsMetadata: true }
                    : payload,
            );
        } else {
            await this.#parts.outbox.retry(this.address, key, options.keepsMetadata);
        }
    }

    /** @param {api.Message} message */
    async discard(message) {
        const { key, state, ids } = message;
        const isRemoved = await this.#inTurn(() => this.#parts.outbox.discard(this.address, key));
        if (state !== 'failed' || !ids.stanza) return isRemoved;
        // The user's own archive has it.
        await this.retract(message);
        return true;
    }

    /** @param {api.Message} given @param {{includesUnreadable?: boolean, isPrivate?: boolean}} options */
    markRead(given, { includesUnreadable, isPrivate } = {}) {
        const { markers, unlisted, entries } = this.#parts;
        const shown = this.#shown();
        const message = [...this.#listed(), ...shown].reduce(
            (found, known) => furthest(found, known, (one) => markers.isAt(one)),
            given,
        );
        const timeline = shown.find((messages) => messages.some(({ key }) => key === message.key));
        const counted = entries.get(this.address)?.unread || unlisted.summary(this.address).unread;
        const messages = readUpTo(
            message,
            timeline,
            counted + entries.arrived(this.address).length,
        );
        if (includesUnreadable && !isEvent(message) && messages.at(-1)?.key !== message.key)
            markers.markRead([message], { isPrivate: true });
        else if (messages.length > 0) markers.markRead(messages, { isPrivate });
        if (this.#flags.isMarkingUnread(this.address) ?? unlisted.flags(this.address)?.markedUnread)
            this.setFlags({ markedUnread: false }).catch(logUnexpected);
    }

    firstUnread() {
        return firstUnread(this.#parts, this.address);
    }

    /** @param {api.Message} message */
    mentionsUser(message) {
        const { session, groups } = this.#parts;
        return mentionsUser(message, session.account, groups.find(this.address));
    }

    /** @param {Partial<api.Flags>} flags */
    async setFlags(flags) {
        if (flags.mutedUntil !== undefined && !new Date(flags.mutedUntil).toJSON())
            throw invalid('mutedUntil must be a time in milliseconds since 1970.');
        const given = FLAGS.flatMap((name) =>
            flags[name] === undefined ? [] : [[name, flags[name]]],
        );
        if (given.length === 0) throw invalid('No flag is given.');
        await this.#flags.set(this.address, Object.fromEntries(given));
    }

    async delete() {
        const { session, outbox, unlisted } = this.#parts;
        const askedAt = session.clock.now();
        const summary = this.#flags.summaries
            .get()
            ?.find(({ address }) => address === this.address);
        const privateChats = new Map(
            unlisted
                .addresses()
                .filter((address) => resourceOf(address) && bare(address) === this.address)
                .map((address) => [address, unlisted.messages(address)]),
        );
        const unsent = fold(outbox.records(this.address), { hasOlder: true });
        const seen = [summary?.latest ?? [], unsent, ...this.#listed(), ...this.#shown()].flat();
        const failed = outbox.entries.get().flatMap(({ id, failure }) => (failure ? id : []));
        const draft = this.draft.get();

        await deleteSeen(this.#parts, this.address, seen);
        await outbox.remove(
            ({ id, to, failure }) => to === this.address && Boolean(failure) && failed.includes(id),
        );
        if (draft && draft === this.draft.get()) await this.setDraft('');
        await deletePrivate(this.#parts, this.address, privateChats, askedAt);
    }

    /** @param {string} text @param {Pick<api.Content, 'mentions'>} options */
    setDraft(text, { mentions } = {}) {
        return this.#draft.set(text, mentions);
    }

    /** @param {boolean} isTyping */
    setTyping(isTyping) {
        this.#typing.announce(isTyping);
    }

    /** The messages of each open timeline. */
    #shown() {
        return [...this.#timelines].map((timeline) => timeline.get().messages);
    }

    /** The conversation's end as the server's list has it, and as the device has collected it if that list lacks it. */
    #listed() {
        const { entries, unlisted } = this.#parts;
        const latest = entries.get(this.address)?.latest;
        const listed = fold([...(latest ? [latest] : []), ...entries.arrived(this.address)]);
        return [listed, unlisted.messages(this.address)];
    }

    /** @param {Payload} payload */
    #queue(payload) {
        return this.#inTurn(() => this.#parts.outbox.add(this.address, [payload]));
    }

    /** Returns the first message's key. @param {Payload[]} payloads @param {api.SendOptions} options @param {Blob} [blob] */
    async #submit(payloads, options, blob) {
        const { waitUntilStored, mayBeOvertaken, mayBeUnencrypted } = options;
        const { outbox, session } = this.#parts;
        // Apps show an encrypted file only if its URL is the whole body.
        const separateCaption =
            options.separateCaption || session.cipher?.isEncrypted(this.address);
        const overtakes = outbox.slowUpload(this.address);
        const messages = payloads.flatMap(({ text, mentions, ...rest }) => {
            const message = {
                ...rest,
                overtakes,
                mayBeUnencrypted,
                mayBeOvertaken: mayBeOvertaken || undefined,
            };
            const isSplit = separateCaption && text && rest.file;
            return isSplit
                ? [message, { text, mentions, mayBeUnencrypted, isCaption: true }]
                : { ...message, text, mentions };
        });
        const added = await this.#inTurn(() => outbox.add(this.address, messages, blob));
        if (waitUntilStored) await Promise.all(added.map(({ id }) => outbox.stored(id)));
        return added[0].key;
    }

    /** @param {api.Message} message */
    #own(message) {
        if (!message.isOwn || message.conversation !== this.address)
            throw invalid("This is not one of the user's messages here.");
        return message;
    }

    /** A moderator knows addresses that an anonymous group must not learn. @param {api.Mention} mention */
    #mention({ address, nickname, start, end }) {
        if (!address && !nickname) throw invalid('A mention needs an address or a nickname.');
        const usesAddress =
            address && (!nickname || this.#parts.groups.find(this.address)?.showsAddresses);
        return usesAddress ? { address, start, end } : { nickname, start, end };
    }

    /** XEP-0461 §4.1 @param {api.Message} message */
    #reference({ conversation, ids }) {
        const { groups, outbox } = this.#parts;
        const isGroup =
            groups.find(this.address) ||
            outbox.entries.get().some((entry) => entry.to === this.address && entry.isGroup);
        const id = isGroup ? ids.stanza : (ids.origin ?? ids.id);
        if (!id || conversation !== this.address)
            throw invalid('The message has no id in this conversation yet.');
        return id;
    }
}
