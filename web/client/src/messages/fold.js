// The pure function that turns a conversation's records into its messages. It decides who may change a message.

import { isEqual } from '../live.js';
import { withOutcome } from './calls.js';
import { withSources } from './files.js';
import { isEvent, OWN, ROOM } from './record.js';

/** @import { Message, Person } from '../../api.js' */
/** @import { MessageRecord } from './record.js' */

/**
 * A message while its changes are collected.
 * @typedef {object} Item
 * @property {MessageRecord} record
 * @property {import('./record.js').Content} [content]
 * @property {Map<string, {person: Person, emojis: string[]}>} [reactions] By author.
 * @property {MessageRecord} [replyEdit] The last edit that says what the message replies to.
 * @property {string} [sourceId] The stanza-id of the stanza that has brought its file's URL.
 * @property {boolean} [isEdited]
 * @property {boolean} [hasReadMarker]
 * @property {Map<string, Person>} [readers] In a group, those whose marker names it, by author.
 * @property {Message['retracted']} [retracted]
 * @property {Message['pendingChange']} [pendingChange]
 * @property {string} [failedEdit]
 * @property {Message['state']} state
 * @property {Message['error']} [error]
 */

/**
 * A message without its read state, which also depends on the markers of later messages.
 * @typedef {Pick<Item, 'hasReadMarker' | 'readers'> & {message: Message, author: string, asRead?: Message}} Folded
 */

/** The size of the largest group in which members learn who has read a message. */
export const READERS_MAX = 32;

/**
 * Copies of a stanza share this key. A plain `id` need not be unique.
 * @param {Pick<MessageRecord, 'author' | 'ids' | 'time'>} record
 */
export function keyOf({ author, ids, time }) {
    if (ids.origin) return `${author} ${ids.origin}`;
    return ids.stanza ? `archive ${ids.stanza}` : `${author} ${ids.id} ${time}`;
}

/**
 * @param {readonly MessageRecord[]} records Archived, live and unsent ones, in that order.
 * @param {{hasOlder?: boolean}} [options] If there are older records, an edit without an original belongs to one of those.
 * @returns {Message[]}
 */
export function fold(records, { hasOlder = false } = {}) {
    return withReadState([...foldEach(records, hasOlder).values()]);
}

/** @param {Message} message */
const isSent = ({ state }) => state === 'sent' || state === 'delivered';

/** A marker also covers the user's earlier messages. @param {Folded[]} all */
export function withReadState(all) {
    if (all.some((folded) => folded.readers)) return withReaders(all);
    const readUpTo = all.map((folded) => folded.hasReadMarker).lastIndexOf(true);
    return all.map((folded, position) => {
        const { message } = folded;
        if (position > readUpTo || !message.isOwn || !isSent(message)) return message;
        return (folded.asRead ??= { ...message, state: 'read' });
    });
}

/** @param {Folded[]} all The messages of a group. */
function withReaders(all) {
    /** @type {Map<string, Person>} */
    const readers = new Map();
    /** The lists for the current readers, by the author whom they leave out. @type {Map<string, Person[]>} */
    const lists = new Map();
    const messages = [...all].reverse().map((folded) => {
        // The archive names the readers in another order than that in which their markers arrive.
        for (const [author, reader] of [...(folded.readers ?? [])].sort()) {
            if (readers.has(author) || readers.size === READERS_MAX) continue;
            readers.set(author, reader);
            lists.clear();
        }
        const { message, author } = folded;
        const readBy =
            lists.get(author) ??
            [...readers].flatMap(([one, reader]) => (one === author ? [] : reader));
        lists.set(author, readBy);
        if (readBy.length === 0 || isEvent(message) || !isSent(message)) return message;
        if (!folded.asRead || !isEqual(folded.asRead.readBy, readBy))
            folded.asRead = { ...message, readBy };
        return folded.asRead;
    });
    return messages.reverse();
}

/**
 * @param {readonly MessageRecord[]} records
 * @param {boolean} hasOlder
 * @returns {Map<MessageRecord, Folded>} By the record with which each message starts.
 */
