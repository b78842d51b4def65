// Deletes the account's data from the browser at a logout. Converse's `clear_cache_on_logout` misses the messages of closed
// chats, and forgets which OMEMO devices are trusted and which chats are encrypted.

import { unsentInAllTabs } from './resend.js';
import { texts } from './texts.js';

/** The OMEMO keys and settings, and the state of the box "This is a trusted device". */
const KEPT = /^converse\.(omemo|devicelist|client-config)/;
const TRUST = /^converse\.client-config/;
/** The lists of unsent work that Eider's own page has for each account. */
const QUEUES = ['outbox', 'deletions'];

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
 * the id of their login. So does the unsent work of other accounts. web/chat/account/stored.js does the same there.
 * @param {IDBObjectStore} table
 * @param {string[]} keys
 * @param {string | undefined} owner The account whose unsent work goes too.
 */
function forgetLogins(table, keys, owner) {
    for (const key of keys) {
        const [account, part] = key.split('/');
        const isWaiting = QUEUES.some((queue) => keys.includes(`${account}/${queue}`));
        if (account !== owner && isWaiting && [...QUEUES, 'file'].includes(part)) continue;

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

/**
 * Makes requests to the database of Eider's own page, if that exists, and waits for them.
 * @param {(table: IDBObjectStore) => void} work
 */
function inOwnPage(work) {
    return new Promise((resolve) => {
        const request = indexedDB.open('eider-chat');
        request.onupgradeneeded = () => request.transaction?.abort();
        request.onerror = resolve;
        request.onsuccess = () => {
            const transaction = request.result.transaction('values', 'readwrite');
            transaction.oncomplete = transaction.onabort = resolve;
            work(transaction.objectStore('values'));
            request.result.close();
        };
    });
}

/** @param {string | undefined} owner */
function clearOwnPage(owner) {
    localStorage.removeItem('eiderAccount');
    return inOwnPage((table) => {
        const keys = table.getAllKeys();
        keys.onsuccess = () => forgetLogins(table, keys.result.map(String), owner);
    });
}

/** @param {string | undefined} account */
async function unsentInOwnPage(account) {
    let count = 0;
    await inOwnPage((table) => {
        for (const queue of QUEUES) {
            const read = table.get(`${account}/${queue}`);
            read.onsuccess = () => {
                if (read.result) count += JSON.parse(new TextDecoder().decode(read.result)).length;
            };
        }
    });
    return count;
}

/**
 * For a device that was logged out from elsewhere, and so may be lost. Eider's own page has another login, and stays as it is.
 * @param {import('./common.js').Converse} converse
 */
export const clearWithKeys = (converse) => clearAll(converse, TRUST);

/** @param {import('./common.js').Converse} converse */
export function clearAtLogout(converse) {
    const { api, session } = converse;
    /** The account that has agreed to the logout. A tab that follows another one has none. @type {string | undefined} */
    let owner;
    /** @param {Event} [event] */
    api.elements.registry['converse-profile-modal'].prototype.logOut = async function (event) {
        event?.preventDefault();
        this.close();
        const account = session.get('bare_jid');
        const count = (await unsentInAllTabs(converse)) + (await unsentInOwnPage(account));
        const question =
            count > 0
                ? texts.logOutUnsent.replace('{count}', String(count))
                : converse.__('Are you sure you want to log out?');
        if (!(await api.confirm(converse.__('Confirm'), question))) return;
        owner = account;
        api.user.logout();
    };

    api.listen.on('logout', () => {
        // The next sign-in at a provider then asks for the password: server/sources/src/oidc/logout.rs.
        document.cookie = `eider_logout=${Date.now()}; Max-Age=34560000; Path=/; SameSite=Lax`;
        // The next user must find neither the password in the form nor the recent chats.
        Promise.all([clearAll(converse, KEPT), clearOwnPage(owner)]).finally(() =>
            location.replace(location.pathname),
        );
    });
}
