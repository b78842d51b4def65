// Keyboards and touch screens.

import { layers } from '../state/layers.js';

const LONG_PRESS_MS = 600;

export const isTouchScreen = () => matchMedia('(pointer: coarse)').matches;

/** Whether the key belongs to an input method. Safari marks the last one only by its code. @param {KeyboardEvent} event */
export const isComposing = (event) => event.isComposing || event.keyCode === 229;

/**
 * A control that uses Escape itself prevents the default. So does this, or the browser would close a dialog too.
 * @param {Event} event
 */
export function closeLayerOnEscape(event) {
    if (!(event instanceof KeyboardEvent) || event.key !== 'Escape') return;
    if (event.defaultPrevented || isComposing(event)) return;
    if (event.repeat || layers.closeTop()) event.preventDefault();
}

/**
 * Returns a key handler that moves the focus among the matching elements.
 * @param {string} selector
 * @param {Record<string, number>} steps
 */
export function arrowKeys(selector, steps = { ArrowUp: -1, ArrowDown: 1 }) {
    return (/** @type {KeyboardEvent & {currentTarget: Element}} */ event) => {
        if (!steps[event.key] || isComposing(event)) return;
        const items = [...event.currentTarget.querySelectorAll(selector)];
        const index = items.findIndex((item) => item === event.target);
        const next = items[index + steps[event.key]];
        if (index < 0 || !(next instanceof HTMLElement)) return;
        event.preventDefault();
        next.focus();
    };
}

let pressTimer = 0;
const cancelPress = () => clearTimeout(pressTimer);

/** Handlers for a right click or a long press, for which iOS has no event. @param {(event: MouseEvent) => void} open */
export function contextGestures(open) {
    return {
        /** @param {MouseEvent & {target: Element}} event */
        onContextMenu(event) {
            cancelPress();
            if (event.target.closest('a') || String(getSelection())) return;
            event.preventDefault();
            open(event);
        },
        /** @param {PointerEvent} event */
        onPointerDown(event) {
            cancelPress();
            if (event.pointerType === 'touch')
                pressTimer = setTimeout(() => open(event), LONG_PRESS_MS);
        },
        onPointerUp: cancelPress,
        onPointerCancel: cancelPress,
    };
}

/** Safari lays its keyboard over the page instead of resizing the page. */
export function fitAboveKeyboard() {
    const viewport = window.visualViewport;
    viewport?.addEventListener('resize', () => {
        if (viewport.scale > 1.01) return;
        document.documentElement.style.setProperty('--page-height', `${viewport.height}px`);
        scrollTo(0, 0);
    });
}
