// Decides which messages are in the document, and holds the one that the user is reading in place.
// Browsers have their own scroll anchoring, but it does not apply at the very top, and not in every Safari.

/** @import { TimelineState } from '../../client/api.js' */

const WINDOW_MESSAGES = 140;
const MESSAGES_ABOVE = 55;
/** More messages are drawn or loaded when an edge is this near. */
const EDGE_PIXELS = 700;
const END_PIXELS = 24;
/** A row counts as seen once this much of it is on the screen. */
const SEEN_PIXELS = 28;

/** A row's bottom stays in place when older history takes away its author's name. @param {HTMLElement} row */
const bottomOf = (row) => row.offsetTop + row.offsetHeight;

export class Scroller {
    /** @type {{current: HTMLElement | null}} */
    element = { current: null };
    /** Whether the view follows new messages. */
    isAtEnd = true;
    /** The key of the lowest message on the screen. @type {string | undefined} */
    bottomKey;
    /** The next element has yet to get the place of the last one. */
    #isDetached = false;
    #hasNewest = true;
    #scrollTop = 0;
    #size = '';
    /**
     * A row is found by its key, because it is drawn again when it joins an album.
     * @type {{key?: string, edge: number, isTop?: boolean} | undefined}
     */
    #anchor;
    /** @type {{key: string, isHighlighted: boolean} | undefined} */
    #target;

    /** Takes effect when the history is next drawn. @param {string} key @param {boolean} isHighlighted */
    goTo(key, isHighlighted) {
        this.#target = { key, isHighlighted };
    }

    goToEnd() {
        this.measure();
        this.isAtEnd = true;
    }

    /** Lets a row that is about to grow keep its top in place. @param {string} key */
    holdTop(key) {
        this.measure();
        const row = this.#rowOf(key);
        if (!row) return;
        this.isAtEnd = false;
        this.#anchor = { key, edge: row.offsetTop, isTop: true };
    }

    /** Keeps the place while the chat is closed. */
    detach() {
        this.#isDetached = true;
    }

    /** Whether the view will move on with new messages. */
    get isFollowing() {
        return this.isAtEnd && !this.#target;
    }

    /** The key of the topmost message on the screen. */
    get anchorKey() {
        return this.#anchor?.key;
    }

    /** Returns the range of messages to draw. @param {TimelineState} state */
    beforeDrawing({ messages, hasNewer }) {
        this.measure();
        const key = this.#target?.key ?? (this.isAtEnd ? undefined : this.#anchor?.key);
        const index = key ? messages.findIndex((message) => message.key === key) : -1;
        // The history has started again after a long absence, or was deleted.
        if (this.#isDetached && index < 0) this.isAtEnd = true;
        const lastStart = messages.length - WINDOW_MESSAGES;
        const start = Math.max(
            0,
            index < 0 ? lastStart : Math.min(index - MESSAGES_ABOVE, lastStart),
        );
        const end = Math.min(messages.length, start + WINDOW_MESSAGES);
        this.#hasNewest = end === messages.length && !hasNewer;
        return { start, end };
    }

    /** Notes where the user has scrolled to. */
    measure() {
        if (!this.element.current || this.#isDetached || this.#anchor?.isTop) return;
        const { scrollTop, scrollHeight, clientWidth, clientHeight } = this.element.current;
        // WebKit can scroll while it resizes the view, for example when a phone is turned.
        const size = `${clientWidth} ${clientHeight}`;
        if (scrollHeight - scrollTop - clientHeight < END_PIXELS) this.isAtEnd ||= this.#hasNewest;
        else if (scrollTop < this.#scrollTop && size === this.#size) this.isAtEnd = false;

        const rows = this.#rows();
        const row = rows.find((one) => bottomOf(one) > scrollTop);
        const isSeen = (/** @type {HTMLElement} */ one) =>
            Math.min(one.offsetTop + SEEN_PIXELS, bottomOf(one)) <= scrollTop + clientHeight;
        const { key, caption } = rows.filter(isSeen).at(-1)?.dataset ?? {};
        this.#anchor = row && { key: row.dataset.key, edge: bottomOf(row) };
        this.bottomKey = caption ?? key;
        this.#scrollTop = scrollTop;
        this.#size = size;
    }

    /** Undoes the movement that a change of the content or of the size has caused. */
    restore() {
        const view = this.element.current;
        if (!view) return;
        const [target, anchor] = [this.#rowOf(this.#target?.key), this.#rowOf(this.#anchor?.key)];
        if (target) {
            this.isAtEnd = false;
            view.scrollTop = target.offsetTop - view.clientHeight / 3;
            if (this.#target?.isHighlighted)
                target.animate({ background: ['var(--highlight)', 'transparent'] }, 3000);
        } else if (this.isAtEnd) {
            view.scrollTop = view.scrollHeight;
        } else if (anchor && this.#anchor) {
            const { edge, isTop } = this.#anchor;
            const shift = (isTop ? anchor.offsetTop : bottomOf(anchor)) - edge;
            if (shift !== 0 || this.#isDetached) view.scrollTop = this.#scrollTop + shift;
        }
        this.#target = this.#anchor = undefined;
        this.#isDetached = false;
        this.measure();
    }

    /** The key of the topmost message in view, while the user is amid the history. */
    get topKey() {
        return this.isAtEnd || this.#scrollTop < END_PIXELS ? undefined : this.#anchor?.key;
    }

    nearEdges() {
        const { scrollTop = 0, scrollHeight = 0, clientHeight = 0 } = this.element.current ?? {};
        return {
            top: scrollTop < EDGE_PIXELS,
            bottom: scrollHeight - scrollTop - clientHeight < EDGE_PIXELS,
        };
    }

    /** @param {string} [key] */
    #rowOf(key) {
        return key
            ? this.#rows().find(({ dataset }) => dataset.key === key || dataset.caption === key)
            : undefined;
    }

    #rows() {
        return /** @type {HTMLElement[]} */ ([
            ...(this.element.current?.querySelectorAll('[data-key]') ?? []),
        ]);
    }
}
