// Logs in and out. A trusted browser remembers the address, and the library's store has the token.

import { ChatError, createChat, indexedDbStore, memoryStore } from '../../client/index.js';
import { prepareCalls } from '../calls/state.js';
import { forgetEncryption, startEncryption } from '../encryption/state.js';
import { unsubscribeFromPush } from '../notifications/push.js';
import { liveValue } from '../state/live.js';
import { closeChat, openChat, openJoinedGroup } from '../state/route.js';
import { client, session } from '../state/session.js';
import { SOCKET_URL } from '../state/settings.js';
import { forgetEmoji } from '../ui/emoji.js';
import { attempt } from '../ui/toast.js';
import { classicLogin, forgetClassicLogin, logOutOfClassic } from './classic.js';
import { DEVICE } from './device.js';
import { DATABASE, forgetAccount, forgetLogins } from './stored.js';

/** @import { Chat, Options, Status } from '../../client/api.js' */

/** @typedef {{jid: string, password: string, room: string | null, chat?: string | null}} HandedOverLogin */

const ACCOUNT = 'eiderAccount';
const UNTRUSTED = 'eiderUntrusted';
const LOGGED_OUT = 'eiderLoggedOut';
const JOIN_ATTEMPTS_MAX = 5;

/** The address whose login the server has ended. */
export const endedLogin = liveValue('');
/** It outlives a refused login, so that waiting messages are sent after the next one. */
const untrustedStore = memoryStore();
let isLoggingOut = false;
/** Announces the address that has logged out. Untrusted tabs share no store that would tell them. */
export const logouts = new BroadcastChannel('eider-logout');

export const wantsTrust = () => !sessionStorage.getItem(UNTRUSTED);

/** The choice has to survive the visit to an identity provider. @param {boolean} isTrusted */
export function chooseTrust(isTrusted) {
    if (isTrusted) sessionStorage.removeItem(UNTRUSTED);
    else sessionStorage.setItem(UNTRUSTED, 'true');
}

/** @param {Pick<Options, 'address' | 'password' | 'token'>} credentials @param {boolean} isTrusted */
function connect(credentials, isTrusted) {
    const store = isTrusted ? indexedDbStore(DATABASE) : untrustedStore;
    return createChat({
        url: SOCKET_URL,
        device: DEVICE,
        store,
        encryption: startEncryption(isTrusted),
        calls: prepareCalls(),
        ...credentials,
    });
}

/** @param {Chat} chat @param {boolean} isTrusted */
function enter(chat, isTrusted) {
    if (isTrusted) localStorage.setItem(ACCOUNT, chat.address);
    else localStorage.removeItem(ACCOUNT);
    session.set({ chat, isTrusted });

    chat.status.subscribe(({ state, error }) => {
        const hasEnded = state === 'logged-out' || (state === 'closed' && error);
        if (!hasEnded || isLoggingOut || session.get()?.chat !== chat) return;
        // Without an error, another tab has logged out, or was the first to learn of a logout from elsewhere.
        if (!error) {
            sessionStorage.setItem(LOGGED_OUT, 'true');
            return location.replace(location.pathname);
        }
        if (error.code === 'revoked' && isTrusted) forgetRevoked(chat.address).catch(console.warn);
        endedLogin.set(chat.address);
        session.set(undefined);
    });
}

/** Whether this tab has just reloaded because another one has ended the login. It is true only once. */
export function takeLogoutNote() {
    const wasLoggedOut = sessionStorage.getItem(LOGGED_OUT) !== null;
    sessionStorage.removeItem(LOGGED_OUT);
    return wasLoggedOut;
}

/** Removes what the page has kept beside the store, which the library has cleared. @param {string} address */
async function forgetRevoked(address) {
    localStorage.removeItem(ACCOUNT);
    closeChat();
    forgetEmoji();
    if (!(await forgetAccount(address))) forgetEncryption();
    await Promise.allSettled([unsubscribeFromPush(), navigator.clearAppBadge?.()]);
}

/** The browser must stop showing the previous user's notifications and chat. @param {string} address */
async function leaveOtherAccount(address) {
    const previous = localStorage.getItem(ACCOUNT);
    if (!previous || (previous === address && wantsTrust())) return;
    closeChat();
    forgetEmoji();
    await unsubscribeFromPush().catch(console.warn);
}

export function resumeLogin() {
    const address = localStorage.getItem(ACCOUNT);
    if (address) return enter(connect({ address }, true), true);

    const inherited = classicLogin();
    if (!inherited) return;
    const chat = connect(inherited, true);
    enter(chat, true);
    // The token is in the store before the status first changes.
    nextStatus(chat).then(forgetClassicLogin);
}

/** @param {Chat} chat @returns {Promise<Status>} */
function nextStatus(chat) {
    return new Promise((resolve) => chat.status.subscribe(resolve));
}

/** @param {string} address @param {string} password */
export async function logIn(address, password) {
    const isTrusted = wantsTrust();
    const chat = connect({ address, password }, isTrusted);
    const { state, error } = await nextStatus(chat);
    if (state !== 'online') {
        await chat.close();
        throw error;
    }
    await leaveOtherAccount(chat.address);
    enter(chat, isTrusted);
}

/** The login from an invitation or an identity provider. @returns {Promise<HandedOverLogin | undefined>} */
export async function fetchHandedOverLogin() {
    // The invitation page has its own box. If its login has expired, the login form shows the choice.
    const choice = location.hash.match(/&trusted=(\w+)/)?.[1];
    if (choice) chooseTrust(choice === 'true');

    const body = location.hash.match(/login=[\w-]+/)?.[0];
    const response = await fetch('login', { method: 'POST', body }).catch(() => undefined);
    return response?.status === 200 ? response.json() : undefined;
}

/** @param {HandedOverLogin} login */
export async function acceptHandedOverLogin({ jid, password, room, chat }) {
    await session.get()?.chat.close();
    await leaveOtherAccount(jid);
    enter(connect({ address: jid, password }, wantsTrust()), wantsTrust());
    if (room) attempt(joinWhenOnline(client(), room).then(() => openJoinedGroup(room)));
    else if (chat) openChat(chat);
}

/** The first connection can take longer than a request waits, and can break. @param {Chat} chat @param {string} room */
async function joinWhenOnline(chat, room) {
    for (let attempts = 1; ; attempts++) {
        while (['connecting', 'offline'].includes(chat.status.get().state)) await nextStatus(chat);
        try {
            return await chat.groups.join(room);
        } catch (error) {
            if (
                !(error instanceof ChatError && error.isTemporary) ||
                attempts === JOIN_ATTEMPTS_MAX
            )
                throw error;
        }
    }
}

export async function logOut() {
    // An untrusted login has not warned of the keys and messages that an earlier, trusted one has left.
    const owner = session.get()?.isTrusted ? client().address : undefined;
    isLoggingOut = true;
    // The next sign-in at a provider then asks for the password: server/sources/src/oidc/logout.rs.
    document.cookie = `eider_logout=${Date.now()}; Max-Age=34560000; Path=/; SameSite=Lax`;
    logouts.postMessage(client().address);
    forgetEmoji();
    localStorage.removeItem(ACCOUNT);
    await Promise.allSettled([
        client().logout(),
        logOutOfClassic(),
        unsubscribeFromPush(),
        navigator.clearAppBadge?.(),
    ]);
    const hasOtherKeys = await forgetLogins(owner).catch(() => true);
    if (!hasOtherKeys) forgetEncryption();
    location.replace(location.pathname);
}
