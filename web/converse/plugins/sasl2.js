// Logs in with SASL2 (XEP-0388) and FAST tokens (XEP-0484), which Converse's XMPP library, Strophe.js, lacks.

/**
 * @typedef {import('./common.js').Connection} Connection
 * @typedef {import('./common.js').Template} Template
 * @typedef {{jid: string, token: string}} Login
 */

const SASL2 = 'urn:xmpp:sasl:2';
export const FAST = 'urn:xmpp:fast:0';
const TOKEN_MECHANISM = 'HT-SHA-256-NONE';
// The first match counts, because browsers also name their ancestors.
const BROWSERS = {
    Edge: /Edg/,
    Opera: /OPR/,
    Firefox: /Firefox|FxiOS/,
    Chrome: /Chrome|CriOS/,
    Safari: /Safari/,
};
const SYSTEMS = {
    Android: /Android/,
    iOS: /iPhone|iPad/,
    Windows: /Windows/,
    macOS: /Mac/,
    ChromeOS: /CrOS/,
    Linux: /Linux/,
};

/**
 * Names this browser for the list of devices.
 * @param {Template} stx
 */
function userAgent(stx) {
    /** @param {Record<string, RegExp>} patterns */
    const nameIn = (patterns) =>
        Object.keys(patterns).find((name) => patterns[name].test(navigator.userAgent));
    const device = [BROWSERS, SYSTEMS].map(nameIn).filter(Boolean).join(', ');
    localStorage.eiderAgent ??= crypto.randomUUID();
    return stx`<user-agent id="${localStorage.eiderAgent}"><software>Web chat</software><device>${device}</device></user-agent>`;
}

/**
 * @param {Template} stx
 * @param {Login} login
 * @param {{invalidate: boolean}} options
 */
export async function tokenRequest(stx, { jid, token }, { invalidate }) {
    const utf8 = new TextEncoder();
    const key = await crypto.subtle.importKey(
        'raw',
        utf8.encode(token),
        { name: 'HMAC', hash: 'SHA-256' },
        false,
        ['sign'],
    );
    const proof = new Uint8Array(await crypto.subtle.sign('HMAC', key, utf8.encode('Initiator')));
    const response = btoa(String.fromCharCode(...utf8.encode(jid.split('@')[0]), 0, ...proof));
    return stx`
        <authenticate xmlns="${SASL2}" mechanism="${TOKEN_MECHANISM}">
            <initial-response>${response}</initial-response>${userAgent(stx)}
            <fast xmlns="${FAST}" invalidate="${String(invalidate)}"/>
        </authenticate>`;
}

/**
 * Sends an element of the login, and returns the server's answer.
 * @param {Connection} connection
 * @param {object} element
 * @returns {Promise<Element>}
 */
export const exchange = (connection, element) =>
    new Promise((resolve) => {
        connection._addSysHandler(resolve, SASL2);
        connection.send(element);
    });

/**
 * Logs in with one of Strophe's mechanisms, and asks for a token. Returns `<success/>` or `<failure/>`.
 * @param {Template} stx
 * @param {Connection} connection
 * @param {import('./common.js').Mechanism} mechanism
 */
export async function passwordLogin(stx, connection, mechanism) {
    const answer = await exchange(
        connection,
        stx`
        <authenticate xmlns="${SASL2}" mechanism="${mechanism.mechname}">
            <initial-response>${btoa(mechanism.clientChallenge(connection))}</initial-response>${userAgent(stx)}
            <request-token xmlns="${FAST}" mechanism="${TOKEN_MECHANISM}"/>
        </authenticate>`,
    );
    if (answer.localName !== 'challenge') return answer;
    const response = await mechanism.onChallenge(connection, atob(answer.textContent ?? ''));
    return exchange(connection, stx`<response xmlns="${SASL2}">${btoa(response)}</response>`);
}

/**
 * Lets Strophe check the server's SCRAM signature and bind a resource, without the stream restart of the classic login.
 * @param {Connection} connection
 * @param {Element} success
 */
export function finishLogin(connection, success) {
    connection._sendRestart = () => {};
    connection._sasl_success_cb(success.querySelector('additional-data'));
    delete connection._sendRestart;
}
