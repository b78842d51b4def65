// Asks before text, a file or a reaction is sent to a chat that is encrypted elsewhere, as web/chat/encryption/consent.js does.

import {
    EIDER_MAM,
    EIDER_OMEMO_MARKS as MARKS,
    MAM,
    PUBSUB,
    RSM,
} from '../client/src/protocol/ns.js';
import { onConnected } from './common.js';
import { texts } from './texts.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {import('./common.js').Chat} Chat
 */

const TIMEOUT_MS = 10_000;
const PAGE_ROWS = 50;
/** The elements that send a reaction, and their methods. Converse's own function is private. */
const REACTION_CONTROLS = {
    'converse-reaction-picker': 'onEmojiSelected',
    'converse-reactions': 'onReactionClick',
};

/**
 * Returns nothing if the server may know the answer, but has not sent it. A refusal for good counts as an answer.
 * @param {Converse} converse
 * @param {'get' | 'set'} type
 * @param {object} payload
 * @param {string | undefined} to
 */
async function query({ api, env }, type, payload, to) {
    if (!api.connection.connected()) return undefined;
    const request = env.stx`<iq xmlns="jabber:client" type="${type}" to="${to}">${payload}</iq>`;
    // Converse's own timeout never comes if the connection is lost.
    /** @type {Promise<null>} */
    const timeout = new Promise((resolve) => setTimeout(resolve, TIMEOUT_MS, null));
    const reply = await Promise.race([api.sendIQ(request, TIMEOUT_MS, false), timeout]);
    return reply?.querySelector && !reply.querySelector('error[type=wait]') ? reply : undefined;
}

/**
 * Follows the chats that the user has encrypted at /chat. web/client/omemo/marks.js writes them.
 * @param {Converse} converse
 * @returns {(address: string) => Promise<boolean | undefined>}
 */
function followMarks(converse) {
    const { api, env, session } = converse;
    /** @type {Set<string> | undefined} */
    let marked;
    async function load() {
        const items = env.stx`<pubsub xmlns="${PUBSUB}"><items node="${MARKS}"/></pubsub>`;
        const reply = await query(converse, 'get', items, session.get('bare_jid'));
        if (reply)
            marked = new Set([...reply.querySelectorAll('items > item')].map(({ id }) => id));
    }

    /** @param {Element} stanza */
    function onEvent(stanza) {
        if (stanza.getAttribute('from') !== session.get('bare_jid')) return true;
        for (const change of stanza.querySelectorAll(
            `:scope > event > items[node="${MARKS}"] > *`,
        )) {
            if (change.localName === 'item') marked?.add(change.id);
            else marked?.delete(change.id);
        }
        return true;
    }

    api.listen.on('addClientFeatures', () => api.disco.own.features.add(`${MARKS}+notify`));
    onConnected(converse, () => {
        api.connection.get().addHandler(onEvent, `${PUBSUB}#event`, 'message');
        return load();
    });
    return async (address) => {
        if (!marked) await load();
        return marked?.has(address);
    };
}

/** Retractions and reactions can have a body, and are in the clear in encrypted chats too. @param {Element} message */
const isWritten = (message) =>
    message.querySelector(':scope > body') !== null &&
    message.querySelector(':scope > :is(retract, reactions)') === null;

/**
 * Whether the newest archived messages, or those that are hidden from the user, are encrypted. Undefined if that is unknown.
 * @param {Converse} converse
 * @param {Chat} chat
 */
