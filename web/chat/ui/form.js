// Forms that show their progress and their errors.

import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { html, useRef, useState } from '../vendor/preact.js';
import { classes, Icon, IconButton } from './basics.js';
import { isComposing, isTouchScreen } from './input.js';

/** @import { Explanations } from '../texts/errors.js' */
/** @import { IconName } from './basics.js' */

const RESULTS = ':is(.picker, .sidebar-content) :is(.row, .button), .emoji-grid button';

/**
 * @param {object} props
 * @param {string} props.action
 * @param {(values: Record<string, string>) => Promise<unknown>} props.onSubmit
 * @param {() => void} [props.onCancel]
 * @param {Explanations} [props.errors]
 * @param {boolean} [props.isDanger]
 * @param {unknown} props.children
 */
export function Form({ action, onSubmit, onCancel, errors, isDanger, children }) {
    const [isBusy, setBusy] = useState(false);
    const [problem, setProblem] = useState('');

    /** @param {Event & {currentTarget: HTMLFormElement}} event */
    async function submit(event) {
        event.preventDefault();
        if (isBusy) return;
        setBusy(true);
        setProblem('');
        const values = /** @type {Record<string, string>} */ (
            Object.fromEntries(new FormData(event.currentTarget))
        );
        await onSubmit(values).catch((error) => setProblem(explain(error, errors)));
        setBusy(false);
    }

    return html`
        <form class="form" onSubmit=${submit}>
            ${children}
            ${problem && html`<p class="problem" role="alert">${problem}</p>`}
            <div class="buttons">
                ${onCancel && html`<button type="button" class="button" onClick=${onCancel}>${texts.cancel}</button>`}
                <button class=${classes('button primary', { danger: isDanger })} aria-disabled=${isBusy}>
                    ${isBusy && html`<span class="spinner"></span>`}${action}
                </button>
            </div>
        </form>
    `;
}

/** @param {{label: string}} props */
export function Field({ label, ...attributes }) {
    return html`
        <label class="field">
            ${label}
            <input required ...${attributes} />
        </label>
    `;
}

/** @param {{label: string}} props */
export function NameField(props) {
    return html`<${Field} name="name" maxlength="100" pattern=${'.*\\S.*'} autocomplete="off" autofocus ...${props} />`;
}

/** @param {{label: string, value: string, onChange(value: string): void, autofocus?: boolean}} props */
export function SearchField({ label, value, onChange, autofocus }) {
    /**
     * Escape empties the field. Enter chooses the first result, or on a touch screen closes the keyboard, which covers them.
     * @param {KeyboardEvent & {target: HTMLInputElement}} event
     */
    function press(event) {
        if (isComposing(event)) return;
        if (event.key === 'Escape' && value) {
            event.preventDefault();
            onChange('');
        }
        if (event.key !== 'Enter') return;
        event.preventDefault();
        const first = event.target.closest('dialog, section')?.querySelector(RESULTS);
        if (isTouchScreen()) event.target.blur();
        else if (value.trim() && first instanceof HTMLElement) first.click();
    }

    return html`
        <div class="search-field">
            <${Icon} name="Search" />
            <input
                type="search"
                aria-label=${label}
                placeholder=${label}
                autocomplete="off"
                autofocus=${autofocus}
                value=${value}
                onInput=${(/** @type {{target: HTMLInputElement}} */ { target }) => onChange(target.value)}
                onKeyDown=${press}
                onFocus=${(/** @type {{target: HTMLInputElement}} */ { target }) => autofocus && target.select()}
            />
            ${value && html`<${IconButton} icon="X" label=${texts.clear} onClick=${() => onChange('')} />`}
        </div>
    `;
}

/** @param {{icon: IconName, label: string, look?: string, onFiles(files: File[]): void}} props */
export function FileButton({ icon, label, look, onFiles, ...attributes }) {
    const input = useRef(/** @type {HTMLInputElement | null} */ (null));

    /** @param {{target: HTMLInputElement}} event */
    function choose({ target }) {
        if (target.files?.length) onFiles([...target.files]);
        target.value = '';
    }

    return html`
        <${IconButton} icon=${icon} label=${label} look=${look} onClick=${() => input.current?.click()} />
        <input ref=${input} type="file" hidden onChange=${choose} ...${attributes} />
    `;
}
