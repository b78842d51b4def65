// Encrypted files. Their link has the key, so the page shows and saves only a decrypted copy.

import { liveValue } from '../state/live.js';
import { perAddress } from '../state/session.js';
import { isOwnSite } from '../state/settings.js';
import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { encryption } from './state.js';

/** By link. A bubble, a quotation and the viewer share a copy, which is freed with the last of them. */
const copyOf = perAddress(
    () =>
        /** @type {{users: number, url?: Promise<string>, loading?: AbortController}} */ ({
            users: 0,
        }),
);

/** By link, the download that is running. */
export const downloadOf = perAddress(() =>
    liveValue(/** @type {{percent: number, total?: number} | undefined} */ (undefined)),
);

/** @param {string | undefined} url */
export const isEncryptedUrl = (url) => /^aesgcm:/i.test(url ?? '');

/** @param {string} link @param {AbortSignal} [signal] */
export async function decryptedFile(link, signal) {
    const { omemo } = encryption.get();
    if (!omemo) throw new Error('This browser cannot decrypt files.');
    const download = downloadOf(link);
    /** @param {number} received @param {number} [total] */
    function onProgress(received, total) {
        const percent = total ? Math.floor((100 * received) / total) : 0;
        if (percent !== download.get()?.percent) download.set({ percent, total });
    }
    try {
        return await omemo.download(link, { signal, onProgress });
    } catch (error) {
        // A browser does not tell a missing CORS header from another failure.
        throw isOwnSite(link) ? error : new ExplainedError(texts.siteRefuses);
    } finally {
        download.set(undefined);
    }
}

/** @param {string} link */
function borrow(link) {
    const copy = copyOf(link);
    const loading = (copy.loading ??= new AbortController());
    const url = (copy.url ??= decryptedFile(link, loading.signal).then((blob) =>
        URL.createObjectURL(blob),
    ));
    copy.users++;

    function release() {
        if (--copy.users > 0) return;
        copy.url = copy.loading = undefined;
        loading.abort();
        url.then(URL.revokeObjectURL, () => {});
    }
    return { url, release };
}

/**
 * What an element may load for this link. For an encrypted file, that is undefined until it is decrypted.
 * @param {string | undefined} link
 * @param {() => void} [onError]
 */
export function useSource(link, onError) {
    const [copy, setCopy] = useState(/** @type {{link?: string, url?: string}} */ ({}));
    useLayoutEffect(() => {
        if (!link || !isEncryptedUrl(link)) return;
        let isCurrent = true;
        const { url, release } = borrow(link);
        url.then(
            (loaded) => isCurrent && setCopy({ link, url: loaded }),
            () => isCurrent && onError?.(),
        );
        return () => {
            isCurrent = false;
            setCopy({});
            release();
        };
    }, [link]);
    if (!isEncryptedUrl(link)) return link;
    return copy.link === link ? copy.url : undefined;
}

/** An `<img>` for a file that may be encrypted. @param {{link: string, onError?(): void}} props */
export function Picture({ link, ...attributes }) {
    const source = useSource(link, attributes.onError);
    return source && html`<img ...${attributes} src=${source} />`;
}
