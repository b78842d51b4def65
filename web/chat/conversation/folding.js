// Decides what the history shows folded: long texts, and runs of changes of a group's members.

/** @import { Message } from '../../client/api.js' */

/** @typedef {Message & {run?: readonly Message[]}} Row A run of events is one row, with the key of its last. */

const RUN_MIN = 3;
/** The style sheet shows ten lines. A text is folded only if it has clearly more, even in the widest bubble. */
const LINES_MAX = 15;
const LINE_CHARACTERS = 80;
/** Chinese, Japanese and Korean characters take the room of two. */
const WIDE = /[\u2e80-\ud7a3]/g;

/** @param {string} text */
export function isLongText(text) {
    const widths = text.split('\n').map((line) => line.replace(WIDE, '  ').length);
    const lines = widths.reduce((sum, width) => sum + (Math.ceil(width / LINE_CHARACTERS) || 1), 0);
    return lines > LINES_MAX;
}

/** @param {Message} message */
const dayOf = ({ time }) => new Date(time).toDateString();

/** @param {readonly Message[]} messages @returns {Row[]} */
export function foldEvents(messages) {
    const rows = [];
    for (let start = 0, end = 1; start < messages.length; start = end++) {
        const first = messages[start];
        while (first.event && messages[end]?.event && dayOf(messages[end]) === dayOf(first)) end++;
        const run = messages.slice(start, end);
        rows.push(...(run.length < RUN_MIN ? run : [{ ...messages[end - 1], run }]));
    }
    return rows;
}
