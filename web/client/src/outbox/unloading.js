// Has the browser ask before it closes or reloads a page whose unsent work is only in memory.

/**
 * @param {import('../session.js').Session} session
 * @param {import('../../api.js').Chat['unsent']} unsent
 */
export function guardUnloading(session, unsent) {
    // An app that has chosen its store knows whether that lasts.
    if (session.options.store || !globalThis.addEventListener) return;
    const ask = (/** @type {Event} */ event) => event.preventDefault();
    function update() {
        if (unsent.get().length > 0 && !session.isStopped) addEventListener('beforeunload', ask);
        else removeEventListener('beforeunload', ask);
    }
    unsent.subscribe(update);
    session.status.subscribe(update);
}
