// Decides what `markRead` may confirm: never a message that the app could not show, and no position behind an earlier one.

import { isEvent } from './record.js';

/** @import { Message } from '../../api.js' */

/** The time of a live message is this device's estimate. */
const CLOCK_ERROR_MS = 10_000;

/**
 * Returns the message, or a later one that has been read already.
 * @param {Message} message
 * @param {readonly Message[]} known A stretch of its conversation.
 * @param {(message: Message) => boolean} isPosition
 */
export function furthest(message, known, isPosition) {
    const read = known.map(isPosition).lastIndexOf(true);
    if (read < 0) return message;
    const position = known.findIndex(({ key }) => key === message.key);
    const isBehind =
        position < 0 ? message.time < known[read].time - CLOCK_ERROR_MS : position < read;
    return isBehind ? known[read] : message;
}

/**
 * The last readable message of somebody else, and the user's own ones that follow it directly.
 * @param {Message} message
 * @param {readonly Message[] | undefined} timeline An open one that has the message.
 * @param {number} unread As far as it is known.
 * @returns {readonly Message[]}
 */
export function readUpTo(message, timeline, unread) {
    // The list's preview of a file lacks a URL that has arrived separately.
    if (!timeline)
        return isEvent(message) || (message.unsupported === 'encrypted' && !message.isOwn)
            ? []
            : [message];

    const end = timeline.findIndex(({ key }) => key === message.key) + 1;
    const messages = timeline.slice(0, end).filter((one) => !isEvent(one));
    const start = messages.map((one) => !one.isOwn && isReadable(one)).lastIndexOf(true);
    const skipped = messages.slice(start + 1).filter(({ isOwn }) => !isOwn).length;
    if (skipped === 0) return start < 0 ? messages.slice(-1) : messages.slice(start);
    // Otherwise the position would move backwards.
    return start >= 0 && unread > skipped ? [messages[start]] : [];
}

/** @param {Message} message */
const isReadable = ({ unsupported, file }) =>
    unsupported !== 'encrypted' && (!file || Boolean(file.url));
