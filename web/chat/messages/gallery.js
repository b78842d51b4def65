// All photos, videos and files of a chat, the newest first. It is loaded on demand.

import '../app.js';
import { intentOf } from '../composer/intent.js';
import { isEncryptedUrl, useSource } from '../encryption/files.js';
import { useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client, useWhenOnline } from '../state/session.js';
import { fill, sizeText, texts } from '../texts/texts.js';
import { listTime, timeFormat } from '../texts/time.js';
import { Icon, Placeholder, Spinner } from '../ui/basics.js';
import { useIsOffline } from '../ui/connection.js';
import { showDialog } from '../ui/dialog.js';
import { MenuButton } from '../ui/menu.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useMemo, useRef, useState } from '../vendor/preact.js';
import { showMessageMenu } from './actions.js';
import { captionOf, filesOf, isViewable, mediaOf } from './media.js';
import { fileLabel } from './preview.js';
import { saveFile } from './saving.js';
import { useSite } from './sites.js';
import { showViewer } from './viewer.js';

/** @import { Message, Timeline } from '../../client/api.js' */

/** @typedef {{message: Message, file: NonNullable<Message['file']>, timeline: Timeline}} Item */

const MONTH = timeFormat({ month: 'long', year: 'numeric' });

/** @param {string} address */
export const showGallery = (address) =>
    showDialog(
        texts.gallery,
        (close) => html`<${Gallery} address=${address} close=${close} />`,
        'drawer',
    );

/** Whether an element is on the screen, or nearly. */
function useIsNear() {
    const element = useRef(/** @type {Element | null} */ (null));
    const [isNear, setNear] = useState(false);
    useLayoutEffect(() => {
        if (!element.current) return;
        const observer = new IntersectionObserver(
            (entries) => setNear(Boolean(entries.at(-1)?.isIntersecting)),
            { root: element.current.closest('.gallery'), rootMargin: '300px' },
        );
        observer.observe(element.current);
        return () => observer.disconnect();
    }, []);
    return { element, isNear };
}

/** @param {Item[]} items */
function byMonth(items) {
    /** @type {Map<string, Item[]>} */
    const months = new Map();
    for (const item of items) {
        const month = MONTH.format(item.message.time);
        const others = months.get(month);
        if (others) others.push(item);
        else months.set(month, [item]);
    }
    return [...months];
}

/** @param {{address: string, close(): void}} props */
function Gallery({ address, close }) {
    const timeline = useMemo(
        () => client().conversation(address).timeline({ onlyFiles: true }),
        [],
    );
    const { messages, isLoading, hasOlder, error } = useLive(timeline);
    const [showsMedia, setShowsMedia] = useState(true);
    const isOffline = useIsOffline();
    useLayoutEffect(() => timeline.close, []);
    // A reply or an edit needs the composer.
    useLayoutEffect(() => intentOf(address).subscribe((intent) => intent && close()), []);

    const items = messages
        .flatMap((message) => filesOf(message).map((file) => ({ message, file, timeline })))
        .filter(({ file }) => file.url && isViewable(file) === showsMedia)
        .reverse();
    /** @param {boolean} isMedia @param {string} label */
    const tab = (isMedia, label) => html`
        <button class="button" aria-pressed=${showsMedia === isMedia} onClick=${() => setShowsMedia(isMedia)}>${label}</button>
    `;
    /** @param {[string, Item[]]} month */
    const section = ([month, all]) => html`
        <div key=${month}>
            <h3>${month}</h3>
            <ul class=${showsMedia ? 'tiles' : ''} aria-label=${month}>
                ${all.map((item) => html`<${showsMedia ? Tile : FileRow} key="${item.message.key} ${item.file.url}" ...${item} />`)}
            </ul>
        </div>
    `;

    function end() {
        if (isOffline && (isLoading || hasOlder))
            return html`<${Placeholder} icon="WifiOff" text=${texts.historyOffline} />`;
        if (isLoading) return html`<${Spinner} />`;
        if (error) return html`<${Placeholder} icon="Info" text=${texts.noHistory} />`;
        if (hasOlder) return html`<${Older} timeline=${timeline} />`;
        const [icon, text] = showsMedia ? ['Image', texts.noMedia] : ['FileText', texts.noFiles];
        return items.length === 0 && html`<${Placeholder} icon=${icon} text=${text} />`;
    }

    return html`
        <div class="gallery-tabs">${tab(true, texts.photosAndVideos)}${tab(false, texts.files)}</div>
        <div key=${showsMedia} class="picker gallery">${byMonth(items).map(section)}${end()}</div>
    `;
}

