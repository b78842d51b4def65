// Connects a chat's unread messages to its view: loads as far as they reach, and marks those on the screen as read.

import { previewOf } from '../messages/preview.js';
import { closeNotifications } from '../notifications/push.js';
import { useEvent, useLive, useRedraw } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client, session } from '../state/session.js';
import { useIsCovered } from '../ui/overlays.js';
import { html, useEffect, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { isStranger } from './strangers.js';

/** @import { ConversationSummary, Message, TimelineState } from '../../client/api.js' */
/** @import { Place } from './places.js' */

/** Each marker is a stored message, so one is sent only when the scrolling pauses for this long. */
const MARK_DELAY_MS = 500;
/** @type {TimelineState} */
const LOADING = { messages: [], isLoading: true, hasOlder: false, hasNewer: false };

/** Whether the user can be looking at the chat. Opening it shows that, even in a window without the focus. @param {boolean} isOpening */
function useAttention(isOpening) {
    const redraw = useRedraw();
    useEvent(window, 'focus', redraw);
    useEvent(window, 'blur', redraw);
    useEvent(document, 'visibilitychange', redraw);
    const isCovered = useIsCovered();
    const isOnline = useLive(client().status).state === 'online';
    // Another device may have read further while this one was offline.
    const isCatchingUp = !useLive(client().isListCurrent) && isOnline;
    return !document.hidden && !isCovered && !isCatchingUp && (isOpening || document.hasFocus());
}

/** @param {ConversationSummary} summary */
function useMarker({ address, markedUnread }) {
    const conversation = client().conversation(address);
    const pending = useRef({
        timer: 0,
        message: /** @type {Message | undefined} */ (undefined),
    }).current;

    function send() {
        clearTimeout(pending.timer);
        if (pending.message && session.get())
            conversation.markRead(pending.message, { isPrivate: isStranger(address) });
        pending.message = undefined;
    }

    useLayoutEffect(() => {
        if (markedUnread) conversation.setFlags({ markedUnread: false }).catch(console.warn);
        return send;
    }, []);
    useEvent(document, 'visibilitychange', send);

    return (/** @type {{message: Message, isNewest: boolean}} */ { message, isNewest }) => {
        if (!pending.message) closeNotifications(address).catch(console.warn);
        pending.message = message;
        clearTimeout(pending.timer);
        if (isNewest) send();
        else pending.timer = setTimeout(send, MARK_DELAY_MS);
    };
}

/**
 * A history that is being opened counts as loading until it reaches the first unread message.
 * @param {Place} place
 * @param {ConversationSummary} summary
 * @param {TimelineState} state
 */
export function useReading({ timeline, scroller, unread }, summary, state) {
    const redraw = useRedraw();
    const [hasFailed, setFailed] = useState(false);
    const status = useLive(client().status).state;
    const isAttentive = useAttention(unread.isOpening);
    const mark = useMarker(summary);

    scroller.measure();
    const { isFollowing, anchorKey } = scroller;
    const mayLoad = status === 'online' && !hasFailed;
    const view = { isAttentive, isFollowing, mayLoad, topKey: anchorKey };
    const { needs, target, goesToEnd } = unread.update(state, summary, view);
    if (target) scroller.goTo(target, false);
    if (goesToEnd) scroller.goToEnd();

    async function fetchNeeded() {
        if (needs === 'oldestKey') {
            const oldest = await client().conversation(summary.address).firstUnread();
            unread.oldestKey = oldest?.key ?? '';
            return redraw();
        }
        await timeline.loadOlder();
        setFailed(timeline.get() === state);
    }

    useLayoutEffect(() => setFailed(false), [status]);
    useLayoutEffect(() => {
        if (needs) fetchNeeded().catch(() => setFailed(true));
    }, [needs, needs === 'older' && state]);

    function markSeen() {
        const seen = isAttentive && unread.see(scroller.bottomKey, scroller.anchorKey);
        if (seen) mark(seen);
    }

    return { state: needs && unread.isOpening && isFollowing ? LOADING : state, markSeen };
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
