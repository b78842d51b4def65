// Where the unread messages begin, and when they count as read.

import { previewOf } from '../messages/preview.js';
import { closeNotifications } from '../notifications/push.js';
import { useEvent, useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** @import { ConversationSummary, Message, Timeline, TimelineState } from '../../client/api.js' */

/** The server stops counting here. */
const UNREAD_MAX = 100;
/** @type {TimelineState} */
const LOADING = { messages: [], isLoading: true, hasOlder: false, hasNewer: false };

/** @param {Message} message */
const isIncoming = ({ isOwn, event }) => !isOwn && !event;

/**
 * Finds the first message that was unread when the chat was opened. The history counts as loading until it reaches that far.
 * @param {Timeline} timeline
 * @param {TimelineState} state
 * @param {number} unread
 */
export function useFirstUnread(timeline, state, unread) {
    const { messages, isLoading, hasOlder } = state;
    const [hasFailed, setFailed] = useState(false);
    const canLoad = useLive(client().status).state === 'online' && hasOlder && !hasFailed;
    const search = useRef({
        count: unread,
        key: '',
        label: unread < UNREAD_MAX ? texts.unreadMessages : texts.manyUnread,
    }).current;
    if (search.count > 0 && !isLoading) {
        const incoming = messages.filter(isIncoming);
        if (incoming.length >= search.count || !canLoad) {
            search.key = incoming.slice(-search.count)[0]?.key ?? '';
            search.count = 0;
        }
    }
    useLayoutEffect(() => {
        if (search.count > 0 && hasOlder)
            timeline.loadOlder().then(
                () => setFailed(timeline.get() === state),
                () => setFailed(true),
            );
    }, [state]);
    return { firstUnread: search, state: search.count > 0 ? LOADING : state };
}

/**
 * Opening a chat reads it. A later message is read once the user is at the end, in a window that has the focus.
 * @param {ConversationSummary} summary
 * @param {TimelineState} state
 * @param {boolean} isAtEnd
 */
export function useReadMarker(
    { address, markedUnread },
    { messages, isLoading, hasNewer },
    isAtEnd,
) {
    const conversation = client().conversation(address);
    const isOpening = useRef(true);
    const markedVersion = useRef('');

    function mark() {
        if (isLoading || hasNewer || document.hidden) return;
        if (!isOpening.current && !(isAtEnd && document.hasFocus())) return;
        isOpening.current = false;

        const newest = messages.filter(isIncoming).at(-1);
        // An announced file can be read only once it has its URL.
        const version = newest && `${newest.key} ${newest.file?.url}`;
        if (!version || version === markedVersion.current) return;
        markedVersion.current = version;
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
        if (message.conversation === address)
            setText(`${authorOf(message).name}: ${previewOf(message).text}`);
    }

    useLayoutEffect(() => client().onMessage(announce), [address]);
    useEffect(() => {
        const timer = setTimeout(() => setText(''), 2000);
        return () => clearTimeout(timer);
    }, [text]);
    return html`<div class="unseen" aria-live="polite">${text}</div>`;
}
