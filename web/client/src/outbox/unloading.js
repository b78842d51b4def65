// Keeps unsent work that is only in memory from ending unnoticed. A browser asks before it closes or reloads the page. The end of
// a client or of a Node.js process cannot be refused, so it is logged.

import { isInMemory } from '../stores/memory.js';

/** The warnings of the running clients with unsent work. They share a listener, because Node.js complains of more than ten. */
const atExit = new Set();
let isListening = false;

/**
 * @param {import('../session.js').Session} session
 * @param {import('../../api.js').Chat['unsent']} unsent
 */
export function guardUnloading(session, unsent) {
    // An app with a store of its own knows whether that lasts.
    if (!isInMemory(session.options.store)) return;
    if (!isListening)
        /** @type {any} */ (globalThis).process?.on?.('exit', () =>
            atExit.forEach((warn) => warn()),
        );
    isListening = true;

    const ask = (/** @type {Event} */ event) => event.preventDefault();
    const warn = () =>
        console.warn(
            `eider-client: ${session.account} has ${unsent.get().length} unsent message(s), which end with the memory store. ` +
                'Send with waitUntilStored, or pass a lasting store.',
        );
    function update() {
        if (unsent.get().length > 0 && !session.isStopped) {
            atExit.add(warn);
            globalThis.addEventListener?.('beforeunload', ask);
        } else {
            atExit.delete(warn);
            globalThis.removeEventListener?.('beforeunload', ask);
        }
    }
    unsent.subscribe(update);
    session.status.subscribe(() => {
        if (session.isStopped && unsent.get().length > 0) warn();
        update();
    });
}
