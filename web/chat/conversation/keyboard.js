// Keeps the keyboard useful in a chat: typing reaches the message field, and Tab passes over the history.

import { useEvent } from '../state/live.js';
import { useRef } from '../vendor/preact.js';

const FIELDS = 'textarea, select, input:not([type=checkbox], [type=radio], [type=range])';
const PLAYERS = 'video, .voice *';

/**
 * Whether a key is meant for the message field.
 * @param {Pick<KeyboardEvent, 'key' | 'ctrlKey' | 'altKey' | 'metaKey'>} event
 * @param {boolean} ownsSpace Whether the focus is on a control that the user wants to operate with the space bar.
 */
export function isTyping({ key, ctrlKey, altKey, metaKey }, ownsSpace) {
    // Windows reports AltGr as Ctrl with Alt.
    if (metaKey || (ctrlKey && !altKey)) return key === 'v';
    if (key === ' ') return !ownsSpace;
    return [...key].length === 1 || ['Backspace', 'Dead', 'Process'].includes(key);
}

/** The browser gives a key to the element that has the focus after `keydown`. @param {{current: HTMLElement | null}} field */
export function useTypingAnywhere(field) {
    const usesKeyboard = useRef(true);
    useEvent(window, 'pointerdown', () => (usesKeyboard.current = false));
    useEvent(window, 'keydown', (event) => {
        // A password manager's events have no key.
        if (!(event instanceof KeyboardEvent) || !(event.target instanceof Element)) return;
        if (event.key === 'Tab' || event.key.startsWith('Arrow')) usesKeyboard.current = true;
        if (event.target.matches(FIELDS) || document.querySelector('dialog[open]')) return;

        const ownsSpace = usesKeyboard.current || event.target.matches(PLAYERS);
        if (!event.defaultPrevented && isTyping(event, ownsSpace)) field.current?.focus();
    });
}

/**
 * Tab visits the controls of one message only, and the arrow keys lead to the others. Those are inert while the focus moves.
 * @param {KeyboardEvent & {currentTarget: Element, target: Element}} event
 */
export function tabThroughOneRow({ key, currentTarget, target }) {
    if (key !== 'Tab') return;
    const rowOf = (/** @type {Element | null} */ element) => element?.closest('[data-key]');
    const current =
        rowOf(target) ?? rowOf(currentTarget.querySelector('[data-key] [tabindex="0"]'));
    const others = [...currentTarget.querySelectorAll('[data-key]')].filter(
        (row) => row !== current,
    );
    for (const row of others) row.setAttribute('inert', '');
    setTimeout(() => others.forEach((row) => row.removeAttribute('inert')));
}
