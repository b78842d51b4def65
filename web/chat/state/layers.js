// Back and Escape close one layer at a time: a menu, a dialog, the archive, the chat. The browser's history has one entry for
// each open layer, above one for the list of chats.

import { useLayoutEffect, useRef } from '../vendor/preact.js';

/**
 * @typedef {object} Layer
 * @property {() => void} close It cannot refuse, because the layer has already left the stack.
 * @property {boolean} [ignoresBack] Only Escape closes it, and it has no entry in the history.
 */

export class Layers {
    /** The topmost is last. @type {Layer[]} */
    #stack = [];
    #hash = '';
    /** The depth to which the page is going back. That takes a moment, in which layers can open. @type {number | undefined} */
    #destination;
    #isUpdatePending = false;
    #browser;

    /** @param {Pick<Window, 'history' | 'location'>} browser */
    constructor(browser) {
        this.#browser = browser;
    }

    /** Returns a function for a layer that has closed by other means. @param {Layer} layer */
    add(layer) {
        this.#stack.push(layer);
        this.#scheduleUpdate();
        return () => this.#remove(layer);
    }

    /** Sets the fragment of the page's URL. @param {string} hash */
    setHash(hash) {
        this.#hash = hash;
        this.#scheduleUpdate();
    }

    /** Returns whether a layer was open. */
    closeTop() {
        const top = this.#stack.at(-1);
        if (top) this.#close(top);
        return Boolean(top);
    }

    /**
     * Handles the start of the page, and each `popstate`. Returns whether the user has asked for this URL, with a link, a reload or
     * Forward.
     */
    followHistory() {
        const depth = this.#browser.history.state?.depth;
        const isExpected = depth !== undefined && depth === this.#destination;
        const isBack = !isExpected && depth < this.#layersWithEntries().length;
        this.#destination = undefined;
        this.#scheduleUpdate();

        if (isBack)
            for (const layer of this.#layersWithEntries().slice(depth).reverse())
                this.#close(layer);
        return !isExpected && !isBack;
    }

    #layersWithEntries() {
        return this.#stack.filter(({ ignoresBack }) => !ignoresBack);
    }

    /** @param {Layer} layer */
    #close(layer) {
        this.#remove(layer);
        layer.close();
    }

    /** @param {Layer} layer */
    #remove(layer) {
        this.#stack = this.#stack.filter((other) => other !== layer);
        this.#scheduleUpdate();
    }

    /** The delay lets a dialog take over the entry of the menu that has opened it. */
    #scheduleUpdate() {
        if (this.#isUpdatePending) return;
        this.#isUpdatePending = true;
        queueMicrotask(() => {
            this.#isUpdatePending = false;
            if (this.#destination === undefined) this.#updateHistory();
        });
    }

    #updateHistory() {
        const { history, location } = this.#browser;
        const wanted = this.#layersWithEntries().length;
        const listUrl = location.pathname + location.search;
        if (history.state?.depth === undefined) history.replaceState({ depth: 0 }, '', listUrl);

        const { depth } = history.state;
        if (depth > wanted) {
            this.#destination = wanted;
            history.go(wanted - depth);
            return;
        }
        for (let next = depth + 1; next <= wanted; next++)
            history.pushState({ depth: next }, '', listUrl + this.#hash);
        if (location.hash !== this.#hash)
            history.replaceState({ depth: wanted }, '', listUrl + this.#hash);
    }
}

export const layers = new Layers(globalThis);

/**
 * Makes a part of the page a layer while it is open. Dialogs and menus are layers already.
 * @param {boolean} isOpen
 * @param {() => void} close
 * @param {Pick<Layer, 'ignoresBack'>} [options]
 */
export function useLayer(isOpen, close, options) {
    const latestClose = useRef(close);
    latestClose.current = close;
    useLayoutEffect(
        () => (isOpen ? layers.add({ ...options, close: () => latestClose.current() }) : undefined),
        [isOpen],
    );
}
