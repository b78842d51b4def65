// The people in a group, from its affiliations and its occupants.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { bare, domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Member } from '../../api.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Group } from './group.js' */

const ROLES = /** @type {const} */ (['owner', 'admin', 'member']);
/** A copy is read again after this time, because a group does not announce everything, such as a reserved nickname. */
const COPY_MS = 600_000;

/** @param {Record<string, string | undefined>} item */
export const adminQuery = (item) => xml('query', { xmlns: ns.MUC_ADMIN }, xml('item', item));

/**
 * Those with an affiliation, by address.
 * @param {Connection} connection
 * @param {Group} group
 * @param {number} [max] The most of each role that are needed. A server without paging returns all.
 */
async function readAffiliated(connection, group, max) {
    const lists = await Promise.all(
        ROLES.map((affiliation) => {
            // That would be all accounts of the host.
            if (affiliation === 'member' && group.info?.isForEverybody) return undefined;
            const paging =
                max && group.isLocal
                    ? xml('set', { xmlns: ns.RSM }, xml('max', {}, `${max}`))
                    : undefined;
            const query = xml(
                'query',
                { xmlns: ns.MUC_ADMIN },
                xml('item', { affiliation }),
                paging,
            );
            return connection.request('get', query, group.address).catch(ignoreRefusal);
        }),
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
    // In an anonymous group, an admin gets the list of members, but not the one that she is on.
    if (group.isLocal && lists[2] && !lists[0] && !members.has(connection.account)) {
        const address = connection.account;
        members.set(address, { address, role: 'admin', isMuted: false, isPresent: false });
    }
    return members;
}

/**
 * The occupants whose presence a public group does not send. Only its moderators can ask for them.
 * @param {Connection} connection
 * @param {Group} group
 */
export async function readHiddenOccupants(connection, group) {
    /** @type {Group['occupants']} */
    const hidden = new Map();
    // The user is an occupant too, so this holds only for an admin or an owner.
    const seesOnlyAdmins = [...group.occupants.values()].every(
        ({ affiliation }) => affiliation === 'owner' || affiliation === 'admin',
    );
    if (!group.isJoined || !group.isAnonymousAndPublic || !seesOnlyAdmins) return hidden;

    for (const role of ['participant', 'visitor']) {
        const list = await connection
            .request('get', adminQuery({ role }), group.address)
            .catch(ignoreRefusal);
        for (const { attrs } of list?.getChildren('item') ?? []) {
            const { nick = '', jid, affiliation } = attrs;
            hidden.set(nick, {
                address: jid && bare(jid),
                affiliation,
                isMuted: role === 'visitor',
            });
        }
    }
    return hidden;
}

/** @param {Connection} connection @param {Group} group @param {number} [max] */
export async function readMembers(connection, group, max) {
    const affiliated = await readAffiliated(connection, group, max);
    return withOccupants(affiliated, group, await readHiddenOccupants(connection, group));
}

/**
 * The same on all devices, whatever changes they have applied.
 * @param {[string, Member]} one
 * @param {[string, Member]} other
 */
function byRoleAndAddress([address, { role }], [otherAddress, other]) {
    /** @type {readonly string[]} */
    const roles = ROLES;
    return roles.indexOf(role) - roles.indexOf(other.role) || (address < otherAddress ? -1 : 1);
}

/** A group's affiliations, which are read once and then follow its notices. */
export class MemberCache {
    #group;
    /** @type {{connection: Connection, time: number, read: Promise<Map<string, Member>>} | undefined} */
    #copy;

    /** @param {Group} group */
    constructor(group) {
        this.#group = group;
    }

    /** @param {Connection} connection */
    async get(connection) {
        const group = this.#group;
        const time = performance.now();
        // Other servers need not announce their changes.
        const isFollowed = group.isLocal && group.takesPart;
        if (
            !isFollowed ||
            this.#copy?.connection !== connection ||
            time - this.#copy.time > COPY_MS
        )
            this.#copy = { connection, time, read: readAffiliated(connection, group) };

        const copy = this.#copy;
        const members = await copy.read.catch((error) => {
            if (this.#copy === copy) this.forget();
            throw error;
        });
        const hidden = await readHiddenOccupants(connection, group);
        return withOccupants(new Map([...members].sort(byRoleAndAddress)), group, hidden);
    }

    forget() {
        this.#copy = undefined;
    }

    /**
     * Applies an `<item/>` of a presence or a notice.
     * @param {{jid?: string, affiliation?: string, isMuted?: boolean}} item
     * @param {string} account
     * @param {boolean} [isNotice] A notice about an unchanged affiliation stands for a mute, which it does not show.
     */
    apply({ jid, affiliation, isMuted }, account, isNotice) {
        const copy = this.#copy;
        if (!copy || !jid || !affiliation) return;
        if (this.#group.info?.isChannel) isMuted = undefined;
        const address = bare(jid);
        const newRole = ROLES.find((one) => one === affiliation);
        /** @param {Map<string, Member>} members */
        const change = (members) => {
            const known = members.get(address);
            const isSame = known?.role === newRole;
            // The user's own role decides which lists she may read.
            const isUnclear = isSame ? isNotice && known : address === account;
            if (isUnclear && this.#copy === copy) this.forget();
            if (!newRole) return void members.delete(address);

            // The presence does not say whether she is a member only through her domain.
            if (!known && !isNotice && members.has(domainOf(address))) return;
            members.set(address, {
                address,
                nickname: known?.nickname,
                role: newRole,
                isMuted: isMuted ?? Boolean(isSame && known?.isMuted),
                isPresent: false,
            });
        };
        copy.read.then(change, () => {});
    }
}

/** @param {Map<string, Member>} affiliated @param {Group} group @param {Group['occupants']} [hidden] */
function withOccupants(affiliated, group, hidden = new Map()) {
    const members = new Map(affiliated);
    for (const [nickname, { address, affiliation, isMuted }] of [...hidden, ...group.occupants]) {
        const role = ROLES.find((one) => one === affiliation) ?? 'none';
        members.set(address ?? `/${nickname}`, {
            address,
            nickname,
            role,
            // The readers of a channel have no voice either.
            isMuted: group.info?.isChannel
                ? Boolean(address && affiliated.get(address)?.isMuted)
                : isMuted,
            isPresent: true,
        });
    }
    return [...members.values()];
}

/**
 * The muted people without an affiliation, whom only admins may list.
 * @param {Connection} connection
 * @param {Group} group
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
