// What OMEMO keeps in the store. A store changes only one value at a time, so callers order their writes such that a crash
// between any two loses nothing. The lock keeps two tabs from continuing a session from the same state.

import { Signal } from '../src/live.js';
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
 * @property {{id: number, pair: string, time: number, claims?: import('./exchanges.js').Claim[]}[]} usedPreKeys
 *     Another sender may have chosen the same one.
 * @property {number} createdAt
 * @property {number} rotatedAt
 * @property {number} [restoredAt] When the store turned out to be a backup. Its sessions have been used beyond their state.
 * @property {boolean} [isWithdrawn] No tab may publish them again.
 *
 * @typedef {object} MessageKey A ratchet yields it only once, and the archive has only the ciphertext.
 * @property {string} key
 * @property {string} [identity] The sender's, unless that is this device.
 * @property {boolean} [isUntrusted] The device from which it was imported did not trust that identity.
 * @property {boolean} [isImported] This device's own ratchet has not seen the message.
 *
 * @typedef {object} Choice
 * @property {number} [offAt] When the user last turned encryption off or on, on this device.
 * @property {boolean} [isShared] The mark on the server reflects that choice.
 * @property {number} [markedAt] The time in the last mark that this device has followed.
 *
 * @typedef {EncryptedConversation & Choice & {isIntroduced?: boolean, hasWritten?: boolean}} StoredConversation
 */

const MESSAGE_KEYS_PER_PART = 4000;
const BACKUP_QUEUE_MAX = 1000;

