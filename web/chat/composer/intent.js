// What each chat's composer is doing, if it is not writing a new message. It stays while another chat is open.

import { keepMentions } from '../../client/src/messages/mentions.js';
import { liveValue } from '../state/live.js';
import { perAddress } from '../state/session.js';

/** @import { Mention, Message } from '../../client/api.js' */

/**
 * An edit has its own text, beside the draft.
 * @typedef {{kind: 'reply', message: Message} | Edit} Intent
 * @typedef {{kind: 'edit', message: Message, text: string, mentions: readonly Mention[]}} Edit
 */

export const intentOf = perAddress(() => liveValue(/** @type {Intent | undefined} */ (undefined)));

/** @param {Message} message */
export const beginReply = (message) =>
    intentOf(message.conversation).set({ kind: 'reply', message });

/** @param {Message} message */
export function beginEdit(message) {
    const { conversation, text, mentions } = message;
    intentOf(conversation).set({ kind: 'edit', message, text, mentions });
}

/** @param {Edit} edit @returns {import('./draft.js').Text} */
export const textOfEdit = (edit) => ({
    text: edit.text,
    chosen: edit.mentions,
    setText: (text, mentions = keepMentions(edit, text)) =>
        intentOf(edit.message.conversation).set({ ...edit, text, mentions }),
});
