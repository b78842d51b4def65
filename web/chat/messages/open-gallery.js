// The ways into a chat's gallery, which is loaded on demand.

import { texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @param {string} address */
export function openGallery(address) {
    import('./gallery.js').then(
        ({ showGallery }) => showGallery(address),
        () => showToast(texts.unreachable),
    );
}

/** @param {{address: string}} props */
export function GalleryRow({ address }) {
    return html`<${ActionRow} icon="Image" label=${texts.gallery} onClick=${() => openGallery(address)} />`;
}
