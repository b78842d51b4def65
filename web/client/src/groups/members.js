// The people in a group, from its affiliations and its occupants.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { bare } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

const ROLES = /** @type {const} */ (['owner', 'admin', 'member']);

/** @param {Record<string, string>} item */
export const adminQuery = (item) => xml('query', { xmlns: ns.MUC_ADMIN }, xml('item', item));

/** @param {import('../protocol/connection.js').Connection} connection @param {import('./group.js').Group} group */
export async function readMembers(connection, group) {
    const lists = await Promise.all(
        ROLES.map((affiliation) => connection.request('get', adminQuery({ affiliation }), group.address).catch(ignoreRefusal)),
    );

    /** @type {Map<string, import('../../api.js').Member>} */
    const members = new Map();
    for (const [index, role] of ROLES.entries()) {
        for (const { attrs } of lists[index]?.getChildren('item') ?? []) {
            const address = bare(attrs.jid ?? '');
            members.set(address, { address, nickname: attrs.nick, role, isMuted: false, isPresent: false });
        }
    }
    for (const [nickname, { address, affiliation, isMuted }] of group.occupants) {
        const role = ROLES.find((one) => one === affiliation) ?? 'none';
        members.set(address ?? `/${nickname}`, { address, nickname, role, isMuted, isPresent: true });
    }
    return [...members.values()];
}
