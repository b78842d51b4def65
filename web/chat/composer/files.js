// The files that wait above the composer, and how they get there by pasting or dropping.

import { mediaOf } from '../messages/media.js';
import { VoicePlayer } from '../messages/voice.js';
import { useEvent, useLive, useObjectUrl } from '../state/live.js';
import { fill, texts } from '../texts/texts.js';
import { Icon, IconButton, Placeholder, Spinner } from '../ui/basics.js';
import { html, useState } from '../vendor/preact.js';
import { attach, changeTray, trayOf } from './attachments.js';

/** @import { Chosen, Tray } from './attachments.js' */

const NAMED_WARNINGS_MAX = 2;

/** @param {{address: string}} props */
export function DropTarget({ address }) {
    const [isDragging, setDragging] = useState(false);

    /** @param {Event} event @param {DataTransfer | null} transfer */
    function receive(event, transfer) {
        setDragging(false);
        if (!transfer?.files.length) return;
        event.preventDefault();
        // A folder looks like any file in that list.
        const entries = [...transfer.items].map((item) => item.webkitGetAsEntry());
        const folders = entries.flatMap((entry) => (entry?.isDirectory ? entry.name : []));
        attach(address, [...transfer.files], folders);
    }

    useEvent(window, 'paste', (event) => {
        const { clipboardData } = /** @type {ClipboardEvent} */ (event);
        // Office programs add a picture of the copied text.
        const isText = clipboardData?.getData('text/html') && clipboardData.getData('text/plain');
        if (!isText) receive(event, clipboardData);
    });
    useEvent(window, 'drop', (event) =>
        receive(event, /** @type {DragEvent} */ (event).dataTransfer),
    );
    useEvent(
        window,
        'dragleave',
        (event) => /** @type {DragEvent} */ (event).relatedTarget || setDragging(false),
    );
    useEvent(window, 'dragover', (event) => {
        if (!(/** @type {DragEvent} */ (event).dataTransfer?.types.includes('Files'))) return;
        event.preventDefault();
        setDragging(true);
    });
    return (
        isDragging &&
        html`<div class="drop-target"><${Placeholder} icon="Paperclip" text=${texts.dropHere} /></div>`
    );
}

/** @param {{file: Chosen}} props */
function Thumbnail({ file }) {
    const url = useObjectUrl(file.blob);
    const media = mediaOf(file);
    if (media?.kind === 'photo') return html`<img src=${url} alt=${file.name} />`;
    if (media?.kind === 'voice') return html`<${VoicePlayer} url=${url} />`;
    return html`
        <${Icon} name=${media?.icon ?? 'FileText'} />
        <small class="name">${file.name}</small>
    `;
}

/** The warning cannot be closed while its file waits. @param {{files: Chosen[]}} props */
function LocationWarning({ files }) {
    const warnings = files.flatMap(({ name, warning }) =>
        warning ? fill(texts[warning], { name }) : [],
    );
    const count = warnings.length;
    const text =
        count > NAMED_WARNINGS_MAX ? fill(texts.locationsKept, { count }) : warnings.join(' ');
    return text && html`<div class="note warning" role="alert"><p>${text}</p></div>`;
}

/** @param {{address: string}} props */
export function FileTray({ address }) {
    const { files, preparations, wantsOriginals, refusals } = useLive(trayOf(address));
    const change = (/** @type {Partial<Tray>} */ changes) => changeTray(address, () => changes);
    return html`
        ${
            refusals.length > 0 &&
            html`
            <div class="note warning" role="alert">
                <p>${refusals.join(' ')}</p>
                <${IconButton} icon="X" label=${texts.close} onClick=${() => change({ refusals: [] })} />
            </div>
        `
        }
        <${LocationWarning} files=${files} />
        ${
            files.length + preparations > 0 &&
            html`
            <div class="tray">
                <ul aria-label=${texts.attachments}>
                    ${files.map(
                        (file) => html`
                        <li key=${file} class=${mediaOf(file)?.kind === 'voice' ? 'recorded' : ''}>
                            <${Thumbnail} file=${file} />
                            <${IconButton}
                                icon="X"
                                label=${texts.remove}
                                onClick=${() => change({ files: files.filter((other) => other !== file) })}
                            />
                        </li>
                    `,
                    )}
                    ${preparations > 0 && html`<li><${Spinner} /></li>`}
                </ul>
                ${
                    files.some(({ original }) => original) &&
                    html`
                    <label class="choice">
                        <input
                            type="checkbox"
                            checked=${wantsOriginals}
                            onChange=${() => change({ wantsOriginals: !wantsOriginals })}
                        />
                        <span class="row-text">${texts.sendOriginals}<small>${texts.originalsHint}</small></span>
                    </label>
                `
                }
            </div>
        `
        }
    `;
}
