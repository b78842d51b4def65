// Computes which messages are selected. A file and its caption count as one.

/** @import { Message } from '../../client/api.js' */

/** @typedef {{message: Message, caption?: Message}} Selected */

/** @param {Message} message */
export const isSelectable = ({ retracted, event }) => !retracted && !event;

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
 */
export function extendedTo(keys, key, messages) {
    const ends = [keys.at(-1), key].map((end) => messages.findIndex((one) => one.key === end));
    const range = ends.includes(-1) ? [] : messages.slice(Math.min(...ends), Math.max(...ends) + 1);
    const added = range.filter((one) => isSelectable(one) && !one.captionOf).map((one) => one.key);
    return [...new Set([...keys, ...added])].filter((other) => other !== key).concat(key);
}

/** In the order of the chat, and without those that have been deleted since. @param {string[]} keys @param {readonly Message[]} messages */
export function selectedIn(keys, messages) {
    const chosen = messages.filter((one) => keys.includes(one.key) && isSelectable(one));
    return chosen
        .filter(({ captionOf }) => !chosen.some(({ key }) => key === captionOf))
        .map((message) => ({
            message,
            caption: messages.find(({ captionOf }) => captionOf === message.key),
        }));
}
