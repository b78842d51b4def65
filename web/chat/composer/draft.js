// The text of a new message. All tabs show the same, so that none can overwrite what another has stored.

import { useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** @import { Conversation } from '../../client/api.js' */

/** @param {Conversation} conversation @returns {[string, (text: string) => void]} */
export function useDraft(conversation) {
    const [draft, setDraft] = useState(conversation.draft.get);
    const writes = useRef({ count: 0, newest: '', queue: Promise.resolve() }).current;
    useLayoutEffect(
        () =>
            conversation.draft.subscribe(
                () => writes.count > 0 || setDraft(conversation.draft.get()),
            ),
        [],
    );
    useLayoutEffect(() => () => conversation.setTyping(false), []);

    /** Stores each change at once, but skips those that are replaced while the store is busy. @param {string} text */
    function change(text) {
        setDraft(text);
        conversation.setTyping(text !== '');
        writes.newest = text;
        writes.count++;
        writes.queue = writes.queue
            .then(() => (text === writes.newest ? conversation.setDraft(text) : undefined))
            .catch(console.warn)
            .finally(() => writes.count--);
    }

    return [draft, change];
}
