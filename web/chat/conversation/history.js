// The scrolling history of a chat.

import { WaysToAdd } from '../groups/details.js';
import { UnreadBadge } from '../list/chat-list.js';
import { useLive, useRedraw } from '../state/live.js';
import { mayReactIn, membersOf, obstacleIn } from '../state/members.js';
import { client } from '../state/session.js';
import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { classes, IconButton, Placeholder, Spinner } from '../ui/basics.js';
import { arrowKeys } from '../ui/input.js';
import { attempt } from '../ui/toast.js';
import { html, useMemo, useRef } from '../vendor/preact.js';
import { foldEvents } from './folding.js';
import { usePaging } from './paging.js';
import { openAtMention } from './places.js';
import { useReading } from './reading.js';
import { rows } from './rows.js';

/** @import { ConversationSummary, Message, Timeline, TimelineState } from '../../client/api.js' */
/** @import { Place } from './places.js' */

/** How far back a click on a quotation looks for its original. */
const ORIGINAL_PAGES_MAX = 20;
const moveFocus = arrowKeys(
    '.select input, .message:not(:has(.select)) [aria-haspopup], .event button',
);

/** @param {Timeline} timeline @param {Message} reply */
async function findOriginal(timeline, reply) {
    for (let page = 0; page < ORIGINAL_PAGES_MAX; page++) {
        const key = timeline.get().messages.find((message) => message.key === reply.key)
            ?.replyTo?.key;
        if (key) return key;
        await timeline.loadOlder();
    }
    throw new ExplainedError(texts.originalMissing);
}

/**
 * If a group was deleted or has removed the user, only her unsent messages stay.
 * @param {Timeline} timeline
 * @param {boolean} left
 */
function usePermitted(timeline, left) {
    const state = useLive(timeline);
    const unsent = () => state.messages.filter(({ ids }) => !ids.stanza);
    return useMemo(
        () => (left && state.error ? { ...state, messages: unsent(), hasOlder: false } : state),
        [state, left],
    );
}

/**
 * @param {object} props
 * @param {ConversationSummary} props.summary
 * @param {Place} props.place
 * @param {() => void} props.onShowNewest
 */
export function MessageHistory({ summary, place, onShowNewest }) {
    const { timeline, scroller, unread } = place;
    const redraw = useRedraw();
    const permitted = usePermitted(timeline, summary.left);
    if (place.destination && !permitted.isLoading) {
        const key = nearestKey(permitted.messages, place.destination);
        // The match may be in the folded part of a long message.
        place.unfolded.add(key);
        jumpTo(key);
        place.destination = undefined;
    }
    const reading = useReading(place, summary, permitted);
    if (place.seeksMention && !unread.isOpening) {
        place.seeksMention = false;
        aimAtMention();
    }
    const state = useMemo(
        () => ({ ...reading.state, messages: foldEvents(reading.state.messages) }),
        [reading.state],
    );
    const paging = usePaging(timeline, state, scroller, reading.markSeen);

    /** @param {string} key */
    function jumpTo(key) {
        unread.hold();
        scroller.goTo(key, true);
    }

    /** Going straight to the end would read the messages between. */
    function goDown() {
        if (!unread.isLineBelow(scroller.bottomKey)) return onShowNewest();
        scroller.goTo(unread.line, false);
        redraw();
    }

    /** Returns whether the history has an unread mention. */
    function aimAtMention() {
        const conversation = client().conversation(summary.address);
        const mention = unread.unseen.find((message) => conversation.mentionsUser(message));
        if (!mention) return false;
        unread.release();
        scroller.goTo(mention.key, true);
        return true;
    }

    function goToMention() {
        if (state.hasNewer) openAtMention(summary.address);
        else if (aimAtMention()) redraw();
        else goDown();
    }

    const dayLabel = useRef(/** @type {HTMLElement | null} */ (null));
    function onScroll() {
        for (const hiding of dayLabel.current?.getAnimations() ?? []) hiding.currentTime = 0;
        paging.onScroll();
    }

    const onShowOriginal = useMemo(
        () => (/** @type {Message} */ reply) => {
            attempt(findOriginal(timeline, reply).then(jumpTo)).then(redraw);
        },
        [],
    );

    const { address, isGroup } = summary;
    const members = membersOf(address).get();
    const shared = {
        timeline,
        isGroup,
        mayWrite: !obstacleIn(address),
        mayReact: mayReactIn(address),
        members,
        onShowOriginal,
    };
    return html`
        <div class=${classes('history', { 'of-group': isGroup })}>
            <div
                ref=${scroller.element}
                class="log"
                role="log"
                aria-live="off"
                aria-label=${texts.messages}
                tabindex="0"
                onScroll=${onScroll}
                onKeyDown=${moveFocus}
            >
                <div class="log-content">
                    ${state.hasOlder && html`<${Edge} ...${paging} />`}
                    <${HistoryNotice} state=${state} summary=${summary} />
                    ${rows(state.messages, paging, unread.line, shared)}
                    ${
                        members.length === 1 &&
                        !summary.left &&
                        html`
                        <div class="first-steps"><${WaysToAdd} group=${address} /></div>
                    `
                    }
                    ${state.hasNewer && html`<${Edge} ...${paging} />`}
                </div>
            </div>
            ${paging.day && html`<p ref=${dayLabel} class="day floating" aria-hidden="true">${paging.day}</p>`}
            ${
                (!scroller.isAtEnd || (unread.isHeld && summary.unread > 0)) &&
                html`
                ${
                    summary.mentioned &&
                    html`
                    <div class="to-mention">
                        <${IconButton} icon="AtSign" label=${texts.toMention} onClick=${goToMention} />
                    </div>
                `
                }
                <div class="to-newest">
                    ${summary.unread > 0 && html`<${UnreadBadge} count=${summary.unread} />`}
                    <${IconButton} icon="ChevronDown" label=${texts.toNewest} onClick=${goDown} />
                </div>
            `
            }
        </div>
    `;
}

/** A search can also find an edit, which has no row of its own. @param {readonly Message[]} messages @param {Message} found */
function nearestKey(messages, found) {
    const earlier = messages.filter(({ time }) => time <= found.time).reverse();
    const match =
        messages.find(({ key }) => key === found.key) ??
        earlier.find(({ text }) => text === found.text) ??
        earlier[0];
    return match?.key ?? found.key;
}

/** @param {{hasFailed: boolean, retry(): void}} props */
function Edge({ hasFailed, retry }) {
    return html`
        <div class="edge">
            ${hasFailed ? html`<button class="button" onClick=${retry}>${texts.loadMore}</button>` : html`<${Spinner} />`}
        </div>
    `;
}

/** @param {{state: TimelineState, summary: ConversationSummary}} props */
function HistoryNotice({ state: { isLoading, error, messages }, summary: { left, isGone } }) {
    const isOffline = useLive(client().status).state === 'offline';
    if (isGone) return null;
    if (isLoading)
        return isOffline
            ? html`<${Placeholder} icon="WifiOff" text=${texts.historyOffline} />`
            : html`<${Spinner} />`;
    if (error)
        return html`<${Placeholder} icon="Info" text=${left ? texts.membersOnly : texts.noHistory} />`;
    return (
        messages.length === 0 &&
        html`<${Placeholder} icon="MessageCircle" text=${texts.sayHello} />`
    );
}
