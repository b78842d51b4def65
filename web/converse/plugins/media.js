// Shows photos, voice messages, videos and calls as such. Converse lacks the file types that phones record, and ignores calls.

import { texts } from './texts.js';

const FILE_TYPES = {
    photo: /\.(avif|bmp|gif|jpe?g|png|webp)$/i,
    voice: /\.(aac|flac|m4a|mp3|oga|ogg|opus|wav)$/i,
    video: /\.(m4v|mov|mp4|webm)$/i,
};

/** @param {string} url */
function kindOf(url) {
    const path = url.match(/^(?:https?|aesgcm):\/\/[^/\s]+(\/[^\s?#]*)(?:[?#]\S*)?$/)?.[1] ?? '';
    return /** @type {const} */ (['photo', 'voice', 'video']).find((kind) =>
        FILE_TYPES[kind].test(path),
    );
}

/**
 * The text that stands for a message in lists and notifications.
 * @param {string} text
 */
export function preview(text) {
    const kind = kindOf(text);
    return kind ? texts[kind] : text;
}

/**
 * Whether a message starts a call (XEP-0353, XEP-0482).
 * @param {Element | null} message
 */
export const isCall = (message) =>
    [...(message?.children ?? [])].some(({ namespaceURI, localName }) =>
        ['urn:xmpp:jingle-message:0 propose', 'urn:xmpp:call-invites:0 invite'].includes(
            `${namespaceURI} ${localName}`,
        ),
    );

/** @param {import('./common.js').Converse} converse */
export function media({ api, env: { u } }) {
    const findLinks = u.getMediaURLsMetadata;
    u.getMediaURLsMetadata = async (...values) => {
        const found = await findLinks(...values);
        for (const link of found.media_urls ?? []) {
            const kind = kindOf(link.url);
            if (kind)
                Object.assign(link, {
                    is_image: kind === 'photo',
                    is_audio: kind === 'voice',
                    is_video: kind === 'video',
                });
        }
        return found;
    };
    api.listen.on(
        'parseMessage',
        (/** @type {Element} */ stanza, /** @type {import('./common.js').Message} */ message) => {
            if (!isCall(stanza) || message.type === 'error') return message;
            const text = message.sender === 'me' ? texts.call : texts.incomingCall;
            return { ...message, body: text, message: text };
        },
    );
}
