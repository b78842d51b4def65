// The text in the composer. An edit has its own text, so the draft is back afterwards.

import { useLayoutEffect, useMemo, useState } from '../vendor/preact.js';

/** @import { Conversation, Message } from '../../client/api.js' */

/** Stores each change at once, but skips those that are replaced while the store is busy. @param {Conversation} conversation */
function draftWriter(conversation) {
    let newest = '';
    let queue = Promise.resolve();
    return (/** @type {string} */ text) => {
        newest = text;
        queue = queue.then(() => (text === newest ? conversation.setDraft(text) : undefined)).catch(console.warn);
    };
}

/** @param {Conversation} conversation @param {Message} [edited] @returns {[string, (text: string) => void]} */
export function useDraft(conversation, edited) {
    const [draft, setDraft] = useState(conversation.draft.get);
    const [correction, setCorrection] = useState('');
    const store = useMemo(() => draftWriter(conversation), [conversation]);
    useLayoutEffect(() => setCorrection(edited?.text ?? ''), [edited]);
    useLayoutEffect(() => () => conversation.setTyping(false), [conversation]);

    /** @param {string} text */
    function change(text) {
        setDraft(text);
        store(text);
        conversation.setTyping(text !== '');
    }

    return edited ? [correction, setCorrection] : [draft, change];
}
