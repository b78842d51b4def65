// Looks for signs that a file states where it was taken.
/* eslint-disable no-control-regex -- The patterns describe binary formats. */

import { namesLocation } from './signs.js';
import { textAt } from './videos.js';

const ARCHIVE = /\.(7z|rar|tar\.\w+|tgz)$/i;
/** A ZIP file, which includes office documents, lists its entries at the end. */
const ZIP_ENTRY = /PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i;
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

/** Whether it is a compressed archive that has photos or videos, or whose list of files is unreadable here. @param {File} file */
export async function mayContainPhotos(file) {
    if (ARCHIVE.test(file.name)) return true;
    return (await textAt(file, 0, 2)) === 'PK' && ZIP_ENTRY.test(await textAt(file, -CHUNK_BYTES));
}
