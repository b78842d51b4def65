// Reads the headers of ratchet messages. Only a message that passes this may reach picomemo 1.2.0, whose parser adds a field's
// length to a pointer unchecked. With 32-bit pointers, a large length moves it backwards, and the parser never ends.

import { concat } from './bytes.js';

/**
 * @typedef {object} KeyMessage A payload's key, encrypted for one device.
 * @property {Uint8Array} bytes
 * @property {Uint8Array} ratchetKey
 * @property {number} previousCounter
 * @property {{identity: Uint8Array, baseKey: Uint8Array, preKeyId: number}} [exchange] Set if it can start a session.
 */

const VERSION = 0x33;
const MAC_BYTES = 8;
const MESSAGE_BYTES_MAX = 256;
const VARINT = 0;
const WITH_LENGTH = 2;
/** A public key has this byte before its 32 own ones. */
export const KEY_TYPE = 5;

/**
 * Nothing if it is malformed, or has more than picomemo supports: field numbers below 16, 32-bit integers, and bytes.
 * @param {Uint8Array} bytes
 * @returns {[number, number | Uint8Array][] | undefined}
 */
export function readFields(bytes) {
    let offset = 0;
    function readVarint() {
        for (let value = 0, shift = 0; shift < 35 && offset < bytes.length; shift += 7) {
            const byte = bytes[offset++];
            value += (byte & 0x7f) * 2 ** shift;
            if (byte < 0x80) return value < 2 ** 32 ? value : undefined;
        }
    }

    /** @type {[number, number | Uint8Array][]} */
    const fields = [];
    while (offset < bytes.length) {
        const tag = bytes[offset++];
        const type = tag & 7;
        const value = readVarint();
        if (tag >= 0x80 || value === undefined) return undefined;
        if (type !== VARINT && (type !== WITH_LENGTH || value > bytes.length - offset))
            return undefined;
        fields.push([tag >> 3, type === VARINT ? value : bytes.slice(offset, offset + value)]);
        if (type === WITH_LENGTH) offset += value;
    }
    return fields;
}

/**
 * The reverse of `readFields`. Each integer and each length takes five bytes, whatever its value.
 * @param {[number, number | Uint8Array][]} fields
 */
export function writePaddedFields(fields) {
    /** @param {number} value */
    const padded = (value) =>
        [0, 7, 14, 21, 28].map((shift) => ((value >>> shift) & 0x7f) | (shift < 28 ? 0x80 : 0));
    const parts = fields.flatMap(([number, value]) =>
        typeof value === 'number'
            ? [Uint8Array.of((number << 3) | VARINT, ...padded(value))]
            : [Uint8Array.of((number << 3) | WITH_LENGTH, ...padded(value.length)), value],
    );
    return concat(...parts);
}

/** @param {unknown} key @returns {key is Uint8Array} */
export const isPublicKey = (key) =>
    key instanceof Uint8Array && key.length === 33 && key[0] === KEY_TYPE && key[32] < 0x80;

/** Two parsers could disagree about a repeated field. @param {Uint8Array} bytes */
function readVersioned(bytes) {
    const fields = (bytes[0] === VERSION && readFields(bytes.subarray(1))) || [];
    const byNumber = new Map(fields);
    return byNumber.size === fields.length ? byNumber : new Map();
}

/** @param {Uint8Array} bytes @param {boolean} isExchange @returns {KeyMessage | undefined} */
export function readKeyMessage(bytes, isExchange) {
    if (bytes.length > MESSAGE_BYTES_MAX) return undefined;
    if (!isExchange) {
        const fields = readVersioned(bytes.subarray(0, -MAC_BYTES));
        const ratchetKey = fields.get(1);
        const previousCounter = fields.get(3);
        if (!isPublicKey(ratchetKey) || typeof previousCounter !== 'number') return undefined;
        return { bytes, ratchetKey: ratchetKey.subarray(1), previousCounter };
    }

    const fields = readVersioned(bytes);
    const [preKeyId, baseKey, identity, inner] = [1, 2, 3, 4].map((number) => fields.get(number));
    const message = inner instanceof Uint8Array && readKeyMessage(inner, false);
    if (
        !message ||
        !preKeyId ||
        typeof preKeyId !== 'number' ||
        !isPublicKey(baseKey) ||
        !isPublicKey(identity)
    )
        return undefined;
    return { ...message, bytes, exchange: { identity, baseKey, preKeyId } };
}
