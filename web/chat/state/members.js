// The members of groups, and who has written a message.

import { LOCALE, texts } from '../texts/texts.js';
import { domainOf, isLocal, shortAddress } from './address.js';
import { liveValue } from './live.js';
import { nameOf, senderNameOf } from './profiles.js';
import { client, perAddress, summaryOf } from './session.js';

/** @import { GroupRights, Member, MemberRights, Message } from '../../client/api.js' */

export const membersOf = perAddress(() => liveValue(/** @type {(Member & MemberRights)[]} */ ([])));
export const rightsOf = perAddress(() =>
    liveValue(/** @type {GroupRights | undefined} */ (undefined)),
);

/** @param {string} group */
export async function loadMembers(group) {
    const { members, rights } = await client().groups.membersAndRights(group);
    rightsOf(group).set(rights);
    membersOf(group).set(members.sort(byRankAndName));
}

/** @param {Member} member */
export const memberName = ({ name, nickname, address }) =>
    name || nickname || nameOf(address ?? '');

/**
 * Returns a function that gives what tells a member from her namesakes, if she has any. A moderator of a public group knows
 * addresses that the others must not learn, so there it is the nickname.
 * @param {string} group
 */
export function distinctionsIn(group) {
    const { isPublic } = summaryOf(group);
    /** @type {Map<string, number>} */
    const counts = new Map();
    for (const name of membersOf(group).get().map(memberName))
        counts.set(name, (counts.get(name) ?? 0) + 1);

    return (/** @type {Member} */ member) => {
        if (counts.get(memberName(member)) === 1) return undefined;
        const { address, nickname } = member;
        if (!address || isPublic) return nickname;
        return domainOf(address) === domainOf(client().address) ? shortAddress(address) : address;
    };
}

/** @param {Member} member */
const rankOf = ({ role }) => ['admin', 'owner'].indexOf(role);

/** @param {Member} one @param {Member} other */
const byRankAndName = (one, other) =>
    rankOf(other) - rankOf(one) || memberName(one).localeCompare(memberName(other), LOCALE);

/** @param {Member} member */
export const isSelf = (member) => member.address === client().address;

/** @param {string} group */
export const ownMember = (group) => membersOf(group).get().find(isSelf);

/** @param {Member | undefined} member */
export const isModerator = (member) => member?.role === 'owner' || member?.role === 'admin';

/** The key of the text that says why the user cannot write in this chat. @param {string} address */
export function obstacleIn(address) {
    if (client().people.blocked.get().includes(address)) return 'youBlocked';
    const { left, isGone } = summaryOf(address);
    if (left) return isGone ? 'groupGone' : 'notMember';
    if (ownMember(address)?.isMuted) return 'youAreMuted';
    const rights = rightsOf(address).get();
    return rights?.isChannel && !rights.mayWrite ? 'onlyAdminsWrite' : undefined;
}

/** @param {string} address */
export const mayReactIn = (address) => [undefined, 'onlyAdminsWrite'].includes(obstacleIn(address));

/** A remote group can claim any address for its senders, so those keep their nicknames. @param {Message} message */
export function authorOf({ conversation, sender, nickname, isOwn }) {
    if (isOwn) return { name: texts.you, address: client().address };
    if (!nickname)
        return { name: nameOf(conversation, summaryOf(conversation).name), address: conversation };
    if (!sender || !isLocal(conversation)) return { name: nameInGroup(conversation, nickname) };

    const members = membersOf(conversation).get();
    const member = members.find(({ address }) => address === sender);
    return { name: member?.name || senderNameOf(sender).get() || nickname, address: sender };
}

/** The author whom a reply names, for an original that is not loaded. @param {Message} reply */
export function quotedName({ conversation, replyTo }) {
    const { isGroup, name } = summaryOf(conversation);
    const [address, ...resource] = replyTo?.author?.split('/') ?? [];
    if (address === client().address) return texts.you;
    if (!isGroup) return address === conversation ? nameOf(conversation, name) : undefined;
    if (address !== conversation) {
        const member = membersOf(conversation)
            .get()
            .find((one) => one.address === address);
        return member && isLocal(conversation) ? memberName(member) : undefined;
    }
    const nickname = resource.join('/');
    return nickname === ownMember(conversation)?.nickname
        ? texts.you
        : nameInGroup(conversation, nickname);
}

/** For a person of whom only the nickname is known. @param {string} group @param {string} nickname */
export function nameInGroup(group, nickname) {
    const members = isLocal(group) && !summaryOf(group).isPublic ? membersOf(group).get() : [];
    return members.find((member) => member.nickname === nickname)?.name || nickname;
}
