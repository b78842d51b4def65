// A nickname that a group keeps for the user while she is away (XEP-0045 §7.10), and the neutral ones in a group that has
// become public.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { randomId } from '../platform.js';
import * as ns from '../protocol/ns.js';
import { form } from '../protocol/xml.js';

/** @import { Connection } from '../protocol/connection.js' */

const RESERVATIONS_AT_ONCE = 100;

export const neutralNickname = () => `anon-${randomId().slice(-6)}`;

/** @param {string | undefined} nickname */
export const isNeutral = (nickname = '') => /^anon-[\da-f]{6}$/.test(nickname);

/** @param {Connection} connection @param {string} group */
export async function reservedNickname(connection, group) {
    const query = xml('query', { xmlns: ns.DISCO_INFO, node: 'x-roomuser-item' });
    const answer = await connection.request('get', query, group).catch(ignoreRefusal);
    return answer?.getChild('identity')?.attrs.name;
}

/** @param {Connection} connection @param {string} group @param {string | undefined} nickname */
export function reserveNickname(connection, group, nickname) {
    const fields = form({ FORM_TYPE: `${ns.MUC}#register`, 'muc#register_roomnick': nickname });
    const query = xml('query', { xmlns: ns.REGISTER }, fields);
    return connection.request('set', query, group);
}

/**
 * As an owner, replaces the reserved or subscribed nickname of everybody with an affiliation.
 * @param {Connection} connection
 * @param {string} group
 */
export async function reserveNeutralNicknames(connection, group) {
    /** @param {'get' | 'set'} type @param {import('../../vendor/xmpp.js').Element[]} items */
    const request = (type, items) =>
        connection.request(type, xml('query', { xmlns: ns.MUC_ADMIN }, items), group);
    const taken = new Set();
    for (const affiliation of ['owner', 'admin', 'member']) {
        const list = await request('get', [xml('item', { affiliation })]);
        const items = [];
        for (const item of list?.getChildren('item') ?? []) {
            const { jid } = item.attrs;
            // A domain can be a member too.
            if (!jid?.includes('@')) continue;
            let nick;
            do nick = neutralNickname();
            while (taken.has(nick));
            taken.add(nick);
            items.push(xml('item', { jid, affiliation, nick }, item.getChild('reason')));
        }
        while (items.length > 0) await request('set', items.splice(0, RESERVATIONS_AT_ONCE));
    }
}
