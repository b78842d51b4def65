// Sends messages again until the server has acknowledged them (XEP-0198 §4). Converse drops them if a session cannot be resumed,
// if it was resumed before, or while there is no connection. The server recognises those that it already has.

import { elementOf, onConnected } from './common.js';

/** @typedef {import('./common.js').Converse} Converse */

const UNSENT = 'converse-unsent';

/**
 * Whether this is a message that the user wrote or chose, unlike a chat state or a receipt.
 * @param {Element} stanza
 */
const hasContent = (stanza) =>
    stanza.matches('message') && stanza.querySelector('body, payload, reactions, x[jid]') !== null;

/** Counts the messages and deletions that would be lost with this tab's session. @param {Converse} converse */
function countUnsent({ env, session }) {
    const { unsent = [], undeleted = [], unacked_stanzas = [] } = session.attributes;
    const underWay = unacked_stanzas.filter((text) => hasContent(env.u.toStanza(text)));
    return underWay.length + unsent.length + undeleted.length;
}

/**
 * Lets a logout elsewhere warn. Other tabs see the name of a lock, which ends with this page. Eider's own page in this tab reads
 * the stored number (web/chat/account/classic.js).
 * @param {Converse} converse
 */
function announceUnsent(converse) {
    let announced = NaN;
    let release = () => {};
    converse.session.on('change', () => {
        const count = countUnsent(converse);
        if (count === announced) return;
        announced = count;
        release();
        if (count === 0) return sessionStorage.removeItem(UNSENT);

        sessionStorage.setItem(UNSENT, String(count));
        /** @type {Promise<void>} */
        const outdated = new Promise((resolve) => (release = resolve));
        navigator.locks?.request(`${UNSENT} ${count}`, { mode: 'shared' }, () => outdated);
    });
}

/** Counts the unsent messages and deletions of all tabs. @param {Converse} converse */
export async function unsentInAllTabs(converse) {
    if (!navigator.locks) return countUnsent(converse);
    const { held = [] } = await navigator.locks.query();
    return held
        .map(({ name = '' }) => name.split(' '))
        .reduce((sum, [name, count]) => sum + (name === UNSENT ? Number(count) : 0), 0);
}

/**
 * Stores messages with the tab's session, which survives a reload.
 * @param {Converse} converse
 * @param {(unsent: string[]) => string[]} change
 */
const updateUnsent = ({ session }, change) =>
    session.save({ unsent: change(session.attributes.unsent ?? []) });

/** @param {Converse} converse */
function sendUnsent(converse) {
    const {
        api,
        env: { u },
        session,
        state,
    } = converse;
    if (!api.connection.get()?.authenticated) return;
    for (const text of session.attributes.unsent ?? []) {
        const stanza = u.toStanza(text);
        const chat = state.chatboxes.get(stanza.getAttribute('to')?.split('/')[0]);
        const isForRoom = stanza.getAttribute('type') === 'groupchat' || chat?.occupants;
        if (isForRoom && !chat?.isEntered?.()) continue;
        // The new session may have another resource.
        stanza.removeAttribute('from');
        updateUnsent(converse, (unsent) => unsent.filter((other) => other !== text));
        api.send(stanza);
    }
}

/** @param {Converse} converse */
export function resendMessages(converse) {
    const {
        api,
        env: { Strophe, stx, u },
    } = converse;
    // The tab's session ends with the tab.
    addEventListener('beforeunload', (event) => {
        if (countUnsent(converse) > 0) event.preventDefault();
    });
    announceUnsent(converse);
    api.listen.on('beforeTearDown', () => converse.session.set({ smacks_resumed: false }));

    /** @type {string[]} */
    let unacknowledged = [];
    api.listen.on(
        'beforeResourceBinding',
        () => (unacknowledged = converse.session.attributes.unacked_stanzas ?? []),
    );
    api.listen.on('streamResumptionFailed', () => {
        const messages = unacknowledged.filter((text) => hasContent(u.toStanza(text)));
        updateUnsent(converse, (unsent) => [...messages, ...unsent]);
    });
    onConnected(converse, () => sendUnsent(converse));
    for (const name of ['enteredNewRoom', 'chatRoomInitialized'])
        api.listen.on(name, () => sendUnsent(converse));

    const send = api.send;
    api.send = (stanza) => {
        const element = elementOf(stanza);
        if (!hasContent(element)) return send(element);
        if (!api.connection.get()?.authenticated)
            return updateUnsent(converse, (all) => [...all, Strophe.serialize(element)]);
        send(element);
        // Converse asks only after every fifth stanza, so a message could be sent again days later.
        if (converse.session.get('smacks_enabled')) send(stx`<r xmlns="urn:xmpp:sm:3"/>`);
    };

    // Converse passes a retraction straight to the connection, uncounted. Later acknowledgements then cover one stanza too many.
    const connection = Strophe.Connection.prototype;
    const write = connection.send;
    connection.send = function (stanza) {
        if (stanza instanceof Strophe.Builder && hasContent(stanza.tree())) api.send(stanza);
        else write.call(this, stanza);
    };
}
