// Removes the location from a photo without decoding it. It needs only bytes, so it also runs in Node.js and React Native.

import { binary, fromBinary } from '../platform.js';
import { jpegWithoutMetadata, withoutRanges } from './jpeg.js';
import { cannotRemove, namesLocation } from './signs.js';

/** @typedef {Uint8Array<ArrayBuffer>} Bytes */

export const PHOTO_HEADER_BYTES = 12;
/** HEIF, AVIF and Canon's RAW files. */
export const PHOTO_BRAND = /^.{4}ftyp(avi[fs]|crx |hei[cmsx]|hev[cx]|mif1|msf1)/s;
/** EXIF data, TIFF files and most RAW files start like this, in either byte order. */
const TIFF = /II\*\0|MM\0\*/g;
const GPS_TAG = 0x8825;
/** IPTC data has place names, and Photoshop's resources have a copy of it. */
const IPTC_TAGS = [0x83bb, 0x8649];
const ENTRY_BYTES = 12;
/** The size of a value, by its TIFF type. */
const TYPE_BYTES = [0, 1, 1, 2, 4, 8, 1, 1, 2, 4, 8, 4, 8];
/** A part that never ends is matched too, so that the search takes linear time. */
const XMP = /<rdf:RDF[^]*?(<\/rdf:RDF>|$)/g;
/** The boxes in which Google and Samsung keep the video of a motion photo. */
const MOTION_BOX = /mpvd|sefd/;
/** EXIF, and the texts in which programs store EXIF and XMP. */
const PNG_METADATA = /^(eXIf|(tEXt|zTXt|iTXt)(XML:|Raw |exif))/;

/** @param {Bytes} bytes */
const viewOf = (bytes) => new DataView(bytes.buffer, bytes.byteOffset, bytes.length);

/**
 * Blanks IPTC data and the GPS directory, and removes the entry that points to that directory.
 * @param {Bytes} tiff
 * @param {boolean} isGps Whether the first directory is itself the GPS directory.
 */
function blankTiff(tiff, isGps) {
    const view = viewOf(tiff);
    const isLittle = tiff[0] === 0x49;
    const short = (/** @type {number} */ at) => view.getUint16(at, isLittle);
    const long = (/** @type {number} */ at) => view.getUint32(at, isLittle);
    const endOf = (/** @type {number} */ directory) =>
        directory + 2 + ENTRY_BYTES * short(directory);
    /** @param {number} entry */
    function blankValue(entry) {
        const size = TYPE_BYTES[short(entry + 2)] * long(entry + 4);
        // A smaller value is in the entry itself.
        if (size > 4) tiff.fill(0, long(entry + 8), long(entry + 8) + size);
    }
    /** @param {number} directory */
    function blankDirectory(directory) {
        for (let at = directory + 2; at < endOf(directory); at += ENTRY_BYTES) blankValue(at);
        tiff.fill(0, directory, endOf(directory));
    }

    const first = long(4);
    if (isGps) return blankDirectory(first);
    const end = endOf(first);
    // The entries are sorted by tag, so the GPS pointer follows the IPTC data.
    for (let entry = first + 2; entry < end; entry += ENTRY_BYTES) {
        if (IPTC_TAGS.includes(short(entry))) blankValue(entry);
        if (short(entry) !== GPS_TAG || long(entry + 4) !== 1) continue;
        blankDirectory(long(entry + 8));
        // The position of the next directory follows the entries.
        tiff.copyWithin(entry, entry + ENTRY_BYTES, end + 4);
        return view.setUint16(first, short(first) - 1, isLittle);
    }
}

/** @param {Bytes} bytes A file that consists of boxes (ISO/IEC 14496-12). */
function blankMotion(bytes) {
    const view = viewOf(bytes);
    for (let start = 0, size = 8; size >= 8 && start + 16 <= bytes.length; start += size) {
        const isLong = view.getUint32(start) === 1;
        // This ignores the upper half of a long size, because no photo has 4 GB.
        size = view.getUint32(isLong ? start + 12 : start) || bytes.length - start;
        if (MOTION_BOX.test(binary(bytes.subarray(start + 4, start + 8))))
            bytes
                .fill(0, start + (isLong ? 16 : 8), start + size)
                .set(fromBinary('free'), start + 4);
    }
}

/** For formats whose parts must not move. @param {Bytes} original */
function withBlankLocation(original) {
    const bytes = new Uint8Array(original);
    const text = binary(bytes);
    if (PHOTO_BRAND.test(text)) blankMotion(bytes);
    for (const { index } of text.matchAll(TIFF)) {
        try {
            // Canon's RAW files have the GPS directory in this box.
            blankTiff(bytes.subarray(index), text.endsWith('CMT4', index));
        } catch {
            // The picture's own data can look like a header, with positions beyond the file.
        }
    }
    for (const { 0: xmp, 1: ending, index } of text.matchAll(XMP))
        if (ending && namesLocation(xmp)) bytes.fill(0x20, index, index + xmp.length);

    if (namesLocation(binary(bytes))) throw cannotRemove('photo');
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

/** Returns a copy, or nothing if the format is unknown. Fails if a location remains. @param {Bytes} bytes */
export const photoWithoutLocation = (bytes) => removerFor(bytes)?.(bytes);
