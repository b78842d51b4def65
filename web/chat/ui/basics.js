// Icons, buttons and other small parts of every screen.

import * as icons from '../vendor/icons.js';
import { texts } from '../texts/texts.js';
import { h, html } from '../vendor/preact.js';

/** @typedef {keyof typeof icons} IconName */

/** @param {string} always @param {Record<string, unknown>} conditional */
export const classes = (always, conditional) =>
    [always, ...Object.keys(conditional).filter((name) => conditional[name])].join(' ');

/** @param {{name: IconName, label?: string}} props */
export function Icon({ name, label }) {
    return html`
        <svg class="icon" viewBox="0 0 24 24" role=${label && 'img'} aria-label=${label} aria-hidden=${!label}>
            ${label && html`<title>${label}</title>`}
            ${icons[name].map(([tag, attributes]) => h(String(tag), attributes))}
        </svg>
    `;
}

/** @param {{icon: IconName, label: string, look?: string}} props */
export function IconButton({ icon, label, look = '', ...attributes }) {
    return html`
        <button type="button" class="icon-button ${look}" aria-label=${label} title=${label} ...${attributes}>
            <${Icon} name=${icon} />
        </button>
    `;
}

/** A full-width button or link. @param {{icon: IconName, label: string, isDanger?: boolean, href?: string}} props */
export function ActionRow({ icon, label, isDanger, ...attributes }) {
    const content = html`
        <${Icon} name=${icon} />
        <span>${label}</span>
    `;
    if (attributes.href) return html`<a class="action" ...${attributes}>${content}</a>`;
    return html`<button type="button" class=${classes('action', { danger: isDanger })} ...${attributes}>${content}</button>`;
}

export function Spinner() {
    return html`<span class="spinner" role="progressbar" aria-label=${texts.loading}></span>`;
}

/** Stands where content is missing. @param {{icon: IconName, text: string, children?: unknown}} props */
export function Placeholder({ icon, text, children }) {
    return html`
        <div class="placeholder">
            <${Icon} name=${icon} />
            <p role="status">${text}</p>
            ${children}
        </div>
    `;
}
