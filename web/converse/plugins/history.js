// Makes history read as it did live. The archive is loaded from its newest page, so an edit, a retraction or a reaction can
// arrive before its message. Converse then shows the old text too, and moves a message to the time of its last reaction.
// It also sorts by time alone, although the messages of a burst have the same.

/**
 * @typedef {import('./common.js').Message} Message
 * @typedef {import('./common.js').Chat} Chat
 * @typedef {import('./common.js').StoredMessage} StoredMessage
 * @typedef {{query: {rsm: {before?: string}}, chatbox: Chat, messages: Message[]}} Page
 */

/** Reactions and retractions in a room refer to the stanza-id of a message's first version. */
const FIRST_ID = 'stanza_id first';

/** @param {Message} message */
const textOf = (message) => message.plaintext ?? message.body;

/** @param {Message} message */
function author({ from, from_muc, occupant_id }) {
    return from_muc ? (occupant_id ?? from) : from?.split('/')[0];
}

/**
 * The message with this id from the author of `other`.
 * @type {(chat: Chat, id: string | undefined, other: Message) => StoredMessage | undefined}
 */
const findMessage = (chat, id, other) =>
    chat.messages.find(
        ({ attributes }) => attributes.msgid === id && author(attributes) === author(other),
    );

/**
 * The stanza-ids that a room gave to the first and to the newest version of a message.
 * @type {(chat: Chat, message: StoredMessage) => (string | undefined)[]}
 */
const roomIds = (chat, message) =>
    [message.get(FIRST_ID), message.get(`stanza_id ${chat.get('jid')}`)].filter(Boolean);

/**
 * Combines a message with its other version, if the chat has one. Returns whether nothing is left for Converse to do.
 * @param {import('./common.js').Api} api
 * @param {Chat} chat
 * @param {Message} message
 */
async function mergeVersions(api, chat, message) {
    const id = message.replace_id ?? message.msgid;
    const known = findMessage(chat, id, message);
    const edited = known?.get('edited');
    const key = /** @type {const} */ (`stanza_id ${chat.get('jid')}`);
    const isOutdated =
        edited &&
        message.is_delayed &&
        compare(message, { time: edited, rank: known?.attributes.edit_rank }) < 0;
    if (message.replace_id && !isOutdated) {
        // Converse looks for the edited message by id and full address, and overwrites all its attributes.
        const { from, rank } = known?.attributes ?? message;
        Object.assign(message, {
            msgid: known ? message.msgid : id,
            from,
            rank,
            edit_rank: message.rank,
        });
        if (known && !edited) known.save({ [FIRST_ID]: known.get(key) });
        return false;
    }
    if (!known || !edited || !message.is_delayed) return false;
    const [text, versions] = [textOf(message), known.attributes.older_versions ?? {}];
    if (![textOf(known.attributes), ...Object.values(versions)].includes(text)) {
        known.save({ older_versions: { ...versions, [message.time]: text } });
    }
    if (!message.replace_id) {
        known.save({ time: message.time, rank: message.rank, [FIRST_ID]: message[key] });
        chat.messages.sort();
        await api.hook('afterMessageCreated', chat, known);
    }
    return true;
}

/**
 * Converse applies a retraction only if it comes from the same resource, and an early one only by origin-id. It does not know
 * that retractions in a room name a stanza-id.
 * @param {Chat} chat
 */
function applyRetractions(chat) {
    chat.messages.forEach(({ attributes: retraction }) => {
        const id = retraction.dangling_retraction && retraction.retracted_id;
        if (!id) return;
        const message =
            findMessage(chat, id, retraction) ??
            chat.messages.find(
                (one) =>
                    roomIds(chat, one).includes(id) &&
                    author(one.attributes) === author(retraction),
            );
        if (message && !message.get('retracted'))
            message.save({ retracted: retraction.retracted, editable: false });
    });
}

/**
 * Converse would name the message's own id, by which neither the room nor other apps find it.
 * @param {Chat & import('./common.js').RoomParts} room
 */
function retractByStanzaId(room) {
    const retract = room.retractOwnMessage;
    room.retractOwnMessage = async function (message) {
        const isOnItsWay =
            !roomIds(this, message).length && !message.get('received') && !message.get('error');
        if (isOnItsWay)
            await new Promise((resolve) => message.once('change:received change:error', resolve));
        const [id = message.get('id')] = roomIds(this, message);
        const save = message.save.bind(message);
        return retract.call(this, {
            ...message,
            get: (name) => (name === 'id' ? id : message.get(name)),
            set: save,
            save,
        });
    };
}

