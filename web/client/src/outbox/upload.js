// Uploads the file of an entry (XEP-0363), and stores its URL in the entry. Also deletes the files of a retracted message.

import { xml } from '../../vendor/xmpp.js';
import { assertCipher } from '../cipher.js';
import { ChatError, ignoreRefusal, isPermanent, logUnexpected } from '../errors.js';
import { isEncryptedUrl, webUrlOf } from '../messages/files.js';
import { mayContainPhotos, statesLocation } from '../metadata/documents.js';
import { bytesOf, isPhoto, withoutLocation } from '../metadata/location.js';
import { cannotRemove } from '../metadata/signs.js';
import { domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Connection } from '../protocol/connection.js' */
/** @import { Session } from '../session.js' */
/** @import { Entry, Outbox } from './outbox.js' */

/**
 * @typedef {object} Transfer
 * @property {string} url
 * @property {string[][]} headers
 * @property {Uint8Array<ArrayBuffer> | Blob} body React Native cannot make a Blob of bytes, nor read those of a Blob.
 * @property {AbortSignal} signal
 * @property {(bytes: number) => void} onProgress
 */

/** XEP-0363 §5 allows no others. */
const HEADERS = ['authorization', 'cookie', 'expires'];
const STALL_MS = 60_000;
/** Well within the time after which another tab takes over. */
const HEARTBEAT_MS = 5000;
const DOWNLOAD_MS = 300_000;
const DOWNLOAD_BYTES_MAX = 200_000_000;
const CHUNK_BYTES = 65_536;

/** The URLs of failed uploads, whose slots still hold a part of the quota. @type {WeakMap<Session, Set<string>>} */
const failedSlots = new WeakMap();

/** @param {Transfer['body']} body */
const sizeOf = (body) => ('size' in body ? body.size : body.length);

/**
 * @param {Session} session
 * @param {Connection} connection
 * @param {Outbox} outbox
 * @param {Entry} entry
 */
export async function upload(session, connection, outbox, entry) {
    assertCipher(session, entry);
    let cancelBeat = () => {};
    let beatAt = performance.now();
    // Browsers delay the timers of a hidden tab, but not its progress events.
    function beat() {
        cancelBeat();
        cancelBeat = connection.after(HEARTBEAT_MS, beat);
        if (performance.now() - beatAt < HEARTBEAT_MS / 2) return;
        beatAt = performance.now();
        outbox.change(entry, { uploadingAt: Date.now() }).catch(logUnexpected);
    }
    beat();
    try {
        const original = await (entry.isForwarded || isEncryptedUrl(entry.uri)
            ? copyOf(session, connection, entry)
            : bodyOf(session, entry));
        const body = original && !entry.keepsMetadata ? await cleaned(original, entry) : original;
        const uploaded = body
            ? await transfer(session, connection, outbox, entry, body, beat)
            : { url: entry.uri };
        await outbox.change(entry, uploaded);
    } finally {
        cancelBeat();
    }
}

/** @param {Transfer['body']} original @param {Entry} entry */
async function cleaned(original, { file, isForwarded }) {
    const body = await withoutLocation(original, file);
    // A forwarded document has already been shared with its location.
    if (isForwarded) return body;

    // React Native can neither make nor read the Blob.
    const search = async () => statesLocation(new Blob([body]));
    if ((await mayContainPhotos(body, file?.name)) || (await search().catch(() => false)))
        throw cannotRemove('file');
    return body;
}

/**
 * @param {Session} session
 * @param {Connection} connection
 * @param {Outbox} outbox
 * @param {Entry} entry
 * @param {Transfer['body']} plain
 * @param {() => void} onProgress
 */
async function transfer(session, connection, outbox, entry, plain, onProgress) {
    if (sizeOf(plain) === 0) throw new ChatError('upload-failed', 'The file is empty.');
    const encrypted = await session.cipher?.encryptFile(connection, entry, plain);
    const file = encrypted ?? { name: entry.file?.name, type: entry.file?.type, body: plain };
    const discarding = new AbortController();
    const unsubscribe = outbox.entries.subscribe(
        (entries) =>
            entries.some((stored) => stored.id === entry.id && !stored.url) || discarding.abort(),
    );
    let hasEnded = false;
    try {
        const link = await putFile(session, connection, file, {
            signal: discarding.signal,
            onProgress(sent) {
                // A late event must not list an upload that has ended.
                if (hasEnded) return;
                const startedAt = outbox.uploads.get(entry.id)?.startedAt ?? performance.now();
                outbox.uploads.set(entry.id, { progress: sent / sizeOf(file.body), startedAt });
                outbox.changed.emit();
                onProgress();
            },
        });
        const location = encrypted
            ? { url: encrypted.link(link), isEncrypted: true }
            : { url: link };
        return { ...location, file: entry.file && { ...entry.file, size: sizeOf(plain) } };
    } finally {
        hasEnded = true;
        unsubscribe();
        outbox.uploads.delete(entry.id);
    }
}

