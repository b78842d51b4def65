// Says when a chat is encrypted in a way that this page cannot read. Converse would show the sender's fallback text, or nothing.

import { texts } from './texts.js';

/** @typedef {import('./common.js').Message} Message */

const OMEMO = ['eu.siacs.conversations.axolotl', 'urn:xmpp:omemo:2'];

/**
 * @param {import('./common.js').Converse} converse
 * @param {boolean} hasOmemo
 */
export function unreadableMessages({ api }, hasOmemo) {
    /** @param {Message} message */
    const isUnreadable = (message) =>
        message.is_encrypted && !(hasOmemo && OMEMO.includes(message.encryption_namespace ?? ''));
    for (const hook of ['parseMessage', 'parseMUCMessage']) {
        api.listen.on(hook, (/** @type {Element} */ stanza, /** @type {Message} */ message) => {
            // Without a payload, OMEMO only exchanges keys.
            if (
                !isUnreadable(message) ||
                !(message.body || stanza.querySelector('payload, openpgp'))
            )
                return message;
            return { ...message, body: texts.encrypted, message: texts.encrypted };
        });
    }
    // chat.css shows this text in each chat that has an encrypted message.
    if (!hasOmemo)
        document.body.style.setProperty('--unreadable', JSON.stringify(texts.unreadable));
}
