// Keeps a trusted device logged in with a token. Converse stores SCRAM keys instead, which only a new password revokes, and which
// the accounts of a directory do not have.

import { clearWithKeys } from './logout.js';
import { FAST, exchange, finishLogin, passwordLogin, tokenRequest } from './sasl2.js';
import { texts } from './texts.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {import('./common.js').Connection} Connection
 */

const LOGIN = 'eiderLogin';
/** Takes the password's place once there is a token, so that a revoked page cannot log in again. */
const USE_TOKEN = {};
const TIMEOUT_MS = 5000;
/** Names the channel to the other tabs, and the note for the reloaded page. */
const REVOKED = 'eiderRevoked';

/** @returns {import('./sasl2.js').Login | null} */
const storedLogin = () => JSON.parse(localStorage.getItem(LOGIN) ?? 'null');
const timeout = () => new Promise((resolve) => setTimeout(resolve, TIMEOUT_MS));

/**
 * Takes the lowest number that no other tab has, until this one is closed.
 * @returns {Promise<number>}
 */
const claimTab = (number = 1) =>
    new Promise((resolve) => {
        navigator.locks.request(`tab ${number}`, { ifAvailable: true }, (lock) => {
            resolve(lock ? number : claimTab(number + 1));
            return lock && new Promise(() => {});
        });
    });
const tab = navigator.locks && (await claimTab());
const revocations = tab ? new BroadcastChannel(REVOKED) : undefined;
/** Whether this tab is deleting its data. It must not leave the page before that is done. */
let isRevoked = false;

/**
 * Deletes the account's data, and shows the login.
 * @param {Converse} converse
 */
async function forgetRevoked(converse) {
    if (isRevoked) return;
    isRevoked = true;
    await clearWithKeys(converse);
    // The token goes last, so that a page that was closed meanwhile learns of the logout again.
    for (const key of ['eiderAgent', 'eiderResource', 'conversejs-session-jid', LOGIN])
        localStorage.removeItem(key);
    sessionStorage.removeItem('conversejs-session-jid');
    sessionStorage.setItem(REVOKED, 'true');
    location.replace(location.pathname);
}

/** @param {Converse} converse */
function followRevocations(converse) {
    const { env, session, state } = converse;
    revocations?.addEventListener('message', ({ data }) => {
        if (data === session.get('bare_jid')) forgetRevoked(converse);
    });
    if (!sessionStorage.getItem(REVOKED)) return;
    sessionStorage.removeItem(REVOKED);
    state.connfeedback.set({
        connection_status: env.Strophe.Status.AUTHFAIL,
        message: texts.loginEnded,
    });
}

/**
 * @param {Converse} converse
 * @param {Connection} connection
 * @param {import('./common.js').Mechanism} mechanism
 */
async function logIn(converse, connection, mechanism) {
    const { api, env, state } = converse;
    const { stx, Strophe } = env;
    const [jid, stored] = [connection.jid.split('/')[0], storedLogin()];
    const usesToken = connection.pass === USE_TOKEN;
    let answer;
    connection._sasl_data = {};
    if (!usesToken) answer = await passwordLogin(stx, connection, mechanism);
    else if (stored?.jid === jid)
        answer = await exchange(connection, await tokenRequest(stx, stored, { invalidate: false }));
    // After any other refusal, such as for a new password, the browser may have the only copy of its keys.
    if (usesToken && answer?.getElementsByTagNameNS('urn:eider:login:0', 'logged-out').length) {
        revocations?.postMessage(jid);
        return forgetRevoked(converse);
    }
    if (isRevoked) return;
    if (answer?.localName !== 'success') {
        // A fresh page is refused too, but shows nothing of the account.
        if (usesToken && connection.reconnecting) return location.reload();
        if (usesToken && answer?.querySelector('credentials-expired'))
            localStorage.removeItem(LOGIN);
        return connection._changeConnectStatus(
            Strophe.Status.AUTHFAIL,
            usesToken ? texts.loginEnded : null,
        );
    }
    finishLogin(connection, answer);
    const token = answer.querySelector('token')?.getAttribute('token');
    if (!token) return;
    localStorage.setItem(LOGIN, JSON.stringify({ jid, token }));
    Object.assign(connection, { pass: USE_TOKEN, scram_keys: null });
    api.settings.set('password', '');
    state.login_info?.destroy();
}

