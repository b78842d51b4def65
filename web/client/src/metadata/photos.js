// Removes the location from a photo without decoding it. It needs only bytes, so it also runs in Node.js and React Native.

import { binary } from '../platform.js';
import { jpegWithoutMetadata, withoutRanges } from './jpeg.js';

/** @typedef {Uint8Array<ArrayBuffer>} Bytes */

export const PHOTO_HEADER_BYTES = 12;
/** HEIF, AVIF and Canon's RAW files. */
export const PHOTO_BRAND = /^.{4}ftyp(avi[fs]|crx |hei[cmsx]|hev[cx]|mif1|msf1)/s;
/** EXIF data, TIFF files and most RAW files start like this, in either byte order. */
const TIFF = /II\*\0|MM\0\*/g;
const GPS_TAG = 0x8825;
const ENTRY_BYTES = 12;
/** The size of a value, by its TIFF type. */
const TYPE_BYTES = [0, 1, 1, 2, 4, 8, 1, 1, 2, 4, 8, 4, 8];
const XMP_COORDINATE = /(:GPS\w{0,4}(?:Lat|Long|Alt)itude(?:=["']|>))([\d.,/NSEW+-]+)/gi;
/** EXIF, and the texts in which programs store EXIF and XMP. */
const PNG_METADATA = /^(eXIf|(tEXt|zTXt|iTXt)(XML:|Raw |exif))/;

/** @param {Bytes} bytes */
const viewOf = (bytes) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/** Blanks the GPS directory, and removes the entry that points to it. @param {Bytes} tiff */
function blankGps(tiff) {
    const view = viewOf(tiff);
    const isLittle = tiff[0] === 0x49;
    const short = (/** @type {number} */ at) => view.getUint16(at, isLittle);
    const long = (/** @type {number} */ at) => view.getUint32(at, isLittle);
    const endOf = (/** @type {number} */ directory) =>
        directory + 2 + ENTRY_BYTES * short(directory);

    const first = long(4);
    const end = endOf(first);
    for (let entry = first + 2; entry < end; entry += ENTRY_BYTES) {
        if (short(entry) !== GPS_TAG || long(entry + 4) !== 1) continue;
        const gps = long(entry + 8);
        for (let at = gps + 2; at < endOf(gps); at += ENTRY_BYTES) {
            const size = TYPE_BYTES[short(at + 2)] * long(at + 4);
            // A smaller value is in the entry itself.
            if (size > 4) tiff.fill(0, long(at + 8), long(at + 8) + size);
        }
        tiff.fill(0, gps, endOf(gps));
        // The position of the next directory follows the entries.
        tiff.copyWithin(entry, entry + ENTRY_BYTES, end + 4);
        return view.setUint16(first, short(first) - 1, isLittle);
    }
}

/** For formats whose parts must not move. @param {Bytes} original */
function withBlankLocation(original) {
    const bytes = new Uint8Array(original);
    const text = binary(bytes);
    for (const { index } of text.matchAll(TIFF)) {
        try {
            blankGps(bytes.subarray(index));
        } catch {
            // The picture's own data can look like a header, with positions beyond the file.
        }
    }
    for (const { 0: whole, 1: name, index } of text.matchAll(XMP_COORDINATE))
        bytes.fill(0x20, index + name.length, index + whole.length);
    return bytes;
}

/** @param {Bytes} bytes */
function pngWithoutMetadata(bytes) {
    const ranges = [];
    for (let start = 8, end; start + 12 <= bytes.length; start = end) {
        end = start + 12 + viewOf(bytes).getUint32(start);
        if (PNG_METADATA.test(binary(bytes.subarray(start + 4, start + 12))))
            ranges.push({ start, end });
    }
    return withoutRanges(bytes, ranges);
}

/** @param {Bytes} original */
function webpWithoutMetadata(original) {
    const bytes = new Uint8Array(original);
    for (let start = 12; start + 8 < bytes.length;) {
        const name = binary(bytes.subarray(start, start + 4));
        const size = viewOf(bytes).getUint32(start + 4, true);
        // These two flags announce the chunks.
        if (name === 'VP8X') bytes[start + 8] &= ~0b1100;
        if (name === 'EXIF' || name === 'XMP ')
            bytes.fill(0, start + 8, start + 8 + size).set([0x4a, 0x55, 0x4e, 0x4b], start); // JUNK
        start += 8 + size + (size % 2);
    }
    return bytes;
}

/** @param {Bytes} bytes */
const jpegWithoutLocation = (bytes) => jpegWithoutMetadata(bytes) ?? withBlankLocation(bytes);

/** The function for a photo's format, if that is known. @param {Bytes} bytes At least its first `PHOTO_HEADER_BYTES`. */
export function removerFor(bytes) {
    const header = binary(bytes.subarray(0, PHOTO_HEADER_BYTES));
    if (header.startsWith('\x89PNG')) return pngWithoutMetadata;
    if (/^RIFF.{4}WEBP/s.test(header)) return webpWithoutMetadata;
    if (header.startsWith('\xff\xd8\xff')) return jpegWithoutLocation;
    if (PHOTO_BRAND.test(header) || header.search(TIFF) === 0) return withBlankLocation;
}

/** Returns a copy, or nothing if the format is unknown. @param {Bytes} bytes */
export const photoWithoutLocation = (bytes) => removerFor(bytes)?.(bytes);
