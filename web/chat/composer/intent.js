// What each chat's composer is doing, if it is not writing a new message. It stays while another chat is open.

import { liveValue } from '../state/live.js';
import { perAddress } from '../state/session.js';

/** @import { Message } from '../../client/api.js' */

/** @typedef {{kind: 'reply' | 'edit', message: Message, text?: string}} Intent An edit has its own text, beside the draft. */

export const intentOf = perAddress(() => liveValue(/** @type {Intent | undefined} */ (undefined)));

/** @param {Message} message */
export const beginReply = (message) =>
    intentOf(message.conversation).set({ kind: 'reply', message });

/** @param {Message} message */
export const beginEdit = (message) =>
    intentOf(message.conversation).set({ kind: 'edit', message, text: message.text });
