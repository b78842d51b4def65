// A nickname that a group keeps for the user while she is away (XEP-0045 §7.10), and the neutral ones that she has in an
// anonymous public group until she chooses another.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { randomId } from '../platform.js';
import * as ns from '../protocol/ns.js';
import { form } from '../protocol/xml.js';

/** @import { Connection } from '../protocol/connection.js' */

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
