// Starts end-to-end encryption for a login, and tells which chats use it. index.js and its imports load on demand.

import { liveValue, useLive } from '../state/live.js';
import { session } from '../state/session.js';
import { serverSettings, settingsLoaded } from '../state/settings.js';

/** @import { EncryptedConversation, Omemo } from '../../client/omemo.js' */

/**
 * @typedef {object} EncryptionState
 * @property {'off' | 'untrusted' | 'unavailable'} [obstacle] Why this browser encrypts nothing. `off` is the host's choice.
 * @property {Omemo} [omemo] With `off`, it still reads earlier messages.
 * @property {typeof import('./index.js')} [loaded]
 * @property {boolean} [hasFailed] The script could not be loaded, or the library reports a problem.
 */

const HAS_KEYS = 'eiderHasKeys';
/** A copy of the library's list, for a tab that cannot load the library. */
const ENCRYPTED_CHATS = 'eiderEncryptedChats';
/** The state of the backup of which the user does not want to be reminded, and until when. */
export const BACKUP_POSTPONED = 'eiderBackupPostponed';
/** The connection waits for the script, which must not keep the user from her other chats. */
const LOAD_MS = 20_000;
const NONE = liveValue(/** @type {readonly EncryptedConversation[]} */ ([]));

export const encryption = liveValue(/** @type {EncryptionState} */ ({}));
let logins = 0;

// The user may not return before the browser has deleted the page's storage.
document.addEventListener('visibilitychange', () => {
    const { omemo } = encryption.get();
    if (document.hidden && omemo?.backup.get() === 'on') omemo.saveBackup().catch(console.warn);
});

/** @returns {Promise<never>} */
const timeOut = () =>
    new Promise((_, reject) =>
        setTimeout(reject, LOAD_MS, new Error('The script takes too long to load.')),
    );

/** @param {boolean} isTrusted @returns {Promise<EncryptionState>} */
async function load(isTrusted) {
    await settingsLoaded;
    const hadKeys = isTrusted && localStorage.getItem(HAS_KEYS) !== null;
    const isOff = serverSettings.encryption === false;
    if (isOff && !hadKeys) return { obstacle: 'off' };
    if (!isTrusted) return { obstacle: 'untrusted' };
    // Without the server's settings, only a browser that has keys knows that the host allows them.
    if (!(serverSettings.encryption || hadKeys) || !globalThis.WebAssembly || !crypto.subtle)
        return { obstacle: 'unavailable' };
    try {
        const loaded = await Promise.race([import('./index.js'), timeOut()]);
        return {
            loaded,
            omemo: loaded.omemo({ isOff, asksUser: true }),
            obstacle: isOff ? 'off' : undefined,
        };
    } catch (error) {
        console.warn('The page runs without encryption.', error);
        return { obstacle: isOff ? 'off' : 'unavailable', hasFailed: !isOff };
    }
}

/** The value for the library's option `encryption`. @param {boolean} isTrusted */
export async function startEncryption(isTrusted) {
    const login = ++logins;
    const state = await load(isTrusted);
    if (login === logins) encryption.set(state);

    const { omemo, loaded } = state;
    omemo?.problem.subscribe(
        (problem) => login === logins && encryption.set({ ...state, hasFailed: Boolean(problem) }),
    );
    omemo?.incomingHistory.subscribe((transfer) => loaded?.announceTransfer(transfer));
    omemo?.waitingHistory.subscribe((sender) => loaded?.askAboutHistory(sender));
    omemo?.device.subscribe((device) => device && localStorage.setItem(HAS_KEYS, 'true'));
    omemo?.conversations.subscribe(rememberChats);
    // Firefox asks the user, so this waits until there is something to lose.
    const stop = omemo?.conversations.subscribe((chats) => {
        if (chats.length === 0) return;
        stop?.();
        navigator.storage?.persist?.().catch(console.warn);
    });
    return omemo;
}

/** @param {readonly EncryptedConversation[]} chats */
function rememberChats(chats) {
    const addresses = chats.filter((chat) => chat.isEncrypted).map((chat) => chat.address);
    if (addresses.length > 0) localStorage.setItem(ENCRYPTED_CHATS, addresses.join(' '));
    else localStorage.removeItem(ENCRYPTED_CHATS);
}

/** Whether the chat was encrypted when this browser's keys were last open. @param {string} address */
export const wasEncrypted = (address) =>
    Boolean(localStorage.getItem(ENCRYPTED_CHATS)?.split(' ').includes(address));

export function forgetEncryption() {
    localStorage.removeItem(HAS_KEYS);
    localStorage.removeItem(BACKUP_POSTPONED);
    localStorage.removeItem(ENCRYPTED_CHATS);
}

/** The chats that are or were encrypted. */
export const encryptedChats = () => encryption.get().omemo?.conversations ?? NONE;

/** Whether this login may have keys, which a logout deletes. */
export const hasKeys = () =>
    Boolean(session.get()?.isTrusted) && localStorage.getItem(HAS_KEYS) !== null;

/** Whether a logout would lose messages. While its keys are not open, a browser cannot rule that out. */
export function mayLoseMessages() {
    const { omemo, hasFailed } = encryption.get();
    return encryptedChats().get().length > 0 || (hasKeys() && (!omemo || Boolean(hasFailed)));
}

/** @param {string} address */
export const encryptionOf = (address) =>
    encryptedChats()
        .get()
        .find((chat) => chat.address === address);

/** Whether this browser encrypts new messages to the chat. @param {string} address */
export const isEncrypted = (address) => Boolean(encryptionOf(address)?.isEncrypted);

export function useEncryption() {
    const state = useLive(encryption);
    useLive(encryptedChats());
    return state;
}
