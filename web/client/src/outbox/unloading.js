// Has the browser ask before it closes or reloads a page whose unsent work is only in memory.

import { isInMemory } from '../stores/memory.js';

/**
 * @param {import('../session.js').Session} session
 * @param {import('../../api.js').Chat['unsent']} unsent
 */
export function guardUnloading(session, unsent) {
    // An app with a store of its own knows whether that lasts.
    if (!isInMemory(session.options.store) || !globalThis.addEventListener) return;
    const ask = (/** @type {Event} */ event) => event.preventDefault();
    function update() {
        if (unsent.get().length > 0 && !session.isStopped) addEventListener('beforeunload', ask);
        else removeEventListener('beforeunload', ask);
    }
    unsent.subscribe(update);
    session.status.subscribe(update);
}
