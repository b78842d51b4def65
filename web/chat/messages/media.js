// Which files the page shows or plays, and in which shape.

import { hasBlockedNickname } from '../people/blocking.js';
import { isOwnSite } from '../state/settings.js';

/** @import { FileInfo, Message } from '../../client/api.js' */

/** The first match counts. The media type decides only for a name without an extension. */
const FILE_KINDS = /** @type {const} */ ([
    { kind: 'photo', icon: 'Image', pattern: /[./](avif|bmp|gif|jpe?g|png|webp)$/i },
    { kind: 'voice', icon: 'Mic', pattern: /^voice.*\.wav$|^\S*\.(aac|m4a|oga|ogg|opus|weba)$/i },
    {
        kind: 'audio',
        icon: 'Music',
        pattern: /\.(aac|flac|m4a|mp3|oga|ogg|opus|wav|weba)$|^audio\//i,
    },
    { kind: 'video', icon: 'Video', pattern: /[./](m4v|mov|mp4|webm)$/i },
]);
const RATIO_MIN = 0.45;
const RATIO_MAX = 2.8;

/** @param {Pick<FileInfo, 'name' | 'type'>} file */
export const mediaOf = ({ name, type = '' }) =>
    FILE_KINDS.find(({ pattern }) => pattern.test(name.includes('.') ? name : type));

/** @param {Message} message */
export const filesOf = (message) =>
    message.file && !hasBlockedNickname(message)
        ? [message.file, ...(message.moreFiles ?? [])]
        : [];

/** The separate message that has the text for a file. @param {Message} message @param {readonly Message[]} messages */
export const captionOf = ({ key, file }, messages) =>
    file && messages.find((other) => other.captionOf === key);

/** Whether the viewer can show it. @param {FileInfo} file */
export const isViewable = (file) => ['photo', 'video'].includes(mediaOf(file)?.kind ?? '');

/** Whether it is a photo that the page may load without asking. @param {FileInfo & {url?: string} | undefined} file */
export const isOwnPhoto = (file) =>
    Boolean(file?.url && isOwnSite(file.url) && mediaOf(file)?.kind === 'photo');

/** A frame's width by its height. A picture of unknown shape is fitted into a square. @param {FileInfo | undefined} file */
export const ratioOf = (file) =>
    file?.width && file.height
        ? Math.min(RATIO_MAX, Math.max(RATIO_MIN, file.width / file.height))
        : 1;

/** The style of a photo's or a video's frame, which must have its size before it loads. @param {FileInfo} file */
export function shapeOf(file) {
    return isViewable(file) ? { '--ratio': ratioOf(file).toFixed(4) } : undefined;
}
