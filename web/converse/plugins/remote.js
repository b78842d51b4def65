// Loads media from other sites only after "Show media", because the request tells that site the reader's IP address.

/**
 * A text that Converse is about to render.
 * @typedef {object} Texture
 * @property {object} options
 * @property {boolean} [show_images]
 * @property {(url: string, kind: string) => boolean} shouldRenderMedia
 * @property {(annotate: (text: string, offset: number) => unknown) => Promise<void>} addAnnotations
 */

/**
 * Converse's `render_media` is not enough: it ignores ports, a file with a caption, and encrypted documents.
 * @param {import('./common.js').Converse} converse
 * @param {string[]} origins Those of this page and of the server's uploads.
 */
export function remoteMediaOnRequest({ api }, origins) {
    /** The same rule as in web/chat/state/settings.js. @param {string} url */
    const isOwnSite = (url) =>
        origins.some((origin) => url.replace(/^aesgcm:/i, 'https:').startsWith(`${origin}/`));

    /** Converse downloads every encrypted document whose link it finds. The length must stay. @param {string} text */
    const withoutRemoteFiles = (text) =>
        text.replace(/aesgcm:\/\/[^/\s]*\/?/gi, (start) =>
            isOwnSite(start) ? start : '_'.repeat(start.length),
        );

    api.listen.on('beforeMessageBodyTransformed', (/** @type {Texture} */ texture) => {
        // Only a message's body has `media_urls`. Elsewhere, `show_images` is not the user's choice.
        if ('media_urls' in texture.options && texture.show_images) return;

        const { shouldRenderMedia, addAnnotations } = texture;
        texture.shouldRenderMedia = (url, kind) =>
            isOwnSite(url) && shouldRenderMedia.call(texture, url, kind);
        texture.addAnnotations = (annotate) =>
            addAnnotations.call(texture, (text, offset) =>
                annotate.call(texture, withoutRemoteFiles(text), offset),
            );
    });

    // Converse would not offer "Show media" for an encrypted document.
    const menu = api.elements.registry['converse-message-actions'].prototype;
    const listMedia = menu.getMediaURLs;
    menu.getMediaURLs = function () {
        /** @type {string[]} */
        const files = this.model.getMessageText()?.match(/aesgcm:\/\/\S+/gi) ?? [];
        return [
            ...listMedia.call(this),
            ...files.filter((url) => URL.canParse(url) && !isOwnSite(url)),
        ];
    };

    const preview = api.elements.registry['converse-message-unfurl'].prototype;
    preview.willUpdate = function () {
        if (this.image && !isOwnSite(this.image)) this.image = null;
    };
}
