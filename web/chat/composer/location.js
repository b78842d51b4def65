// Looks for signs that a file states where it was taken.
/* eslint-disable no-control-regex -- The patterns describe binary formats. */

import { textAt } from '../../client/src/metadata/videos.js';

/** EXIF's pointer to the GPS data in both byte orders, which also occurs in RAW files and in documents with photos. */
const GPS_POINTER = /[\x88ˆ]%\0[\x04\r]\0\0\0\x01|%[\x88ˆ][\x04\r]\0\x01\0\0\0/;
/** The names in XMP, QuickTime, Canon's RAW files and dashcam videos, and coordinates as in ISO 6709. */
const GPS_TEXT =
    /GPSLatitude|ISO6709|CMT4II\*|freeGPS |[+-]\d\d\.\d{3,}[+-]\d{3}\.\d{3,}([+-][\d.]+)?\//;
const ARCHIVE = /\.(7z|rar|tar\.\w+|tgz)$/i;
/** A ZIP file, which includes office documents, lists its entries at the end. */
const ZIP_ENTRY = /PK\x01\x02[^]{42}[^\0]{1,1000}?\.(dng|hei[cf]|jpe?g|mov|mp4)/i;
const CHUNK_BYTES = 4_000_000;
const OVERLAP_BYTES = 100;

/** It cannot see into compressed parts. @param {Blob} blob */
export async function statesLocation(blob) {
    for (let start = 0; start < blob.size; start += CHUNK_BYTES) {
        const text = await textAt(blob, start, start + CHUNK_BYTES + OVERLAP_BYTES);
        if (GPS_POINTER.test(text) || GPS_TEXT.test(text)) return true;
    }
    return false;
}

/** Whether it is a compressed archive that has photos or videos, or whose list of files is unreadable here. @param {File} file */
export async function mayContainPhotos(file) {
    if (ARCHIVE.test(file.name)) return true;
    return (await textAt(file, 0, 2)) === 'PK' && ZIP_ENTRY.test(await textAt(file, -CHUNK_BYTES));
}