/**
 * Uploads a file, and returns its URL.
 * @param {Session} session
 * @param {Connection} connection
 * @param {{name?: string, type?: string, body: Transfer['body'], expiresAt?: number}} file
 * @param {Partial<Pick<Transfer, 'signal' | 'onProgress'>>} options
 */
export async function putFile(session, connection, file, { signal, onProgress } = {}) {
    if (!session.services?.uploads)
        throw new ChatError('unsupported', 'The server does not accept files.');
    const { name, body } = file;
    const type = file.type || 'application/octet-stream';
    const end = file.expiresAt === undefined ? '' : new Date(file.expiresAt).toISOString();
    const request = xml(
        'request',
        { xmlns: ns.UPLOAD, filename: name, size: sizeOf(body), 'content-type': type },
        end ? xml('ephemeral', { xmlns: ns.UPLOAD_PURPOSE, 'expire-before': end }) : undefined,
    );
    const failed = failedSlots.get(session) ?? new Set();
    failedSlots.set(session, failed);
    await giveBack(session, connection, failed);
    const slot = await connection
        .request('get', request, session.services.uploads)
        .catch((error) => {
            // An exhausted quota is temporary too, but must not hold up the conversation for a day.
            throw error.isTemporary && !connection.error
                ? new ChatError('upload-failed', error.message, true)
                : error;
        });
    const put = slot?.getChild('put');
    const headers = (put?.getChildren('header') ?? []).map((header) => [
        header.attrs.name?.toLowerCase() ?? '',
        header.text(),
    ]);
    const url = put?.attrs.url ?? '';

    const controller = new AbortController();
    const abort = () => controller.abort();
    let cancelDeadline = connection.after(STALL_MS, abort);
    const subscriptions = [() => cancelDeadline(), connection.ended.on(abort)];
    signal?.addEventListener('abort', abort);
    onProgress?.(0);
    const status = await (typeof XMLHttpRequest === 'function' ? putInBrowser : putWithFetch)({
        url: session.options.rewriteUploadUrl?.(url) ?? url,
        headers: [
            ...headers.filter(([header]) => HEADERS.includes(header)),
            ['content-type', type],
        ],
        body,
        signal: controller.signal,
        onProgress(sent) {
            cancelDeadline();
            cancelDeadline = connection.after(STALL_MS, abort);
            onProgress?.(sent);
        },
    }).catch(() => 0);
    for (const unsubscribe of subscriptions) unsubscribe();

    const link = slot?.getChild('get')?.attrs.url;
    if (link && status >= 200 && status < 300) return link;
    if (link) giveBack(session, connection, failed.add(link));
    throw (
        connection.error ??
        new ChatError(
            'upload-failed',
            `The upload has failed${status ? ` with status ${status}` : ''}.`,
            true,
        )
    );
}

/**
 * The server cannot see that an upload to a bucket has failed, and notices a lost network only after a minute.
 * @param {Session} session
 * @param {Connection} connection
 * @param {Set<string>} failed
 */
async function giveBack(session, connection, failed) {
    for (const link of failed) {
        if (!connection.error) await deleteFiles(session, connection, [link]);
        if (!connection.error) failed.delete(link);
    }
}

/**
 * The server refuses if the file is not the user's, or another of her messages has it.
 * @param {Session} session
 * @param {Connection} connection
 * @param {string[]} urls
 * @returns {Promise<string[]>} The URLs for which the request has failed temporarily.
 */
export async function deleteFiles({ services }, connection, urls) {
    /** @type {string[]} */
    const left = [];
    for (const link of services?.uploads ? urls : []) {
        const url = webUrlOf(link);
        await connection
            .request('set', xml('delete', { xmlns: ns.EIDER_UPLOAD, url }), services?.uploads)
            .catch((error) => {
                logUnexpected(error);
                if (error === connection.error || !isPermanent(error)) left.push(link);
            });
    }
    return left;
}

/** @param {Session} session @param {Connection} connection @param {Entry} entry */
async function copyOf(session, connection, { uri = '', isEncrypted, isForwarded, file: info }) {
    const url = webUrlOf(uri);
    // The link of an encrypted file has its key, so an unencrypted conversation can get only a copy. So can a retry.
    const needsCopy = isEncryptedUrl(uri) && !(isEncrypted && isForwarded);
    const file =
        needsCopy || isOnOwnServer(session, url)
            ? await download(session, connection, url)
            : undefined;
    if (needsCopy && !file)
        throw new ChatError('download-failed', 'The file cannot be downloaded.');
    if (file && isEncryptedUrl(uri)) return session.cipher?.decryptFile(uri, file);
    return file && isPhoto(info) ? bytesOf(file) : file;
}

