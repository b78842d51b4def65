// Makes a photo fit for a screen, and removes its metadata, which can tell where it was taken.

import { decodePicture, encodePicture, newCanvas } from '../ui/pictures.js';
import { jpegWithoutMetadata } from './jpeg.js';

/** @import { Chosen } from './attachments.js' */

const PHOTO = /\.(avif|bmp|gif|hei[cf]|jfif|jpe?g|png|webp)$/i;
/** How JPEG and HEIF, PNG, WebP and XMP name the camera's data, and the names of the parts that PNG can compress. */
const METADATA = /Exif|eXIf|EXIF|exif|adobe\.xmp|Raw profile|Photoshop 3\.0/;
/** The headers of animated PNG and WebP. */
const ANIMATION = /^.PNG[^]*acTL|^RIFF[^]*ANIM/;
/** 2000 by 1500. A limit on the longer side would make a long screenshot unreadable. */
const PIXELS_MAX = 3_000_000;
const UNCHANGED_BYTES_MAX = 1_000_000;

/** @param {File} file */
export const isPhoto = (file) => PHOTO.test(file.name) || file.type === 'image/jpeg';

/** @param {File} file */
export const hasMetadata = async (file) => METADATA.test(await file.text());

/** Blanks the EXIF and XMP chunks, because drawing would keep only the first frame. @param {File} file */
async function animatedWebpWithoutMetadata(file) {
    const bytes = new Uint8Array(await file.arrayBuffer());
    const view = new DataView(bytes.buffer);
    for (let start = 12; start + 8 < bytes.length;) {
        const name = String.fromCharCode(...bytes.subarray(start, start + 4));
        const size = view.getUint32(start + 4, true);
        // These two flags announce the chunks.
        if (name === 'VP8X') bytes[start + 8] &= ~0b1100;
        if (name === 'EXIF' || name === 'XMP ') {
            bytes.fill(0, start + 8, start + 8 + size).set(new TextEncoder().encode('JUNK'), start);
        }
        start += 8 + size + (size % 2);
    }
    return new Blob([bytes], { type: 'image/webp' });
}

/** @param {CanvasRenderingContext2D} context */
function isTransparent(context) {
    const { data } = context.getImageData(0, 0, context.canvas.width, context.canvas.height);
    for (let alpha = 3; alpha < data.length; alpha += 4) if (data[alpha] < 255) return true;
    return false;
}

/** @param {HTMLImageElement} image @param {File} file */
async function redraw(image, file) {
    const scale = Math.min(1, Math.sqrt(PIXELS_MAX / (image.width * image.height)));
    const [width, height] = [image.width, image.height].map((side) =>
        Math.max(1, Math.round(side * scale)),
    );
    const context = newCanvas(width, height);
    context.drawImage(image, 0, 0, width, height);

    const isPng = file.type !== 'image/jpeg' && isTransparent(context);
    const blob = await encodePicture(context, isPng ? 'image/png' : 'image/jpeg');
    const keepsName = blob.type === file.type && PHOTO.test(file.name);
    return {
        name: keepsName ? file.name : file.name.replace(PHOTO, '') + (isPng ? '.png' : '.jpg'),
        blob,
        width,
        height,
    };
}

/** Fails if the browser cannot draw the photo. @param {File} file @returns {Promise<Chosen>} */
export async function preparePhoto(file) {
    const image = await decodePicture(file);
    const original = { name: file.name, blob: file, width: image.width, height: image.height };
    const header = await file.slice(0, 256).text();
    const isAnimated = ANIMATION.test(header);
    const isSmall = image.width * image.height <= PIXELS_MAX && file.size <= UNCHANGED_BYTES_MAX;
    const isShownEverywhere = /\.(gif|jpe?g|png|webp)$/i.test(file.name);

    if (header.startsWith('GIF8')) return original;
    if (isAnimated && header.startsWith('RIFF'))
        return { ...original, blob: await animatedWebpWithoutMetadata(file) };
    if ((isAnimated || isSmall) && isShownEverywhere && !(await hasMetadata(file))) return original;
    try {
        return { ...(await redraw(image, file)), original };
    } catch (error) {
        if (file.type !== 'image/jpeg') throw error;
        const bytes = new Uint8Array(await file.arrayBuffer());
        return { ...original, blob: jpegWithoutMetadata(bytes), original };
    }
}
