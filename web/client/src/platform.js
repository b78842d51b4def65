// What the library needs of its platform. React Native, jsdom and pages without HTTPS have only a part of a browser's globals.

import { ChatError } from './errors.js';

/** The functions that it needs, with advice for the platforms that lack them. */
const NEEDS = {
    'crypto.getRandomValues': 'In React Native, first import react-native-get-random-values.',
    btoa: 'React Native has it since 0.74.',
    atob: 'React Native has it since 0.74.',
    queueMicrotask: '',
    'performance.now': '',
    'Array.prototype.at': '',
    'String.prototype.normalize': '',
    'String.prototype.replaceAll': '',
};

/** @param {unknown} Socket The option `WebSocket`. */
export function checkPlatform(Socket) {
    if (!Socket && !globalThis.WebSocket) {
        throw new ChatError(
            'invalid',
            'Pass the option WebSocket, for example from the package ws.',
        );
    }
    /** @param {string} path */
    const find = (path) =>
        path.split('.').reduce((object, name) => object?.[name], /** @type {any} */ (globalThis));
    const missing = Object.entries(NEEDS).filter(([path]) => typeof find(path) !== 'function');
    if (missing.length === 0) return;
    const advice = new Set(missing.map(([, text]) => text).filter(Boolean));
    throw new ChatError(
        'unsupported',
        [`This platform lacks ${missing.map(([path]) => path).join(', ')}.`, ...advice].join(' '),
    );
}

/** A random UUID (RFC 9562 §5.4). */
export function randomId() {
    const bytes = crypto.getRandomValues(new Uint8Array(16));
    bytes[6] = (bytes[6] & 0x0f) | 0x40;
    bytes[8] = (bytes[8] & 0x3f) | 0x80;
    const digits = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
    return digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

/** One character for each byte, as `btoa` needs it. @param {Uint8Array} bytes */
export function binary(bytes) {
    let text = '';
    // A call takes only so many arguments.
    for (let at = 0; at < bytes.length; at += 8192)
        text += String.fromCharCode(...bytes.subarray(at, at + 8192));
    return text;
}

/** @param {string} text One character for each byte. */
export function fromBinary(text) {
    // `Uint8Array.from` takes many times as long.
    const bytes = new Uint8Array(text.length);
    for (let index = 0; index < text.length; index++) bytes[index] = text.charCodeAt(index);
    return bytes;
}

/** @param {string} text */
export function utf8(text) {
    if (typeof TextEncoder === 'function') return new TextEncoder().encode(text);
    // `encodeURIComponent` throws for half of a surrogate pair.
    const whole = text.replace(/[\uD800-\uDBFF][\uDC00-\uDFFF]|[\uD800-\uDFFF]/g, (found) =>
        found[1] ? found : '\uFFFD',
    );
    return fromBinary(unescape(encodeURIComponent(whole)));
}

/** @param {Uint8Array} bytes */
export function fromUtf8(bytes) {
    return typeof TextDecoder === 'function'
        ? new TextDecoder().decode(bytes)
        : decodeURIComponent(escape(binary(bytes)));
}
