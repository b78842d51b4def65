// Removes the metadata from a JPEG file without drawing it, for a browser whose canvas cannot be trusted.
/* eslint-disable no-control-regex -- The pattern describes a binary format. */

import { asText } from './location.js';

const MARKER = 0xff;
const START_OF_IMAGE = 0xd8;
const END_OF_IMAGE = 0xd9;
const FIRST_APPLICATION = 0xe0;
/** Of the segments for applications and comments, only these affect the colours. */
const COLOURS = /^(JFIF|ICC_PROFILE|Adobe)/;
/** The entry in EXIF, in both byte orders. */
const ORIENTATION =
    /^Exif[^]*?(?:\x01\x12\0\x03\0\0\0\x01\0|\x12\x01\x03\0\x01\0\0\0)([\x01-\x08])/;

/** An EXIF segment that only turns the photo upright. @param {string} orientation One character. */
const exifWith = (orientation) => [
    new Uint8Array([MARKER, FIRST_APPLICATION + 1, 0, 34]),
    `Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0${orientation}\0\0\0\0\0\0`,
];

/** Also drops what follows the picture, such as the video of a motion photo. @param {Uint8Array<ArrayBuffer>} bytes */
export function jpegWithoutMetadata(bytes) {
    /** @type {BlobPart[]} */
    const parts = [];
    let kept = 0;
    for (let at = bytes[1] === START_OF_IMAGE ? 2 : -1; at >= 0; at = bytes.indexOf(MARKER, at)) {
        const code = bytes[at + 1];
        if (code === END_OF_IMAGE)
            return new Blob([...parts, bytes.subarray(kept, at + 2)], { type: 'image/jpeg' });

        // An escaped byte, padding and a restart marker have no length.
        const hasLength = code > 1 && code !== MARKER && (code & 0xf8) !== 0xd0;
        const end = hasLength ? at + 2 + bytes[at + 2] * 256 + bytes[at + 3] : at + 1;
        if (!(end <= bytes.length)) break;

        const content =
            hasLength && code >= FIRST_APPLICATION && asText(bytes.subarray(at + 4, end));
        if (content !== false && !COLOURS.test(content)) {
            const orientation = ORIENTATION.exec(content)?.[1];
            parts.push(bytes.subarray(kept, at), ...(orientation ? exifWith(orientation) : []));
            kept = end;
        }
        at = end;
    }
    throw new Error('The photo is damaged.');
}
