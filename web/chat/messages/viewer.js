// Shows a chat's photos and videos on the whole screen, one at a time.

import { intentOf } from '../composer/intent.js';
import { isEncryptedUrl, useSource } from '../encryption/files.js';
import { useEvent, useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { clockTime, dayName } from '../texts/time.js';
import { classes, IconButton, Placeholder, Spinner } from '../ui/basics.js';
import { MenuButton } from '../ui/menu.js';
import { showOverlay } from '../ui/overlays.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useMemo, useRef, useState } from '../vendor/preact.js';
import { showMessageMenu } from './actions.js';
import { showForward } from './forward.js';
import { useIsGone } from './gone.js';
import { captionOf, filesOf, isViewable, mediaOf } from './media.js';
import { saveFile } from './saving.js';
import { useSite } from './sites.js';
import { Slides } from './slides.js';

/** @import { Message } from '../../client/api.js' */
/** @import { Place, Slide, Sources } from './slides.js' */

const ZOOM_MAX = 4;
const SWIPE_PIXELS = 50;

/** @param {Message} around */
const openFiles = (around) =>
    client().conversation(around.conversation).timeline({ around, onlyFiles: true });

/** @param {Message} message */
const viewableIn = (message) => filesOf(message).filter((file) => file.url && isViewable(file));

/** @param {Pick<Sources, 'chat' | 'files'>} timelines @param {Place} first The user has asked for it, whatever its site. */
export function showViewer(timelines, first) {
    showOverlay({
        label: texts.photo,
        look: 'dialog viewer',
        content: (close) =>
            html`<${Viewer} timelines=${timelines} first=${first} close=${close} />`,
    });
}

/** @param {{timelines: Pick<Sources, 'chat' | 'files'>, first: Place, close(): void}} props */
function Viewer({ timelines, first, close }) {
    const slides = useMemo(() => new Slides({ ...timelines, openFiles, viewableIn }, first), []);
    const slide = useLive(slides.shown);
    const [zoom, setZoom] = useState(1);
    const element = useRef(/** @type {HTMLElement | null} */ (null));
    const move = (/** @type {number} */ step) => attempt(slides.move(step));

    useLayoutEffect(() => () => slides.close(), []);
    useLayoutEffect(() => (slide ? setZoom(1) : close()), [slide?.message.key, slide?.file.url]);
    // A reply or an edit needs the composer.
    useLayoutEffect(
        () =>
            slide && intentOf(slide.message.conversation).subscribe((intent) => intent && close()),
        [],
    );
    useEvent(window, 'keydown', (event) => {
        const step = { ArrowLeft: -1, ArrowRight: 1 }[/** @type {KeyboardEvent} */ (event).key];
        const isOnTop =
            element.current?.parentElement === [...document.querySelectorAll('dialog')].at(-1);
        if (step && isOnTop && zoom === 1 && !isOnVideo(event)) move(step);
    });
    if (!slide) return null;

    const { message, file, hasPrevious, hasNext } = slide;
    const caption = captionOf(message, slide.messages);
    const { text } = caption ?? message;
    const mayZoom = mediaOf(file)?.kind === 'photo';
    const openMenu = (/** @type {MouseEvent} */ event) =>
        showMessageMenu(event, message, caption, slide);
    /** A disabled button would lose the focus. @param {boolean} isPossible @param {() => void} run */
    const when = (isPossible, run) => ({
        'aria-disabled': !isPossible,
        onClick: () => isPossible && run(),
    });
    return html`
        <div ref=${element} class="bar">
            <h2 class="row-text">
                <bdi class="name">${authorOf(message).name}</bdi>
                <span class="detail">${dayName(message.time)}, ${clockTime(message.time)}</span>
            </h2>
            ${slide.isSeeking && html`<${Spinner} />`}
            <${IconButton} icon="Forward" label=${texts.forward} onClick=${() => showForward([{ message, caption }])} />
            <${IconButton} icon="Download" label=${texts.download} onClick=${() => attempt(saveFile(file))} />
            <${MenuButton} label=${texts.messageOptions} onClick=${openMenu} />
            <${IconButton} icon="X" label=${texts.close} autofocus onClick=${close} />
        </div>
        <${Stage} key=${file.url} zoom=${zoom} onZoom=${mayZoom ? setZoom : undefined} onMove=${move}>
            <${Content} ...${slide} isRequested=${file.url === first.url} />
        <//>
        ${text && html`<p class="viewer-caption" dir="auto">${text.slice(0, 300)}</p>`}
        <div class="bar viewer-tools">
            <${IconButton} icon="ChevronLeft" label=${texts.previousPhoto} ...${when(hasPrevious, () => move(-1))} />
            <${IconButton} icon="ZoomOut" label=${texts.zoomOut} ...${when(zoom > 1, () => setZoom(zoom / 2))} />
            <${IconButton} icon="ZoomIn" label=${texts.zoomIn} ...${when(mayZoom && zoom < ZOOM_MAX, () => setZoom(zoom * 2))} />
            <${IconButton} icon="ChevronRight" label=${texts.nextPhoto} ...${when(hasNext, () => move(1))} />
        </div>
    `;
}

/** Its controls need the arrow keys and dragging themselves. @param {Event} event */
const isOnVideo = ({ target }) => target instanceof HTMLVideoElement;

/** @param {Slide & {isRequested: boolean}} props */
function Content({ message, file, isRequested }) {
    const { url = '' } = file;
    const isVideo = mediaOf(file)?.kind === 'video';
    const { site, isAllowed, allow } = useSite(message.conversation, url);
    // An encrypted video loads whole, which should be the user's choice.
    const [isWanted, setWanted] = useState(isRequested || !(isVideo && isEncryptedUrl(url)));
    const [isBroken, setBroken] = useState(false);
    const onError = () => setBroken(true);
    const mayLoad = isWanted && (isAllowed || isRequested);
    const src = useSource(mayLoad ? url : undefined, onError);
    const isGone = useIsGone(isBroken ? url : undefined);

    if (isBroken)
        return html`<${Placeholder} icon="CircleAlert" text=${isGone ? texts.fileGone : texts.cannotShow} />`;
    if (!mayLoad) {
        const load = () => {
            allow();
            setWanted(true);
        };
        return html`
            <${Placeholder} icon=${isVideo ? 'Video' : 'Image'} text=${file.name}>
                <button class="button" onClick=${load}>${isAllowed ? texts.play : fill(texts.loadFrom, { site })}</button>
            <//>
        `;
    }
    if (!src) return html`<${Spinner} />`;
    return isVideo
        ? html`<video src=${src} aria-label=${texts.video} controls playsinline preload="metadata" onError=${onError} />`
        : html`<img src=${src} alt=${file.name} draggable=${false} onError=${onError} />`;
}

/**
 * A zoomed photo scrolls, or is dragged with the mouse. Otherwise a swipe leads to the next.
 * @param {{zoom: number, onZoom?(zoom: number): void, onMove(step: number): void, children: unknown}} props
 */
function Stage({ zoom, onZoom, onMove, children }) {
    const element = useRef(/** @type {HTMLElement | null} */ (null));
    const pressedAt = useRef(0);
    const before = element.current;
    const centre = before && {
        x: (before.scrollLeft + before.clientWidth / 2) / before.scrollWidth,
        y: (before.scrollTop + before.clientHeight / 2) / before.scrollHeight,
    };
    useLayoutEffect(() => {
        const view = element.current;
        if (!view || !centre) return;
        view.scrollTo(
            centre.x * view.scrollWidth - view.clientWidth / 2,
            centre.y * view.scrollHeight - view.clientHeight / 2,
        );
    }, [zoom]);

    /** @param {PointerEvent} event */
    function drag({ pointerType, buttons, movementX, movementY }) {
        if (pointerType === 'mouse' && buttons === 1)
            element.current?.scrollBy(-movementX, -movementY);
    }

    /** @param {PointerEvent} event */
    function release(event) {
        const { clientX, isPrimary } = event;
        if (isOnVideo(event)) return;
        const distance = pressedAt.current - clientX;
        const isPinched = (window.visualViewport?.scale ?? 1) > 1.01;
        if (isPrimary && zoom === 1 && !isPinched && Math.abs(distance) > SWIPE_PIXELS)
            onMove(Math.sign(distance));
    }

    return html`
        <div
            ref=${element}
            class=${classes('stage', { zoomed: zoom > 1 })}
            style=${{ '--zoom': String(zoom) }}
            role="group"
            aria-label=${texts.photo}
            tabindex="0"
            onDblClick=${() => onZoom?.(zoom > 1 ? 1 : 2)}
            onPointerDown=${(/** @type {PointerEvent} */ { clientX }) => (pressedAt.current = clientX)}
            onPointerMove=${drag}
            onPointerUp=${release}
        >
            ${children}
        </div>
    `;
}
