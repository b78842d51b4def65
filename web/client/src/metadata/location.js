// Removes the location from a file that is about to be sent. The classic client loads this directory unbundled, so
// server/chat/build.rs lists the modules that it imports.

import { binary } from '../platform.js';
import { PHOTO_HEADER_BYTES, photoWithoutLocation, removerFor } from './photos.js';
import { cannotRemove, namesLocation } from './signs.js';
import { isVideo, videoWithoutMetadata } from './videos.js';

const PHOTO =
    /^image\/|\.(arw|avif|cr[23]|dng|hei[cf]|jfif|jpe?g|jxl|nef|orf|png|raf|rw2|tiff?|webp)$/i;

/** Whether a file's type or name says that it is a photo, perhaps of an unknown format. @param {{name?: string, type?: string}} [file] */
export const isPhoto = (file) => PHOTO.test(file?.type ?? '') || PHOTO.test(file?.name ?? '');

/** A Blob in React Native has no `arrayBuffer`. @param {Blob} blob */
export const bytesOf = async (blob) => new Uint8Array(await new Response(blob).arrayBuffer());

/**
 * Fails for a video that it cannot read, and for a photo whose location it cannot remove.
 * @param {Uint8Array<ArrayBuffer> | Blob} body Of a Blob, only the start is read unless that is a known photo's.
 * @param {{name?: string, type?: string}} [file]
 * @returns {Promise<Uint8Array<ArrayBuffer> | Blob>}
 */
export async function withoutLocation(body, file) {
    if ('size' in body && removerFor(await bytesOf(body.slice(0, PHOTO_HEADER_BYTES))))
        body = await bytesOf(body);
    const photo = !('size' in body) && photoWithoutLocation(body);
    if (photo) return photo;
    if (!('size' in body) && isPhoto(file) && namesLocation(binary(body)))
        throw cannotRemove('photo');
    try {
        const blob = 'size' in body ? body : new Blob([body]);
        const video = await videoWithoutMetadata(blob, file?.name);
        return video === blob ? body : video;
    } catch {
        // React Native gets here with every file, because its Blob has no `arrayBuffer`, and cannot be made of bytes.
        if (!file || !isVideo(file)) return body;
        throw cannotRemove('video');
    }
}
