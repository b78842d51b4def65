// Makes a photo fit for a screen, and removes its metadata, which can tell where it was taken.

import { photoWithoutLocation } from '../../client/src/metadata/photos.js';
import { decodePicture, encodePicture, newCanvas } from '../ui/pictures.js';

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

/** For a photo that is not drawn. Fails if the library does not know its format. @param {File} file */
async function withoutLocation(file) {
    const bytes = photoWithoutLocation(new Uint8Array(await file.arrayBuffer()));
    if (!bytes) throw new Error('The format is unknown.');
    return new Blob([bytes], { type: file.type });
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
    // Drawing would keep only the first frame.
    if (isAnimated && header.startsWith('RIFF'))
        return { ...original, blob: await withoutLocation(file) };
    if ((isAnimated || isSmall) && isShownEverywhere && !(await hasMetadata(file))) return original;
    try {
        return { ...(await redraw(image, file)), original };
    } catch {
        return { ...original, blob: await withoutLocation(file), original };
    }
}
