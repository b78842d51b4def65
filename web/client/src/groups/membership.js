// Decides how the user takes part in a group, from what the server and the user's devices have said about it.

import * as ns from '../protocol/ns.js';
import { isTrue } from '../protocol/xml.js';

/**
 * @typedef {object} Facts
 * @property {import('../../vendor/xmpp.js').Element} [bookmark] The `<conference/>` of XEP-0402.
 * @property {boolean} [isSubscribed]
 * @property {'member' | 'left'} [listing] What the conversation list says.
 * @property {import('../list/inbox.js').ListedGroup} [details] The same source, for a group of this server.
 * @property {boolean} [isAdded] A private group has made the user a member. Without a list, only its invitation says so.
 * @property {boolean} [isAddedByUser] The conversation list says that a user, not an operator, has made her a member.
 * @property {boolean} [isInviterTrusted] See inviters.js.
 * @property {boolean} [hasWritten] The user has sent a message there, which counts as an answer.
 * @property {boolean} [isRemoved] It has refused or removed the user's session.
 */

/** Whether a bookmark has stopped joining because its group was deleted. @param {Facts['bookmark']} bookmark */
export const isMarkedGone = (bookmark) =>
    !isTrue(bookmark?.attrs.autojoin) &&
    Boolean(bookmark?.getChild('extensions')?.getChild('gone', ns.EIDER_CLIENT));

/** The bookmark, unless it is that of a deleted group, and the user belongs to a new one at its address. @param {Facts} facts */
export const bookmarkOf = ({ bookmark, details }) =>
    details && isMarkedGone(bookmark) ? undefined : bookmark;

/**
 * An `occupant` joins with each session. A `subscriber` (MUC/Sub) sends and receives without joining. An `invited` user is a
 * member, but her sessions wait for her answer.
 * @param {Facts} facts
 * @returns {'occupant' | 'subscriber' | 'invited' | 'removed' | 'left' | 'none'}
 */
export function membershipOf(facts) {
    const { isSubscribed, listing, isAdded, isRemoved } = facts;
    const bookmark = bookmarkOf(facts);
    if (isRemoved) return 'removed';
    if (isTrue(bookmark?.attrs.autojoin)) return 'occupant';
    if (isSubscribed) return 'subscriber';
    if (isMarkedGone(bookmark) && !listing) return 'removed';
    if (bookmark || listing === 'left') return 'left';
    if (listing !== 'member' && !isAdded) return 'none';
    // The known invitation may be the one to the deleted group, so only the new group's record counts.
    const isInviterKnown = !facts.bookmark || facts.details?.isAddedByOperator;
    return (facts.isInviterTrusted && isInviterKnown) || facts.hasWritten ? 'occupant' : 'invited';
}
