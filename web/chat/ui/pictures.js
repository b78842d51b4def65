// Decodes and draws pictures. Safari before 16.4 has no OffscreenCanvas, and turns only an <img> upright.

import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';

const TEST_COLOUR = [20, 130, 240, 255];
const TEST_PIXELS = 8;
/** Some browsers add noise that nobody can see. */
const NOISE_MAX = 8;

/** Fails if the browser cannot read the picture. @param {Blob} blob @returns {Promise<HTMLImageElement>} */
export function decodePicture(blob) {
    const image = new Image();
    image.src = URL.createObjectURL(blob);
    return new Promise((resolve, reject) => {
        image.onload = () => resolve(image);
        image.onerror = reject;
    }).finally(() => URL.revokeObjectURL(image.src));
}

/** @param {number} width @param {number} height */
export function newCanvas(width, height) {
    const canvas = Object.assign(document.createElement('canvas'), { width, height });
    const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
    context.imageSmoothingQuality = 'high';
    return context;
}

/** @param {CanvasRenderingContext2D} context @param {string} type @returns {Promise<Blob>} */
function toBlob({ canvas }, type) {
    return new Promise((resolve, reject) => {
        canvas.toBlob(
            (blob) => (blob ? resolve(blob) : reject(new Error('The picture is too large.'))),
            type,
            0.85,
        );
    });
}

/** To prevent fingerprinting, a browser can return stripes or a blank picture instead of what was drawn. */
async function isCanvasFaithful() {
    const drawn = newCanvas(TEST_PIXELS, TEST_PIXELS);
    drawn.fillStyle = `rgb(${TEST_COLOUR.slice(0, 3)})`;
    drawn.fillRect(0, 0, TEST_PIXELS, TEST_PIXELS);

    const read = newCanvas(TEST_PIXELS, TEST_PIXELS);
    read.drawImage(await decodePicture(await toBlob(drawn, 'image/png')), 0, 0);
    const { data } = read.getImageData(0, 0, TEST_PIXELS, TEST_PIXELS);
    return data.every((value, index) => Math.abs(value - TEST_COLOUR[index % 4]) <= NOISE_MAX);
}

/** Fails if the result would not be what was drawn. @param {CanvasRenderingContext2D} context @param {string} type */
export async function encodePicture(context, type) {
    if (!(await isCanvasFaithful().catch(() => false)))
        throw new ExplainedError(texts.canvasBlocked);
    return toBlob(context, type);
}
