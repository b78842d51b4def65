// Encodings of bytes.

import { binary, fromBinary } from '../src/platform.js';

/** @typedef {Uint8Array<ArrayBuffer>} Bytes */

/** @param {Uint8Array} bytes */
export const toBase64 = (bytes) => btoa(binary(bytes));

/** Text that is missing or malformed has no bytes. @param {string | null | undefined} text @returns {Bytes} */
export function fromBase64(text) {
    try {
        return fromBinary(atob(text ?? ''));
    } catch {
        return new Uint8Array();
    }
}

/** @param {Uint8Array} bytes */
export const toHex = (bytes) =>
    Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');

/** @param {string} digits */
export const fromHex = (digits) =>
    Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));

/** @param {Uint8Array[]} parts */
export function concat(...parts) {
    const whole = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    let offset = 0;
    for (const part of parts) {
        whole.set(part, offset);
        offset += part.length;
    }
    return whole;
}

/** @param {number} length */
export const randomBytes = (length) => crypto.getRandomValues(new Uint8Array(length));

/** @param {number} limit It is far below 2 ** 32. */
export const randomBelow = (limit) => crypto.getRandomValues(new Uint32Array(1))[0] % limit;
