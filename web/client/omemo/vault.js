// What OMEMO keeps in the store. A store changes only one value at a time, so callers order their writes such that a crash
// between any two loses nothing. The lock keeps two tabs from continuing a session from the same state.

import { utf8 } from '../src/platform.js';
import { serial } from '../src/tasks.js';
import { sha256 } from '../vendor/hashes.js';

/** @import { DeviceNotice, EncryptedConversation } from '../omemo.js' */
/** @import { Session } from '../src/session.js' */
/** @import { AccountStorage } from '../src/storage.js' */
/** @import { Person } from './trust.js' */

/**
 * @typedef {object} OwnKeys
 * @property {string} login The id of the device's login. Keys of an earlier one are deleted.
 * @property {number} id
 * @property {string} store picomemo's: the identity, and the published prekeys.
 * @property {{id: number, pair: string, time: number}[]} usedPreKeys Another sender may have chosen the same one.
 * @property {number} createdAt
 * @property {number} rotatedAt
 * @property {boolean} [isWithdrawn] No tab may publish them again.
 *
 * @typedef {object} MessageKey A ratchet yields it only once, and the archive has only the ciphertext.
 * @property {string} key
 * @property {string} [identity] The sender's, unless that is this device.
 *
 * @typedef {EncryptedConversation & {offAt?: number}} StoredConversation
 */

const MESSAGE_KEYS_PER_PART = 4000;

/**
 * A map in a fixed number of values, because a store cannot list its keys for a logout.
 * @template T
 */
class Table {
    #storage;
    #name;
    #parts;
    #entriesMax;

    /** @param {AccountStorage} storage @param {string} name @param {number} parts */
    constructor(storage, name, parts, entriesMax = Infinity) {
        this.#storage = storage;
        this.#name = name;
        this.#parts = parts;
        this.#entriesMax = entriesMax;
    }

    /** @param {string} key */
    async get(key) {
        return (await this.#partOf(key).load()).find(([one]) => one === key)?.[1];
    }

    /** @param {string} key @param {T} value */
    set(key, value) {
        /** @type {[string, T]} */
        const entry = [key, value];
        return this.#partOf(key).update((entries) =>
            [...entries.filter(([one]) => one !== key), entry].slice(-this.#entriesMax),
        );
    }

    async clear() {
        const parts = Array.from({ length: this.#parts }, (_, number) => this.#part(number));
        await Promise.all(
            parts.map(async (part) => (await part.load()).length > 0 && part.clear()),
        );
    }

    /** @param {string} key */
    #partOf(key) {
        return this.#part(sha256(utf8(key))[0] % this.#parts);
    }

    /** @param {number} number */
    #part(number) {
        return this.#storage.value(`${this.#name}/${number}`, /** @type {[string, T][]} */ ([]));
    }
}

/** @typedef {Awaited<ReturnType<typeof openVault>>} Vault */

/** @param {Session} session @param {import('../src/cipher.js').Tools} tools */
export async function openVault(session, { ChatError }) {
    const { storage } = session;
    const [keys, conversations, notices] = await Promise.all([
        storage.add('omemo/keys', /** @type {OwnKeys | null} */ (null)),
        storage.add('omemo/conversations', /** @type {StoredConversation[]} */ ([])),
        storage.add('omemo/notices', /** @type {DeviceNotice[]} */ ([])),
    ]);
    /** By archive, the time up to which its messages have been decrypted. */
    const positions = storage.value('omemo/positions', /** @type {[string, number][]} */ ([]));
    /** @type {Table<Person>} */
    const people = new Table(storage, 'omemo/people', 64);
    /** @type {Table<MessageKey>} */
    const messageKeys = new Table(storage, 'omemo/messages', 256, MESSAGE_KEYS_PER_PART);

    const inTurn = serial();
    /** @template T @param {() => Promise<T>} work */
    const exclusively = (work) => inTurn(() => storage.lock('omemo', work));
    session.savers.push(() => inTurn(async () => {}));

    async function clearSessions() {
        await Promise.all([people.clear(), messageKeys.clear(), positions.clear()]);
    }

    return {
        keys,
        conversations,
        notices,
        positions,
        people,
        messageKeys,
        /**
         * Each change of the keys, the people and the message keys happens in here. `work` must not wait for the network.
         * @template T
         * @param {(keys: OwnKeys) => Promise<T>} work
         */
        locked: (work) =>
            exclusively(async () => {
                session.assertRunning();
                const own = await keys.load();
                if (!own)
                    throw new ChatError('closed', 'The keys of this device have been deleted.');
                return work(own);
            }),
        /** Returns the keys, which can be those that another tab has created meanwhile. @param {() => OwnKeys} generate */
        create: (generate) =>
            exclusively(async () => {
                session.assertRunning();
                const existing = await keys.load();
                if (existing) return existing;
                // A crash can have interrupted `clear`.
                await clearSessions();
                const created = generate();
                await keys.update(() => created);
                return created;
            }),
        clear: () =>
            exclusively(async () => {
                await keys.clear();
                await Promise.all([clearSessions(), conversations.clear(), notices.clear()]);
            }),
    };
}
