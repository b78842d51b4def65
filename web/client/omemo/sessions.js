// The sessions with one device. There are several, because both sides can start one at the same time, and a repair starts another
// while messages of the old one are on their way. The one with the newest incoming message is used for sending.

import { randomBelow, toBase64 } from './bytes.js';

/** @import { Bundle, Picomemo } from './picomemo.js' */
/** @import { KeyMessage } from './protobuf.js' */
/** @import { KnownDevice } from './trust.js' */
/** @import { OwnKeys } from './vault.js' */

/**
 * @typedef {object} RatchetSession
 * @property {string} identity The other device's identity key.
 * @property {string} state
 * @property {string} [baseKey] It recognises the key exchange with which the other device has started the session.
 * @property {boolean} [hasSharedPreKey] An earlier session has used its prekey, so it is only for receiving (XEP-0384 0.3 §7).
 * @property {number} [brokenAt] The time of a message that it could not decrypt, and whose repair waits.
 * @property {number} [startedAt] Version 0.5 does not store it.
 * @property {number} time Of its newest incoming message, or else of its start.
 * @property {number} [unanswered] The incoming messages since the last outgoing one. It is missing before the first.
 * @property {[string, string][]} skipped The oldest first.
 * @property {[string, string][]} spare The key after the end of each recent chain, which only libsignal's messages need.
 *
 * @typedef {{key: Uint8Array, session: RatchetSession, sessions: RatchetSession[]}} Decrypted
 */

/** For one person, and for one message. */
export const SKIPPED_MAX = 2000;
const SESSIONS_MAX = 10;
const SPARE_MAX = 5;
/** The first message of a session that was never answered may be lost, and the recipient deletes old prekeys. */
const UNCONFIRMED_MS = 7 * 86_400_000;

/**
 * Nothing if the bundle is invalid.
 * @param {Picomemo} picomemo
 * @param {OwnKeys} keys
 * @param {Bundle} bundle
 * @param {number} time
 * @returns {RatchetSession | undefined}
 */
export function startSession(picomemo, { store }, bundle, time) {
    const state = picomemo.initiate(
        store,
        bundle,
        bundle.preKeys[randomBelow(bundle.preKeys.length)],
    );
    return state
        ? {
              identity: toBase64(bundle.identity),
              state,
              startedAt: time,
              time,
              skipped: [],
              spare: [],
          }
        : undefined;
}

/** @param {RatchetSession[]} others @param {RatchetSession} session */
function withSession(others, session) {
    return [session, ...others.slice(0, SESSIONS_MAX - 1)].sort(
        (one, other) => other.time - one.time,
    );
}

/** Makes it the one for sending. @param {KnownDevice} device @param {RatchetSession} session */
export function addSession(device, session) {
    device.sessions = withSession(device.sessions, {
        ...session,
        time: Math.max(session.time, device.sessions[0]?.time ?? 0),
    });
}

/** Nothing if a new one should start. @param {OwnKeys} keys @param {KnownDevice} device @param {number} now */
export function sendingSession({ restoredAt = 0 }, { identity, sessions }, now) {
    const session = sessions.find((one) => one.identity === identity);
    if (!session || session.hasSharedPreKey || (session.startedAt ?? 0) < restoredAt)
        return undefined;
    if (Number(session.brokenAt) >= session.time) return undefined;
    return session.unanswered !== undefined || now - session.time < UNCONFIRMED_MS
        ? session
        : undefined;
}

/**
 * Advances the device's session. Without a usable one, `started` becomes that.
 * @param {Picomemo} picomemo
 * @param {OwnKeys} keys
 * @param {KnownDevice} device
 * @param {Uint8Array} key
 * @param {{started?: RatchetSession, now: number}} options
 */
export function encryptFor(picomemo, keys, device, key, { started, now }) {
    if (started && !sendingSession(keys, device, now)) addSession(device, started);
    const current = /** @type {RatchetSession} */ (
        device.sessions.find(({ identity }) => identity === device.identity)
    );
    return { device: device.id, ...encryptKey(picomemo, current, key) };
}

