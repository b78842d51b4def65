// What Converse, the classic client, keeps in this browser.

import { createChat } from '../../client/index.js';
import { SOCKET_URL } from '../state/settings.js';
import { completed, openExisting } from './stored.js';

const DATABASE = 'converse-persistent';
/** The OMEMO keys and settings, and the state of the box "This is a trusted device". */
const KEPT = /(^|\/)converse\.(omemo|devicelist|client-config)/;

export function classicLogin() {
    const stored = JSON.parse(localStorage.getItem('eiderLogin') ?? 'null');
    const device = localStorage.getItem('eiderAgent');
    return stored && device
        ? { address: String(stored.jid), token: { device, secret: String(stored.token) } }
        : undefined;
}

/** Two clients with one device id would replace each other's tokens and sessions. */
export function forgetClassicLogin() {
    for (const key of ['eiderLogin', 'eiderAgent', 'eiderResource', 'conversejs-session-jid'])
        localStorage.removeItem(key);
}

/** Counts what it has yet to send, in this tab and in others. web/converse/plugins/resend.js announces that. */
export async function unsentInClassic() {
    const locks = await navigator.locks?.query().catch(console.warn);
    const counts = locks?.held?.map(({ name }) => name?.match(/^converse-unsent (\d+)$/)?.[1]);
    return [sessionStorage.getItem('converse-unsent'), ...(counts ?? [])].reduce(
        (sum, count) => sum + Number(count ?? 0),
        0,
    );
}

export async function logOutOfClassic() {
    const login = classicLogin();
    forgetClassicLogin();
    for (const storage of [localStorage, sessionStorage]) {
        const keys = Object.keys(storage).filter(
            (key) => /converse|strophe/.test(key) && !KEPT.test(key),
        );
        for (const key of keys) storage.removeItem(key);
    }
    await Promise.all([
        clearDatabase(),
        login && createChat({ url: SOCKET_URL, ...login }).logout(),
    ]);
}

async function clearDatabase() {
    const database = await openExisting(DATABASE);
    if (!database) return;
    await Promise.all([...database.objectStoreNames].map((name) => clearTable(database, name)));
    database.close();
}

/** @param {IDBDatabase} database @param {string} name */
function clearTable(database, name) {
    const transaction = database.transaction(name, 'readwrite');
    const table = transaction.objectStore(name);
    const keys = table.getAllKeys();
    keys.onsuccess = () =>
        keys.result.filter((key) => !KEPT.test(String(key))).forEach((key) => table.delete(key));
    return completed(transaction);
}
