// Shows new groups at once. Converse parses Bookmarks 2 (XEP-0402) but subscribes to the older format. It also ignores removed
// bookmarks, uses its cache after a reload, and stops listening after a reconnection.

import { onConnected, request } from './common.js';

const BOOKMARKS = 'urn:xmpp:bookmarks:1';

/** @param {import('./common.js').Converse} converse */
export function followBookmarks(converse) {
    const {
        api,
        env: { stx },
        state,
    } = converse;

    /** @param {string} jid */
    async function remove(jid) {
        // Converse would publish the removal again if the bookmark were still in its list.
        state.bookmarks?.remove(jid, { silent: true });
        const room = state.chatboxes.get(jid);
        await room?.initialized;
        room?.close();
    }

    /** @param {Element} stanza */
    async function apply(stanza) {
        await api.waitUntil('bookmarksInitialized');
        await state.bookmarks?.setBookmarksFromStanza(stanza);
        for (const { id } of stanza.querySelectorAll('retract')) remove(id);
    }

    api.listen.on('addClientFeatures', () => api.disco.own.features.add(`${BOOKMARKS}+notify`));
    onConnected(converse, async () => {
        api.connection.get().addHandler(
            (stanza) => {
                const isOwn = stanza.getAttribute('from') === converse.session.get('bare_jid');
                if (isOwn && stanza.querySelector(`:scope > event > items[node="${BOOKMARKS}"]`))
                    apply(stanza);
                return true;
            },
            'http://jabber.org/protocol/pubsub#event',
            'message',
        );
        await api.waitUntil('bookmarksInitialized');
        const items = stx`<pubsub xmlns="http://jabber.org/protocol/pubsub"><items node="${BOOKMARKS}"/></pubsub>`;
        const cached = state.chatboxes.filter(
            (chat) => chat.get('bookmarked') && !chat.get('closed'),
        );
        const reply = await request(converse, 'get', items);
        if (!reply) return;
        await apply(reply);
        const current = new Set(
            [...reply.querySelectorAll('items > item')].map(({ id }) => id.toLowerCase()),
        );
        cached
            .map((room) => room.get('jid') ?? '')
            .filter((jid) => !current.has(jid))
            .forEach(remove);
    });
}
