// Removes logins from the browser's database. Encryption keys and unsent work go only with a logout of their own account, which
// warns of that. web/converse/plugins/logout.js does the same for the classic client.

export const DATABASE = 'eider-chat';
const TABLE = 'values';
const UNSENT = ['outbox', 'file', 'deletions'];

/** @param {string} key */
const accountOf = (key) => key.split('/')[0];

/** Keys belong to the login's id, so that stays, without its tokens. @param {IDBObjectStore} table @param {string} key */
function removeTokens(table, key) {
    const read = table.get(key);
    read.onsuccess = () => {
        const device = JSON.parse(new TextDecoder().decode(read.result));
        table.put(new TextEncoder().encode(JSON.stringify({ ...device, tokens: [] })), key);
    };
}

/**
 * Returns whether any keys remain.
 * @param {string} [owner] The account whose keys and unsent work go too.
 * @returns {Promise<boolean>}
 */
export async function forgetLogins(owner) {
    const database = await openExisting(DATABASE);
    if (!database) return false;
    const transaction = database.transaction(TABLE, 'readwrite');
    const table = transaction.objectStore(TABLE);
    const request = table.getAllKeys();
    /** @type {string[]} */
    let kept = [];
    request.onsuccess = () => {
        const keys = request.result.map(String);
        /** @param {RegExp} pattern */
        const othersWith = (pattern) =>
            keys
                .filter((key) => pattern.test(key))
                .map(accountOf)
                .filter((account) => account !== owner);
        kept = othersWith(/\/omemo\/keys$/);
        const waiting = othersWith(/^[^/]+\/(outbox|deletions)$/);
        for (const key of keys) {
            const [account, part] = key.split('/');
            if (waiting.includes(account) && UNSENT.includes(part)) continue;
            if (!kept.includes(account) || !['device', 'omemo'].includes(part)) table.delete(key);
            else if (part === 'device') removeTokens(table, key);
        }
    };
    await completed(transaction).finally(() => database.close());
    return kept.length > 0;
}

/**
 * Removes one account with its keys, also if they were not open. Returns whether other keys remain.
 * @param {string} account
 */
export async function forgetAccount(account) {
    const database = await openExisting(DATABASE);
    if (!database) return false;
    const transaction = database.transaction(TABLE, 'readwrite');
    const table = transaction.objectStore(TABLE);
    // `0` follows `/`.
    table.delete(IDBKeyRange.bound(`${account}/`, `${account}0`, false, true));
    const remaining = table.getAllKeys();
    await completed(transaction).finally(() => database.close());
    return remaining.result.some((key) => String(key).endsWith('/omemo/keys'));
}

/** @param {string} name @returns {Promise<IDBDatabase | undefined>} */
export function openExisting(name) {
    return new Promise((resolve) => {
        const request = indexedDB.open(name);
        request.onupgradeneeded = () => request.transaction?.abort();
        request.onsuccess = () => resolve(request.result);
        request.onerror = () => resolve(undefined);
    });
}

/** @param {IDBTransaction} transaction */
export function completed(transaction) {
    return new Promise((resolve, reject) => {
        transaction.oncomplete = resolve;
        transaction.onabort = () => reject(transaction.error);
    });
}
