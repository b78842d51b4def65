// Looks for signs that a file states where it was taken.
/* eslint-disable no-control-regex -- The patterns describe binary formats. */

import { binary } from '../platform.js';
import { bytesOf, isPhoto } from './location.js';
import { namesLocation } from './signs.js';
import { isVideo, textAt } from './videos.js';

const ARCHIVE = /\.(7z|rar|tar\.\w+|tgz)$/i;
/** A ZIP file, which includes office documents, lists its entries at the end. The group is the length of the name. */
const ZIP_ENTRY = /PK\x01\x02[^]{24}([^]{2})[^]{16}/g;
/** Most office documents have such drawings or previews, and cameras do not write them. */
const HARMLESS_ENTRY = /\.png$|^docProps\/thumbnail\./i;
const CHUNK_BYTES = 4_000_000;
const OVERLAP_BYTES = 100;

/** It cannot see into compressed parts. @param {Blob} blob */
export async function statesLocation(blob) {
    for (let start = 0; start < blob.size; start += CHUNK_BYTES) {
        const text = await textAt(blob, start, start + CHUNK_BYTES + OVERLAP_BYTES);
        if (namesLocation(text)) return true;
    }
    return false;
}

/** @param {string} path */
function isSuspicious(path) {
    if (HARMLESS_ENTRY.test(path)) return false;
    // A directory named "image" would count as a media type.
    const name = path.slice(path.lastIndexOf('/') + 1);
    return isPhoto({ name }) || isVideo({ name }) || ARCHIVE.test(name) || /\.zip$/i.test(name);
}

/**
 * Whether it is a compressed archive that has photos, videos or other archives, or whose list of files is unreadable here.
 * It unpacks nothing and makes no Blob, so it also runs in React Native.
 * @param {(Uint8Array<ArrayBuffer> | Blob) & {name?: string}} body
 */
export async function mayContainPhotos(body, name = body.name ?? '') {
    if (ARCHIVE.test(name)) return true;

    /** @param {number} start @param {number} [end] */
    const read = async (start, end) =>
        binary('size' in body ? await bytesOf(body.slice(start, end)) : body.subarray(start, end));
    if ((await read(0, 2)) !== 'PK') return false;

    const size = 'size' in body ? body.size : body.length;
    const list = await read(Math.max(0, size - CHUNK_BYTES));
    return [...list.matchAll(ZIP_ENTRY)].some(({ 0: header, 1: length, index }) => {
        const start = index + header.length;
        return isSuspicious(
            list.slice(start, start + length.charCodeAt(0) + 256 * length.charCodeAt(1)),
        );
    });
}
