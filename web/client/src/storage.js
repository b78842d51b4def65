// What a device stores for one account. Other tabs can change it at any time, so every change is one atomic update.

import { logUnexpected } from './errors.js';
import { Value } from './live.js';
import { fromUtf8, randomId, utf8 } from './platform.js';
import { serial } from './tasks.js';

/** @import { Options, Store } from '../api.js' */
/** @import { MessageRecord } from './messages/record.js' */
/** @import { Entry } from './outbox/outbox.js' */

/**
 * @typedef {object} Device
 * @property {string} id Only the server learns this.
 * @property {string} tag It is public.
 * @property {string[]} tokens
 * @property {import('./protocol/discovery.js').Services} [services]
 * @property {number} [clockOffsetMs] How far the server's clock is ahead.
 * @property {string} [pushEndpoint] That of the browser's subscription, which an offline logout must end.
 * @property {boolean} [waits] Whether its sessions stay in remote groups. See groups/waiting.js.
 *
 * @typedef {{conversation: string, text: string, mentions?: readonly import('../api.js').Mention[]}} Draft
 * @typedef {{group: string, name?: string, from: string, reason?: string, password?: string, isMember?: boolean,
 *   isDirect?: boolean}} Invitation
 */

/**
 * @typedef {object} ListPart
 * @property {[string, import('./list/inbox.js').Entry][]} entries
 * @property {import('../api.js').ConversationSummary[]} [others]
 */

export const LIST_PARTS = 16;

/**
 * A JSON value in the store, with a copy in memory.
 * @template T
 * @extends {Value<T>}
 */
export class Stored extends Value {
    #store;
    #empty;
    #inTurn = serial();

    /** @param {Store} store @param {string} key @param {T} empty */
    constructor(store, key, empty) {
        super(empty);
        this.key = key;
        this.#store = store;
        this.#empty = empty;
    }

    async load() {
        await this.#inTurn(async () => this.set(this.#decode(await this.#store.get(this.key))));
        return this.get();
    }

