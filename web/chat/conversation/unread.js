// Decides where a chat's unread line is, where its view must stop, and which messages have been seen. It knows no DOM.

/** @import { ConversationSummary, Message, TimelineState } from '../../client/api.js' */

/**
 * @typedef {object} View
 * @property {boolean} isAttentive Whether the user is looking at the chat.
 * @property {boolean} isFollowing Whether the view moves on with new messages.
 * @property {boolean} mayLoad Whether the server can be asked now.
 * @property {string} [topKey] The topmost message on the screen.
 *
 * @typedef {object} Demand
 * @property {'older' | 'oldestKey'} [needs] The first unread message cannot be found without this.
 * @property {string} [target] The message to which the view must move.
 * @property {boolean} [goesToEnd]
 */

/** The server stops counting here. */
const UNREAD_MAX = 100;
/** No older history is loaded beyond this to find the first unread message. */
const LOADED_MAX = 1100;

/** Whether it is a line about the group, and not somebody's message. @param {Message} message */
export const isEvent = ({ event, renamedTo }) => Boolean(event) || renamedTo !== undefined;

/** @param {Message} message */
const isIncoming = (message) => !message.isOwn && !isEvent(message);

export class Unread {
    /** The key of the message below the line. */
    line = '';
    /**
     * If more messages are unread than the server counts, the key of the first, or an empty string if that is unknown.
     * @type {string | undefined}
     */
    oldestKey;

    /** @type {Pick<TimelineState, 'messages' | 'hasNewer'>} */
    #history = { messages: [], hasNewer: false };
    /** The indexes of the unread messages, or nothing while they are unknown. @type {number[] | undefined} */
    #unread;
    /** A list without the chat cannot tell which messages are read. */
    #isListed = false;
    #isSearching = false;
    #isOpening = true;
    /** Whether all has been seen since the line was last drawn. */
    #isCaughtUp = true;
    /** Whether the view was moved to the line while the user was away. */
    #isWaiting = false;
    #seen = { key: '', url: /** @type {string | undefined} */ (undefined), unreadable: 0 };
    /** @type {string | undefined} */
    #newestKey;
    /** Set from a jump, which may have skipped unread messages. @type {{wasAboveEnd: boolean} | undefined} */
    #hold;

    get isOpening() {
        return this.#isOpening;
    }

