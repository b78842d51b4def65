// Decodes and draws pictures. Safari before 16.4 has no OffscreenCanvas, and turns only an <img> upright.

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
export function encodePicture({ canvas }, type) {
    return new Promise((resolve, reject) => {
        canvas.toBlob(
            (blob) => (blob ? resolve(blob) : reject(new Error('The picture is too large.'))),
            type,
            0.85,
        );
    });
}
