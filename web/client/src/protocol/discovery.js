// Service discovery (XEP-0030) in both directions, and the answers to other requests.

import { xml } from '../../vendor/xmpp.js';
import { domainOf } from './address.js';
import * as ns from './ns.js';
import { fieldOf, isTrue } from './xml.js';

/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from './connection.js' */
/** @typedef {{rooms?: string, uploads?: string, pubsub?: string, fileBytesMax?: number}} Services */
/** @typedef {{names: string[], hash: string}} Features */

const FEATURES = [
    ns.CAPS,
    ns.CHAT_STATES,
    ns.CORRECT,
    ns.DIRECT_INVITATION,
    ns.DISCO_INFO,
    ns.MARKERS,
    ns.MUC,
    ns.PING,
    ns.REACTIONS,
    ns.RECEIPTS,
    ns.REPLY,
    ns.RETRACT,
    `${ns.BOOKMARKS}+notify`,
    `${ns.DISPLAYED}+notify`,
    `${ns.EIDER_OMEMO_MARKS}+notify`,
].sort();

/** The hash of the identity and `FEATURES` (XEP-0115 §5.1). Phones have no SHA-1, so a test computes it. */
const FEATURES_HASH = '0lyGGrEeEIbkO2hKu+xeFATVZeA=';

export const OWN_FEATURES = { names: FEATURES, hash: FEATURES_HASH };

export const capabilities = ({ hash } = OWN_FEATURES) =>
    xml('c', { xmlns: ns.CAPS, hash: 'sha-1', node: 'urn:eider:client', ver: hash });

/** @param {Element} request */
export function refusalOf({ attrs: { id, from } }) {
    const condition = xml('service-unavailable', { xmlns: ns.STANZA_ERRORS });
    return xml('iq', { type: 'error', id, to: from }, xml('error', { type: 'cancel' }, condition));
}

/** @param {Element} request @param {string} account */
export function answerTo(request, account, features = OWN_FEATURES) {
    const { id, from } = request.attrs;
    const query = request.getChild('query', ns.DISCO_INFO);
    const namespace = request.getChildElements()[0]?.getNS();
    const isPush =
        (from ?? account) === account && (namespace === ns.ROSTER || namespace === ns.BLOCKING);
    if (!query && !isPush && namespace !== ns.PING) return refusalOf(request);
    const info =
        query &&
        xml(
            'query',
            { xmlns: ns.DISCO_INFO, node: query.attrs.node },
            xml('identity', { category: 'client', type: 'web' }),
            features.names.map((feature) => xml('feature', { var: feature })),
        );
    return xml('iq', { type: 'result', id, to: from }, info);
}

/** @param {Connection} connection @param {string} address */
export async function describe(connection, address) {
    const info = await connection.request('get', xml('query', { xmlns: ns.DISCO_INFO }), address);
    const identities = info?.getChildren('identity') ?? [];
    return {
        address,
        name: identities[0]?.attrs.name,
        kinds: identities.map(({ attrs }) => `${attrs.category}/${attrs.type}`),
        features: info?.getChildren('feature').map(({ attrs }) => attrs.var) ?? [],
        membersMayInvite: isTrue(fieldOf(info, 'muc#roomconfig_allowinvites') ?? undefined),
        hidesHistory: isTrue(fieldOf(info, 'x-muc#roomconfig_hidehistory') ?? undefined),
        isChannel: isTrue(fieldOf(info, 'x-muc#roomconfig_onlyadminswrite') ?? undefined),
        isForEverybody: isTrue(fieldOf(info, 'x-muc#roomconfig_everybody') ?? undefined),
        enforcesNicknames: isTrue(fieldOf(info, 'x-muc#roomconfig_reservednick') ?? undefined),
        fileBytesMax: Number(fieldOf(info, 'max-file-size')) || undefined,
    };
}

/** @param {Connection} connection @returns {Promise<Services>} */
export async function findServices(connection) {
    const host = domainOf(connection.account);
    const items = await connection.request('get', xml('query', { xmlns: ns.DISCO_ITEMS }), host);
    const addresses =
        items
            ?.getChildren('item')
            .flatMap(({ attrs }) => (attrs.jid?.endsWith(`.${host}`) ? attrs.jid : [])) ?? [];
    const services = await Promise.all(
        addresses.map((address) =>
            describe(connection, address).catch((error) => {
                // A gateway that is down must not prevent the login.
                if (connection.error || error.code === 'resource-constraint') throw error;
            }),
        ),
    );
    const own = services.filter(
        (service) => !service?.kinds.some((kind) => kind.startsWith('gateway/')),
    );
    /** @param {string} kind */
    const find = (kind) => own.find((service) => service?.kinds.includes(kind));
    const { address: uploads, fileBytesMax } = find('store/file') ?? {};
    return {
        rooms: find('conference/text')?.address,
        uploads,
        pubsub: find('pubsub/service')?.address,
        fileBytesMax,
    };
}