/**
 * A forwarded file is copied, because the original is deleted with its message. Somebody else has chosen its URL, which could
 * be in the device's own network, so other servers are not asked without need.
 * @param {Session} session
 * @param {string} uri
 */
function isOnOwnServer({ options, services, account }, uri) {
    /** @param {string} url */
    const hostOf = (url) => /^(?:https|wss):\/\/([\w.-]+)(:\d+)?\//i.exec(url)?.[1].toLowerCase();
    const host = hostOf(uri);
    return (
        Boolean(host) && [domainOf(account), services?.uploads, hostOf(options.url)].includes(host)
    );
}

/** Without a result, the link is forwarded. @param {Session} session @param {Connection} connection @param {string} uri */
async function download({ options, services }, connection, uri) {
    const controller = new AbortController();
    const abort = () => controller.abort();
    const stops = [abort, connection.ended.on(abort), connection.after(DOWNLOAD_MS, abort)];
    const interrupted = () => new ChatError('upload-failed', 'The file cannot be copied.', true);
    /** @type {Response | undefined} */
    let response;
    try {
        response = await fetch(options.rewriteUploadUrl?.(uri) ?? uri, {
            credentials: 'omit',
            signal: controller.signal,
        });
        if ([404, 410].includes(response.status))
            throw Object.assign(new ChatError('upload-failed', 'The file has been deleted.'), {
                isFileGone: true,
            });
        if (response.status >= 500) throw interrupted();
        const size = Number(response.headers.get('content-length'));
        const fits =
            size > 0 && size <= Math.min(services?.fileBytesMax ?? Infinity, DOWNLOAD_BYTES_MAX);
        return response.ok && fits ? await response.blob() : undefined;
    } catch (error) {
        if (connection.error || error instanceof ChatError) throw connection.error ?? error;
        if (response && !controller.signal.aborted) throw interrupted();
        // A browser reports a lost network like a site that it may not read. Only the latter is a reason to forward the link.
        await connection.request('get', xml('ping', { xmlns: ns.PING })).catch(ignoreRefusal);
        return undefined;
    } finally {
        for (const stop of stops) stop();
    }
}

/**
 * @param {Session} session
 * @param {Entry} entry
 * @returns {Promise<Transfer['body']>}
 */
async function bodyOf(session, { id, uri, file }) {
    if (!uri) {
        const bytes = await session.storage.file(id);
        if (!bytes) throw new ChatError('upload-failed', 'The file is no longer in the store.');
        return /** @type {Uint8Array<ArrayBuffer>} */ (bytes);
    }
    try {
        const response = await fetch(uri);
        // A local file can have the status 0.
        if (response.status >= 400) throw new Error(`status ${response.status}`);
        return isPhoto(file) ? new Uint8Array(await response.arrayBuffer()) : await response.blob();
    } catch (error) {
        throw new ChatError('upload-failed', `The file cannot be read from its uri: ${error}`);
    }
}

/**
 * Most browsers report no progress for `fetch`.
 * @param {Transfer} transfer
 * @returns {Promise<number>}
 */
function putInBrowser({ url, headers, body, signal, onProgress }) {
    return new Promise((resolve) => {
        const request = new XMLHttpRequest();
        request.open('PUT', url);
        for (const [name, value] of headers) request.setRequestHeader(name, value);
        request.upload.onprogress = ({ loaded }) => onProgress(loaded);
        request.onloadend = () => resolve(request.status);
        signal.onabort = () => request.abort();
        request.send(body);
    });
}

/** @param {Transfer} transfer */
async function putWithFetch({ url, headers, body, signal, onProgress }) {
    const bytes = 'size' in body ? new Uint8Array(await body.arrayBuffer()) : body;
    let sent = 0;
    const stream = new ReadableStream({
        pull(controller) {
            if (sent === bytes.length) return controller.close();
            const chunk = bytes.subarray(sent, sent + CHUNK_BYTES);
            sent += chunk.length;
            controller.enqueue(chunk);
            onProgress(sent);
        },
    });
    const withLength = { ...Object.fromEntries(headers), 'content-length': String(bytes.length) };
    const options = { method: 'PUT', headers: withLength, body: stream, duplex: 'half', signal };
    const response = await fetch(url, options);
    await response.body?.cancel();
    return response.status;
}
