// Computes which messages are selected. A file and a caption in its bubble count as one.

import { isEvent } from '../conversation/unread.js';

/** @import { Message } from '../../client/api.js' */

/** @typedef {{message: Message, caption?: Message}} Selected */
/** @typedef {Map<string, Message>} Captions Those that share their file's bubble, by that file's key. */

/** @param {Message} message */
export const isSelectable = (message) => !message.retracted && !isEvent(message);

/** @param {Message} message @param {Captions} captions */
const isInBubble = ({ key, captionOf = '' }, captions) => captions.get(captionOf)?.key === key;

/** Adds these keys or, if all of them are selected, removes them. @param {string[]} keys @param {string[]} chosen */
export function toggled(keys, chosen) {
    const others = keys.filter((key) => !chosen.includes(key));
    return others.length + chosen.length === keys.length ? others : [...others, ...chosen];
}

/**
 * Adds the messages from the one that was chosen last to this one.
 * @param {string[]} keys
 * @param {string} key
 * @param {readonly Message[]} messages
 * @param {Captions} captions
 */
export function extendedTo(keys, key, messages, captions) {
    const ends = [keys.at(-1), key].map((end) => messages.findIndex((one) => one.key === end));
    const range = ends.includes(-1) ? [] : messages.slice(Math.min(...ends), Math.max(...ends) + 1);
    const added = range
        .filter((one) => isSelectable(one) && !isInBubble(one, captions))
        .map((one) => one.key);
    return [...new Set([...keys, ...added])].filter((other) => other !== key).concat(key);
}

/**
 * The ticked bubbles, in the order of the chat, and without those that have been deleted since.
 * @param {string[]} keys
 * @param {readonly Message[]} messages
 * @param {Captions} captions
 * @returns {Selected[]}
 */
export function selectedIn(keys, messages, captions) {
    return messages
        .filter((one) => keys.includes(one.key) && isSelectable(one) && !isInBubble(one, captions))
        .map((message) => ({ message, caption: captions.get(message.key) }));
}
