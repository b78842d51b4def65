// Keeps the histories of recent chats open, so that they show at once and stay readable offline.

import { client, session } from '../state/session.js';

/** @import { Timeline } from '../../client/api.js' */

export const KEPT_MAX = 20;
export const WITH_EVENTS = { events: true, renames: true };

/** The most recently used is last. @type {Map<string, Timeline>} */
const kept = new Map();
session.subscribe(() => kept.clear());

/** @param {string} address */
export function newestTimeline(address) {
    const timeline = kept.get(address) ?? client().conversation(address).timeline(WITH_EVENTS);
    kept.delete(address);
    kept.set(address, timeline);

    if (kept.size > KEPT_MAX) forgetTimeline([...kept.keys()][0]);
    return timeline;
}

/** Unlike `newestTimeline`, it opens no history. @param {string} address */
export const loadedMessages = (address) => kept.get(address)?.get().messages ?? [];

/** @param {string} address */
export function forgetTimeline(address) {
    kept.get(address)?.close();
    kept.delete(address);
}
