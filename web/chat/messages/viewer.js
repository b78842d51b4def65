// Shows a chat's photos on the whole screen, one at a time.

import { intentOf } from '../composer/intent.js';
import { Picture } from '../encryption/files.js';
import { useEvent, useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { texts } from '../texts/texts.js';
import { clockTime, dayName } from '../texts/time.js';
import { classes, IconButton } from '../ui/basics.js';
import { MenuButton } from '../ui/menu.js';
import { showOverlay } from '../ui/overlays.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { showMessageMenu } from './actions.js';
import { showForward } from './forward.js';
import { captionOf, filesOf, isOwnPhoto } from './media.js';
import { saveFile } from './saving.js';

/** @import { Timeline } from '../../client/api.js' */

/** @typedef {{key: string, url?: string}} Place A message, and one of its files. */

const ZOOM_MAX = 4;
const SWIPE_PIXELS = 50;

/** @param {Timeline} timeline @param {Place} first */
export function showViewer(timeline, first) {
    showOverlay({
        label: texts.photo,
        look: 'dialog viewer',
        content: (close) => html`<${Viewer} timeline=${timeline} first=${first} close=${close} />`,
    });
}

/** @param {{timeline: Timeline, first: Place, close(): void}} props */
function Viewer({ timeline, first, close }) {
    const { messages, hasOlder } = useLive(timeline);
    const [place, setPlace] = useState(first);
    const [zoom, setZoom] = useState(1);
    const element = useRef(/** @type {HTMLElement | null} */ (null));
    const photos = messages.flatMap((message) =>
        filesOf(message).flatMap((file) =>
            isOwnPhoto(file) || file.url === first.url ? { message, file } : [],
        ),
    );
    const index = photos.findIndex(
        ({ message, file }) => message.key === place.key && file.url === place.url,
    );

    /** @param {number} step */
    function move(step) {
        const next = photos[index + step];
        if (!next) return;
        setPlace({ key: next.message.key, url: next.file.url });
        setZoom(1);
    }

    useLayoutEffect(() => {
        // The photo has been deleted.
        if (index < 0) close();
        if (index === 0 && hasOlder) timeline.loadOlder().catch(console.warn);
    }, [index, place]);
    // A reply or an edit needs the composer.
    useLayoutEffect(
        () => intentOf(messages[0].conversation).subscribe((intent) => intent && close()),
        [],
    );
    useEvent(window, 'keydown', (event) => {
        const step = { ArrowLeft: -1, ArrowRight: 1 }[/** @type {KeyboardEvent} */ (event).key];
        const isOnTop =
            element.current?.parentElement === [...document.querySelectorAll('dialog')].at(-1);
        if (step && isOnTop && zoom === 1) move(step);
    });
    if (index < 0) return null;

    const { message, file } = photos[index];
    const caption = captionOf(message, messages);
    const { text } = caption ?? message;
    const openMenu = (/** @type {MouseEvent} */ event) =>
        showMessageMenu(event, message, caption, file);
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
            <${IconButton} icon="Forward" label=${texts.forward} onClick=${() => showForward(message, caption)} />
            <${IconButton} icon="Download" label=${texts.download} onClick=${() => attempt(saveFile(file))} />
            <${MenuButton} label=${texts.messageOptions} onClick=${openMenu} />
            <${IconButton} icon="X" label=${texts.close} autofocus onClick=${close} />
        </div>
        <${Stage} key=${file.url} file=${file} zoom=${zoom} onZoom=${setZoom} onMove=${move} />
        ${text && html`<p class="viewer-caption" dir="auto">${text.slice(0, 300)}</p>`}
        <div class="bar viewer-tools">
            <${IconButton} icon="ChevronLeft" label=${texts.previousPhoto} ...${when(index > 0, () => move(-1))} />
            <${IconButton} icon="ZoomOut" label=${texts.zoomOut} ...${when(zoom > 1, () => setZoom(zoom / 2))} />
            <${IconButton} icon="ZoomIn" label=${texts.zoomIn} ...${when(zoom < ZOOM_MAX, () => setZoom(zoom * 2))} />
            <${IconButton} icon="ChevronRight" label=${texts.nextPhoto} ...${when(index < photos.length - 1, () => move(1))} />
        </div>
    `;
}

/**
 * A zoomed photo scrolls, or is dragged with the mouse. Otherwise a swipe leads to the next.
 * @param {{file: {name: string, url?: string}, zoom: number, onZoom(zoom: number): void, onMove(step: number): void}} props
 */
function Stage({ file, zoom, onZoom, onMove }) {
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
    function release({ clientX, isPrimary }) {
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
            onDblClick=${() => onZoom(zoom > 1 ? 1 : 2)}
            onPointerDown=${(/** @type {PointerEvent} */ { clientX }) => (pressedAt.current = clientX)}
            onPointerMove=${drag}
            onPointerUp=${release}
        >
            <${Picture} link=${file.url} alt=${file.name} draggable=${false} />
        </div>
    `;
}
