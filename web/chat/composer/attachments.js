// The files that the user has chosen for each chat. They stay until they are sent, or the page is closed.

import { mediaOf } from '../messages/media.js';
import { liveValue } from '../state/live.js';
import { client, perAddress } from '../state/session.js';
import { fill, sizeText, texts } from '../texts/texts.js';
import { hasMetadata, isPhoto, preparePhoto } from './photos.js';

/** @import { FileInfo } from '../../client/api.js' */

/**
 * @typedef {FileInfo & {blob: Blob}} LocalFile
 * @typedef {LocalFile & {original?: LocalFile}} Chosen A photo has an `original` if it was drawn again.
 * @typedef {{files: Chosen[], preparations: number, wantsOriginals: boolean, warnings: string[]}} Tray
 */

const VIDEO_TIMEOUT_MS = 3000;

export const trayOf = perAddress(() =>
    liveValue(
        /** @type {Tray} */ ({ files: [], preparations: 0, wantsOriginals: false, warnings: [] }),
    ),
);

/** @param {string} address @param {(tray: Tray) => Partial<Tray>} change */
export function changeTray(address, change) {
    const tray = trayOf(address);
    tray.set({ ...tray.get(), ...change(tray.get()) });
}

/** @param {string} address @param {Chosen} file */
export const addToTray = (address, file) =>
    changeTray(address, ({ files }) => ({ files: [...files, file] }));

/** Empties the tray, and returns the files in the form that the user has chosen. @param {string} address */
export function takeFiles(address) {
    const { files, wantsOriginals } = trayOf(address).get();
    changeTray(address, () => ({ files: [], wantsOriginals: false, warnings: [] }));
    return files.map((file) => (wantsOriginals && file.original) || file);
}

/** Both are 0 if the browser cannot play it. @param {File} file */
async function videoDimensions(file) {
    const video = Object.assign(document.createElement('video'), {
        preload: 'metadata',
        src: URL.createObjectURL(file),
    });
    await new Promise((resolve) => {
        video.onloadedmetadata = video.onerror = resolve;
        setTimeout(resolve, VIDEO_TIMEOUT_MS);
    });
    URL.revokeObjectURL(video.src);
    return { width: video.videoWidth, height: video.videoHeight };
}

/** @param {File} file @param {(text: string) => void} warn @returns {Promise<Chosen>} */
async function prepare(file, warn) {
    const unchanged = { name: file.name, blob: file };
    if (mediaOf(file)?.kind === 'video') return { ...unchanged, ...(await videoDimensions(file)) };
    if (!isPhoto(file)) return unchanged;
    try {
        return await preparePhoto(file);
    } catch {
        if (await hasMetadata(file).catch(() => true))
            warn(fill(texts.locationKept, { name: file.name }));
        return unchanged;
    }
}

/** @param {string} address @param {File[]} added */
export async function attach(address, added) {
    const limit = client().maxFileBytes() ?? Infinity;
    const warn = (/** @type {string} */ text) =>
        changeTray(address, ({ warnings }) => ({ warnings: [...warnings, text] }));
    changeTray(address, ({ preparations }) => ({ preparations: preparations + 1, warnings: [] }));
    // One at a time, because a decoded photo takes much memory.
    for (const file of added) {
        const chosen = await prepare(file, warn);
        if (chosen.blob.size > limit)
            warn(fill(texts.fileTooLarge, { name: file.name, size: sizeText(limit) }));
        else addToTray(address, chosen);
    }
    changeTray(address, ({ preparations }) => ({ preparations: preparations - 1 }));
}
