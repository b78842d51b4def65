// Photos, videos and files. A frame has its size from the start, so that nothing moves when it loads.

import { downloadOf, isEncryptedUrl, useSource } from '../encryption/files.js';
import { liveValue, useLive } from '../state/live.js';
import { client } from '../state/session.js';
import { isOwnSite } from '../state/settings.js';
import { fill, sizeText, texts } from '../texts/texts.js';
import { classes, Icon } from '../ui/basics.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { useIsGone } from './gone.js';
import { mediaOf, shapeOf } from './media.js';
import { OutgoingPhoto, useOutgoingPhoto } from './outgoing-photos.js';
import { fileLabel } from './preview.js';
import { saveFile } from './saving.js';
import { siteOf } from './sites.js';
import { showViewer } from './viewer.js';
import { VoicePlayer } from './voice.js';

/** @import { Message, Timeline } from '../../client/api.js' */

const NO_DOWNLOAD = liveValue(undefined);

/** @param {{file: NonNullable<Message['file']>, message: Message, timeline: Timeline}} props */
export function Attachment({ file, message, timeline }) {
    const photo = useOutgoingPhoto(message.key);
    const { name, url, progress = 0 } = file;
    const download = useLive(isEncryptedUrl(url) ? downloadOf(url ?? '') : NO_DOWNLOAD);
    const size = file.size ?? download?.total;
    const [requested, request] = useState('');
    const [isBroken, setBroken] = useState(false);
    const { state } = useLive(client().status);
    useLayoutEffect(() => setBroken(false), [state, url]);
    const isGone = useIsGone(isBroken ? url : undefined);

    const media = mediaOf(file);
    const shape = shapeOf(file);
    const onError = () => setBroken(true);
    // An encrypted file loads whole, which for a video should be the user's choice.
    const isWanted =
        requested === url ||
        (isOwnSite(url ?? '') && !(isEncryptedUrl(url) && media?.kind === 'video'));
    const src = useSource(media && isWanted && !isBroken ? url : undefined, onError);
    const look = classes('file', { frame: shape });
    const describe = (/** @type {unknown} */ detail) => html`
        <${Icon} name=${media?.icon ?? 'FileText'} />
        <span class="row-text">
            <bdi class="name">${fileLabel(file)}</bdi>
            <small>${detail}${size && url ? ` · ${sizeText(size)}` : ''}</small>
        </span>
    `;

    if (!url) {
        const bar =
            message.state !== 'failed' &&
            html`<progress aria-label=${texts.uploading} value=${progress}></progress>`;
        if (photo) return html`<${OutgoingPhoto} photo=${photo}>${bar}<//>`;
        return html`<div class=${look}>${describe(bar || name)}</div>`;
    }
    if (isGone) return html`<div class=${look} style=${shape}>${describe(texts.fileGone)}</div>`;
    const source = isOwnSite(url) ? texts.download : fill(texts.loadFrom, { site: siteOf(url) });
    const [tag, action] = isEncryptedUrl(url)
        ? ['button', { onClick: () => attempt(saveFile(file)) }]
        : ['a', { href: url, download: name, target: '_blank', rel: 'noopener noreferrer' }];
    const problem = isEncryptedUrl(url) && !isOwnSite(url) ? texts.siteRefuses : texts.cannotShow;
    const loading =
        download?.total &&
        html`<progress aria-label=${texts.loading} max="100" value=${download.percent}></progress>`;
    const link = () => html`
        <${tag} class=${look} style=${shape} ...${action}>${describe(loading || (isBroken ? problem : source))}<//>
    `;
    if (!media || isBroken) return link();
    if (!isWanted) {
        return html`<button class="file" onClick=${() => request(url)}>${describe(source)}</button>`;
    }
    if (!src)
        return html`<div class=${look} style=${shape}>${describe(loading || texts.loading)}</div>`;
    if (!shape)
        return html`${media.kind === 'audio' && link()}<${VoicePlayer} url=${src} origin=${{ message, file, timeline }} onError=${onError} />`;
    if (media.kind === 'video') {
        // A browser that lacks the picture's codec, such as HEVC, plays the sound without an error.
        const check = (/** @type {{target: HTMLVideoElement}} */ { target }) =>
            target.videoWidth === 0 && onError();
        return html`
            <video
                class="frame"
                style=${shape}
                src=${src}
                aria-label=${texts.video}
                controls
                playsinline
                preload="metadata"
                onLoadedData=${check}
                onError=${onError}
            />
        `;
    }
    return html`
        <button class="frame" style=${shape} onClick=${() => showViewer({ chat: timeline }, { key: message.key, url })}>
            <img loading="lazy" decoding="async" src=${src} alt=${texts.photo} onError=${onError} />
        </button>
    `;
}
