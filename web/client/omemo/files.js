// Encrypted files (XEP-0454). Their link has the key, and is the body of an encrypted message.

import { fileOf, NUMBERS, webUrlOf } from '../src/messages/files.js';
import { fromUtf8, utf8 } from '../src/platform.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { concat, fromBase64, fromHex, randomBytes, toBase64, toHex } from './bytes.js';
import { gcm, IV_BYTES } from './envelope.js';

/** @import { FileInfo } from '../api.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Bytes } from './bytes.js' */

const KEY_BYTES = 32;
/** Details are padded to a multiple of this, which hides the length of a name. */
const DETAILS_BYTES = 256;
const DETAILS = /** @type {const} */ (['name', ...NUMBERS]);
const BYTES_MAX = 200_000_000;
/** Old apps have a 16-byte IV. */
const LINK = /^aesgcm:\/\/[^\s#]+#([\da-f]{24}|[\da-f]{32})([\da-f]{64})$/i;
/** By extension. A `blob:` URL has the page's origin, so none of these can contain a script. */
const TYPES = new Map([
    ...['avif', 'gif', 'jpeg', 'png', 'webp'].map(
        (name) => /** @type {const} */ ([name, `image/${name}`]),
    ),
    ...['aac', 'flac', 'ogg', 'wav'].map((name) => /** @type {const} */ ([name, `audio/${name}`])),
    ['jpg', 'image/jpeg'],
    ['m4a', 'audio/mp4'],
    ['mp3', 'audio/mpeg'],
    ['oga', 'audio/ogg'],
    ['opus', 'audio/ogg'],
    ['weba', 'audio/webm'],
    ['mov', 'video/quicktime'],
    ['mp4', 'video/mp4'],
    ['webm', 'video/webm'],
]);

/** @param {string} name */
const extensionOf = (name) => /\.([a-z\d]{1,8})$/i.exec(name)?.[1].toLowerCase();

/** @param {string} link */
function describe(link) {
    const file = fileOf(undefined, link);
    const type = TYPES.get(extensionOf(file.name) ?? '');
    return { ...file, ...(type && { type }) };
}

/** Splits off the link that ends a text. A thumbnail can follow it. @param {string} body */
export function splitLink(body) {
    const lines = body.split('\n');
    if (lines.at(-1)?.startsWith('data:image/')) lines.pop();
    const link = lines.pop() ?? '';
    return LINK.test(link) ? { text: lines.join('\n'), file: describe(link) } : { text: body };
}

/**
 * A file's name, size and dimensions, encrypted with its key. Apps show a file only if its link is the whole text, and would send
 * a query in that link to the server, so these need an element of their own.
 * @param {string} link
 * @param {FileInfo} file
 */
export async function writeDetails(link, file) {
    const key = LINK.exec(link)?.[2];
    if (!key) return undefined;
    const json = utf8(JSON.stringify(file, [...DETAILS]));
    const padded = concat(json, utf8(' '.repeat(DETAILS_BYTES - (json.length % DETAILS_BYTES))));
    const iv = randomBytes(IV_BYTES);
    const encrypted = await gcm('encrypt', fromHex(key), iv, padded);
    return xml('file-details', { xmlns: ns.EIDER_CLIENT }, toBase64(concat(iv, encrypted)));
}

/**
 * Details that are missing or damaged change nothing.
 * @template {FileInfo & {url?: string}} T
 * @param {T} file
 * @param {Element} stanza
 * @returns {Promise<T>}
 */
export async function withDetails(file, stanza) {
    const bytes = fromBase64(stanza.getChildText('file-details', ns.EIDER_CLIENT));
    if (bytes.length === 0) return file;
    try {
        const key = fromHex(LINK.exec(file.url ?? '')?.[2] ?? '');
        const json = await gcm('decrypt', key, bytes.slice(0, IV_BYTES), bytes.slice(IV_BYTES));
        const details = JSON.parse(fromUtf8(json));
        const fields = DETAILS.map((name) => xml(name, {}, `${details[name] ?? ''}`));
        return { ...file, ...fileOf(xml('file', {}, fields), file.url) };
    } catch {
        return file;
    }
}

/**
 * The server sees the name, so only the extension remains, from which apps take the type.
 * @param {Bytes | Blob} file
 * @returns {Promise<import('../src/cipher.js').EncryptedFile>}
 */
export async function encryptFile(file, name = '') {
    const iv = randomBytes(IV_BYTES);
    const key = randomBytes(KEY_BYTES);
    return {
        body: await gcm('encrypt', key, iv, 'size' in file ? await file.arrayBuffer() : file),
        name: [toHex(randomBytes(6)), extensionOf(name)].filter(Boolean).join('.'),
        link: (url) => `${url.replace(/^https?:/i, 'aesgcm:')}#${toHex(iv)}${toHex(key)}`,
    };
}

/** It rejects if the file is damaged. @param {string} link @param {BufferSource} encrypted */
export function decryptFile(link, encrypted) {
    const [, iv = '', key = ''] = LINK.exec(link) ?? [];
    return gcm('decrypt', fromHex(key), fromHex(iv), encrypted);
}

/** @param {string} link @param {import('../omemo.js').DownloadOptions & {rewrite?(url: string): string}} options */
export async function download(link, { rewrite, signal, onProgress }) {
    if (!LINK.test(link)) throw new Error('It is not the link of an encrypted file.');
    const url = webUrlOf(link);
    const response = await fetch(rewrite?.(url) ?? url, {
        credentials: 'omit',
        referrerPolicy: 'no-referrer',
        signal,
    });
    if (!response.ok || !response.body)
        throw new Error(`The server has answered with status ${response.status}.`);

    const total = Number(response.headers.get('content-length')) || undefined;
    const reader = response.body.getReader();
    /** @type {Uint8Array[]} */
    const chunks = [];
    for (let size = 0, chunk; (chunk = (await reader.read()).value); chunks.push(chunk)) {
        size += chunk.length;
        onProgress?.(size, total);
        if (size <= BYTES_MAX) continue;
        await reader.cancel();
        throw new Error('The file is too large.');
    }
    const bytes = await decryptFile(
        link,
        await new Blob(/** @type {Bytes[]} */ (chunks)).arrayBuffer(),
    );
    return new Blob([bytes], { type: describe(link).type ?? 'application/octet-stream' });
}
