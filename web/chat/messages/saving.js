// Saves a file on the device, and copies a photo to the clipboard.

import { decryptedFile, isEncryptedUrl } from '../encryption/files.js';
import { texts } from '../texts/texts.js';
import { decodePicture, encodePicture, newCanvas } from '../ui/pictures.js';
import { attempt } from '../ui/toast.js';
import { isOwnPhoto } from './media.js';

/** @typedef {import('../../client/api.js').FileInfo & {url?: string}} SharedFile */

const DOWNLOAD_MS = 60_000;

/** @param {SharedFile} file */
export async function fetchFile({ url = '' }) {
    if (isEncryptedUrl(url)) return decryptedFile(url);
    const response = await fetch(url, { credentials: 'omit' });
    if (!response.ok) throw new Error(`The download has failed with status ${response.status}.`);
    return response.blob();
}

/** @param {SharedFile} file */
export async function saveFile(file) {
    // A browser would open a photo from another origin, such as the bucket, instead of saving it.
    const isElsewhere = isOwnPhoto(file) && !file.url?.startsWith(`${location.origin}/`);
    const copy = isEncryptedUrl(file.url)
        ? await fetchFile(file)
        : isElsewhere && (await fetchFile(file).catch(console.warn));
    if (copy) saveBlob(copy, file.name);
    else saveUrl(file.url, file.name);
}

/** @param {string | undefined} href @param {string} name */
function saveUrl(href, name) {
    const link = { href, download: name, target: '_blank', rel: 'noopener noreferrer' };
    Object.assign(document.createElement('a'), link).click();
}

/** @param {Blob} blob @param {string} name */
export function saveBlob(blob, name) {
    const href = URL.createObjectURL(blob.slice(0, blob.size, 'application/octet-stream'));
    saveUrl(href, name);
    setTimeout(() => URL.revokeObjectURL(href), DOWNLOAD_MS);
}

/** @param {SharedFile | undefined} file */
export const mayCopyPhoto = (file) => isOwnPhoto(file) && 'ClipboardItem' in window;

/** The clipboard takes only PNG. @param {SharedFile} file */
async function asPng(file) {
    const image = await decodePicture(await fetchFile(file));
    const context = newCanvas(image.width, image.height);
    context.drawImage(image, 0, 0);
    return encodePicture(context, 'image/png');
}

/** Safari allows this only during the click, so the clipboard gets a promise. @param {SharedFile} file */
export const copyPhoto = (file) =>
    attempt(
        navigator.clipboard.write([new ClipboardItem({ 'image/png': asPng(file) })]),
        texts.copied,
    );