/** It also removes a damaged value. @param {import('../src/storage.js').Stored<any>} value */
async function erase(value) {
    const stored = await value.load().catch(() => true);
    if (stored && stored.length !== 0) await value.erase();
}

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

    /** @param {string[]} [keys] Without them, all. */
    async entries(keys) {
        const numbers = keys && [...new Set(keys.map((key) => this.#numberOf(key)))];
        const parts = numbers?.map((number) => this.#part(number)) ?? this.#allParts();
        const all = (await Promise.all(parts.map((part) => part.load()))).flat();
        const wanted = new Set(keys);
        return keys ? all.filter(([key]) => wanted.has(key)) : all;
    }

    /** Returns how many it has added. They count as older than the others, and replace none. @param {[string, T][]} entries */
    async addMissing(entries) {
        /** @type {[string, T][][]} */
        const byPart = this.#allParts().map(() => []);
        for (const entry of entries) byPart[this.#numberOf(entry[0])].push(entry);

        let count = 0;
        for (const [number, offered] of byPart.entries()) {
            if (offered.length === 0) continue;
            await this.#part(number).update((stored) => {
                const known = new Set(stored.map(([key]) => key));
                const merged = [...offered.filter(([key]) => !known.has(key)), ...stored].slice(
                    -this.#entriesMax,
                );
                count += merged.length - stored.length;
                return merged;
            });
        }
        return count;
    }

    async clear() {
        await Promise.all(this.#allParts().map(erase));
    }

    #allParts() {
        return Array.from({ length: this.#parts }, (_, number) => this.#part(number));
    }

    /** @param {string} key */
    #numberOf(key) {
        return sha256(utf8(key))[0] % this.#parts;
    }

    /** @param {string} key */
    #partOf(key) {
        return this.#part(this.#numberOf(key));
    }

    /** @param {number} number */
    #part(number) {
        return this.#storage.value(`${this.#name}/${number}`, /** @type {[string, T][]} */ ([]));
    }
}

/** @typedef {Awaited<ReturnType<typeof openVault>>} Vault */

/**
 * @param {Session} session
 * @param {import('../src/cipher.js').Tools} tools
 * @param {(error: unknown) => void} onFailure Gets the error of a value that cannot be read.
 */
export async function openVault(session, { ChatError }, onFailure) {
    const { storage } = session;
    /** @template T @param {string} name @param {T} empty @param {{isReplaceable: boolean}} options */
    async function follow(name, empty, { isReplaceable }) {
        const value = storage.value(name, empty);
        try {
            if (isReplaceable)
                await value
                    .load()
                    .catch((error) => (error instanceof SyntaxError ? value.erase() : undefined));
            return await storage.add(name, empty);
        } catch (error) {
            onFailure(error);
            return value;
        }
    }
    const [keys, conversations, notices, revision, choices, backup, waiting] = await Promise.all([
        follow('omemo/keys', /** @type {OwnKeys | null} */ (null), { isReplaceable: false }),
        follow('omemo/conversations', /** @type {StoredConversation[]} */ ([]), {
            isReplaceable: true,
        }),
        follow('omemo/notices', /** @type {DeviceNotice[]} */ ([]), { isReplaceable: true }),
        // It changes when messages that were read before would now read differently.
        follow('omemo/revision', 0, { isReplaceable: true }),
        // It changes with each of the user's choices about a device.
        follow('omemo/choices', 0, { isReplaceable: true }),
        follow('omemo/backup', /** @type {import('./backup.js').StoredBackup | null} */ (null), {
            isReplaceable: true,
        }),
        // The empty messages for people whom the user has not accepted.
        follow('omemo/waiting', /** @type {import('./empty-messages.js').Request[]} */ ([]), {
            isReplaceable: true,
        }),
    ]);
    /** The histories that other devices have sent. One without a link is finished. */
    const transfers = storage.value(
        'omemo/transfers',
        /** @type {import('./history.js').Transfer[]} */ ([]),
    );
    /** By archive, the time up to which its messages have been decrypted. */
    const positions = storage.value(
        'omemo/positions',
        /** @type {import('./catch-up.js').Position[]} */ ([]),
    );
    /** The names of the keys that the backup may lack. A new number of `comparisons` means that it may lack any. */
    const backupQueue = storage.value('omemo/backup-queue', {
        names: /** @type {string[]} */ ([]),
        comparisons: 0,
    });
    const backupPlace = storage.value(
        'omemo/backup-place',
        /** @type {import('./backup-sync.js').Place | null} */ (null),
    );
    // If one is damaged, a comparison in full replaces both.
    await Promise.all([backupQueue.load(), backupPlace.load()])
        .catch((error) =>
            error instanceof SyntaxError
                ? backupPlace.erase().then(() => backupQueue.erase())
                : undefined,
        )
        .catch(onFailure);
    /** @type {Signal<void>} */
    const queued = new Signal();
    /** @type {Table<Person>} */
    const people = new Table(storage, 'omemo/people', 64);
    /** @type {Table<MessageKey>} */
    const messageKeys = new Table(storage, 'omemo/messages', 256, MESSAGE_KEYS_PER_PART);

    const deleted = () => new ChatError('closed', 'The keys of this device have been deleted.');
    const inTurn = serial();
    /** @template T @param {() => Promise<T>} work */
    const exclusively = (work) => inTurn(() => storage.lock('omemo', work));
    session.savers.push(() => inTurn(async () => {}));

    let hasHadKeys = Boolean(keys.get());
    keys.subscribe((own) => (hasHadKeys ||= Boolean(own)));

    async function clearSessions() {
        await Promise.all([people.clear(), erase(positions), erase(waiting)]);
    }

    async function clearBackup() {
        await erase(backup);
        await Promise.all([backupQueue.erase(), erase(backupPlace)]);
    }

    /** Needs the lock, and comes before the keys are stored. @param {string} [name] Without it, any key can be new. */
    async function queueForBackup(name) {
        // A backup that is opened later is compared in full.
        if (!backup.get()?.key && !(await backup.load().catch(() => null))?.key) return;
        if (name && (await messageKeys.get(name))) return;
        await backupQueue.update(({ names, comparisons }) =>
            name && names.length < BACKUP_QUEUE_MAX
                ? { names: [...names, name], comparisons }
                : { names, comparisons: comparisons + 1 },
        );
        queued.emit();
    }

    return {
        keys,
        conversations,
        notices,
        positions,
        revision,
        choices,
        transfers,
        waiting,
        people,
        messageKeys,
        backup,
        backupQueue,
        backupPlace,
        queued,
        queueForBackup,
        /** Needs the lock. Returns how many were new. @param {[string, MessageKey][]} entries */
        importMessageKeys: (entries) =>
            messageKeys.addMissing(
                entries.map(([name, found]) => [name, { ...found, isImported: true }]),
            ),
        /**
         * Each change of the keys, the people and the message keys happens in here. `work` must not wait for the network.
         * @template T
         * @param {(keys: OwnKeys) => Promise<T>} work
         */
        locked: (work) =>
            exclusively(async () => {
                session.assertRunning();
                const own = await keys.load();
                if (!own) throw deleted();
                return work(own);
            }),
        /** For a write that needs no keys, but must not follow another tab's logout. @param {() => Promise<void>} work */
        unlessCleared: (work) =>
            exclusively(async () => {
                session.assertRunning();
                if (hasHadKeys && (await keys.load().catch(() => true)) === null) throw deleted();
                await work();
            }),
        /** Returns the keys, which can be those that another tab has created meanwhile. @param {() => OwnKeys} generate */
        create: (generate) =>
            exclusively(async () => {
                session.assertRunning();
                const existing = await keys.load();
                if (existing) return existing;
                // A crash can have interrupted `clear`, and the logout of version 0.6 leaves the backup's key.
                await Promise.all([clearSessions(), clearBackup()]);
                const created = generate();
                await keys.update(() => created);
                return created;
            }),
        clear: () =>
            exclusively(async () => {
                // These come first, because new keys keep the message keys that they find.
                await Promise.all([messageKeys.clear(), erase(transfers), clearBackup()]);
                await erase(keys);
                hasHadKeys = false;
                await Promise.all([
                    clearSessions(),
                    ...[conversations, notices, revision, choices].map(erase),
                ]);
            }),
    };
}
