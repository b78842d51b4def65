// Changes the flags of a conversation, or deletes it.
//
// The server can archive, mark and delete only what is in its list. For a remote or open group, or one without an archive, these
// marks are stored in the bookmark (XEP-0402). `archived` and `unread` name the last message, so that the next one ends them.

import { xml } from '../../vendor/xmpp.js';
import { ChatError, ignoreRefusal } from '../errors.js';
import { Archive } from '../messages/archive.js';
import { publishPrivate, readPrivate } from '../protocol/items.js';
import * as ns from '../protocol/ns.js';
import { changeRequest } from './inbox.js';

/** @import { Parts } from '../chat.js' */
/** @import { Group } from '../groups/group.js' */

/**
 * @typedef {object} Deletion
 * @property {true} [deleted]
 * @property {string} [seen] The server refuses if a message follows this stanza-id. An empty one stands for an empty archive.
 * @property {import('../messages/archive.js').Row} [row] Where the mark in a bookmark goes. The default is the archive's end.
 *
 * @typedef {Partial<import('../../api.js').Flags> & Deletion} Change
 */

/** @param {Parts} parts @param {string} address @param {Change} change */
export async function changeFlags(parts, address, change) {
    const connection = await parts.session.connected();
    const group = parts.groups.find(address);
    let isListed = group?.isLocal;
    try {
        await connection.request('set', changeRequest(address, change));
    } catch (error) {
        if (!group?.bookmark || !(error instanceof ChatError) || error.code !== 'item-not-found')
            throw error;
        isListed = false;
        const pinned = change.deleted ? false : change.pinned;
        const { muted, mutedUntil, mentionsOnly } = change;
        const rest = { pinned, muted, mutedUntil, mentionsOnly };
        if (Object.values(rest).some((value) => value !== undefined))
            await connection.request('set', changeRequest(address, rest));
    }

    const changesMarks = (change.archived ?? change.markedUnread ?? change.deleted) !== undefined;
    if (!group?.bookmark || !changesMarks || (isListed && !group.marks)) return;
    await storeMarks(parts, connection, group, await marksFor(parts, connection, group, change));

    const { latest } = parts.unlisted.summary(address);
    if (latest && change.markedUnread === false) parts.markers.markRead([latest]);
}

/**
 * @param {Parts} parts
 * @param {import('../protocol/connection.js').Connection} connection
 * @param {Group} group
 * @param {Change} change
 * @returns {Promise<Record<string, string | undefined>>}
 */
async function marksFor(
    { groups, unlisted },
    connection,
    group,
    { archived, markedUnread, deleted, row: checked },
) {
    const last = unlisted.lastId(group.address);
    if (deleted) {
        const archive = new Archive(connection, groups, group.address);
        const row =
            checked ?? (await archive.page({ before: '', max: 1 }).catch(ignoreRefusal))?.rows[0];
        const unarchived = group.hasArchive ? {} : { deleted: last };
        const end = row
            ? { deleted: row.id, 'deleted-at': String(row.record?.time ?? 0) }
            : unarchived;
        return { archived: undefined, unread: undefined, ...end };
    }
    return {
        ...(archived !== undefined && { archived: archived ? last : undefined }),
        ...(markedUnread !== undefined && { unread: markedUnread ? last : undefined }),
    };
}

/**
 * @param {Parts} parts
 * @param {import('../protocol/connection.js').Connection} connection
 * @param {Group} group
 * @param {Record<string, string | undefined>} changed
 */
async function storeMarks({ groups }, connection, { address }, changed) {
    // The server may just have put a pin into the bookmark.
    const stored = (await readPrivate(connection, ns.BOOKMARKS, address))?.getChild(
        'conference',
        ns.BOOKMARKS,
    );
    if (!stored) return;

    const extensions = stored.getChild('extensions');
    const old = extensions?.getChild('marks', ns.EIDER_CLIENT);
    const marks = xml('marks', { ...old?.attrs, ...changed, xmlns: ns.EIDER_CLIENT });
    const otherExtensions = extensions?.getChildElements().filter((child) => child !== old);
    const settings = stored.getChildElements().filter((child) => child !== extensions);
    const bookmark = xml(
        'conference',
        stored.attrs,
        settings,
        xml('extensions', {}, otherExtensions, marks),
    );
    await publishPrivate(connection, ns.BOOKMARKS, xml('item', { id: address }, bookmark));
    groups.setBookmark(address, bookmark);
}
