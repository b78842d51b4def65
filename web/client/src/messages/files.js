// A message's files: their URLs (XEP-0066), and their names, types, sizes and dimensions (XEP-0446, XEP-0447, XEP-0385).

import { xml } from '../../vendor/xmpp.js';
import * as ns from '../protocol/ns.js';

/** @import { FileInfo, Message } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

/**
 * @typedef {object} Files
 * @property {Message['file']} [file]
 * @property {NonNullable<Message['file']>[]} [moreFiles]
 * @property {(string | undefined)[]} [fileIds] For all of them, if one is only announced.
 *
 * @typedef {{id: string, urls: {file?: string, url: string}[]}} Sources The URLs for the files that message `id` has announced.
 */

export const NUMBERS = /** @type {const} */ (['size', 'width', 'height']);
const NAME_CHARACTERS = 255;
const FILES_MAX = 16;
/** With a direction override, `fdp.exe` looks like `exe.pdf`. */
const MISLEADING = /[^\x20-\x7E\xA0-\uFFFF]|[\u061C\u200E\u200F\u2028-\u202E\u2066-\u2069]/g;

/** @param {string | null | undefined} url @returns {url is string} */
export const isWebUrl = (url) => /^https?:\/\/\S/i.test(url ?? '');

/** The link of an encrypted file, whose fragment is the key (XEP-0454). @param {string | undefined} url */
export const isEncryptedUrl = (url) => /^aesgcm:/i.test(url ?? '');

/** Where a file is stored, without any key. @param {string} link */
export const webUrlOf = (link) => link.replace(/^aesgcm:/i, 'https:').split('#')[0];

/** The fields that are known, and no others. @param {FileInfo} file @returns {FileInfo} */
export function infoOf(file) {
    const numbers = NUMBERS.flatMap((name) => (file[name] ? [[name, file[name]]] : []));
    return {
        name: file.name,
        ...(file.type && { type: file.type }),
        ...Object.fromEntries(numbers),
    };
}

/**
 * The details are written by XEP-0385. With XEP-0447, Dino 0.5 would ignore the link, and show only the URL as text.
 * @param {string} url @param {FileInfo | undefined} file
 */
export function writeFile(url, file) {
    const link = xml('x', { xmlns: ns.OOB }, xml('url', {}, url));
    if (!file) return link;

    const fields = Object.entries(infoOf(file)).map(([name, value]) => {
        const namespace = name === 'width' || name === 'height' ? { xmlns: ns.FILE_METADATA } : {};
        return xml(name === 'type' ? 'media-type' : name, namespace, `${value}`);
    });
    const data = { xmlns: ns.REFERENCE, type: 'data' };
    const sources = xml('sources', {}, xml('reference', { ...data, uri: url }));
    const share = xml(
        'media-sharing',
        { xmlns: ns.MEDIA_SHARING },
        xml('file', { xmlns: ns.JINGLE_FILE }, fields),
        sources,
    );
    return [link, xml('reference', data, share)];
}

/** @param {Element} stanza @returns {Files} */
export function readFiles(stanza) {
    const references = stanza.getChildren('reference', ns.REFERENCE);
    const shares = [
        ...stanza.getChildren('file-sharing', ns.FILE_SHARING),
        ...references.flatMap((reference) =>
            reference.getChildren('media-sharing', ns.MEDIA_SHARING),
        ),
    ].map((share) => ({
        id: share.attrs.id,
        metadata: share.getChild('file'),
        url: urlIn(share.getChild('sources')),
    }));
    const links = stanza.getChildren('x', ns.OOB).map((link) => link.getChildText('url'));
    const attached = readSources(stanza)?.urls.map(({ url }) => url) ?? [];

    // Apps state one file in several of these ways.
    for (const url of [...links, ...attached].filter(isWebUrl).slice(0, FILES_MAX)) {
        if (shares.some((share) => share.url === url)) continue;
        const described = shares.find((share) => !share.url);
        if (described) described.url = url;
        else shares.push({ id: undefined, metadata: undefined, url });
    }
    const unique = shares
        .slice(0, FILES_MAX)
        .filter((share) => !share.url || shares.find(({ url }) => url === share.url) === share);
    const [file, ...moreFiles] = unique.map(({ metadata, url }) => fileOf(metadata, url));
    return {
        file,
        ...(moreFiles.length > 0 && { moreFiles }),
        ...(unique.some(({ url }) => !url) && { fileIds: unique.map(({ id }) => id) }),
    };
}

/** XEP-0447 §3.3 @param {Element} stanza @returns {Sources | undefined} */
export function readSources(stanza) {
    const id = stanza.getChild('attach-to', ns.ATTACH)?.attrs.id;
    const all = stanza.getChildren('sources', ns.FILE_SHARING).slice(0, FILES_MAX);
    const urls = all.flatMap((sources) => {
        const url = urlIn(sources);
        return url ? { file: sources.attrs.id, url } : [];
    });
    return id && all.length > 0 ? { id, urls } : undefined;
}

/** A source cannot replace the URL that a file has. @param {Files} files @param {Sources} sources @returns {Files} */
export function withSources({ file: first, moreFiles = [], fileIds = [] }, { urls }) {
    const [file, ...others] = (first ? [first, ...moreFiles] : []).map((one, position) => {
        const url = urls.find(
            (source) => !fileIds[position] || source.file === fileIds[position],
        )?.url;
        return url && !one.url
            ? { ...infoOf(one), name: one.name || plain(nameIn(url)), url }
            : one;
    });
    return { file, moreFiles: others };
}

/** The text without what only stands for the files. @param {Element} stanza @param {string} text @param {Files} files */
export function withoutLinks(stanza, text, { file, moreFiles = [] }) {
    if (!file?.url) return text;
    const fallback = stanza
        .getChildren('fallback', ns.FALLBACK)
        .find(({ attrs }) => attrs.for === ns.FILE_SHARING);
    if (
        (fallback && !fallback.getChild('body')?.attrs.end) ||
        stanza.getChild('sticker', ns.STICKERS)
    )
        return '';
    return [file, ...moreFiles].reduceRight(
        (rest, { url }) =>
            url && rest.endsWith(url) ? rest.slice(0, -url.length).trimEnd() : rest,
        text,
    );
}

/** @param {Element | undefined} sources */
function urlIn(sources) {
    const urls = sources
        ?.getChildElements()
        .map((source) => source.attrs[source.is('reference') ? 'uri' : 'target']);
    return urls?.find(isWebUrl);
}

/** @param {Element | undefined} metadata @param {string | undefined} url @returns {NonNullable<Message['file']>} */
export function fileOf(metadata, url) {
    /** @type {FileInfo} */
    const file = {
        name: plain(metadata?.getChildText('name') || nameIn(url ?? '')),
        type: metadata?.getChildText('media-type')?.slice(0, NAME_CHARACTERS),
    };
    const [width, height] = metadata?.getChildText('dimensions')?.split('x') ?? [];
    for (const name of NUMBERS) {
        const text = metadata?.getChildText(name) ?? { size: undefined, width, height }[name];
        file[name] = Number(text?.match(/^\d{1,15}$/)?.[0]);
    }
    return { ...infoOf(file), ...(url ? { url } : { progress: 0 }) };
}

/** @param {string} name */
const plain = (name) => name.replace(MISLEADING, '').slice(0, NAME_CHARACTERS);

/** @param {string} url */
function nameIn(url) {
    const name = url.split(/[?#]/)[0].split('/').pop() ?? '';
    try {
        return decodeURIComponent(name);
    } catch {
        return name;
    }
}
