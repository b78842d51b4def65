// The people who may read a conversation.

import { adminQuery } from '../src/groups/members.js';
import { bare, resourceOf } from '../src/protocol/address.js';
import { canEncrypt } from './conversations.js';

const AFFILIATIONS = ['owner', 'admin', 'member'];

/**
 * The user is the first. A group is asked each time, so that a removed member gets no key.
 * @param {import('./cipher.js').Base} base
 * @param {import('../src/protocol/connection.js').Connection} connection
 * @param {string} address
 */
export async function audienceOf({ groups, tools }, connection, address) {
    /** @param {string} reason */
    const refusal = (reason) => new tools.ChatError('cannot-encrypt', reason);
    if (resourceOf(address)) throw refusal('Private messages through a group cannot be encrypted.');
    const group = groups.find(address);
    if (!group) return [...new Set([connection.account, address])];

    await group.ready(connection);
    if (!canEncrypt(group))
        throw refusal("Only a private group that shows its members' addresses can be encrypted.");
    const lists = AFFILIATIONS.map((affiliation) =>
        connection.request('get', adminQuery({ affiliation }), address),
    );
    const results = await Promise.all(lists).catch(tools.expectReturn).catch(tools.ignoreRefusal);
    if (!results) throw refusal('The group does not show its members to this user.');

    const members = results
        .flatMap((list) => list?.getChildren('item') ?? [])
        .map(({ attrs }) => bare(attrs.jid ?? ''))
        .filter((member) => member.includes('@'));
    return [...new Set([connection.account, ...members])];
}
