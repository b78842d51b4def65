// The reader's place in each recent chat. It belongs to the conversation, so it survives a look into another one.

import { useRedraw } from '../state/live.js';
import { openChat } from '../state/route.js';
import { client, session, summaryOf } from '../state/session.js';
import { useLayoutEffect } from '../vendor/preact.js';
import { Scroller } from './scroller.js';
import { forgetTimeline, KEPT_MAX, newestTimeline, WITH_EVENTS } from './timelines.js';
import { Unread } from './unread.js';

/** @import { Message } from '../../client/api.js' */

/** After a longer absence, a chat opens at its unread messages, and loses a line whose messages have been read. */
const LOOK_MS = 300_000;

export class Place {
    scroller = new Scroller();
    unread = new Unread();
    /** The keys of the long messages and the runs of events that the user has unfolded. @type {Set<string>} */
    unfolded = new Set();
    /** Whether the view moves on to the first unread mention, once the unread messages are loaded. */
    seeksMention = false;
    /** @type {number | undefined} */
    #leftAt;

    /** @param {string} address @param {Message} [around] A search result, which gets a timeline of its own. */
    constructor(address, around) {
        this.around = around;
        /** The search result, until the view has moved there. */
        this.destination = around;
        this.timeline = around
            ? client()
                  .conversation(address)
                  .timeline({ around, ...WITH_EVENTS })
            : newestTimeline(address);
    }

    get isLongLeft() {
        return this.#leftAt !== undefined && Date.now() - this.#leftAt > LOOK_MS;
    }

    enter() {
        if (this.#leftAt === undefined) return;
        this.unread.reopen(!this.isLongLeft);
        this.#leftAt = undefined;
    }

    leave() {
        this.#leftAt = Date.now();
        this.scroller.detach();
    }
}

/** The most recently used is last. @type {Map<string, Place>} */
const places = new Map();
session.subscribe(() => places.clear());

/** The chat next opens at its unread messages, or at its end. @param {string} address */
export function forgetPlace(address) {
    const place = places.get(address);
    if (place?.around) place.timeline.close();
    places.delete(address);
}

/** @param {string} address @param {Message} [around] */
function enterPlace(address, around) {
    const known = places.get(address);
    const isObsolete =
        known &&
        ((around && around !== known.around) ||
            (known.isLongLeft && summaryOf(address).unread > 0) ||
            (!known.around && known.timeline !== newestTimeline(address)));
    if (isObsolete) forgetPlace(address);

    const place = places.get(address) ?? new Place(address, around);
    places.delete(address);
    places.set(address, place);
    if (places.size > KEPT_MAX) forgetPlace([...places.keys()][0]);
    place.enter();
    return place;
}

/** The key of the message below a chat's unread line. @param {string} address */
export const unreadLineIn = (address) => places.get(address)?.unread.line ?? '';

/** Leaves an old part of the history, which does not have the unread messages. @param {string} address */
export function openAtMention(address) {
    forgetPlace(address);
    enterPlace(address).seeksMention = true;
    openChat(address);
}

/** @param {string} address @param {Message} [around] */
export function usePlace(address, around) {
    const place = enterPlace(address, around);
    useLayoutEffect(
        () => () => {
            place.leave();
            // The next visit tries again.
            if (!place.timeline.get().error || places.get(address) !== place) return;
            forgetPlace(address);
            if (!place.around) forgetTimeline(address);
        },
        [place],
    );
    return place;
}

/**
 * Whether a folded row is open, and a function that changes that. The row then grows downwards.
 * @param {Message} message
 * @returns {[boolean, (isOpen: boolean) => void]}
 */
export function useUnfolded({ conversation, key }) {
    const place = places.get(conversation);
    const redraw = useRedraw();
    const isOpen = Boolean(place?.unfolded.has(key));

    /** @param {boolean} opens */
    function change(opens) {
        place?.unfolded[opens ? 'add' : 'delete'](key);
        if (opens) place?.scroller.holdTop(key);
        redraw();
    }

    return [isOpen, change];
}
