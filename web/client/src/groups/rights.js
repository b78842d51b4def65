// What the user may do in a group (XEP-0045 §5.2), so that an app offers only that. The server still decides.

import { isNeutral } from './nicknames.js';

/** @import { GroupRights, Member, Role } from '../../api.js' */

/** @param {Role} role */
const isAdmin = (role) => role === 'owner' || role === 'admin';

/** @param {Member[]} members @param {string} account */
const roleIn = (members, account) =>
    members.find(({ address }) => address === account)?.role ?? 'none';

/** @param {import('./group.js').Group} group @param {Member[]} members @param {string} account @returns {GroupRights} */
export function rightsIn(group, members, account) {
    const role = roleIn(members, account);
    const isOwner = role === 'owner';
    const isMuted = members.some(({ address, isMuted }) => address === account && isMuted);
    const isOpenToInvitations = group.isPublic || Boolean(group.info?.membersMayInvite);
    const { isChannel = false, isForEverybody = false } = group.info ?? {};
    // A moderator can give a visitor voice.
    const hasVoice = isAdmin(role) || group.occupants.get(group.nickname ?? '')?.isMuted === false;
    return {
        role,
        isChannel,
        isForEverybody,
        isAnonymous: group.isAnonymousAndPublic,
        ...(group.isAnonymousAndPublic &&
            isNeutral(group.nickname) && { neutralNickname: group.nickname }),
        mayWrite: isChannel ? hasVoice : !isMuted,
        mayInvite: isAdmin(role) || (isOpenToInvitations && group.takesPart && !isMuted),
        mayEdit: isOwner,
        mayModerate: isAdmin(role),
        mayDelete: isOwner,
        isLastOwner: isOwner && members.filter((member) => member.role === 'owner').length === 1,
    };
}

/** What the user may do to a member. @param {Member} member @param {GroupRights} rights @param {string} account */
export function rightsOver({ address, role }, rights, account) {
    /** @type {Role[]} */
    let roles = [];
    if (address === account)
        roles = rights.role === 'owner' && !rights.isLastOwner ? ['admin', 'member'] : [];
    else if (rights.role === 'owner') roles = ['owner', 'admin', 'member', 'none', 'banned'];
    else if (rights.role === 'admin' && !isAdmin(role)) roles = ['member', 'none', 'banned'];
    // A domain can be a member too.
    const isAccount = address?.includes('@');
    return {
        assignableRoles: address
            ? roles.filter((one) => one !== role && (isAccount || !isAdmin(one)))
            : [],
        mayBeMuted: isAdmin(rights.role) && !isAdmin(role) && isAccount !== false,
    };
}
