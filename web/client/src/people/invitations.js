// Links that create an account (XEP-0401).

import { xml } from '../../vendor/xmpp.js';
import { ChatError, ignoreRefusal } from '../errors.js';
import { domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { fieldOf, form } from '../protocol/xml.js';

/** @import { Session } from '../session.js' */

const INVITE = 'urn:xmpp:invite#invite';
const INVITE_TO_ROOM = 'urn:eider:invite#room';

/** @param {Session} session */
export async function mayInvite(session) {
    const query = xml('query', { xmlns: ns.DISCO_ITEMS, node: ns.COMMANDS });
    const commands = await session
        .request('get', query, domainOf(session.account))
        .catch(ignoreRefusal);
    return Boolean(commands?.getChildren('item').some(({ attrs }) => attrs.node === INVITE));
}

/** @param {Session} session @param {string} [room] */
export async function invitationLink(session, room) {
    const host = domainOf(session.account);
    const command = { xmlns: ns.COMMANDS, node: room ? INVITE_TO_ROOM : INVITE, action: 'execute' };
    let result = await session.request('set', xml('command', { ...command }), host);
    if (room) {
        const answer = xml(
            'command',
            { ...command, sessionid: result?.attrs.sessionid },
            form({ room }),
        );
        result = await session.request('set', answer, host);
    }

    const link = fieldOf(result, 'landing-url');
    if (!link)
        throw new ChatError(
            'not-allowed',
            result?.getChildText('note') ?? 'The server has created no link.',
        );
    return link;
}
