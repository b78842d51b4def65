// Short notes about the result of an action.

import { liveValue, useLive } from '../state/live.js';
import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';

const SHOWN_MS = 5000;
const note = liveValue('');
let timer = 0;

/** @param {string} text */
export function showToast(text) {
    note.set(text);
    clearTimeout(timer);
    timer = setTimeout(() => note.set(''), SHOWN_MS);
}

/**
 * Shows why the work has failed, and returns whether it has succeeded.
 * @param {Promise<unknown>} work
 * @param {string} [success]
 */
export async function attempt(work, success) {
    try {
        await work;
        if (success) showToast(success);
        return true;
    } catch (error) {
        showToast(explain(error));
        return false;
    }
}

/** @param {string} text */
export const copyText = (text) => attempt(navigator.clipboard.writeText(text), texts.copied);

export function Toast() {
    const text = useLive(note);
    return html`
        <div class="toast" role="status">
            ${text && html`<p>${text}</p>`}
        </div>
    `;
}
