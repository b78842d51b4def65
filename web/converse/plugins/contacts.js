// Drops the contacts that were removed while the page was closed. Converse keeps them if it has a roster version, although a
// result with a query is always the whole roster (RFC 6121 §2.6.3).

/** @param {import('./common.js').Converse} converse */
export function dropRemovedContacts({ api, state }) {
    api.listen.on('roster', (/** @type {Element} */ reply) => {
        if (reply.getAttribute('type') !== 'result' || !reply.querySelector('query')) return;
        const current = new Set(
            [...reply.querySelectorAll('item')].map((item) => item.getAttribute('jid')),
        );
        // Converse also lists contact requests, and strangers who have written.
        const saved = state.roster?.filter(
            (contact) => contact.get('subscription') && !contact.get('requesting'),
        );
        saved
            ?.filter((contact) => !current.has(contact.get('jid') ?? ''))
            .forEach((contact) => contact.destroy());
    });
}
