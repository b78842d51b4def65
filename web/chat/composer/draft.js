// The text of a new message. All tabs show the same, so that none can overwrite what another has stored.

import { useLive } from '../state/live.js';
import { useLayoutEffect } from '../vendor/preact.js';

/** @import { Conversation } from '../../client/api.js' */

/** @param {Conversation} conversation @returns {[string, (text: string) => void]} */
export function useDraft(conversation) {
    useLayoutEffect(() => () => conversation.setTyping(false), []);

    /** @param {string} text */
    function change(text) {
        conversation.setDraft(text).catch(console.warn);
        conversation.setTyping(text !== '');
    }

    return [useLive(conversation.draft), change];
}