/** @param {Converse} converse */
function useTokens(converse) {
    const connection = converse.api.connection.get();
    const classicLogin = connection.authenticate.bind(connection);
    let offersTokens = false;
    connection.xmlInput = (element) => {
        if (element.querySelector?.('features > mechanisms'))
            offersTokens = element.getElementsByTagNameNS(FAST, '*').length > 0;
    };
    connection.authenticate = (mechanisms) => {
        const best = connection
            .sortMechanismsByPriority(mechanisms)
            .find((mechanism) => mechanism.test(connection));
        if (best && offersTokens && converse.state.config.get('trusted')) {
            // Tabs log in one at a time, because a login may replace the token.
            navigator.locks.request(LOGIN, () =>
                Promise.race([logIn(converse, connection, best), timeout()]),
            );
        } else if (connection.pass === USE_TOKEN) {
            localStorage.removeItem(LOGIN);
            connection._changeConnectStatus(converse.env.Strophe.Status.AUTHFAIL, texts.loginEnded);
        } else {
            classicLogin(mechanisms);
        }
    };
}

/**
 * Deletes the token, here and at the server. Only a login can invalidate it (XEP-0484 §3.6).
 * @param {Converse} converse
 */
async function forgetToken({ api, env: { stx } }) {
    const login = storedLogin();
    if (!login) return;
    localStorage.removeItem(LOGIN);
    const request = await tokenRequest(stx, login, { invalidate: true });
    const open = stx`<open xmlns="urn:ietf:params:xml:ns:xmpp-framing" to="${login.jid.split('@')[1]}" version="1.0"/>`;
    const socket = new WebSocket(api.settings.get('websocket_url'), 'xmpp');
    socket.onopen = () => [open, request].forEach((element) => socket.send(String(element).trim()));
    const answered = new Promise((resolve) => {
        socket.onmessage = ({ data }) => /^<(success|failure)/.test(data) && resolve(data);
    });
    await Promise.race([answered, timeout()]);
    socket.close();
}

/** @param {Converse} converse */
export function stayLoggedIn(converse) {
    const { api, env, state } = converse;
    // Old browsers keep Converse's own login.
    if (!tab) return;
    followRevocations(converse);
    api.listen.on('connectionInitialized', () => useTokens(converse));
    api.listen.on('beforeLogout', () => forgetToken(converse));
    api.listen.on(
        'login',
        async (/** @type {unknown} */ _, /** @type {{jid?: string}} */ attempt) => {
            // The stored address has a resource if the page was reloaded.
            const jid = localStorage.getItem('conversejs-session-jid');
            if (attempt.jid || !jid || jid.split('/')[0] !== storedLogin()?.jid) return attempt;
            await api.user.login(jid, USE_TOKEN);
            return { success: true };
        },
    );
    // The server allows a client several sessions only if their resources differ after "#tab". A browser that comes back replaces
    // its old session in this way, and so gets the messages that wait there.
    const prototype = env.Strophe.Connection.prototype;
    const bind = prototype.bind;
    prototype.bind = function () {
        if (this.do_bind && this.pass === USE_TOKEN) {
            localStorage.eiderResource ??= `converse.js-${crypto.randomUUID().slice(0, 8)}`;
            this.jid = `${this.jid.split('/')[0]}/${localStorage.eiderResource}#tab${tab}`;
        }
        bind.call(this);
    };
    addEventListener('storage', ({ key, newValue }) => {
        if (key === LOGIN && !newValue && !isRevoked && api.connection.connected())
            api.user.logout();
    });
    // Converse reads this box only with a password, but it also applies to the sign-in at a provider.
    document.addEventListener('change', ({ target }) => {
        if (target instanceof HTMLInputElement && target.name === 'trusted')
            state.config.save({ trusted: target.checked });
    });
}
