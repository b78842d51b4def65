// Calls picomemo, which has the key exchange and the ratchet. web/bundle/picomemo/exports.c is the other side. Each call gets its
// state as bytes and returns the new one, so the module keeps nothing that matters between calls.

import { cbc, equalBytes } from '../vendor/ciphers.js';
import { hkdf, hmac, sha256 } from '../vendor/hashes.js';
import { PICOMEMO } from '../vendor/picomemo/picomemo.js';
import { concat, fromBase64, toBase64 } from './bytes.js';
import { KEY_TYPE, readFields, writePaddedFields } from './protobuf.js';

/**
 * @typedef {{id: number, key: Uint8Array}} PreKey
 * @typedef {{identity: Uint8Array, signedPreKey: PreKey, signature: Uint8Array, preKeys: PreKey[]}} Bundle
 *
 * @typedef {object} SkippedKeys The keys of messages that later ones have overtaken. A name starts with the ratchet key.
 * @property {(ratchetKey: string) => boolean} hasChain
 * @property {(name: string) => string | undefined} take
 * @property {(name: string, key: string, count: number) => boolean} keep `count` more are coming. It returns false to refuse.
 */

const ERRORS = { crypto: -2, keyGone: -6, refused: -8 };
const NOT_FOUND = 1;
/** The offsets in `struct omemoMessageKey`, which starts with the counter. */
const SKIPPED = { ratchetKey: 4, key: 36 };
/** The repeated field of a serialised store. */
const PRE_KEY_FIELD = 13;
const NO_PADDING = { disablePadding: true };

/** @param {unknown} key */
const withType = (key) => concat(Uint8Array.of(KEY_TYPE), /** @type {Uint8Array} */ (key));

/** The public keys in what `omemoSerializeStore` has written. @param {string} store @returns {Bundle} */
export function bundleOf(store) {
    const fields = readFields(fromBase64(store)) ?? [];
    const own = new Map(fields);
    const preKeys = fields.flatMap(([number, value]) =>
        number === PRE_KEY_FIELD ? new Map(readFields(/** @type {Uint8Array} */ (value))) : [],
    );
    return {
        identity: withType(own.get(3)),
        signedPreKey: { id: Number(own.get(4)), key: withType(own.get(6)) },
        signature: /** @type {Uint8Array} */ (own.get(7)),
        preKeys: preKeys.map((preKey) => ({
            id: Number(preKey.get(1)),
            key: withType(preKey.get(3)),
        })),
    };
}

/**
 * picomemo 1.2.0 refuses a repeated field whose length varies. It therefore cannot load its own store once the prekeys' ids are
 * on both sides of 128, unless they are padded.
 * @param {string} store
 */
function padPreKeys(store) {
    /** @param {number | Uint8Array} preKey */
    const pad = (preKey) => writePaddedFields(readFields(/** @type {Uint8Array} */ (preKey)) ?? []);
    const fields = readFields(fromBase64(store)) ?? [];
    return writePaddedFields(
        fields.map(([number, value]) => [number, number === PRE_KEY_FIELD ? pad(value) : value]),
    );
}

/** Stores, sessions and key pairs are Base64. */
export class Picomemo {
    /** @type {Record<string, (...numbers: number[]) => number>} */
    #exports = {};
    #memory = new Uint8Array();
    #buffer = 0;
    /** @type {SkippedKeys | undefined} */
    #skipped;
    /** Padding takes longer than a decryption, and the store seldom changes. */
    #padded = { store: '', bytes: new Uint8Array() };

    static async load() {
        const picomemo = new Picomemo();
        const { instance } = await WebAssembly.instantiate(fromBase64(PICOMEMO), {
            env: picomemo.#imports(),
        });
        const exports = /** @type {any} */ (instance.exports);
        picomemo.#exports = exports;
        // The module allocates nothing, so its memory never moves.
        picomemo.#memory = new Uint8Array(exports.memory.buffer);
        picomemo.#buffer = exports.start();
        return picomemo;
    }

    get isLoaded() {
        return this.#memory.length > 0;
    }

    createStore() {
        this.#call('createStore');
        return this.#save('saveStore');
    }

    /** @param {string} store */
    rotateSignedPreKey(store) {
        this.#loadStore(store);
        this.#call('rotateSignedPreKey');
        return this.#save('saveStore');
    }

