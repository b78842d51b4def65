// Arranges messages as rows: lines for days and unread messages, albums, and bubbles with their captions.

import { isExplainedBy } from '../encryption/signs.js';
import { isEncrypted } from '../encryption/state.js';
import { EventLine } from '../groups/events.js';
import { Bubble } from '../messages/bubble.js';
import { captionOf, filesOf, isOwnPhoto, mediaOf, ratioOf } from '../messages/media.js';
import { SelectionBox } from '../selection/selection.js';
import { authorOf } from '../state/members.js';
import { texts } from '../texts/texts.js';
import { dayName, startOfDay } from '../texts/time.js';
import { Avatar, hueOf } from '../ui/avatar.js';
import { classes } from '../ui/basics.js';
import { html } from '../vendor/preact.js';
import { isEvent } from './unread.js';

/** @import { Message } from '../../client/api.js' */
/** @import { SharedProps } from '../messages/bubble.js' */

/** A pause of this length begins a new run of bubbles. */
const RUN_MS = 300_000;
/** A caption follows its file within this time. */
const CAPTION_MS = 1000;
/** How far an album is followed beyond the drawn range. A cut one would rearrange itself while the user scrolls. */
const ALBUM_OVERHANG_MAX = 100;
/** The width of an album's row by its height. A last row below the minimum would be too high, and joins the one before. */
const ROW_RATIO = 1.9;
const ROW_RATIO_MIN = 1.2;

/** @param {Message | undefined} previous @param {Message} message */
function isSameRun(previous, { isOwn, nickname, sender, time }) {
    if (!previous || isEvent(previous) || startOfDay(previous.time) !== startOfDay(time))
        return false;
    const isSameAuthor =
        previous.isOwn === isOwn &&
        (isOwn || (previous.nickname === nickname && previous.sender === sender));
    return isSameAuthor && time - previous.time < RUN_MS;
}

/** Whether it is only a photo. @param {Message | undefined} message */
function isTile(message) {
    if (!message?.file || message.text || message.replyTo || message.error || message.isForwarded)
        return false;
    // A tile has no room for the mark of an unencrypted message.
    if (!message.encryption && isEncrypted(message.conversation)) return false;
    const { file } = message;
    return (
        filesOf(message).length === 1 &&
        (file.url ? isOwnPhoto(file) : mediaOf(file)?.kind === 'photo')
    );
}

/** @param {readonly Message[]} messages @param {number} index @param {string} firstUnread */
function continuesAlbumAt(messages, index, firstUnread) {
    const [previous, message] = [messages[index - 1], messages[index]];
    return (
        isTile(message) &&
        isTile(previous) &&
        isSameRun(previous, message) &&
        message.key !== firstUnread
    );
}

/** @param {Message[]} tiles */
function albumRows(tiles) {
    /** @type {Message[][]} */
    const all = [];
    let ratio = Infinity;
    for (const tile of tiles) {
        if (ratio >= ROW_RATIO) {
            all.push([]);
            ratio = 0;
        }
        all[all.length - 1].push(tile);
        ratio += ratioOf(tile.file);
    }
    return ratio < ROW_RATIO_MIN ? [...all.slice(0, -2), all.slice(-2).flat()] : all;
}

/** The caption to draw in a message's bubble. @param {Message} message @param {Message | undefined} next */
function captionIn(message, next) {
    if (!next || (next.error && !message.error)) return undefined;
    // The bubble's lock must apply to both.
    if (!message.retracted && Boolean(next.encryption) !== Boolean(message.encryption))
        return undefined;
    // A retraction erases the link to the file, but the user has deleted one bubble, and expects one notice.
    const wasCaption =
        message.retracted &&
        next.retracted?.by === message.retracted.by &&
        next.time - message.time < CAPTION_MS;
    return next.captionOf === message.key || (wasCaption && isSameRun(message, next))
        ? next
        : undefined;
}

/**
 * The captions that `rows` draws in their file's bubble, by that file's key. An album's caption has a bubble of its own.
 * @param {readonly Message[]} messages
 * @param {string} firstUnread
 */
export function captionsInBubbles(messages, firstUnread) {
    /** @type {Map<string, Message>} */
    const captions = new Map();
    for (const [index, message] of messages.entries()) {
        const caption = captionIn(message, messages[index + 1]);
        if (caption && !continuesAlbumAt(messages, index, firstUnread))
            captions.set(message.key, caption);
    }
    return captions;
}

/**
 * @param {readonly Message[]} messages
 * @param {{start: number, end: number}} range
 * @param {string} firstUnread The key of the message below the unread line.
 * @param {SharedProps} shared
 */
export function rows(messages, { start, end }, firstUnread, shared) {
    const continuesAlbum = (/** @type {number} */ index) =>
        continuesAlbumAt(messages, index, firstUnread);
    let first = start;
    while (first > start - ALBUM_OVERHANG_MAX && continuesAlbum(first)) first--;

    const tabStop = messages
        .slice(first, end)
        .filter((message) => !message.retracted && !isEvent(message))
        .at(-1);
    /** @param {Message} message @param {boolean} isFirst @param {Message} [caption] @param {Message} [next] */
    function bubble(message, isFirst, caption, next) {
        const original =
            message.replyTo?.key && messages.find(({ key }) => key === message.replyTo?.key);
        return html`
            <${Bubble}
                key=${message.key}
                originalCaption=${original && captionOf(original, messages)?.text}
                isExplainedBelow=${isExplainedBy(message, next)}
                isTabStop=${(caption ?? message) === tabStop}
                ...${{ message, caption, original, isFirst, ...shared }}
            />
        `;
    }

    const views = [];
    for (let index = first, next = first + 1; index < end; index = next++) {
        const [previous, message] = [messages[index - 1], messages[index]];
        const { key, time, isOwn } = message;
        while (next < end && continuesAlbum(next)) next++;
        const tiles = messages.slice(index, next);
        const caption = tiles.length === 1 ? captionIn(message, messages[next]) : undefined;
        if (caption) next++;

        if (!previous || startOfDay(previous.time) !== startOfDay(time)) {
            views.push(html`<h3 key="day ${key}" class="day">${dayName(time)}</h3>`);
        }
        const isFirstUnread = key === firstUnread || caption?.key === firstUnread;
        if (isFirstUnread)
            views.push(html`<h3 key="unread" class="unread-line">${texts.unreadMessages}</h3>`);

        const isFirst = isFirstUnread || !isSameRun(previous, message);
        if (isEvent(message)) {
            views.push(html`<${EventLine} key=${key} message=${message} />`);
        } else if (tiles.length === 1) {
            views.push(bubble(message, isFirst, caption, messages[next]));
        } else {
            views.push(html`
                <div key="album ${key}" class=${classes('album', { own: isOwn, first: isFirst })}>
                    <${SelectionBox} messages=${tiles} timeline=${shared.timeline} />
                    ${shared.isGroup && isFirst && !isOwn && html`<${AlbumAuthor} message=${message} />`}
                    ${albumRows(tiles).map((row) => html`<div class="album-row">${row.map((tile) => bubble(tile, false))}</div>`)}
                </div>
            `);
        }
    }
    return views;
}

/** Each photo names its sender to a screen reader. @param {{message: Message}} props */
function AlbumAuthor({ message }) {
    const { name, address } = authorOf(message);
    return html`
        <${Avatar} address=${address} name=${name} size="small" />
        <bdi class="author" style=${hueOf(address ?? name)} aria-hidden="true">${name}</bdi>
    `;
}