export function foldEach(records, hasOlder) {
    const unique = withoutCopies(records);
    const index = new Index();
    for (const record of unique) {
        index.rememberTarget(record);
        if (record.kind === 'message') addMessage(index, record, hasOlder);
        if (record.kind === 'tombstone') addTombstone(index, record);
        if (record.kind === 'event') index.items.push({ record, state: 'sent' });
    }

    const errors = [];
    const confirmed = new Set();
    // After a failover, an archive can have a reaction or marker before its message.
    for (const record of unique) {
        if (record.kind === 'retraction') retract(index, record);
        if (record.kind === 'reactions') react(index, record);
        if (record.kind === 'read' && record.isGroup) addReader(index, record);
        if (record.isGroup || record.author === OWN || !('target' in record)) continue;

        const own = index.sentBy(OWN, record.target);
        if (!own || own.record.unsent) continue;
        if (record.kind === 'read') own.hasReadMarker = true;
        if (record.kind === 'delivered') own.state = 'delivered';
        if (record.kind === 'read' || record.kind === 'delivered') confirmed.add(record.target);
        if (record.kind === 'error') errors.push({ own, record });
    }

    // A receipt or a marker disproves an error, whichever has come first. A retracted message has nothing left to retry.
    for (const { own, record } of errors) {
        const isForOriginal = own.record.ids.id === record.target;
        const isSettled = isForOriginal && (own.retracted || own.state !== 'sent');
        if (confirmed.has(record.target) || isSettled) continue;
        own.error = record.error;
        if (isForOriginal) own.state = 'failed';
    }
    return new Map(
        withCallOutcomes(index.items, unique).map((item) => {
            const { record, hasReadMarker, readers } = item;
            return [
                record,
                { message: toMessage(item, index), author: record.author, hasReadMarker, readers },
            ];
        }),
    );
}

/** Leaves one item for each call. @param {Item[]} items @param {MessageRecord[]} records */
function withCallOutcomes(items, records) {
    const steps = records.filter((record) => record.kind === 'call');
    const shown = new Set();
    return items.filter((item) => {
        const { content, record } = item;
        if (!content?.call) return true;
        const { id } = content.call;
        const call = withOutcome(
            content.call,
            record,
            steps.filter(({ target }) => target === id),
        );
        item.content = { ...content, call };
        const key = `${record.author} ${id}`;
        return call && !shown.has(key) && shown.add(key);
    });
}

/** @param {readonly MessageRecord[]} records */
function withoutCopies(records) {
    const keys = new Set();
    const stanzaIds = new Set();
    return records.filter((record) => {
        // An error can quote the origin-id of the message that it refuses.
        if (record.kind === 'error') return true;
        const { stanza } = record.ids;
        const key = keyOf(record);
        const isCopy = keys.has(key) || stanzaIds.has(stanza);
        keys.add(key);
        if (stanza) stanzaIds.add(stanza);
        return !isCopy;
    });
}

/** Finds a message by the ids of any of its versions. */
class Index {
    /** @type {Item[]} */
    items = [];
    /** By author and retraction. @type {Map<string, Item>} */
    tombstones = new Map();
    /** The ids that retractions name, and no message has. @type {Set<string>} */
    retractedElsewhere = new Set();
    /** @type {Map<MessageRecord, Item | undefined>} */
    #earlierTargets = new Map();
    /** @type {Map<string, Item>} */
    #byStanzaId = new Map();
    /** By author, and then by id. @type {Map<string, Map<string, Item>>} */
    #byAuthor = new Map();

    /** @param {MessageRecord} record @param {Partial<Item>} parts */
    add(record, parts) {
        /** @type {Item} */
        const item = { record, state: 'sent', ...record.unsent, ...parts };
        this.items.push(item);
        this.addVersion(item, record);
        return item;
    }

    /** @param {Item} item @param {Pick<MessageRecord, 'author' | 'ids'>} record */
    addVersion(item, { author, ids }) {
        const byId = this.#byAuthor.get(author) ?? new Map();
        this.#byAuthor.set(author, byId);
        if (ids.id) byId.set(ids.id, item);
        if (ids.origin) byId.set(ids.origin, item);
        if (ids.stanza) this.#byStanzaId.set(ids.stanza, item);
    }

    /** @param {string} author @param {string | undefined} id */
    sentBy(author, id) {
        return id ? this.#byAuthor.get(author)?.get(id) : undefined;
    }

