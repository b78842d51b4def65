// Shows the user's own photos while they wait for their upload.

import { liveValue, useLive, useObjectUrl } from '../state/live.js';
import { client } from '../state/session.js';
import { html } from '../vendor/preact.js';
import { mediaOf, shapeOf } from './media.js';

/** @import { LocalFile } from '../composer/attachments.js' */

/** By the key of their message. */
const photos = liveValue(/** @type {Record<string, LocalFile | undefined>} */ ({}));

/** Keeps the photo until the outbox is empty. @param {string} key @param {LocalFile} file */
export function keepOutgoingPhoto(key, file) {
    if (mediaOf(file)?.kind !== 'photo') return;
    photos.set({ ...photos.get(), [key]: file });
    const stop = client().unsent.subscribe((unsent) => {
        if (unsent.length > 0) return;
        photos.set({});
        stop();
    });
}

/** @param {string} key */
export const useOutgoingPhoto = (key) => useLive(photos)[key];

/** @param {{photo: LocalFile, children: unknown}} props */
export function OutgoingPhoto({ photo, children }) {
    return html`
        <div class="frame" style=${shapeOf(photo)}>
            <img src=${useObjectUrl(photo.blob)} alt=${photo.name} />
            ${children}
        </div>
    `;
}
