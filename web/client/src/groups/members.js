// The people in a group, from its affiliations and its occupants.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { bare } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Member } from '../../api.js' */

const ROLES = /** @type {const} */ (['owner', 'admin', 'member']);

/** @param {Record<string, string | undefined>} item */
export const adminQuery = (item) => xml('query', { xmlns: ns.MUC_ADMIN }, xml('item', item));

/** @param {import('../protocol/connection.js').Connection} connection @param {import('./group.js').Group} group */
export async function readMembers(connection, group) {
    const lists = await Promise.all(
        ROLES.map((affiliation) =>
            connection
                .request('get', adminQuery({ affiliation }), group.address)
                .catch(ignoreRefusal),
        ),
    );

    /** @type {Map<string, Member>} */
    const members = new Map();
    for (const [index, role] of ROLES.entries()) {
        for (const { attrs } of lists[index]?.getChildren('item') ?? []) {
            const address = bare(attrs.jid ?? '');
            members.set(address, {
                address,
                nickname: attrs.nick,
                role,
                isMuted: attrs.role === 'visitor',
                isPresent: false,
            });
        }
    }
    for (const [nickname, { address, affiliation, isMuted }] of group.occupants) {
        const role = ROLES.find((one) => one === affiliation) ?? 'none';
        members.set(address ?? `/${nickname}`, {
            address,
            nickname,
            role,
            isMuted,
            isPresent: true,
        });
    }
    return [...members.values()];
}

/**
 * The muted people without an affiliation, whom only admins may list.
 * @param {import('../protocol/connection.js').Connection} connection
 * @param {import('./group.js').Group} group
 * @returns {Promise<Member[]>}
 */
export async function readMutedOthers(connection, group) {
    const list = await connection
        .request('get', adminQuery({ affiliation: 'none' }), group.address)
        .catch(ignoreRefusal);
    const muted = list?.getChildren('item').filter(({ attrs }) => attrs.role === 'visitor') ?? [];
    return muted.map(({ attrs }) => ({
        address: attrs.jid,
        role: 'none',
        isMuted: true,
        isPresent: false,
    }));
}
