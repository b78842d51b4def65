// Deletes the account's data from the browser at a logout. Converse's `clear_cache_on_logout` misses the messages of closed
// chats, and forgets which OMEMO devices are trusted and which chats are encrypted.

/** The OMEMO keys and settings, and the state of the box "This is a trusted device". */
const KEPT = /^converse\.(omemo|devicelist|client-config)/;

/** @param {import('./common.js').Store} store */
async function clear(store) {
    // Converse delays its writes, which would bring data back.
    store.setItem = store.setItems = async () => {};
    const keys = await store.keys();
    await Promise.all(keys.filter((key) => !KEPT.test(key)).map((key) => store.removeItem(key)));
}

/** Eider's own page would otherwise stay logged in. */
function clearOwnPage() {
    localStorage.removeItem('eiderAccount');
    return new Promise((resolve) => {
        const request = indexedDB.deleteDatabase('eider-chat');
        request.onsuccess = request.onerror = request.onblocked = resolve;
    });
}

/** @param {import('./common.js').Converse} converse */
export function clearAtLogout(converse) {
    converse.api.listen.on('logout', () => {
        // The next user must find neither the password in the form nor the recent chats.
        Promise.all([...Object.values(converse.storage).map(clear), clearOwnPage()]).finally(() =>
            location.replace(location.pathname),
        );
    });
}
