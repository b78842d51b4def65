// The store for browsers. A Web Lock reserves each tab's number, and a broadcast channel reports changes.

import { ChatError } from '../errors.js';

const TABLE = 'values';

/** @type {typeof import('../../api.js').indexedDbStore} */
export function indexedDbStore(name = 'eider-client') {
    return {
        get: (key) => transact(name, 'readonly', (table) => table.get(key)),
        async update(key, change) {
            await transact(name, 'readwrite', (table) => {
                const read = table.get(key);
                read.onsuccess = () => {
                    const value = change(read.result);
                    if (value) table.put(value, key);
                    else table.delete(key);
                };
                return read;
            });
            // An open channel would keep Node.js running after it has rendered a page.
            const changes = new BroadcastChannel(name);
            changes.postMessage(key);
            changes.close();
        },
        lock: (key, work) => navigator.locks.request(`${name} ${key}`, work),
        async share(account, onChange) {
            if (!globalThis.indexedDB || !globalThis.navigator?.locks) {
                throw new ChatError(
                    'unsupported',
                    'indexedDbStore needs a browser, and a page from HTTPS or localhost.',
                );
            }
            const { tab, release } = await reserveTab(`${name} ${account}`, 1);
            const channel = new BroadcastChannel(name);
            channel.onmessage = ({ data }) => onChange(data);
            const close = () => {
                channel.close();
                release();
            };
            return { tab, close };
        },
    };
}

/**
 * Opens the database for each transaction, because a browser can close it while the page is in the background.
 * @param {string} name
 * @param {IDBTransactionMode} mode
 * @param {(table: IDBObjectStore) => IDBRequest} work
 * @returns {Promise<Uint8Array | undefined>}
 */
async function transact(name, mode, work) {
    /** @type {IDBDatabase} */
    const database = await new Promise((resolve, reject) => {
        const open = indexedDB.open(name, 1);
        open.onupgradeneeded = () => open.result.createObjectStore(TABLE);
        open.onsuccess = () => resolve(open.result);
        open.onerror = () => reject(open.error);
    });
    return new Promise((resolve, reject) => {
        const transaction = database.transaction(TABLE, mode, { durability: 'strict' });
        const request = work(transaction.objectStore(TABLE));
        transaction.oncomplete = () => resolve(request.result);
        transaction.onabort = () => reject(transaction.error);
    }).finally(() => database.close());
}

/** @param {string} name @param {number} tab @returns {Promise<{tab: number, release(): void}>} */
function reserveTab(name, tab) {
    return new Promise((resolve, reject) => {
        navigator.locks
            .request(`${name} ${tab}`, { ifAvailable: true }, async (lock) => {
                if (lock)
                    await new Promise((release) =>
                        resolve({ tab, release: () => release(undefined) }),
                    );
                else resolve(reserveTab(name, tab + 1));
            })
            .catch(reject);
    });
}
