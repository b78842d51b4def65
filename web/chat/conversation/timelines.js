// Keeps the histories of recent chats open, so that they show at once and stay readable offline.

import { client, session } from '../state/session.js';
import { useLayoutEffect, useMemo } from '../vendor/preact.js';

/** @import { Message, Timeline } from '../../client/api.js' */

const KEPT_MAX = 20;

/** The most recently used is last. @type {Map<string, Timeline>} */
const kept = new Map();
session.subscribe(() => kept.clear());

/** @param {string} address */
export function newestTimeline(address) {
    const timeline = kept.get(address) ?? client().conversation(address).timeline({ events: true });
    kept.delete(address);
    kept.set(address, timeline);

    if (kept.size > KEPT_MAX) {
        const [oldest] = kept.keys();
        kept.get(oldest)?.close();
        kept.delete(oldest);
    }
    return timeline;
}

/** @param {string} address @param {Message} [around] */
export function useTimeline(address, around) {
    const open = () =>
        around
            ? client().conversation(address).timeline({ around, events: true })
            : newestTimeline(address);
    const timeline = useMemo(open, [address, around]);
    useLayoutEffect(
        () => () => {
            if (!around && !timeline.get().error) return;
            if (!around) kept.delete(address);
            timeline.close();
        },
        [timeline],
    );
    return timeline;
}
