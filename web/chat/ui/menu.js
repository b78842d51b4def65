// Menus that open beside a button or the pointer.

import { html } from '../vendor/preact.js';
import { ActionRow, IconButton } from './basics.js';
import { arrowKeys } from './input.js';
import { showOverlay } from './overlays.js';
import { attempt } from './toast.js';

/** @import { IconName } from './basics.js' */

/** @typedef {{icon: IconName, label: string, run(): unknown, isDanger?: boolean} | false} MenuItem `false` is left out. */

const moveFocus = arrowKeys('button', { ArrowUp: -1, ArrowLeft: -1, ArrowDown: 1, ArrowRight: 1 });

/** @param {MouseEvent} event */
export function pointOf({ type, currentTarget, clientX, clientY }) {
    if (type !== 'click' || !(currentTarget instanceof HTMLButtonElement))
        return { x: clientX, y: clientY };
    const { left, right, top, bottom } = currentTarget.getBoundingClientRect();
    return { x: left > innerWidth / 2 ? right : left, y: top > innerHeight * 0.75 ? top : bottom };
}

/**
 * @param {MouseEvent} event
 * @param {string} name
 * @param {MenuItem[]} items
 * @param {(close: () => void) => unknown} [heading]
 */
export function showMenu(event, name, items, heading) {
    /** @param {MenuItem} item @param {() => void} close */
    function row(item, close) {
        if (!item) return null;
        const { run, ...look } = item;
        const choose = () => {
            close();
            attempt(Promise.resolve(run()));
        };
        return html`<${ActionRow} role="menuitem" ...${look} onClick=${choose} />`;
    }

    showOverlay({
        label: name,
        look: 'popup',
        at: pointOf(event),
        content: (close) => html`
            <div class="menu" role="menu" aria-label=${name} onKeyDown=${moveFocus}>
                ${heading?.(close)} ${items.map((item) => row(item, close))}
            </div>
        `,
    });
}

/** @param {{label: string, onClick(event: MouseEvent): void}} props */
export function MenuButton(props) {
    return html`<${IconButton} icon="EllipsisVertical" aria-haspopup="menu" ...${props} />`;
}
