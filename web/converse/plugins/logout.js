// Deletes the account's data from the browser at a logout. Converse's `clear_cache_on_logout` misses the messages of closed
// chats, and forgets which OMEMO devices are trusted and which chats are encrypted.

/** The OMEMO keys and settings, and the state of the box "This is a trusted device". */
const KEPT = /^converse\.(omemo|devicelist|client-config)/;
const TRUST = /^converse\.client-config/;

/** @param {import('./common.js').Store} store @param {RegExp} kept */
async function clear(store, kept) {
    // Converse delays its writes, which would bring data back.
    store.setItem = store.setItems = async () => {};
    const keys = await store.keys();
    await Promise.all(keys.filter((key) => !kept.test(key)).map((key) => store.removeItem(key)));
}

/** @param {import('./common.js').Converse} converse @param {RegExp} kept */
function clearAll({ session, storage }, kept) {
    // The browser would otherwise ask before the reload.
    session.set({ unsent: [], undeleted: [], unacked_stanzas: [] });
    return Promise.all(Object.values(storage).map((store) => clear(store, kept)));
}

/**
 * Eider's own page would otherwise stay logged in. This logout does not warn of losing that page's OMEMO keys, so they stay, with
 * the id of their login. web/chat/account/stored.js does the same there.
 * @param {IDBObjectStore} table
 * @param {string[]} keys
 */
function forgetLogins(table, keys) {
    for (const key of keys) {
        const [account, part] = key.split('/');
        const hasKeys = keys.includes(`${account}/omemo/keys`);
        if (!hasKeys || !['device', 'omemo'].includes(part)) table.delete(key);
        if (!hasKeys || part !== 'device') continue;

        const read = table.get(key);
        read.onsuccess = () => {
            const device = JSON.parse(new TextDecoder().decode(read.result));
            table.put(new TextEncoder().encode(JSON.stringify({ ...device, tokens: [] })), key);
        };
    }
}

function clearOwnPage() {
    localStorage.removeItem('eiderAccount');
    return new Promise((resolve) => {
        const request = indexedDB.open('eider-chat');
        request.onupgradeneeded = () => request.transaction?.abort();
        request.onerror = resolve;
        request.onsuccess = () => {
            const transaction = request.result.transaction('values', 'readwrite');
            const table = transaction.objectStore('values');
            const keys = table.getAllKeys();
            keys.onsuccess = () => forgetLogins(table, keys.result.map(String));
            transaction.oncomplete = transaction.onabort = resolve;
        };
    });
}

/**
 * For a device that was logged out from elsewhere, and so may be lost. Eider's own page has another login, and stays as it is.
 * @param {import('./common.js').Converse} converse
 */
export const clearWithKeys = (converse) => clearAll(converse, TRUST);

/** @param {import('./common.js').Converse} converse */
export function clearAtLogout(converse) {
    converse.api.listen.on('logout', () => {
        // The next user must find neither the password in the form nor the recent chats.
        Promise.all([clearAll(converse, KEPT), clearOwnPage()]).finally(() =>
            location.replace(location.pathname),
        );
    });
}