async function archiveEncrypts(converse, chat) {
    const { api, env, session } = converse;
    const isGroup = chat.get('type') === 'chatroom';
    const id = crypto.randomUUID();
    const partner = env.stx`<x xmlns="jabber:x:data" type="submit">
        <field var="FORM_TYPE" type="hidden"><value>${MAM}</value></field>
        <field var="with"><value>${chat.get('jid')}</value></field>
    </x>`;
    const withoutMarkers = env.stx`<readers xmlns="${EIDER_MAM}"/>`;
    const lastPage = env.stx`<query xmlns="${MAM}" queryid="${id}">
        ${isGroup ? withoutMarkers : partner}
        <set xmlns="${RSM}"><max>${PAGE_ROWS}</max><before/></set>
        <hidden-encryption xmlns="${EIDER_MAM}"/>
    </query>`;

    let isFound = false;
    let hasWritten = false;
    /** @param {Element} stanza */
    function onResult(stanza) {
        const message = stanza.querySelector(`result[queryid="${id}"] > forwarded > message`);
        isFound ||= Boolean(message?.querySelector('encrypted > payload'));
        hasWritten ||= message !== null && isWritten(message);
        return true;
    }
    const connection = api.connection.get();
    const handler = connection.addHandler(onResult, MAM, 'message');
    const archive = isGroup ? chat.get('jid') : session.get('bare_jid');
    const reply = await query(converse, 'set', lastPage, archive);
    connection.deleteHandler(handler);

    const hidden = reply?.querySelector('fin > hidden-encryption')?.getAttribute('state');
    if (isFound || hidden === 'encrypted') return true;

    // Other rows can fill the page: only Eider's rooms omit markers, and no archive omits reactions.
    const hasOlder = reply?.querySelector('fin:not([complete="true"], [complete="1"])');
    if (hasOlder && !hasWritten) return undefined;
    return reply && hidden !== 'unknown' ? false : undefined;
}

/** @param {Converse} converse */
export function askBeforePlainText(converse) {
    const { api, exports } = converse;
    const isMarked = followMarks(converse);
    /** The chats in which the user has agreed, until the page is closed. @type {WeakSet<Chat>} */
    const allowed = new WeakSet();
    /** @type {WeakMap<Chat, Promise<boolean | undefined>>} */
    const archives = new WeakMap();

    /** @param {Chat} chat */
    function readArchive(chat) {
        const answer = archiveEncrypts(converse, chat).then((isEncrypted) => {
            if (isEncrypted === undefined) archives.delete(chat);
            return isEncrypted;
        });
        archives.set(chat, answer);
        return answer;
    }
    // The archive is read early, so that a message rarely waits.
    api.listen.on(
        'chatBoxViewInitialized',
        (/** @type {{model: Chat}} */ view) => void readArchive(view.model),
    );
    api.listen.on('enteredNewRoom', (/** @type {Chat} */ room) => void readArchive(room));

    /** @param {Chat} chat */
    async function isPlain(chat) {
        if (chat.messages.find((message) => message.get('is_encrypted'))) return false;
        const signs = [isMarked(chat.get('jid') ?? ''), archives.get(chat) ?? readArchive(chat)];
        return (await Promise.all(signs)).every((sign) => sign === false);
    }

    /** @param {Chat} chat */
    async function maySend(chat) {
        if (chat.get('omemo_active') || allowed.has(chat) || (await isPlain(chat))) return true;
        if (await api.confirm(chat.getDisplayName(), texts.sendUnencrypted)) allowed.add(chat);
        return allowed.has(chat);
    }

    for (const { prototype } of [exports.ChatBox, exports.MUC]) {
        const { sendMessage, sendFiles } = prototype;
        // Converse keeps the draft if no message is returned.
        prototype.sendMessage = async function (attributes) {
            return (await maySend(this)) ? sendMessage.call(this, attributes) : undefined;
        };
        prototype.sendFiles = async function (files) {
            // The browser empties the list of a drop after its event.
            const chosen = [...files];
            if (await maySend(this)) await sendFiles.call(this, chosen);
        };
    }

    for (const [name, method] of Object.entries(REACTION_CONTROLS)) {
        const { prototype } = api.elements.registry[name];
        const react = prototype[method];
        prototype[method] = async function (/** @type {string} */ emoji) {
            const { model } = this;
            const chat = model?.collection?.chatbox;
            // The element can show another message by the time of the answer.
            if (chat && (await maySend(chat)) && this.model === model) react.call(this, emoji);
        };
    }
}
