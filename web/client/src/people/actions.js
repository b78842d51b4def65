// What a user can do with people: `chat.people`.

import { xml } from '../../vendor/xmpp.js';
import { ChatError, ignoreRefusal, logUnexpected } from '../errors.js';
import { domainOf, normalise, userOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Parts } from '../chat.js' */

const SHOW = { online: undefined, away: 'away', busy: 'dnd' };
const SEARCH_FIELDS = ['first', 'last', 'nick'];

/** @param {Parts} parts @returns {import('../../api.js').People} */
export function peopleActions(parts) {
    const { session, contacts, profiles } = parts;
    /** @param {string} action @param {string} address @param {import('../../vendor/xmpp.js').Child} [report] */
    async function changeBlock(action, address, report) {
        await session.request('set', xml(action, { xmlns: ns.BLOCKING }, xml('item', { jid: normalise(address) }, report)));
    }
    return {
        contacts: contacts.list,
        requests: contacts.requests,
        blocked: contacts.blocked,
        add: async (address, name) => add(parts, normalise(address), name),
        remove: async (address) => remove(parts, normalise(address)),
        block: (address) => changeBlock('block', address),
        unblock: (address) => changeBlock('unblock', address),
        report({ conversation, nickname, ids }, reason) {
            const by = nickname ? conversation : session.account;
            const evidence = ids.stanza && xml('stanza-id', { xmlns: ns.STANZA_ID, by, id: ids.stanza });
            const report = xml('report', { xmlns: ns.REPORTING, reason: `urn:xmpp:reporting:${reason}` }, evidence);
            return changeBlock('block', nickname ? `${conversation}/${nickname}` : conversation, report);
        },
        find: (words) => find(parts, words),
        profile: async (address) => profiles.get(normalise(address)),
        setProfile: (changes) => profiles.change(session.account, changes),
        setPresence(presence) {
            session.show = SHOW[presence];
            session.sendPresence().catch(logUnexpected);
        },
        invitationLink: () => invitationLink(parts),
    };
}

/** @param {Parts} parts @param {string} jid @param {string} [name] */
async function add({ session, contacts }, jid, name) {
    const connection = await session.connected();
    const known = contacts.items.get(jid);
    const item = xml('item', { jid, name: name ?? known?.attrs.name }, known?.getChildren('group'));
    await connection.request('set', xml('query', { xmlns: ns.ROSTER }, item));
    // Without a request from the other side, "subscribed" approves it in advance (RFC 6121 §3.4).
    for (const type of ['subscribed', 'subscribe']) connection.send(xml('presence', { to: jid, type }));
    await connection.acknowledged();
}

/** @param {Parts} parts @param {string} jid */
async function remove({ session, contacts }, jid) {
    const connection = await session.connected();
    if (contacts.has(jid)) {
        await connection.request('set', xml('query', { xmlns: ns.ROSTER }, xml('item', { jid, subscription: 'remove' })));
    }
    connection.send(xml('presence', { to: jid, type: 'unsubscribed' }));
    await connection.acknowledged();
    contacts.removeRequest(jid);
}

/**
 * XEP-0055
 * @param {Parts} parts
 * @param {string} text
 */
async function find({ session, contacts }, text) {
    const words = text.toLowerCase().split(/\s+/).filter(Boolean);
    const connection = await session.connected();
    // The fields of one request must all match, and a word may belong to any of them.
    const fields = words.slice(0, 2).flatMap((word) => SEARCH_FIELDS.map((field) => xml(field, {}, word)));
    const results = await Promise.all(
        fields.map((field) =>
            connection.request('set', xml('query', { xmlns: ns.SEARCH }, field), domainOf(session.account)).catch(ignoreRefusal),
        ),
    );

    const names = new Map(contacts.list.get().map(({ address, name }) => [address, name]));
    const found = new Set();
    /** @param {string} address @param {string} [name] */
    const matches = (address, name = '') => words.every((word) => `${name} ${userOf(address)}`.toLowerCase().includes(word));
    for (const item of results.flatMap((result) => result?.getChildren('item') ?? [])) {
        const { jid = '' } = item.attrs;
        const [first, last, nick] = SEARCH_FIELDS.map((field) => item.getChildText(field) ?? '');
        if (matches(jid, `${first} ${last} ${nick}`)) found.add(jid);
        names.set(jid, names.get(jid) || `${first} ${last}`.trim() || nick || undefined);
    }
    names.delete(session.account);
    return [...names]
        .map(([address, name]) => ({ address, name }))
        .filter(({ address, name }) => found.has(address) || matches(address, name));
}

/** XEP-0401 @param {Parts} parts */
async function invitationLink({ session }) {
    const command = xml('command', { xmlns: ns.COMMANDS, node: 'urn:xmpp:invite#invite', action: 'execute' });
    const result = await session.request('set', command, domainOf(session.account));
    const fields = result?.getChild('x', ns.FORMS)?.getChildren('field');
    const link = fields?.find(({ attrs }) => attrs.var === 'landing-url')?.getChildText('value');
    if (!link) throw new ChatError('not-allowed', result?.getChildText('note') ?? 'The server has created no link.');
    return link;
}