    get isHeld() {
        return Boolean(this.#hold);
    }

    /** For a jump to a message. Nothing is read until the view is back at the first unread one, or the user goes to the end. */
    hold() {
        this.#hold = { wasAboveEnd: false };
        this.#isOpening = false;
        this.#isWaiting = false;
    }

    /** The user has chosen to skip messages. */
    release() {
        this.#hold = undefined;
    }

    /** @param {boolean} keepsLine Whether the line stays although its messages have been read. */
    reopen(keepsLine) {
        this.#isOpening = true;
        if (!keepsLine && !this.#isWaiting) this.line = '';
    }

    /**
     * @param {TimelineState} history
     * @param {Pick<ConversationSummary, 'unread' | 'latest' | 'markedUnread'>} summary
     * @param {View} view
     * @returns {Demand}
     */
    update(history, summary, view) {
        const found = history.isLoading ? undefined : this.#find(history, summary, view.mayLoad);
        this.#history = history;
        this.#isListed = Boolean(summary.latest);
        this.#isSearching = history.isLoading || typeof found === 'string';
        this.#unread = Array.isArray(found) ? found : undefined;
        if (typeof found === 'string') return { needs: found };
        return found ? this.#placeLine(found, view) : {};
    }

    /**
     * Notes the lowest and the topmost message on the screen. Returns the message to mark as read, if that has changed.
     * @param {string | undefined} bottomKey
     * @param {string | undefined} topKey
     */
    see(bottomKey, topKey) {
        if (this.#isSearching) return undefined;
        this.#isWaiting = false;

        const { messages, hasNewer } = this.#history;
        const incoming = messages.map(isIncoming);
        const bottom = this.#indexOf(bottomKey);
        const index = bottom < 0 ? -1 : incoming.lastIndexOf(true, bottom);
        const isNewest = !hasNewer && index === incoming.lastIndexOf(true);
        if (this.#hold && bottom >= 0) {
            const top = this.#indexOf(topKey);
            const isKnown = this.#isListed && !hasNewer && top >= 0;
            const skipsNone = isKnown && this.#unread?.every((one) => one >= top);
            if (skipsNone || (isNewest && this.#hold.wasAboveEnd)) this.release();
            else this.#hold.wasAboveEnd ||= index < incoming.lastIndexOf(true);
        }
        if (this.#hold) return undefined;

        // Scrolling through what was read long ago must not move the position back.
        const isUnread = this.#unread?.some((unread) => unread <= index);
        if (index < 0 || !(isNewest || isUnread)) return undefined;

        const message = messages[index];
        // An announced file can be read only once it has its URL, and an encrypted message once it has its key.
        const { key, file } = message;
        const unreadable = messages.filter(({ unsupported }) => unsupported === 'encrypted').length;
        const before = this.#seen;
        if (key === before.key && file?.url === before.url && unreadable === before.unreadable)
            return undefined;
        this.#seen = { key, url: file?.url, unreadable };
        this.#unread = this.#unread?.filter((unread) => unread > index);
        this.#isCaughtUp ||= isNewest;
        return { message, isNewest };
    }

    /** Whether the line is still to come, below this message. @param {string | undefined} bottomKey */
    isLineBelow(bottomKey) {
        return !this.#isCaughtUp && this.#indexOf(this.line) > this.#indexOf(bottomKey);
    }

    /** The unread messages that have not been on the screen, oldest first. */
    get unseen() {
        return (this.#unread ?? []).map((index) => this.#history.messages[index]);
    }

    /** @param {string | undefined} key */
    #indexOf(key) {
        return this.#history.messages.findIndex((message) => message.key === key);
    }

    /**
     * The list and the history are updated separately, so the count applies only up to the list's latest message.
     * @param {TimelineState} history
     * @param {Pick<ConversationSummary, 'unread' | 'latest' | 'markedUnread'>} summary
     * @param {boolean} mayLoad
     * @returns {number[] | Demand['needs']}
     */
    #find({ messages, hasOlder, hasNewer }, { unread, latest, markedUnread }, mayLoad) {
        if (unread < UNREAD_MAX) this.oldestKey = undefined;
        if (hasNewer) return [];
        const listed = messages.findIndex(
            ({ key, ids }) =>
                key === latest?.key || (ids.stanza && ids.stanza === latest?.ids.stanza),
        );
        if (listed < 0 && latest && latest.time > (messages.at(-1)?.time ?? 0)) return undefined;

        const seen = messages.findIndex(({ key }) => key === this.#seen.key);
        const oldest = messages.findIndex(({ key }) => key === this.oldestKey);
        const all = messages.flatMap((message, index) =>
            isIncoming(message) && !message.retracted ? index : [],
        );
        const counted = listed < 0 ? all : all.filter((index) => index <= listed);
        const count = markedUnread ? 0 : unread;
        const isOutOfReach = seen < 0 && (this.oldestKey ? oldest < 0 : counted.length < count);
        if (mayLoad && count >= UNREAD_MAX && this.oldestKey === undefined) return 'oldestKey';
        if (mayLoad && isOutOfReach && hasOlder && messages.length < LOADED_MAX) return 'older';

        const start =
            oldest >= 0
                ? oldest
                : (counted[Math.max(0, counted.length - count)] ?? all[counted.length] ?? Infinity);
        const reply = messages.map(({ isOwn }) => isOwn).lastIndexOf(true);
        const readUpTo = Math.max(seen, reply > listed ? reply : -1);
        return all.filter((index) => index >= start && index > readUpTo);
    }

    /** @param {number[]} unread @param {View} view @returns {Demand} */
    #placeLine(unread, { isAttentive, isFollowing, topKey }) {
        const { messages } = this.#history;
        const first = messages[unread[0]]?.key ?? '';
        const newest = messages.at(-1);
        const isOpening = this.#isOpening;
        const hasArrived = newest?.key !== this.#newestKey;
        this.#isOpening = false;
        this.#newestKey = newest?.key;

        // Another device has read on.
        if (this.#isWaiting && first !== this.line) {
            this.line = first;
            this.#isWaiting = Boolean(first);
            this.#isCaughtUp = !first;
            return first ? { target: first } : { goesToEnd: true };
        }
        if (!first) {
            if (hasArrived && newest?.isOwn) this.line = '';
            this.#isCaughtUp = true;
            return {};
        }

        const isSeenAtOnce = isAttentive && isFollowing && !isOpening && unread.length === 1;
        if (isSeenAtOnce) return {};
        if (this.#isCaughtUp || !this.line) this.line = first;
        this.#isCaughtUp = false;

        // A user can scroll past the line in a window that lacks the focus.
        const stops =
            isFollowing &&
            (isOpening || (hasArrived && !newest?.isOwn && unread[0] >= this.#indexOf(topKey)));
        if (!stops) return {};
        this.line = first;
        this.#isWaiting = !isAttentive;
        return { target: first };
    }
}