    /** @param {(value: T) => T} change */
    update(change) {
        return this.#inTurn(async () => {
            let value = this.#empty;
            await this.#store.update(this.key, (bytes) => {
                value = change(this.#decode(bytes));
                const json = JSON.stringify(value);
                return json === JSON.stringify(this.#empty) ? undefined : utf8(json);
            });
            this.set(value);
        });
    }

    clear() {
        return this.update(() => this.#empty);
    }

    /** Unlike `update`, this does not read the old value, which may be large or damaged. @param {T} value */
    replace(value) {
        const bytes = value === this.#empty ? undefined : utf8(JSON.stringify(value));
        return this.#inTurn(() => this.#store.update(this.key, () => bytes));
    }

    /** Like `clear`, for a value that may be damaged. */
    async erase() {
        await this.replace(this.#empty);
        this.set(this.#empty);
    }

    /** @param {any} stored @returns {T} */
    fromStore(stored) {
        return stored;
    }

    /** @param {Uint8Array | undefined} bytes @returns {T} */
    #decode(bytes) {
        return bytes ? this.fromStore(JSON.parse(fromUtf8(bytes))) : this.#empty;
    }
}

/**
 * Versions 0.5 and 0.6 stored each encrypted entry inside a failed one, as `hidden`.
 * @extends {Stored<Entry[]>}
 */
class StoredOutbox extends Stored {
    /** @override @param {(Entry & {hidden?: Entry})[]} entries */
    fromStore(entries) {
        return entries.map((entry) => entry.hidden ?? entry);
    }
}

export class AccountStorage {
    tab = 1;
    #store;
    #account;
    /** @type {Stored<any>[]} */
    #values;
    /** @type {{close(): void} | undefined} */
    #share;

    /** @param {Store} store @param {string} account */
    constructor(store, account) {
        this.#store = store;
        this.#account = account;
        this.device = new Stored(store, `${account}/device`, /** @type {Device | null} */ (null));
        this.outbox = new StoredOutbox(store, `${account}/outbox`, []);
        this.drafts = new Stored(store, `${account}/drafts`, /** @type {Draft[]} */ ([]));
        this.invitations = new Stored(
            store,
            `${account}/invitations`,
            /** @type {Invitation[]} */ ([]),
        );
        this.refusals = new Stored(
            store,
            `${account}/refusals`,
            /** @type {MessageRecord[]} */ ([]),
        );
        this.marks = new Stored(
            store,
            `${account}/marks`,
            /** @type {import('./messages/markers.js').Mark[]} */ ([]),
        );
        this.flags = new Stored(
            store,
            `${account}/flags`,
            /** @type {import('./list/pending.js').FlagChange[]} */ ([]),
        );
        /** The files whose deletion must be requested again. */
        this.deletions = new Stored(
            store,
            `${account}/deletions`,
            /** @type {import('./outbox/deletions.js').Deletion[]} */ ([]),
        );
        this.#values = [
            this.device,
            this.outbox,
            this.drafts,
            this.invitations,
            this.refusals,
            this.marks,
            this.flags,
            this.deletions,
        ];
        /** Each tab follows the server's list by itself, so these are read only once. */
        this.list = Array.from(
            { length: LIST_PARTS },
            (_, number) =>
                new Stored(
                    store,
                    `${account}/list/${number}`,
                    /** @type {ListPart | null} */ (null),
                ),
        );
    }

    /** @param {Options['token']} token */
    async open(token) {
        const share = await this.#store.share?.(this.#account, (key) => {
            this.#values
                .find((value) => value.key === key)
                ?.load()
                .catch(logUnexpected);
        });
        this.#share = share;
        this.tab = share?.tab ?? 1;
        // Older versions of the library leave these behind when they log out.
        if (!(await this.device.load())) {
            for (const value of [this.marks, this.flags])
                if ((await value.load()).length > 0) await value.clear();
            await this.clearList();
        }
        await this.device.update(
            (device) =>
                device ?? {
                    id: token?.device ?? randomId(),
                    tag: randomId().slice(0, 8),
                    tokens: token ? [token.secret] : [],
                },
        );
        await this.load();
    }

    /**
     * Adds a value that follows the other tabs' changes, and is cleared at a logout.
     * @template T
     * @param {string} name
     * @param {T} empty
     */
    async add(name, empty) {
        const value = this.value(name, empty);
        this.#values.push(value);
        await value.load().catch((error) => {
            this.#values = this.#values.filter((other) => other !== value);
            throw error;
        });
        return value;
    }

    /** A value that its owner loads and clears. @template T @param {string} name @param {T} empty */
    value(name, empty) {
        return new Stored(this.#store, `${this.#account}/${name}`, empty);
    }

    /** Excludes the other tabs. @template T @param {string} name @param {() => Promise<T>} work */
    lock(name, work) {
        return this.#store.lock ? this.#store.lock(`${this.#account}/${name}`, work) : work();
    }

    /** This also waits for the updates in progress. */
    async load() {
        await Promise.all(this.#values.map((value) => value.load()));
    }

    /** @param {string} id */
    file(id) {
        return this.#store.get(`${this.#account}/file/${id}`);
    }

    /** @param {string} id @param {Uint8Array | undefined} bytes */
    setFile(id, bytes) {
        return this.#store.update(`${this.#account}/file/${id}`, () => bytes);
    }

    async clear() {
        for (const { id, file } of await this.outbox.load()) {
            if (file) await this.setFile(id, undefined);
        }
        await Promise.all(this.#values.map((value) => value.clear()));
        await this.clearList();
    }

    async clearList() {
        await Promise.all(
            this.list.map(
                async (part) => (await part.load().catch(() => true)) && part.replace(null),
            ),
        );
    }

    close() {
        this.#share?.close();
    }
}