/** Advances the session. @param {Picomemo} picomemo @param {RatchetSession} session @param {Uint8Array} key */
export function encryptKey(picomemo, session, key) {
    const { session: state, ...message } = picomemo.encrypt(session.state, key);
    session.state = state;
    session.unanswered &&= 0;
    return message;
}

/**
 * Changes none of its arguments. The caller checks the identity of the session that has decrypted the message.
 * @param {Picomemo} picomemo
 * @param {OwnKeys} keys
 * @param {RatchetSession[]} sessions
 * @param {KeyMessage} message
 * @param {{time: number, skipsMax: number}} options
 * @returns {Decrypted | 'duplicate' | 'too-far' | 'broken'}
 */
export function decryptKey(
    picomemo,
    { store, usedPreKeys },
    sessions,
    message,
    { time, skipsMax },
) {
    const preKey = usedPreKeys.find(({ id }) => id === message.exchange?.preKeyId);
    /** @type {'too-far' | 'broken'} */
    let failure = 'broken';
    for (const before of candidates(sessions, message)) {
        const skipped = new SkippedKeys(before, skipsMax);
        const result = picomemo.decrypt({ store, preKey, session: before.state }, message, skipped);
        if (result === 'duplicate') return result;
        if (result === 'too-far') failure = result;
        if (typeof result === 'string') continue;

        const session = {
            ...before,
            ...(preKey && !before.state && { hasSharedPreKey: true }),
            ...(!before.state && { startedAt: time }),
            ...skipped.remaining(message),
            state: result.session,
            time: Math.max(before.time, time),
            unanswered: (before.unanswered ?? 0) + 1,
        };
        const others = sessions.filter((one) => one !== before);
        return { key: result.key, session, sessions: withSession(others, session) };
    }
    return failure;
}

/**
 * picomemo takes a new key exchange only with an empty session.
 * @param {RatchetSession[]} sessions
 * @param {KeyMessage} message
 */
function candidates(sessions, { exchange }) {
    if (!exchange) return sessions;
    const identity = toBase64(exchange.identity);
    const baseKey = toBase64(exchange.baseKey);
    const known = sessions.find(
        (session) => session.baseKey === baseKey && session.identity === identity,
    );
    return [known ?? { identity, baseKey, state: '', time: 0, skipped: [], spare: [] }];
}

/** A copy of a session's skipped keys, which is discarded if the message turns out to be forged. */
class SkippedKeys {
    #skipped;
    #spare;
    #limit;
    /** @type {string[]} */
    #added = [];

    /** @param {RatchetSession} session @param {number} limit */
    constructor({ skipped, spare }, limit) {
        this.#skipped = new Map(skipped);
        this.#spare = new Map(spare);
        this.#limit = limit;
    }

    /** @param {string} ratchetKey */
    hasChain(ratchetKey) {
        return [...this.#skipped.keys(), ...this.#spare.keys()].some((name) =>
            name.startsWith(ratchetKey),
        );
    }

    /** @param {string} name */
    take(name) {
        const key = this.#skipped.get(name) ?? this.#spare.get(name);
        this.#skipped.delete(name);
        this.#spare.delete(name);
        return key;
    }

    /** @param {string} name @param {string} key @param {number} count */
    keep(name, key, count) {
        // After a ratchet step, picomemo 1.2.0 counts down from zero.
        if (this.#added.length + Math.max(count, 1) > this.#limit) return false;
        this.#added.push(name);
        this.#skipped.set(name, key);
        return true;
    }

    /** @param {KeyMessage} message */
    remaining({ ratchetKey }) {
        const chain = toBase64(ratchetKey);
        const last = this.#added.filter((name) => !name.startsWith(chain)).at(-1);
        const key = last && this.take(last);
        if (key) this.#spare.set(last, key);
        return { skipped: [...this.#skipped], spare: [...this.#spare].slice(-SPARE_MAX) };
    }
}
