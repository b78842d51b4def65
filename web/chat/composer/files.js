// The files that wait above the composer, and how they get there by pasting or dropping.

import { mediaOf } from '../messages/preview.js';
import { useEvent, useObjectUrl } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { Icon, IconButton, Placeholder, Spinner } from '../ui/basics.js';
import { html, useState } from '../vendor/preact.js';

/** @param {{onFiles(files: File[]): void}} props */
export function DropTarget({ onFiles }) {
    const [isDragging, setDragging] = useState(false);

    /** @param {Event} event @param {DataTransfer | null} transfer */
    function receive(event, transfer) {
        setDragging(false);
        if (!transfer?.files.length) return;
        event.preventDefault();
        onFiles([...transfer.files]);
    }

    useEvent(window, 'paste', (event) => {
        const { clipboardData } = /** @type {ClipboardEvent} */ (event);
        // Office programs add a picture of the copied text.
        const isText = clipboardData?.getData('text/html') && clipboardData.getData('text/plain');
        if (!isText) receive(event, clipboardData);
    });
    useEvent(window, 'drop', (event) => receive(event, /** @type {DragEvent} */ (event).dataTransfer));
    useEvent(window, 'dragleave', (event) => /** @type {DragEvent} */ (event).relatedTarget || setDragging(false));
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

/** @param {{file: File}} props */
function Thumbnail({ file }) {
    const url = useObjectUrl(file);
    const media = mediaOf(file);
    if (media?.kind === 'photo')
        return html`<img src=${url} alt=${file.name} />`;
    return html`
        <${Icon} name=${media?.icon ?? 'FileText'} />
        <small class="name">${file.name}</small>
    `;
}

/** @param {{files: File[], isPreparing: boolean, onChange(files: File[]): void}} props */
export function FileTray({ files, isPreparing, onChange }) {
    if (files.length === 0 && !isPreparing) return null;
    return html`
        <ul class="tray" aria-label=${texts.attachments}>
            ${files.map((file) => html`
                <li key=${file}>
                    <${Thumbnail} file=${file} />
                    <${IconButton}
                        icon="X"
                        label=${texts.remove}
                        onClick=${() => onChange(files.filter((other) => other !== file))}
                    />
                </li>
            `)}
            ${isPreparing && html`<li><${Spinner} /></li>`}
        </ul>
    `;
}