/**
 * Records the time of a reaction, unless its author has reacted to the same message later.
 * @param {Chat} chat
 * @param {Message} reaction
 */
function isNewestReaction(chat, reaction) {
    const key = `${author(reaction)} ${reaction.reaction_to_id}`;
    chat.reactionTimes ??= new Map();
    if (reaction.is_delayed && compare(reaction, chat.reactionTimes.get(key) ?? reaction) < 0)
        return false;
    chat.reactionTimes.set(key, { time: reaction.time, rank: reaction.rank });
    return true;
}

/**
 * @param {StoredMessage} stored
 * @param {object} changes
 * @param {Message} incoming
 */
function keepPosition(stored, changes, incoming) {
    if (incoming.reaction_to_id || incoming.replace_id)
        return { ...changes, time: stored.get('time') };
    return { ...changes, rank: incoming.rank ?? stored.attributes.rank };
}

/** @type {(chat: Chat, queries: object[], message: Message) => object[]} */
const addFirstVersion = (_, queries, { reaction_to_id }) =>
    reaction_to_id ? [...queries, { [FIRST_ID]: reaction_to_id }] : queries;

/** @type {Map<string | undefined, number | undefined>} The rank of each page's first message, by its stanza-id. */
const pageStarts = new Map();

/**
 * Numbers a page of the archive so that it ends just before the page that follows it.
 * @param {string | undefined} account
 * @param {Page} page
 */
function rankPage(
    account,
    {
        query: {
            rsm: { before },
        },
        chatbox,
        messages,
    },
) {
    const key = /** @type {const} */ (
        `stanza_id ${chatbox.occupants ? chatbox.get('jid') : account}`
    );
    const next =
        pageStarts.get(before) ??
        chatbox.messages.find((one) => one.get(key) === before)?.attributes.rank ??
        0;
    const end = before ? next : Date.now();
    messages.forEach((message, index) => (message.rank = end - messages.length + index));
    pageStarts.set(messages[0]?.[key], messages[0]?.rank);
}

/** @type {(one: Message, other: Message) => number} */
function compare(one, other) {
    if (one.time === other.time) return (one.rank ?? 0) - (other.rank ?? 0);
    return one.time < other.time ? -1 : 1;
}

/** @type {WeakMap<Element, Element | null>} */
const predecessors = new WeakMap();

/**
 * A message has no heading if it follows one by the same author. Converse does not check that again when the order changes, as
 * after an outage, so a message could stand under another person's name.
 * @this {Element}
 */
function updateHeadings() {
    /** @type {NodeListOf<Element & {requestUpdate(): void}>} */
    const messages = this.querySelectorAll('converse-chat-message');
    for (const message of messages) {
        if (
            predecessors.has(message) &&
            predecessors.get(message) !== message.previousElementSibling
        )
            message.requestUpdate();
        predecessors.set(message, message.previousElementSibling);
    }
}

/** @param {import('./common.js').Converse} converse */
export function consistentHistory(converse) {
    const { api, exports } = converse;
    api.elements.registry['converse-message-history'].prototype.updated = updateHeadings;
    retractByStanzaId(exports.MUC.prototype);
    api.listen.on('MAMResult', (/** @type {Page} */ page) =>
        rankPage(converse.session.get('bare_jid'), page),
    );
    api.listen.on('getUpdatedMessageAttributes', keepPosition);
    api.listen.on('getDuplicateMessageQueries', addFirstVersion);
    /** @type {(one: StoredMessage, other: StoredMessage) => number} */
    const comparator = (one, other) => compare(one.attributes, other.attributes);
    for (const { prototype } of [exports.ChatBox, exports.MUC]) {
        const { getMessagesCollection, onMessage } = prototype;
        prototype.getMessagesCollection = function () {
            return Object.assign(getMessagesCollection.call(this), { comparator });
        };
        prototype.onMessage = async function (message) {
            if (message.reaction_to_id) {
                if (!isNewestReaction(this, message)) return;
            } else if (
                message.msgid &&
                textOf(message) &&
                (await mergeVersions(api, this, message))
            ) {
                return;
            }
            await onMessage.call(this, message);
            applyRetractions(this);
        };
    }
}
