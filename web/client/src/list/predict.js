// Computes how a message or a read mark changes an entry, where the server's rules leave no doubt. Otherwise each message of a
// group would make all its members read their entries.

import { fold } from '../messages/fold.js';
import { mentionsUser } from '../messages/mentions.js';
import { OWN, storedTime } from '../messages/record.js';
import * as ns from '../protocol/ns.js';

/** @import { MessageRecord } from '../messages/record.js' */
/** @import { Entry } from './inbox.js' */

export const UNREAD_MAX = 100;
/** Messages of both sides of a chat can arrive in another order than the archive has, if they are this close. */
const CROSSING_MS = 2000;
/** Not zero, which adds nothing to a bucket's sum, and so would hide that the server no longer has the entry. */
const PREDICTED_HASH = '000000000001';

/**
 * Whether the server counts a new message as this device does.
 * @param {import('../chat.js').Parts} parts
 * @param {import('../messages/feed.js').Arrival} arrival
 */
export function isOrdinary({ session, groups, contacts, entries }, { record, stanza, isDelayed }) {
    if (!stanza || isDelayed || record.kind !== 'message') return false;
    const { conversation, content, nickname, sender } = record;
    // The time of arrival could put conversations into another order than the server's.
    if (!storedTime(stanza, record.ids.stanza)) return false;

    const hasContent = stanza.getChildText('body') || content.encryption || content.data;
    // The archive's copy of an unreadable message may be readable.
    const isUnreadable = content.unsupported && (session.cipher || content.unsupported === 'call');
    if (!hasContent || isUnreadable || content.invitesTo) return false;

    const group = groups.find(conversation);
    if (!group) return stanza.attrs.type !== 'headline' && !stanza.getChild('x', ns.MUC_USER);
    if (nickname && !sender && group.showsAddresses) return false;
    if (contacts.blocked.get().includes(`${conversation}/${nickname}`)) return false;

    // Only the server knows which of these nicknames it searches for.
    const [message] = fold([record]);
    return ![
        group.nickname,
        group.bookmark?.getChildText('nick'),
        entries.get(conversation)?.group?.subscribedAs,
    ].some((one) => message && mentionsUser(message, session.account, group, one));
}

/**
 * The entry keeps its bucket, but no hash of the server's matches it. The next comparison therefore reads it again.
 * @param {Entry} entry
 * @param {Partial<Entry>} changes
 * @returns {Entry | undefined}
 */
function predict(entry, changes) {
    if (!entry.version || entry.left || entry.markedUnread || entry.group?.isDeleted) return;
    const version = entry.version.slice(0, 2) + PREDICTED_HASH;
    // It is then the same as one from the store.
    return JSON.parse(JSON.stringify({ ...entry, ...changes, version }));
}

/** The entry after an ordinary message, if that is certain. @param {Entry} entry @param {MessageRecord} record */
export function withMessage(entry, record) {
    const { latest, isGroup, isInvitation } = entry;
    const isOwn = record.author === OWN;
    const mayCross =
        !isGroup &&
        latest &&
        isOwn !== (latest.author === OWN) &&
        record.time - latest.time < CROSSING_MS;
    if (mayCross || isInvitation || isGroup !== record.isGroup) return undefined;

    const kept = record.isAutomatic ? entry.unread : 0;
    const unread = isOwn ? kept : Math.min(entry.unread + 1, UNREAD_MAX);
    return predict(entry, {
        latest: record,
        unread,
        mentioned: unread > 0 ? entry.mentioned : undefined,
        archived: undefined,
        reaction: undefined,
    });
}

/** The entry after a read mark, if that is certain. @param {Entry} entry @param {MessageRecord[]} later The messages after it. */
export function withMark(entry, later) {
    const unread = Math.min(entry.unread, later.filter(({ author }) => author !== OWN).length);
    if (unread === entry.unread && !entry.markedUnread) return entry;
    if (unread > 0 && entry.mentioned) return undefined;
    return predict(entry, { unread, mentioned: undefined });
}
