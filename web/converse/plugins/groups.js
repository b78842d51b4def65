// Joins the user's groups under the user's name, and opens the group of an invitation.

import { openChat } from './common.js';

/**
 * @param {import('./common.js').Converse} converse
 * @param {string | undefined} invitedTo
 */
export function groups(converse, invitedTo) {
    const { api, state } = converse;
    api.listen.on(
        'getNicknameForMUC',
        async (/** @type {import('./common.js').Chat} */ room, /** @type {string?} */ nick) => {
            // In other rooms, users choose whether to reveal their name.
            const isLocal = room.get('jid')?.endsWith(`.${converse.session.get('domain')}`);
            const isNewGroup = room.get('jid') === invitedTo || room.get('invitees');
            const isOwnGroup = isNewGroup || (isLocal && room.features?.get('membersonly'));
            if (nick || !isOwnGroup) return nick;
            const account = converse.session.get('bare_jid') ?? '';
            const vcard = await api.vcard.get(account);
            return vcard?.nickname || vcard?.fullname || account.split('@')[0];
        },
    );
    // Members who are offline have no nickname, and would be listed by address.
    const occupant = converse.exports.MUCOccupant.prototype;
    occupant.getDisplayName = function () {
        return (
            this.get('nick') ||
            state.roster?.get(this.get('jid'))?.getDisplayName() ||
            this.get('jid') ||
            ''
        );
    };
    // Converse would also ask about each copy of an invitation, in the archive and in the recent chats.
    const askToJoin = converse.exports.onDirectMUCInvitation;
    converse.exports.onDirectMUCInvitation = (stanza) => {
        if (!stanza.querySelector('forwarded')) askToJoin(stanza);
    };
    if (invitedTo)
        api.waitUntil('bookmarksInitialized').then(() =>
            openChat(converse, { jid: invitedTo, isRoom: true }),
        );
}
