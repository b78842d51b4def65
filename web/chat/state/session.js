// The client of the user who is logged in.

import { useEffect } from '../vendor/preact.js';
import { liveValue, useLive } from './live.js';

/** @import { Chat, ConversationSummary } from '../../client/api.js' */

export const session = liveValue(
    /** @type {{chat: Chat, isTrusted: boolean} | undefined} */ (undefined),
);

export function client() {
    const current = session.get();
    if (!current) throw new Error('Nobody is logged in.');
    return current.chat;
}

/** Runs now and after each reconnection, which also repeats failed work. @param {() => Promise<unknown>} work */
export function useWhenOnline(work) {
    const { state } = useLive(client().status);
    useEffect(() => {
        if (state === 'online') work().catch(console.warn);
    }, [state]);
}

/** Whether the chat is a row of the list. @param {string} address */
export function isListed(address) {
    const conversations = client().conversations.get() ?? [];
    return conversations.some((one) => one.address === address);
}

/** Also describes a chat that has no messages yet. @param {string} address @returns {ConversationSummary} */
export function summaryOf(address) {
    const flags = { pinned: false, muted: false, archived: false, markedUnread: false };
    return (
        client().summary(address) ?? {
            address,
            isGroup: false,
            isPublic: false,
            left: false,
            unread: 0,
            ...flags,
        }
    );
}

/**
 * Returns a function that creates one value for each address. Another login starts with none.
 * @template T
 * @param {(address: string) => T} create
 * @returns {(address: string) => T}
 */
export function perAddress(create) {
    /** @type {Map<string, T>} */
    const values = new Map();
    session.subscribe(() => values.clear());
    return (address) => {
        const value = values.get(address) ?? create(address);
        values.set(address, value);
        return value;
    };
}
