// Where the unread messages begin, and when they count as read.

import { previewOf } from '../messages/preview.js';
import { closeNotifications } from '../notifications/push.js';
import { useEvent } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client } from '../state/session.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** @import { ConversationSummary, Message, Timeline, TimelineState } from '../../client/api.js' */

/**
 * Returns the key of the first message that was unread when the chat was opened. It loads older pages to find it.
 * @param {Timeline} timeline
 * @param {number} unread
 */
export function useFirstUnread(timeline, unread) {
    const { messages, isLoading, hasOlder } = timeline.get();
    const search = useRef({ count: unread, key: '' }).current;
    if (search.count > 0 && !isLoading) {
        const incoming = messages.filter(({ isOwn }) => !isOwn);
        if (incoming.length >= search.count || !hasOlder) {
            search.key = incoming.slice(-search.count)[0]?.key ?? '';
            search.count = 0;
        }
    }
    useLayoutEffect(() => {
        if (search.count > 0 && hasOlder) timeline.loadOlder().catch(console.warn);
    }, [messages]);
    return search.key;
}

/**
 * Opening a chat reads it. A later message is read once the user is at the end, in a window that has the focus.
 * @param {ConversationSummary} summary
 * @param {TimelineState} state
 * @param {boolean} isAtEnd
 */
export function useReadMarker({ address, markedUnread }, { messages, isLoading, hasNewer }, isAtEnd) {
    const conversation = client().conversation(address);
    const isOpening = useRef(true);
    const markedKey = useRef('');

    function mark() {
        if (isLoading || hasNewer || document.hidden) return;
        if (!isOpening.current && !(isAtEnd && document.hasFocus())) return;
        isOpening.current = false;

        const newest = messages.filter(({ isOwn }) => !isOwn).at(-1);
        if (!newest || newest.key === markedKey.current) return;
        markedKey.current = newest.key;
        conversation.markRead(newest);
        closeNotifications(address).catch(console.warn);
    }

    useLayoutEffect(mark, [messages, isLoading, hasNewer, isAtEnd]);
    useEvent(window, 'focus', mark);
    useEvent(document, 'visibilitychange', mark);
    useLayoutEffect(() => {
        if (markedUnread) conversation.setFlags({ markedUnread: false }).catch(console.warn);
    }, []);
}

/**
 * Reads new messages to a screen reader. The log itself is silent, because paging also adds to it.
 * @param {{address: string}} props
 */
export function Announcer({ address }) {
    const [text, setText] = useState('');

    /** @param {Message} message */
    function announce(message) {
        if (message.conversation === address) setText(`${authorOf(message).name}: ${previewOf(message).text}`);
    }

    useLayoutEffect(() => client().onMessage(announce), [address]);
    useEffect(() => {
        const timer = setTimeout(() => setText(''), 2000);
        return () => clearTimeout(timer);
    }, [text]);
    return html`<div class="unseen" aria-live="polite">${text}</div>`;
}
