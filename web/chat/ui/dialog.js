// Dialogs with a title, and confirmations.

import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';
import { IconButton } from './basics.js';
import { Form } from './form.js';
import { showOverlay } from './overlays.js';

/** @import { View } from '../vendor/preact.js' */

/**
 * @param {string} title
 * @param {(close: () => void) => View} body
 * @param {'compact' | 'tall' | 'drawer'} [shape]
 */
export function showDialog(title, body, shape = 'compact') {
    showOverlay({
        label: title,
        look: `dialog ${shape}`,
        content: (close) => html`
            <div class="bar">
                <h2>${title}</h2>
                <${IconButton} icon="X" label=${texts.close} onClick=${close} />
            </div>
            <div class="dialog-body">${body(close)}</div>
        `,
    });
}

/**
 * Asks before something that is hard to undo.
 * @param {string} action The title, and the label of the button.
 * @param {string} consequence
 * @param {() => Promise<unknown>} run
 */
export function confirmAction(action, consequence, run) {
    showDialog(
        action,
        (close) => html`
            <${Form} action=${action} isDanger onCancel=${close} onSubmit=${() => run().then(close)}>
                <p>${consequence}</p>
            <//>
        `,
    );
}
