// Removes the location from a file that is about to be sent. The classic client loads this directory unbundled, so
// server/chat/build.rs lists the modules that it imports.

import { ChatError } from '../errors.js';
import { photoWithoutLocation } from './photos.js';
import { isVideo, videoWithoutMetadata } from './videos.js';

/**
 * Fails for a video that it cannot read.
 * @param {Uint8Array<ArrayBuffer> | Blob} body A photo must be passed as bytes.
 * @param {{name?: string, type?: string}} [file]
 * @returns {Promise<Uint8Array<ArrayBuffer> | Blob>}
 */
export async function withoutLocation(body, file) {
    const photo = !('size' in body) && photoWithoutLocation(body);
    if (photo) return photo;
    try {
        const blob = 'size' in body ? body : new Blob([body]);
        const video = await videoWithoutMetadata(blob, file?.name);
        return video === blob ? body : video;
    } catch {
        // React Native gets here with every file, because it cannot read or make a Blob.
        if (!file || !isVideo(file)) return body;
        throw new ChatError(
            'cannot-remove-location',
            'This video may reveal where it was recorded, and that cannot be removed.',
        );
    }
}
