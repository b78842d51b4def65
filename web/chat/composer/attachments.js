// The files that the user has chosen for each chat. They stay until they are sent, or the page is closed.

import { mayContainPhotos, statesLocation } from '../../client/src/metadata/documents.js';
import { withoutLocation } from '../../client/src/metadata/location.js';
import { mediaOf } from '../messages/media.js';
import { liveValue } from '../state/live.js';
import { client, perAddress } from '../state/session.js';
import { ExplainedError } from '../texts/errors.js';
import { fill, sizeText, texts } from '../texts/texts.js';
import { hasMetadata, isPhoto, preparePhoto } from './photos.js';

/** @import { FileInfo } from '../../client/api.js' */

/**
 * @typedef {FileInfo & {blob: Blob}} LocalFile
 * @typedef {LocalFile & {original?: LocalFile, warning?: 'locationKept' | 'locationInside'}} Chosen It has an `original` if it
 *     was changed, and the key of a `warning` if it may still reveal a location.
 * @typedef {{files: Chosen[], preparations: number, wantsOriginals: boolean, refusals: string[]}} Tray
 */

const VIDEO_TIMEOUT_MS = 3000;

export const trayOf = perAddress(() =>
    liveValue(
        /** @type {Tray} */ ({ files: [], preparations: 0, wantsOriginals: false, refusals: [] }),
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

/** Empties the tray, and returns the files in the form that the user has chosen. @param {string} address @returns {Chosen[]} */
export function takeFiles(address) {
    const { files, wantsOriginals } = trayOf(address).get();
    changeTray(address, () => ({ files: [], wantsOriginals: false, refusals: [] }));
    // A file that the outbox refuses comes back to the tray.
    return files.map((file) =>
        wantsOriginals && file.original ? { ...file.original, warning: 'locationKept' } : file,
    );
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

/** @param {LocalFile} original @returns {Promise<Chosen>} */
async function cleaned(original) {
    try {
        const body = await withoutLocation(original.blob, original);
        if (body === original.blob) return original;
        return { ...original, blob: new Blob([body], { type: original.blob.type }), original };
    } catch {
        return { ...original, warning: 'locationKept' };
    }
}

/** @param {File} file @returns {Promise<Chosen>} */
async function preparePicture(file) {
    try {
        return await preparePhoto(file);
    } catch {
        const chosen = await cleaned({ name: file.name, blob: file });
        const isKept = chosen.blob === file && (await hasMetadata(file));
        return isKept ? { ...chosen, warning: 'locationKept' } : chosen;
    }
}

/** @param {File} file @returns {Promise<Chosen>} */
async function prepareOther(file) {
    const dimensions = mediaOf(file)?.kind === 'video' && (await videoDimensions(file));
    const original = { name: file.name, blob: file, ...dimensions };
    if (await mayContainPhotos(file)) return { ...original, warning: 'locationInside' };
    return cleaned(original);
}

/** Fails with an explanation if the file cannot be sent. @param {File} file @returns {Promise<Chosen>} */
async function prepare(file) {
    const limit = client().maxFileBytes() ?? Infinity;
    /** @param {Blob} blob */
    function checkSize({ size }) {
        if (size > 0 && size <= limit) return;
        const problem = size > 0 ? texts.fileTooLarge : texts.fileEmpty;
        throw new ExplainedError(fill(problem, { name: file.name, size: sizeText(limit) }));
    }

    // Only a photo gets smaller.
    if (!isPhoto(file)) checkSize(file);
    const chosen = await (isPhoto(file) ? preparePicture(file) : prepareOther(file));
    checkSize(chosen.blob);
    if (!chosen.warning && (await statesLocation(chosen.blob))) chosen.warning = 'locationKept';
    return chosen;
}

/** @param {string} address @param {File[]} added @param {string[]} [folders] The names of those that are directories. */
export async function attach(address, added, folders = []) {
    /** @param {string} text */
    const refuse = (text) =>
        changeTray(address, ({ refusals }) => ({ refusals: [...refusals, text] }));
    changeTray(address, ({ preparations }) => ({ preparations: preparations + 1, refusals: [] }));
    // One at a time, because a decoded photo takes much memory.
    for (const file of added) {
        const { name } = file;
        try {
            if (folders.includes(name)) refuse(fill(texts.isFolder, { name }));
            else addToTray(address, await prepare(file));
        } catch (error) {
            const isExplained = error instanceof ExplainedError;
            refuse(isExplained ? error.message : fill(texts.fileUnreadable, { name }));
        }
    }
    changeTray(address, ({ preparations }) => ({ preparations: preparations - 1 }));
}
