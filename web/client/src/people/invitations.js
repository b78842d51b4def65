// Links that create an account (XEP-0401).

import { xml } from '../../vendor/xmpp.js';
import { ChatError, ignoreRefusal, invalid } from '../errors.js';
import { domainOf, normalise } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { fieldOf, form } from '../protocol/xml.js';

/** @import { InvitationLimits, InvitationOptions } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Session } from '../session.js' */

const INVITE = 'urn:xmpp:invite#invite';
const INVITE_TO_ROOM = 'urn:eider:invite#room';
const CONTACT_URI = /^xmpp:([^?]+)\?roster(?:;[^;]*)*?;preauth=([^;]+)/;

/** @param {Session} session */
export async function mayInvite(session) {
    const query = xml('query', { xmlns: ns.DISCO_ITEMS, node: ns.COMMANDS });
    const commands = await session
        .request('get', query, domainOf(session.account))
        .catch(ignoreRefusal);
    return Boolean(commands?.getChildren('item').some(({ attrs }) => attrs.node === INVITE));
}

/**
 * Starts a command, or continues the one that has answered with `started`.
 * @param {Session} session
 * @param {{node: string, action?: string, started?: Element}} step
 * @param {Element} [answer]
 */
function command(session, { node, action = 'execute', started }, answer) {
    const attributes = { xmlns: ns.COMMANDS, node, action, sessionid: started?.attrs.sessionid };
    return session.request('set', xml('command', attributes, answer), domainOf(session.account));
}

/** @param {Session} session @returns {Promise<InvitationLimits>} */
export async function invitationLimits(session) {
    const started = await command(session, { node: INVITE_TO_ROOM });
    await command(session, { node: INVITE_TO_ROOM, action: 'cancel', started });
    const hours = Number(fieldOf(started, 'valid-hours')) || undefined;
    return { people: Number(fieldOf(started, 'uses-max') ?? 1), hours };
}

/** @param {Session} session @param {InvitationOptions} options */
export async function invitationLink(session, { group, people = 1, hours }) {
    if (![people, hours ?? 1].every((number) => Number.isSafeInteger(number) && number > 0))
        throw invalid('The options people and hours must be whole numbers above 0.');
    const hasLimits = people > 1 || hours !== undefined;
    if (hasLimits && !group) throw invalid('The options people and hours need a group.');

    const node = group ? INVITE_TO_ROOM : INVITE;
    const room = group && normalise(group);
    let result = await command(session, { node });
    if (room) {
        const answer = form({ room, uses: `${people}`, 'valid-hours': hours?.toString() });
        result = await command(session, { node, started: result }, answer);
    }

    const link = fieldOf(result, 'landing-url');
    if (!link)
        throw new ChatError(
            'not-allowed',
            result?.getChildText('note') ?? 'The server has created no link.',
        );
    return link;
}

/** XEP-0379 §3.1 @param {string} uri */
export function readInvitationUri(uri) {
    const [, inviter, token] = CONTACT_URI.exec(uri) ?? [];
    try {
        if (token) return { inviter: normalise(decodeURIComponent(inviter)), token };
    } catch {
        // Its address is malformed.
    }
    throw invalid('The invitation must have the form xmpp:ADDRESS?roster;preauth=TOKEN.');
}
