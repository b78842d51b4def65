// Asks the server for its STUN and TURN servers (XEP-0215).

import { domainOf } from '../src/protocol/address.js';
import { xml } from '../vendor/xmpp.js';

const SERVICES = 'urn:xmpp:extdisco:2';
const TIMEOUT_MS = 5000;

/**
 * Returns nothing if the server cannot be asked now, and an empty list if it has none.
 * @param {import('../src/protocol/connection.js').Connection | undefined} connection
 * @returns {Promise<RTCIceServer[] | undefined>}
 */
export async function findRelays(connection) {
    if (!connection) return undefined;
    try {
        const result = await Promise.race([
            connection.request(
                'get',
                xml('services', { xmlns: SERVICES }),
                domainOf(connection.account),
            ),
            connection.next(() => false, TIMEOUT_MS),
        ]);
        return (result?.getChildren('service') ?? []).flatMap(
            ({ attrs }) => toIceServer(attrs) ?? [],
        );
    } catch (error) {
        return /** @type {{isTemporary?: boolean}} */ (error).isTemporary ? undefined : [];
    }
}

/** @param {Record<string, string | undefined>} service */
function toIceServer({ type, host, port, transport, username, password }) {
    if (!host) return undefined;
    const url = `${type}:${host.includes(':') ? `[${host}]` : host}${port ? `:${port}` : ''}`;
    if (type === 'stun') return { urls: url };
    if ((type !== 'turn' && type !== 'turns') || !username || !password) return undefined;
    // Some builds of WebKit refuse any query.
    const isDefault = !transport || transport === (type === 'turn' ? 'udp' : 'tcp');
    return {
        urls: isDefault ? url : `${url}?transport=${transport}`,
        username,
        credential: password,
    };
}
