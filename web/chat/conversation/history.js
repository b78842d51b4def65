// The messages of a chat, with the lines for days and unread messages.

import { UnreadBadge } from '../list/chat-list.js';
import { Bubble } from '../messages/bubble.js';
import { useLive, useRedraw } from '../state/live.js';
import { client } from '../state/session.js';
import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { dayName, startOfDay } from '../texts/time.js';
import { classes, IconButton, Placeholder, Spinner } from '../ui/basics.js';
import { arrowKeys } from '../ui/input.js';
import { attempt } from '../ui/toast.js';
import { html, useMemo } from '../vendor/preact.js';
import { usePaging } from './paging.js';
import { useFirstUnread, useReadMarker } from './reading.js';

/** @import { ConversationSummary, Message, Timeline, TimelineState } from '../../client/api.js' */
/** @import { Intent } from '../messages/actions.js' */
/** @import { Scroller } from './scroller.js' */

/** A pause of this length begins a new run of bubbles. */
const RUN_MS = 300_000;
/** How far back a click on a quotation looks for its original. */
const ORIGINAL_PAGES_MAX = 20;
const moveFocus = arrowKeys('[aria-haspopup]');

/** @param {Message} previous @param {Message} message */
function isSameRun(previous, { isOwn, nickname, sender, time }) {
    const isSameAuthor = previous.isOwn === isOwn && (isOwn || (previous.nickname === nickname && previous.sender === sender));
    return isSameAuthor && time - previous.time < RUN_MS;
}

/** @param {Timeline} timeline @param {Message} reply */
async function findOriginal(timeline, reply) {
    for (let page = 0; page < ORIGINAL_PAGES_MAX; page++) {
        const key = timeline.get().messages.find((message) => message.key === reply.key)?.replyTo?.key;
        if (key) return key;
        await timeline.loadOlder();
    }
    throw new ExplainedError(texts.originalMissing);
}

/**
 * @param {object} props
 * @param {ConversationSummary} props.summary
 * @param {Timeline} props.timeline
 * @param {Scroller} props.scroller
 * @param {Message} [props.around]
 * @param {(intent: Intent) => void} props.onIntent
 * @param {() => void} props.onShowNewest
 */
export function MessageHistory({ summary, timeline, scroller, around, onIntent, onShowNewest }) {
    const redraw = useRedraw();
    const { state, firstUnread } = useFirstUnread(timeline, around || summary.markedUnread ? 0 : summary.unread);
    useMemo(() => firstUnread.key && scroller.goTo(firstUnread.key, false), [firstUnread.key]);
    useMemo(() => around && scroller.goTo(nearestKey(state.messages, around), true), [state.isLoading]);
    const paging = usePaging(timeline, state, scroller);
    useReadMarker(summary, state, scroller.isAtEnd);

    const onShowOriginal = useMemo(
        () => (/** @type {Message} */ reply) => {
            attempt(findOriginal(timeline, reply).then((key) => scroller.goTo(key, true))).then(redraw);
        },
        [],
    );

    return html`
        <div class=${classes('history', { 'of-group': summary.isGroup })}>
            <div
                ref=${scroller.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${texts.messages}
                tabindex="0"
                onScroll=${paging.onScroll}
                onKeyDown=${moveFocus}
            >
                <div class="log-content">
                    ${state.hasOlder && html`<${Edge} ...${paging} />`}
                    <${HistoryNotice} state=${state} left=${summary.left} />
                    ${rows(state.messages, paging, firstUnread, { isGroup: summary.isGroup, onIntent, onShowOriginal })}
                    ${state.hasNewer && html`<${Edge} ...${paging} />`}
                </div>
            </div>
            ${paging.day && html`<p class="day floating" aria-hidden="true">${paging.day}</p>`}
            ${!scroller.isAtEnd && html`
                <div class="to-newest">
                    ${summary.unread > 0 && html`<${UnreadBadge} count=${summary.unread} />`}
                    <${IconButton} icon="ChevronDown" label=${texts.toNewest} onClick=${onShowNewest} />
                </div>
            `}
        </div>
    `;
}

/** A search can also find an edit, which has no row of its own. @param {readonly Message[]} messages @param {Message} found */
function nearestKey(messages, found) {
    const earlier = messages.filter(({ time }) => time <= found.time).reverse();
    const match = messages.find(({ key }) => key === found.key) ?? earlier.find(({ text }) => text === found.text) ?? earlier[0];
    return match?.key ?? found.key;
}

/**
 * @param {readonly Message[]} messages
 * @param {{start: number, end: number}} range
 * @param {{key: string, label: string}} firstUnread
 * @param {object} shared The properties that all bubbles have in common.
 */
function rows(messages, { start, end }, firstUnread, shared) {
    const shown = messages.slice(start, end);
    const tabStop = shown.filter(({ retracted }) => !retracted).at(-1);
    return shown.flatMap((message, offset) => {
        const { key, time, replyTo } = message;
        const previous = messages[start + offset - 1];
        const lines = [];
        if (!previous || startOfDay(previous.time) !== startOfDay(time)) {
            lines.push(html`<h3 key="day ${key}" class="day">${dayName(time)}</h3>`);
        }
        if (key === firstUnread.key)
            lines.push(html`<h3 key="unread" class="unread-line">${firstUnread.label}</h3>`);

        const bubble = html`
            <${Bubble}
                key=${key}
                message=${message}
                original=${replyTo?.key && messages.find((other) => other.key === replyTo.key)}
                isFirst=${lines.length > 0 || !isSameRun(previous, message)}
                isTabStop=${message === tabStop}
                ...${shared}
            />
        `;
        return [...lines, bubble];
    });
}

/** @param {{hasFailed: boolean, retry(): void}} props */
function Edge({ hasFailed, retry }) {
    return html`
        <div class="edge">
            ${hasFailed ? html`<button class="button" onClick=${retry}>${texts.loadMore}</button>` : html`<${Spinner} />`}
        </div>
    `;
}

/** @param {{state: TimelineState, left: boolean}} props */
function HistoryNotice({ state: { isLoading, error, messages }, left }) {
    const isOffline = useLive(client().status).state === 'offline';
    if (isLoading)
        return isOffline ? html`<${Placeholder} icon="WifiOff" text=${texts.historyOffline} />` : html`<${Spinner} />`;
    if (error)
        return html`<${Placeholder} icon="Info" text=${left ? texts.membersOnly : texts.noHistory} />`;
    return (
        messages.length === 0 &&
        html`<${Placeholder} icon="MessageCircle" text=${texts.sayHello} />`
    );
}
