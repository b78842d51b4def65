// Photos, videos and files. Their frames have a fixed size, so that nothing moves when they load.

import { useLive } from '../state/live.js';
import { client } from '../state/session.js';
import { isOwnSite } from '../state/settings.js';
import { fill, texts } from '../texts/texts.js';
import { classes, Icon } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { OutgoingPhoto, useOutgoingPhoto } from './outgoing-photos.js';
import { mediaOf } from './preview.js';
import { VoicePlayer } from './voice.js';

/** @import { Message } from '../../client/api.js' */

/** @param {string} url */
function siteOf(url) {
    try {
        return new URL(url).host;
    } catch {
        return url;
    }
}

/** @param {string} url @param {string} name */
function showPhoto(url, name) {
    const body = () => html`
        <img src=${url} alt=${name} />
        <a class="button" href=${url} download=${name} target="_blank" rel="noopener noreferrer">
            <${Icon} name="Download" />
            ${texts.download}
        </a>
    `;
    showDialog(texts.photo, body, 'viewer');
}

/** @param {{file: NonNullable<Message['file']>, message: Message}} props */
export function Attachment({ file, message }) {
    const photo = useOutgoingPhoto(message.key);
    const { name, url, progress = 0 } = file;
    const [requested, request] = useState('');
    const [isBroken, setBroken] = useState(false);
    const { state } = useLive(client().status);
    useLayoutEffect(() => setBroken(false), [state, url]);

    const media = mediaOf(file);
    const onError = () => setBroken(true);
    const look = classes('file', { frame: media && media.kind !== 'voice' });
    const describe = (/** @type {unknown} */ detail) => html`
        <${Icon} name=${media?.icon ?? 'FileText'} />
        <span class="row-text">
            <bdi class="name">${media ? texts[media.kind] : name}</bdi>
            <small>${detail}</small>
        </span>
    `;

    if (!url) {
        const bar =
            message.state !== 'failed' &&
            html`<progress aria-label=${texts.uploading} value=${progress}></progress>`;
        if (photo)
            return html`<${OutgoingPhoto} photo=${photo}>${bar}<//>`;
        return html`<div class=${look}>${describe(bar || name)}</div>`;
    }
    const source = isOwnSite(url) ? texts.download : fill(texts.loadFrom, { site: siteOf(url) });
    if (!media || isBroken) {
        return html`
            <a class=${look} href=${url} download=${name} target="_blank" rel="noopener noreferrer">
                ${describe(isBroken ? texts.cannotShow : source)}
            </a>
        `;
    }
    if (!isOwnSite(url) && requested !== url) {
        return html`<button class="file" onClick=${() => request(url)}>${describe(source)}</button>`;
    }
    if (media.kind === 'voice')
        return html`<${VoicePlayer} url=${url} onError=${onError} />`;
    if (media.kind === 'video') {
        return html`
            <video
                class="frame"
                src=${url}
                aria-label=${texts.video}
                controls
                playsinline
                preload="metadata"
                onError=${onError}
            />
        `;
    }
    return html`
        <button class="frame" onClick=${() => showPhoto(url, name)}>
            <img loading="lazy" decoding="async" src=${url} alt=${texts.photo} onError=${onError} />
        </button>
    `;
}
