// Removes the metadata from a JPEG file without decoding it.
/* eslint-disable no-control-regex -- The pattern describes a binary format. */

import { binary, fromBinary } from '../platform.js';

/** @typedef {{start: number, end: number, instead?: Uint8Array}} Range */

const MARKER = 0xff;
const END_OF_IMAGE = 0xd9;
const FIRST_APPLICATION = 0xe0;
/** Of the segments for applications and comments, only these affect the colours. */
const COLOURS = /^(JFIF|ICC_PROFILE|Adobe)/;
/** The entry in EXIF, in both byte orders. */
const ORIENTATION =
    /^Exif[^]*?(?:\x01\x12\0\x03\0\0\0\x01\0|\x12\x01\x03\0\x01\0\0\0)([\x01-\x08])/;

/** An EXIF segment that only turns the photo upright. @param {string} orientation One character. */
const exifWith = (orientation) =>
    fromBinary(
        `\xff\xe1\0\x22Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0${orientation}\0\0\0\0\0\0`,
    );

/** @param {Uint8Array} bytes @param {Range[]} ranges In their order. */
export function withoutRanges(bytes, ranges) {
    const parts = [];
    let kept = 0;
    for (const { start, end, instead } of ranges) {
        parts.push(bytes.subarray(kept, start), instead ?? []);
        kept = end;
    }
    parts.push(bytes.subarray(kept));

    const result = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
    let at = 0;
    for (const part of parts) {
        result.set(part, at);
        at += part.length;
    }
    return result;
}

/**
 * Also drops what follows the picture, such as the video of a motion photo. Returns nothing if the file is damaged.
 * @param {Uint8Array} bytes
 */
export function jpegWithoutMetadata(bytes) {
    /** @type {Range[]} */
    const ranges = [];
    for (let at = 2; at >= 0; at = bytes.indexOf(MARKER, at)) {
        const code = bytes[at + 1];
        if (code === END_OF_IMAGE) return withoutRanges(bytes.subarray(0, at + 2), ranges);

        // An escaped byte, padding and a restart marker have no length.
        const hasLength = code > 1 && code !== MARKER && (code & 0xf8) !== 0xd0;
        const end = hasLength ? at + 2 + bytes[at + 2] * 256 + bytes[at + 3] : at + 1;
        if (!(end <= bytes.length)) break;

        const content =
            hasLength && code >= FIRST_APPLICATION && binary(bytes.subarray(at + 4, end));
        if (content !== false && !COLOURS.test(content)) {
            const orientation = ORIENTATION.exec(content)?.[1];
            ranges.push({
                start: at,
                end,
                instead: orientation ? exifWith(orientation) : undefined,
            });
        }
        at = end;
    }
}