    /**
     * Some clients reuse ids. As on the server, an id means the newest earlier message that has it.
     * @param {MessageRecord} record
     */
    rememberTarget(record) {
        if (record.kind === 'retraction') this.#earlierTargets.set(record, this.#findNamed(record));
        if (record.kind === 'reactions')
            this.#earlierTargets.set(record, this.referredToBy(record, record.target));
        if (record.kind === 'message' && record.content.reply) {
            this.#earlierTargets.set(record, this.referredToBy(record, record.content.reply.id));
        }
    }

    /** The author's own message that has announced a file. @param {MessageRecord} record @param {string} id */
    announcement(record, id) {
        const item = this.#findNamed({ ...record, target: id });
        return item?.record.author === record.author && (item.content?.file || item.retracted)
            ? item
            : undefined;
    }

    /** Only a unique id can name a later message. @param {MessageRecord & {kind: 'retraction'}} record */
    retractedBy(record) {
        const earlier = this.#earlierTargets.get(record);
        if (earlier) return earlier;
        const later = this.#findNamed(record);
        return [later?.record.ids.origin, later?.record.ids.stanza].includes(record.target)
            ? later
            : undefined;
    }

    /** In a group, some clients name their own id instead of the stanza-id. @param {MessageRecord & {target: string}} record */
    #findNamed({ isGroup, author, target }) {
        return (isGroup ? this.#byStanzaId.get(target) : undefined) ?? this.sentBy(author, target);
    }

    /**
     * XEP-0444 §4.2. The user's own ids come first, because a contact can copy them.
     * @param {MessageRecord} record
     * @param {string} id
     */
    referredToBy(record, id) {
        const earlier = this.#earlierTargets.get(record);
        if (earlier) return earlier;
        return record.isGroup
            ? this.#byStanzaId.get(id)
            : (this.sentBy(OWN, id) ?? this.sentBy('peer', id));
    }
}

/**
 * Returns whether a change applies. One that waits in the outbox does, and a failed one does not. Its message shows both.
 * @param {Item} item
 * @param {MessageRecord} change
 * @param {Message['pendingChange']} kind
 */
function noteChange(item, { unsent }, kind) {
    item.error ??= unsent?.error;
    if (unsent?.state === 'queued' && item.pendingChange !== 'retraction')
        item.pendingChange = kind;
    return !unsent?.error;
}

/** @param {Index} index @param {MessageRecord & {kind: 'message'}} record @param {boolean} hasOlder */
function addMessage(index, record, hasOlder) {
    const { author, content, target } = record;
    const announcement =
        content.sources && !record.isUnverified && index.announcement(record, content.sources.id);
    if (announcement) return addSources(index, announcement, record);
    if (!target || record.isUnverified) return void index.add(record, { content });

    const original = index.sentBy(author, target);
    if (original && record.unsent?.error) original.failedEdit = content.text;
    if (original && noteChange(original, record, 'edit')) {
        const { reply, captionOf, isForwarded } = original.content ?? {};
        original.content = { ...content, reply: content.reply ?? reply, captionOf, isForwarded };
        if (content.reply) original.replyEdit = record;
        original.isEdited = true;
        index.addVersion(original, record);
    } else if (!original && !hasOlder && !record.isStep) {
        index.addVersion(index.add(record, { content, isEdited: true }), {
            author,
            ids: { id: target },
        });
    }
}

/** @param {Index} index @param {Item} item @param {MessageRecord & {kind: 'message'}} record */
function addSources(index, item, record) {
    const { sources } = record.content;
    if (item.content && sources)
        item.content = { ...item.content, ...withSources(item.content, sources) };
    item.sourceId ??= record.ids.stanza;
    index.addVersion(item, record);
}

/**
 * Each version of a retracted message has a tombstone.
 * @param {Index} index
 * @param {MessageRecord & {kind: 'tombstone'}} record
 */
function addTombstone(index, record) {
    const retraction = `${record.author} ${record.retraction}`;
    const original = record.retraction && index.tombstones.get(retraction);
    if (original) index.addVersion(original, record);
    else index.tombstones.set(retraction, index.add(record, { retracted: record.retracted }));
}

/**
 * XEP-0424 §5, XEP-0425 §5
 * @param {Index} index
 * @param {MessageRecord & {kind: 'retraction'}} record
 */
