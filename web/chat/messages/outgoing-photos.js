// Shows the user's own photos while they wait for their upload.

import { liveValue, useLive, useObjectUrl } from '../state/live.js';
import { client } from '../state/session.js';
import { html } from '../vendor/preact.js';
import { mediaOf } from './preview.js';

/** By the key of their message. */
const photos = liveValue(/** @type {Record<string, File | undefined>} */ ({}));

/** Keeps the photo until the outbox is empty. @param {string} key @param {File} file */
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

/** @param {{photo: File, children: unknown}} props */
export function OutgoingPhoto({ photo, children }) {
    return html`
        <div class="frame">
            <img src=${useObjectUrl(photo)} alt=${photo.name} />
            ${children}
        </div>
    `;
}
