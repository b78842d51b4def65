// The `<encrypted/>` element (XEP-0384 0.3 §4.5 to §4.7), and the AES-GCM of its payload.

import { fromUtf8, utf8 } from '../src/platform.js';
import { isTrue } from '../src/protocol/xml.js';
import { sha256 } from '../vendor/hashes.js';
import { xml } from '../vendor/xmpp.js';
import { concat, fromBase64, randomBytes, toBase64 } from './bytes.js';

/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Bytes } from './bytes.js' */

/**
 * @typedef {{device: number, isExchange: boolean, bytes: Uint8Array}} EncryptedKey
 * @typedef {{device: number, iv: Bytes, payload?: Bytes, keys: EncryptedKey[]}} Envelope Without a payload, it only advances or
 *     starts sessions.
 */

export const OMEMO = 'eu.siacs.conversations.axolotl';
const KEY_BYTES = 16;
const TAG_BYTES = 16;
export const IV_BYTES = 12;
/** Two people in a group can have the same device id. */
const OWN_KEYS_MAX = 3;

/** @param {string | undefined} text */
export const readId = (text) =>
    /^\d{1,10}$/.test(text ?? '') && Number(text) < 2 ** 32 ? Number(text) : undefined;

/** It has only the keys for one device. @param {Element} element @param {number | undefined} recipient @returns {Envelope} */
export function readEnvelope(element, recipient) {
    const header = element.getChild('header');
    const payload = element.getChild('payload');
    const keys =
        header
            ?.getChildren('key')
            .filter(({ attrs }) => recipient && readId(attrs.rid) === recipient) ?? [];
    return {
        device: readId(header?.attrs.sid) ?? 0,
        iv: fromBase64(header?.getChildText('iv')),
        payload: payload && fromBase64(payload.text()),
        keys: keys.slice(0, OWN_KEYS_MAX).map((key) => ({
            device: Number(recipient),
            isExchange: isTrue(key.attrs.prekey),
            bytes: fromBase64(key.text()),
        })),
    };
}

/** @param {Envelope} envelope */
export function writeEnvelope({ device, iv, payload, keys }) {
    const written = keys.map((key) =>
        xml('key', { rid: key.device, prekey: key.isExchange || undefined }, toBase64(key.bytes)),
    );
    const header = xml('header', { sid: device }, written, xml('iv', {}, toBase64(iv)));
    return xml(
        'encrypted',
        { xmlns: OMEMO },
        header,
        payload && xml('payload', {}, toBase64(payload)),
    );
}

/**
 * The name under which a message's key is stored. A copy under another sender, in another conversation or with another payload
 * does not find that key.
 * @param {string} conversation
 * @param {string} sender
 * @param {Envelope} envelope
 */
export function nameOf(conversation, sender, { device, iv, payload, keys }) {
    const context = utf8(JSON.stringify([conversation, sender, device, toBase64(iv)]));
    return toBase64(
        sha256(concat(context, ...(payload ? [payload] : keys.map(({ bytes }) => bytes)))).subarray(
            0,
            18,
        ),
    );
}

/**
 * The tag is at the end of the ciphertext.
 * @param {'encrypt' | 'decrypt'} action
 * @param {Bytes} key
 * @param {Bytes} iv
 * @param {BufferSource} input
 * @param {Bytes} [additionalData]
 */
export async function gcm(action, key, iv, input, additionalData) {
    const imported = await crypto.subtle.importKey('raw', key, 'AES-GCM', false, [action]);
    const algorithm = { name: 'AES-GCM', iv, ...(additionalData && { additionalData }) };
    return new Uint8Array(await crypto.subtle[action](algorithm, imported, input));
}

/** What an empty message transports. With a tag, Dino would decrypt an empty text, and show it. */
export const emptyContent = () => ({ key: randomBytes(KEY_BYTES), iv: randomBytes(IV_BYTES) });

/** The tag travels with the key. @param {string} text */
export async function encryptText(text) {
    const key = randomBytes(KEY_BYTES);
    const iv = randomBytes(IV_BYTES);
    const encrypted = await gcm('encrypt', key, iv, utf8(text));
    return {
        key: concat(key, encrypted.subarray(-TAG_BYTES)),
        iv,
        payload: encrypted.slice(0, -TAG_BYTES),
    };
}

/**
 * Nothing if it is damaged. Old apps have a 16-byte IV, and the tag in the payload.
 * @param {Bytes} key
 * @param {Pick<Envelope, 'iv' | 'payload'>} envelope
 */
export function decryptText(key, { iv, payload = new Uint8Array() }) {
    return gcm(
        'decrypt',
        key.slice(0, KEY_BYTES),
        iv,
        concat(payload, key.subarray(KEY_BYTES)),
    ).then(fromUtf8, () => undefined);
}
