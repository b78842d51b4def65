// Decides whether a group that has made the user a member is joined before she has answered. A join shows her name and her
// presence to the group, so a stranger's invitation waits for her.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { collect } from '../messages/archive.js';
import * as ns from '../protocol/ns.js';
import { form } from '../protocol/xml.js';
import { Job } from '../tasks.js';
import { readInvitation } from './groups.js';

/** @import { Parts } from '../chat.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Invitation } from '../storage.js' */
/** @import { Group } from './group.js' */

/** Besides invitations, the account's archive has only the private messages of a group. */
const ARCHIVE_ROWS = 20;

/** @param {Pick<Parts, 'session' | 'groups' | 'contacts' | 'entries'>} parts */
export function followInviters({ session, groups, contacts, entries }) {
    const trustsAnybody = session.options.autoJoin === 'anybody';
    /** @type {Map<Group, Invitation | undefined>} */
    const invitations = new Map();
    /** The addresses in the first current list. @type {Set<string> | undefined} */
    let listedAtStart;
    entries.settled.on(() => {
        if (entries.isCurrent) listedAtStart ??= new Set(entries.addresses());
    });

    /**
     * An invitation by a command or the API names the group itself. Without one, only the room's record shows an operator.
     * @param {Group} group
     */
    function isTrusted(group) {
        const invitation = invitations.get(group);
        const inviter = inviterOf(group, invitation);
        if (contacts.isBlocked(inviter)) return false;
        if (inviter === group.address) {
            const isInvited = Boolean(invitation && !invitation.isDirect);
            return group.isAddedByOperator || (isInvited && !group.isAddedByUser);
        }
        return inviter === session.account || contacts.seesPresence(inviter);
    }

    /** @param {Connection} connection @param {Group} group */
    async function findInviter(connection, group) {
        const archived = group.isAddedByOperator
            ? undefined
            : await readArchivedInvitation(connection, group.address);
        const stored = session.storage.invitations.get().find((one) => one.group === group.address);
        invitations.set(group, archived ?? stored);
        group.learn({ isInviterTrusted: isTrusted(group) });

        // A new group without a record is one that the user is creating on another device, and its bookmark follows.
        const isNew = listedAtStart && !listedAtStart.has(group.address);
        // If another device has received the invitation, the user needs it here too.
        const missing = archived ?? (isNew ? undefined : questionFor(group));
        if (
            !missing ||
            stored ||
            group.membership !== 'invited' ||
            contacts.isBlocked(missing.from)
        )
            return;
        await groups.addInvitation(missing);
        // A bookmark that has arrived meanwhile has found no invitation to remove.
        if (group.bookmark) await groups.removeInvitation(group.address);
    }

    const job = new Job(session, async (connection) => {
        const unanswered = groups.all().filter((group) => group.isUnanswered);
        if (trustsAnybody)
            return unanswered.forEach((group) => group.learn({ isInviterTrusted: true }));

        for (const group of invitations.keys()) group.learn({ isInviterTrusted: isTrusted(group) });
        const unknown = unanswered.filter((group) => !invitations.has(group));
        await Promise.all(unknown.map((group) => findInviter(connection, group)));
    });
    groups.invited.on((group) => invitations.delete(group));
    for (const { on } of [session.online, groups.changed, groups.listed, contacts.renamed])
        on(() => job.schedule());
    for (const { subscribe } of [session.storage.invitations, contacts.blocked])
        subscribe(() => job.schedule());
}

/**
 * Public groups, imports and the retention of archives leave members without an invitation. Anybody can send a direct one, so it
 * does not say who has made the user a member.
 * @param {Group} group
 * @param {Invitation} [invitation]
 */
function inviterOf(group, invitation) {
    if (!invitation || (invitation.isDirect && group.isListed)) return group.address;
    return invitation.from;
}

/**
 * Asks the user about a membership of unknown origin, such as an imported one. Like a direct invitation, this proves nothing. A
 * group that this session has joined is one that it is creating.
 * @param {Group} group
 * @returns {Invitation | undefined}
 */
function questionFor(group) {
    if (!group.isListed || group.isAddedByUser || group.isJoined) return undefined;
    return { group: group.address, from: group.address, isDirect: true };
}

/** The newest invitation that the group itself has sent to the account. @param {Connection} connection @param {string} group */
async function readArchivedInvitation(connection, group) {
    const filter = form({ FORM_TYPE: ns.MAM, with: group });
    const paging = xml('set', { xmlns: ns.RSM }, xml('max', {}, `${ARCHIVE_ROWS}`), xml('before'));
    const page = await collect(connection, 'set', connection.account, (queryid) =>
        xml('query', { xmlns: ns.MAM, queryid }, filter, paging),
    ).catch(ignoreRefusal);

    const invitations = page?.results.flatMap((result) => {
        const message = result.getChild('result')?.getChild('forwarded')?.getChild('message');
        return (message?.attrs.from === group && readInvitation(message)) || [];
    });
    return invitations?.at(-1);
}