/** Loads older files while the end of the list is in view. @param {{timeline: Timeline}} props */
function Older({ timeline }) {
    const { element, isNear } = useIsNear();
    const [pages, setPages] = useState(0);
    const [hasFailed, setFailed] = useState(false);
    useWhenOnline(async () => setFailed(false));
    useLayoutEffect(() => {
        if (!isNear || hasFailed) return;
        // The observer needs a moment to notice that the last page has pushed this out of view.
        const timer = setTimeout(() => {
            timeline.loadOlder().then(
                () => setPages((count) => count + 1),
                () => setFailed(true),
            );
        }, 100);
        return () => clearTimeout(timer);
    }, [isNear, hasFailed, pages]);
    return html`
        <div ref=${element} class="edge">
            ${hasFailed ? html`<button class="button" onClick=${() => setFailed(false)}>${texts.retry}</button>` : html`<${Spinner} />`}
        </div>
    `;
}

/** There are no thumbnails, so only the tiles near the screen load their file. @param {Item} props */
function Tile({ message, file, timeline }) {
    const { url = '' } = file;
    const { element, isNear } = useIsNear();
    const { site, isAllowed, allow } = useSite(message.conversation, url);
    const [isBroken, setBroken] = useState(false);
    const onError = () => setBroken(true);
    const isVideo = mediaOf(file)?.kind === 'video';
    // An encrypted video would load whole.
    const isWanted = isNear && isAllowed && !isBroken && !(isVideo && isEncryptedUrl(url));
    const src = useSource(isWanted ? url : undefined, onError);

    const description = `${fileLabel(file)}, ${authorOf(message).name}, ${listTime(message.time)}`;
    const open = () => showViewer({ files: timeline }, { key: message.key, url });
    // Safari draws a video's first frame only if the URL names a time.
    const preview = isVideo
        ? html`<video src="${src}#t=0.1" aria-hidden="true" muted playsinline preload="metadata" onError=${onError} />`
        : html`<img src=${src} alt="" decoding="async" onError=${onError} />`;
    return html`
        <li ref=${element}>
            <button title=${description} onClick=${isAllowed ? open : allow}>
                <span class="unseen">${description}</span>
                ${src && preview}
                ${(isVideo || !src) && html`<${Icon} name=${isBroken ? 'CircleAlert' : isVideo ? 'Play' : 'Image'} />`}
                ${!isAllowed && html`<small>${fill(texts.loadFrom, { site })}</small>`}
            </button>
        </li>
    `;
}

/** @param {Item} props */
function FileRow({ message, file, timeline }) {
    const name = fileLabel(file);
    const details = [
        authorOf(message).name,
        listTime(message.time),
        file.size && sizeText(file.size),
    ];
    /** @param {MouseEvent} event */
    function openMenu(event) {
        const caption = captionOf(message, timeline.get().messages);
        showMessageMenu(event, message, caption, { file, hasReactions: false });
    }
    return html`
        <li class="line">
            <button class="row" title=${texts.download} onClick=${() => attempt(saveFile(file))}>
                <${Icon} name=${mediaOf(file)?.icon ?? 'FileText'} />
                <span class="row-text">
                    <bdi class="name">${name}</bdi>
                    <span class="detail">${details.filter(Boolean).join(' · ')}</span>
                </span>
            </button>
            <${MenuButton} label=${fill(texts.optionsFor, { name })} onClick=${openMenu} />
        </li>
    `;
}
