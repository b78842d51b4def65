// Removes a photo's metadata, which can tell where it was taken, by drawing the photo again.

const PHOTO = /\.(avif|hei[cf]|jfif|jpe?g|png|webp)$/i;
/** How JPEG and HEIF, PNG, WebP and XMP name the camera's data. */
const METADATA = /Exif|eXIf|EXIF|exif/;
/** Safari on iOS refuses a much larger canvas. */
const PIXELS_MAX = 16_000_000;

/** Returns other files unchanged. Fails if the browser cannot draw the photo. @param {File} file */
export async function withoutMetadata(file) {
    if (!PHOTO.test(file.name) && file.type !== 'image/jpeg') return file;
    if (!METADATA.test(await file.text())) return file;

    const image = await createImageBitmap(file);
    const scale = Math.min(1, Math.sqrt(PIXELS_MAX / (image.width * image.height)));
    const canvas = new OffscreenCanvas(Math.ceil(image.width * scale), Math.ceil(image.height * scale));
    const context = /** @type {OffscreenCanvasRenderingContext2D} */ (canvas.getContext('2d'));
    context.imageSmoothingQuality = 'high';
    context.drawImage(image, 0, 0, canvas.width, canvas.height);
    image.close();

    const mayBeTransparent = ['image/png', 'image/webp'].includes(file.type);
    const copy = await canvas.convertToBlob({ type: mayBeTransparent ? file.type : 'image/jpeg', quality: 0.9 });
    const name = copy.type === file.type ? file.name : file.name.replace(PHOTO, copy.type.replace('image/', '.'));
    return new File([copy], name, { type: copy.type });
}
