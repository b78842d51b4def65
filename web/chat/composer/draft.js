// The text of a new message. All tabs show the same, so that none can overwrite what another has stored.

import { isStranger } from '../conversation/strangers.js';
import { useLive } from '../state/live.js';
import { useLayoutEffect } from '../vendor/preact.js';

/** @import { Conversation, Mention } from '../../client/api.js' */

/**
 * @typedef {object} Text
 * @property {string} text
 * @property {readonly Mention[]} chosen The mentions that the user has chosen from the suggestions.
 * @property {(text: string, chosen?: readonly Mention[]) => void} setText Without `chosen`, they move with their names.
 */

/** @param {Conversation} conversation @returns {Text} */
export function useDraft(conversation) {
    useLayoutEffect(() => () => conversation.setTyping(false), []);
    return {
        text: useLive(conversation.draft),
        chosen: useLive(conversation.draftMentions),
        setText(text, mentions) {
            conversation.setDraft(text, { mentions }).catch(console.warn);
            conversation.setTyping(text !== '' && !isStranger(conversation.address));
        },
    };
}