    /** Nothing if the store does not have it. @param {string} store @param {number} id */
    replacePreKey(store, id) {
        this.#loadStore(store);
        const pair = this.#save('takePreKey', id);
        return pair ? { pair, store: this.#save('saveStore') } : undefined;
    }

    /** Nothing if the bundle is forged or has weak keys. @param {string} store @param {Bundle} bundle @param {PreKey} preKey */
    initiate(store, { signature, signedPreKey, identity }, preKey) {
        this.#loadStore(store);
        this.#write(concat(signature, signedPreKey.key, identity, preKey.key));
        return this.#exports.initiate(signedPreKey.id, preKey.id) < 0
            ? undefined
            : this.#save('saveSession');
    }

    /** @param {string} session @param {Uint8Array} key */
    encrypt(session, key) {
        this.#loadSession(session);
        const result = this.#read(this.#call('encryptKey', this.#write(key)));
        return {
            isExchange: Boolean(result[0]),
            bytes: result.subarray(1),
            session: this.#save('saveSession'),
        };
    }

    /**
     * @param {{store: string, preKey?: {id: number, pair: string}, session: string}} state An empty session is a new one.
     * @param {import('./protobuf.js').KeyMessage} message
     * @param {SkippedKeys} skipped
     * @returns {{key: Uint8Array, session: string} | 'duplicate' | 'too-far' | 'broken'}
     */
    decrypt({ store, preKey, session }, message, skipped) {
        this.#loadStore(store);
        if (preKey) {
            this.#write(fromBase64(preKey.pair));
            this.#call('lendPreKey', preKey.id);
        }
        this.#loadSession(session);

        this.#skipped = skipped;
        // In libsignal's messages, this counter is that of the previous chain's last message. picomemo stops one before it.
        this.#write(message.ratchetKey);
        const isKnownChain = skipped.hasChain(toBase64(message.ratchetKey));
        let result = isKnownChain ? 0 : this.#exports.finishChain(message.previousCounter + 1);
        if (result >= 0)
            result = this.#exports.decryptKey(
                this.#write(message.bytes),
                Number(Boolean(message.exchange)),
            );
        this.#skipped = undefined;

        if (result >= 0) return { key: this.#read(result), session: this.#save('saveSession') };
        if (result === ERRORS.keyGone) return 'duplicate';
        return result === ERRORS.refused ? 'too-far' : 'broken';
    }

    /** @param {string} name @param {number[]} numbers */
    #call(name, ...numbers) {
        const result = this.#exports[name](...numbers);
        if (result < 0) throw new Error(`picomemo's ${name} has failed with error ${result}.`);
        return result;
    }

    /** @param {Uint8Array} bytes */
    #write(bytes) {
        this.#memory.set(bytes, this.#buffer);
        return bytes.length;
    }

    /** @param {number} length */
    #read(length) {
        return this.#memory.slice(this.#buffer, this.#buffer + length);
    }

    /** @param {string} store */
    #loadStore(store) {
        if (store !== this.#padded.store) this.#padded = { store, bytes: padPreKeys(store) };
        this.#call('loadStore', this.#write(this.#padded.bytes));
    }

    /** @param {string} session */
    #loadSession(session) {
        this.#call('loadSession', this.#write(fromBase64(session)));
    }

    /** @param {string} name @param {number[]} numbers */
    #save(name, ...numbers) {
        return toBase64(this.#read(this.#call(name, ...numbers)));
    }

    /** The functions of picomemo's driver.h, and its callbacks. @returns {Record<string, (...numbers: number[]) => number>} */
    #imports() {
        /** @param {number} pointer @param {number} length */
        const at = (pointer, length) => this.#memory.slice(pointer, pointer + length);
        /** @param {number} pointer @param {Uint8Array} bytes */
        const put = (pointer, bytes) => {
            this.#memory.set(bytes, pointer);
            return 0;
        };
        /** @param {number} pointer */
        const nameAt = (pointer) =>
            `${toBase64(at(pointer + SKIPPED.ratchetKey, 32))} ${new Uint32Array(at(pointer, 4).buffer)}`;
        return {
            omemoDriverHmac(key, input, length, output) {
                // Until it has received a message, a session's receiving chain key is all zeros. picomemo 1.2.0 uses that key if
                // a message repeats the session's initial ratchet key, so anybody could forge a first message of any identity.
                if (equalBytes(at(key, 32), new Uint8Array(32))) return ERRORS.crypto;
                return put(output, hmac(sha256, at(key, 32), at(input, length)));
            },
            omemoDriverHkdf: (salt, saltLength, key, keyLength, info, infoLength, output, length) =>
                put(
                    output,
                    hkdf(
                        sha256,
                        at(key, keyLength),
                        at(salt, saltLength),
                        at(info, infoLength),
                        length,
                    ),
                ),
            omemoDriverAesEncrypt: (key, length, iv, input, output) =>
                put(output, cbc(at(key, 32), at(iv, 16), NO_PADDING).encrypt(at(input, length))),
            omemoDriverAesDecrypt: (key, length, iv, input, output) =>
                put(output, cbc(at(key, 32), at(iv, 16), NO_PADDING).decrypt(at(input, length))),
            omemoDriverCompare: (one, other, length) =>
                equalBytes(at(one, length), at(other, length)) ? 0 : 1,
            host_random: (output, length) =>
                put(output, crypto.getRandomValues(new Uint8Array(length))),
            host_load_key: (_, pointer) => {
                const key = this.#skipped?.take(nameAt(pointer));
                return key ? put(pointer + SKIPPED.key, fromBase64(key)) : NOT_FOUND;
            },
            host_store_key: (_, pointer, count) => {
                const key = toBase64(at(pointer + SKIPPED.key, 32));
                return this.#skipped?.keep(nameAt(pointer), key, Number(count))
                    ? 0
                    : ERRORS.refused;
            },
        };
    }
}
