// Removes the location from photos and videos, and deletes the file of a retracted message. Converse does neither.

import { mayContainPhotos, statesLocation } from '../client/src/metadata/documents.js';
import { withoutLocation } from '../client/src/metadata/location.js';
import { isVideo } from '../client/src/metadata/videos.js';
import { onConnected } from './common.js';
import { texts } from './texts.js';

/** @typedef {import('./common.js').Converse} Converse */

const TIMEOUT_MS = 20_000;
const RETRY_MS = 30_000;
const WAITING_MAX = 1000;

/**
 * Returns nothing if the location cannot be removed, and the user does not want to send it.
 * @param {Converse} converse
 * @param {File} file
 */
async function prepare({ api }, file) {
    /** @param {File} kept @param {string} question */
    const ifAgreed = async (kept, question) =>
        (await api.confirm(file.name, question)) ? kept : undefined;

    try {
        if (await mayContainPhotos(file)) return ifAgreed(file, texts.locationInside);
        const body = isVideo(file) ? file : new Uint8Array(await file.arrayBuffer());
        const cleaned = new File([await withoutLocation(body, file)], file.name, {
            type: file.type,
        });
        return (await statesLocation(cleaned)) ? ifAgreed(cleaned, texts.locationKept) : cleaned;
    } catch {
        return ifAgreed(file, texts.locationKept);
    }
}

/** @param {Converse} converse */
export function removeLocations(converse) {
    // Converse's hook `beforeFileUpload` can neither cancel an upload, nor run before the encryption.
    for (const { prototype } of [converse.exports.ChatBox, converse.exports.MUC]) {
        const send = prototype.sendFiles;
        prototype.sendFiles = async function (files) {
            // One at a time, because each is read into memory.
            for (const file of [...files]) {
                const prepared = await prepare(converse, file);
                if (prepared) await send.call(this, [prepared]);
            }
        };
    }
}

/**
 * Where a message's file is stored, without the key of an encrypted one.
 * @param {import('./common.js').StoredMessage} message
 */
function fileOf(message) {
    const text = message.get('plaintext') ?? message.get('message') ?? '';
    const link = message.get('oob_url') ?? text.match(/^aesgcm:\S+$/)?.[0];
    return link?.replace(/^aesgcm:/, 'https:').split('#')[0];
}

/**
 * The URLs are stored with the tab's session, like the retractions that wait for a connection.
 * @param {Converse} converse
 * @param {(urls: string[]) => string[]} change
 */
const updateWaiting = ({ session }, change) =>
    session.save({ undeleted: change(session.attributes.undeleted ?? []).slice(-WAITING_MAX) });

/**
 * The server refuses for good if the file is not the user's, or another of her messages has it.
 * @param {Converse} converse
 */
async function deleteWaiting(converse) {
    const { api, env, session } = converse;
    const { undeleted = [], unsent = [] } = session.attributes;
    const hasRetraction = unsent.some((text) => text.includes('<retract '));
    if (hasRetraction || !api.connection.connected()) return;

    /** @param {'get' | 'set'} type @param {string | undefined} to @param {object} payload */
    async function isAnswered(type, to, payload) {
        const request = env.stx`<iq xmlns="jabber:client" type="${type}" to="${to}">${payload}</iq>`;
        const reply = await api.sendIQ(request, TIMEOUT_MS, false);
        return Boolean(reply?.querySelector) && !reply?.querySelector('error[type=wait]');
    }
    const domain = session.get('domain');
    const [uploads] = await api.disco.features.get('urn:xmpp:http:upload:0', domain);
    // The answer comes once the retractions are stored. Until then, their messages still have the files.
    if (!uploads || !(await isAnswered('get', domain, env.stx`<ping xmlns="urn:xmpp:ping"/>`)))
        return;
    for (const url of undeleted) {
        const deletion = env.stx`<delete xmlns="urn:eider:upload:0" url="${url}"/>`;
        if (!(await isAnswered('set', uploads.get('jid'), deletion))) return;
        updateWaiting(converse, (urls) => urls.filter((other) => other !== url));
    }
}

/** @param {Converse} converse */
export function deleteRetractedFiles(converse) {
    let timer = 0;
    // The next attempt does not wait for this one, because a request never ends if its connection is lost.
    async function attempt() {
        clearTimeout(timer);
        if (!converse.session.attributes.undeleted?.length) return;
        timer = setTimeout(attempt, RETRY_MS);
        await deleteWaiting(converse).catch(console.warn);
    }

    for (const { prototype } of [converse.exports.ChatBox, converse.exports.MUC]) {
        const retract = prototype.retractOwnMessage;
        prototype.retractOwnMessage = function (message) {
            const url = fileOf(message);
            // In a group, the retraction can first wait for the message's own id.
            if (url) {
                message.once('change:retracted', () => {
                    updateWaiting(converse, (urls) => [...urls, url]);
                    queueMicrotask(attempt);
                });
            }
            return retract.call(this, message);
        };
    }
    onConnected(converse, attempt);
    converse.api.listen.on('beforeLogout', attempt);
}
