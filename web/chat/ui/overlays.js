// The stack of dialogs and menus. Each is a modal <dialog>, so the browser confines and restores the focus.

import { useLayer } from '../state/layers.js';
import { liveValue, useLive } from '../state/live.js';
import { route } from '../state/route.js';
import { session } from '../state/session.js';
import { html, useLayoutEffect, useRef } from '../vendor/preact.js';
import { Toast } from './toast.js';

/** @import { View } from '../vendor/preact.js' */

/**
 * @typedef {object} Overlay
 * @property {string} label
 * @property {string} look
 * @property {(close: () => void) => View} content
 * @property {() => void} [onClosed] It runs once the page can take the focus again.
 * @property {string} [reachable] A selector for controls behind it. A click on one closes the overlay, and also counts.
 * @property {{x: number, y: number}} [at] The point beside which it opens, instead of in the centre.
 */

const MARGIN = 8;
const stack = liveValue(/** @type {Overlay[]} */ ([]));
route.subscribe(() => stack.set([]));
session.subscribe(() => stack.set([]));

/** @param {Overlay} overlay */
export function showOverlay(overlay) {
    stack.set([...stack.get().filter((other) => !other.at), overlay]);
}

/** Whether a dialog hides the page. A menu does not. */
export const useIsCovered = () => useLive(stack).some(({ at }) => !at);

export function Overlays() {
    const overlays = useLive(stack);
    if (overlays.length === 0) return html`<${Toast} />`;
    return overlays.map(
        (overlay) =>
            html`<${Modal} key=${overlay} overlay=${overlay} isTop=${overlay === overlays.at(-1)} />`,
    );
}

/** @param {HTMLElement} element @param {{x: number, y: number}} point */
function place({ offsetWidth, offsetHeight, style }, { x, y }) {
    style.left = `${Math.max(MARGIN, x + offsetWidth + MARGIN > innerWidth ? x - offsetWidth : x)}px`;
    style.top = `${Math.max(MARGIN, y + offsetHeight + MARGIN > innerHeight ? y - offsetHeight : y)}px`;
}

/** @param {{overlay: Overlay, isTop: boolean}} props */
function Modal({ overlay, isTop }) {
    const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
    const isPressedOutside = useRef(false);
    useLayoutEffect(() => {
        element.current?.showModal();
        if (element.current && overlay.at) place(element.current, overlay.at);
    }, []);
    useLayer(true, close);

    function close() {
        element.current?.close();
        stack.set(stack.get().filter((other) => other !== overlay));
        overlay.onClosed?.();
    }

    /** @param {MouseEvent} event */
    function click({ clientX, clientY }) {
        if (!isPressedOutside.current) return;
        isPressedOutside.current = false;
        close();
        const control =
            overlay.reachable &&
            document.elementFromPoint(clientX, clientY)?.closest(overlay.reachable);
        if (control instanceof HTMLElement) control.click();
    }

    return html`
        <dialog
            ref=${element}
            class=${overlay.look}
            aria-label=${overlay.label}
            onClose=${close}
            onPointerDown=${(/** @type {Event} */ event) => (isPressedOutside.current = event.target === element.current)}
            onClick=${click}
        >
            ${overlay.content(close)}
            ${isTop && html`<${Toast} />`}
        </dialog>
    `;
}
