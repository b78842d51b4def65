// What a user can do with people: `chat.people`.

import { xml } from '../../vendor/xmpp.js';
import { normalise } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { Finder } from './finder.js';
import { invitationLimits, invitationLink, mayInvite, readInvitationUri } from './invitations.js';

/** @import { Parts } from '../chat.js' */

const SHOW = { online: undefined, away: 'away', busy: 'dnd' };
const REPORTED_CHARACTERS = 4096;

/** @param {readonly string[]} addresses @param {(address: string) => string | undefined} valueOf */
const known = (addresses, valueOf) =>
    new Map(addresses.filter(valueOf).map((address) => [address, valueOf(address) ?? '']));

/** @param {Parts} parts @returns {import('../../api.js').People} */
export function peopleActions(parts) {
    const { session, contacts, profiles, names } = parts;
    const finder = new Finder(parts);
    /** @param {string} action @param {string} address @param {import('../../vendor/xmpp.js').Child} [report] */
    async function changeBlock(action, address, report) {
        await session.request(
            'set',
            xml(action, { xmlns: ns.BLOCKING }, xml('item', { jid: normalise(address) }, report)),
        );
    }
    return {
        contacts: contacts.list,
        requests: contacts.requests,
        blocked: contacts.blocked,
        add: async (address, name) => add(parts, normalise(address), name),
        remove: async (address) => remove(parts, normalise(address)),
        block: (address) => changeBlock('block', address),
        unblock: (address) => changeBlock('unblock', address),
        report(
            { conversation, nickname, ids, text, file, encryption },
            reason,
            { includesText } = {},
        ) {
            const by = nickname ? conversation : session.account;
            const evidence =
                ids.stanza && xml('stanza-id', { xmlns: ns.STANZA_ID, by, id: ids.stanza });
            const body =
                includesText &&
                encryption &&
                [text, file?.url].filter(Boolean).join('\n').slice(0, REPORTED_CHARACTERS);
            const decrypted =
                body && xml('decrypted', { xmlns: ns.EIDER_REPORT, id: ids.stanza }, body);
            const report = xml(
                'report',
                { xmlns: ns.REPORTING, reason: `urn:xmpp:reporting:${reason}` },
                evidence,
                decrypted,
            );
            return changeBlock(
                'block',
                nickname ? `${conversation}/${nickname}` : conversation,
                report,
            );
        },
        isStranger: (address) => !session.strangers.isAccepted(normalise(address)),
        find: (words) => finder.find(words),
        async names(addresses) {
            await names.load(addresses);
            return known(addresses, (address) => names.of(address));
        },
        async pictureUrls(addresses) {
            await names.load(addresses, { withPictures: true });
            return known(addresses, (address) => names.pictureOf(address));
        },
        onProfile: profiles.changed.on,
        profile: async (address) => profiles.get(normalise(address)),
        setProfile: (changes) => profiles.change(session.account, changes),
        setPresence(presence) {
            session.show = SHOW[presence];
            session.sendPresence();
        },
        mayInvite: () => mayInvite(session),
        invitationLimits: () => invitationLimits(session),
        invitationLink: (options = {}) => invitationLink(session, options),
        async acceptInvitation(uri) {
            const { inviter, token } = readInvitationUri(uri);
            await add(parts, inviter, undefined, xml('preauth', { xmlns: ns.PREAUTH, token }));
            return inviter;
        },
    };
}

/**
 * @param {Parts} parts
 * @param {string} jid
 * @param {string} [name]
 * @param {import('../../vendor/xmpp.js').Child} [preauth] The token of an invitation.
 */
async function add({ session, contacts }, jid, name, preauth) {
    const connection = await session.connected();
    const old = contacts.items.get(jid);
    const item = xml('item', { jid, name: name ?? old?.attrs.name }, old?.getChildren('group'));
    await connection.request('set', xml('query', { xmlns: ns.ROSTER }, item));
    // Without a request from the other side, "subscribed" approves it in advance (RFC 6121 §3.4).
    connection.send(xml('presence', { to: jid, type: 'subscribed' }));
    connection.send(xml('presence', { to: jid, type: 'subscribe' }, preauth));
    await connection.acknowledged();
}

/** @param {Parts} parts @param {string} jid */
async function remove({ session, contacts }, jid) {
    const connection = await session.connected();
    if (contacts.has(jid)) {
        await connection.request(
            'set',
            xml('query', { xmlns: ns.ROSTER }, xml('item', { jid, subscription: 'remove' })),
        );
    }
    connection.send(xml('presence', { to: jid, type: 'unsubscribed' }));
    await connection.acknowledged();
    contacts.removeRequest(jid);
}