function retract(index, record) {
    const item = index.retractedBy(record);
    if (!item && !record.isUnverified && !record.unsent?.error)
        index.retractedElsewhere.add(record.target);
    if (!item || record.isUnverified || !noteChange(item, record, 'retraction')) return;
    if (record.author === ROOM) item.retracted ??= { by: 'moderator', reason: record.reason };
    else if (record.author === item.record.author) item.retracted ??= { by: 'sender' };
}

/** @param {Index} index @param {MessageRecord & {kind: 'reactions'}} record */
function react(index, record) {
    const item = index.referredToBy(record, record.target);
    if (!item || !noteChange(item, record, 'reactions')) return;
    item.reactions ??= new Map();
    item.reactions.set(record.author, {
        person: { address: record.sender, nickname: record.nickname },
        emojis: record.emojis,
    });
}

/** @param {Index} index @param {MessageRecord & {target: string}} record */
function addReader(index, record) {
    const { author, sender, nickname } = record;
    const item = index.referredToBy(record, record.target);
    if (!item || author === OWN || author === ROOM) return;
    item.readers ??= new Map();
    item.readers.set(author, { address: sender, nickname });
}

/** @param {Item} item */
function summariseReactions({ reactions }) {
    if (!reactions) return [];
    /** @type {Map<string, {emoji: string, senders: string[], people: Person[], isOwn: boolean}>} */
    const summaries = new Map();
    for (const [author, { person, emojis }] of reactions) {
        for (const emoji of emojis) {
            const summary = summaries.get(emoji) ?? {
                emoji,
                senders: [],
                people: [],
                isOwn: false,
            };
            summary.senders.push(person.nickname ?? person.address ?? '');
            summary.people.push(person);
            summary.isOwn ||= author === OWN;
            summaries.set(emoji, summary);
        }
    }
    return [...summaries.values()];
}

/** @param {Item} item */
const visibleContent = (item) => (item.retracted ? undefined : item.content);

/** @param {Item} item @param {Index} index @returns {Message['replyTo']} */
function quotationOf(item, index) {
    const reply = visibleContent(item)?.reply;
    if (!reply) return undefined;
    const { id, author } = reply;
    const original = index.referredToBy(item.replyEdit ?? item.record, id);
    if (!original)
        return index.retractedElsewhere.has(id) ? { id, text: '', isRetracted: true } : reply;

    const key = keyOf(original.record);
    if (original.retracted) return { id, key, text: '', isRetracted: true };
    const { text = '', file, encryption } = original.content ?? {};
    return {
        id,
        key,
        text,
        ...(author && { author }),
        ...(file && { file }),
        ...(encryption && { isEncrypted: true }),
    };
}

/** @param {Item} item @param {Index} index @returns {Message} */
function toMessage(item, index) {
    const { record, retracted, state, error } = item;
    const { conversation, sender, nickname, time, ids } = record;
    const content = visibleContent(item);
    const {
        text = '',
        elements = [],
        mentions = [],
        file,
        invitesTo,
        unsupported,
        encryption,
    } = content ?? {};
    const moreFiles = content?.moreFiles?.filter(({ url }) => url);
    const captioned = index.sentBy(record.author, content?.captionOf);
    const isOwn = record.author === OWN;
    return {
        key: keyOf(record),
        conversation,
        sender,
        nickname,
        isOwn,
        time,
        text,
        file,
        moreFiles: moreFiles?.length ? moreFiles : undefined,
        captionOf:
            captioned && visibleContent(captioned)?.file ? keyOf(captioned.record) : undefined,
        isForwarded: content?.isForwarded,
        isUnstyled: content?.isUnstyled,
        event: record.kind === 'event' ? record.event : undefined,
        ...(record.kind === 'event' && record.renamedTo && { renamedTo: record.renamedTo }),
        elements,
        mentions,
        invitesTo,
        unsupported,
        ...(content?.call && { call: content.call }),
        ...(content?.data && { data: content.data }),
        ...(encryption && { encryption }),
        ...(content?.acceptsInvitation && { acceptsInvitation: true }),
        ...(item.pendingChange && { pendingChange: item.pendingChange }),
        ...(item.failedEdit && { failedEdit: item.failedEdit }),
        retracted,
        error,
        ids: item.sourceId ? { ...ids, source: item.sourceId } : ids,
        replyTo: quotationOf(item, index),
        reactions: retracted ? [] : summariseReactions(item),
        isEdited: Boolean(item.isEdited) && !retracted,
        state,
    };
}
