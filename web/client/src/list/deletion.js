// Deletes a conversation as the user saw it. The server deletes all that it has, so a later message cancels the request.
// The device checks up to the newest row that it can read, and the server checks the rest.

import { ChatError, ignoreRefusal } from '../errors.js';
import { Archive, privatePeers, recordsOf } from '../messages/archive.js';
import { fold } from '../messages/fold.js';
import { isEvent } from '../messages/record.js';
import * as ns from '../protocol/ns.js';
import { changeFlags } from './flags.js';
import { inboxPage } from './inbox.js';

/** @import { Message } from '../../api.js' */
/** @import { Parts } from '../chat.js' */
/** @import { Connection } from '../protocol/connection.js' */

const ROWS_MAX = 1000;

/**
 * Deletes the private messages of a deleted group. A conversation with a new message stays in the list.
 * @param {Parts} parts
 * @param {string} group
 * @param {Map<string, Message[]>} known The conversations as the device had them when the user asked.
 * @param {number} askedAt
 */
export async function deletePrivate(parts, group, known, askedAt) {
    const { session, groups } = parts;
    if (!groups.find(group)) return;

    // Only the archive knows the conversations that the user had in another app.
    const connection = await session.connected();
    const archived = await privatePeers(connection, groups, group).catch(ignoreRefusal);

    for (const address of new Set([...known.keys(), ...(archived ?? [])])) {
        const seen = known.get(address);
        await deleteSeen(parts, address, seen ?? [], seen ? undefined : askedAt).catch((error) => {
            // Eider 0.6 cannot delete them.
            if (!['conflict', 'bad-request'].includes(error.code)) throw error;
        });
    }
}

/**
 * @param {Parts} parts
 * @param {string} address
 * @param {readonly Message[]} seen The messages that the device has now.
 * @param {number} [seenUntil] All messages up to this time count as seen too.
 */
export async function deleteSeen(parts, address, seen, seenUntil) {
    const { session, entries, unlisted } = parts;
    // An app without a list has shown nothing, and means all that exists by now.
    const since = seenUntil ?? (entries.all ? -Infinity : session.clock.now());
    const keys = new Set(seen.map(({ key }) => key));
    const ids = new Set(seen.flatMap((message) => message.ids.stanza ?? []));
    /** @param {Message | undefined} message */
    const isNew = (message) =>
        message &&
        message.time > since &&
        !(message.retracted || isEvent(message)) &&
        !(keys.has(message.key) || ids.has(message.ids.stanza ?? ''));

    const connection = await session.connected();
    const { later, seen: last, row } = await archivedAfter(parts, connection, address, ids, since);
    if (connection.error) throw connection.error;
    if ([...later, unlisted.summary(address).latest].some(isNew))
        throw new ChatError('conflict', 'A new message has arrived, so nothing was deleted.');
    await changeFlags(parts, address, { deleted: true, seen: last, row });
}

/**
 * @param {Parts} parts
 * @param {Connection} connection
 * @param {string} address
 * @param {Set<string>} ids The stanza-ids that the device had.
 * @param {number} since
 * @returns {Promise<{later: Message[]} & Pick<import('./flags.js').Change, 'seen' | 'row'>>}
 */
async function archivedAfter({ groups }, connection, address, ids, since) {
    const group = groups.find(address);
    // An archive can have rows that the list never shows, and those must not prevent a deletion for good.
    if (!group || group.isLocal) {
        const page = await inboxPage(connection, { addresses: [address] }).catch(ignoreRefusal);
        const result = page?.results[0]?.getChild('result', ns.MAM);
        const seen = result && (result.attrs.id ?? '');
        if (seen === '' || (seen && ids.has(seen))) return { later: [], seen };
    }
    if (group?.membership === 'removed') return { later: [] };

    const found = await new Archive(connection, groups, address)
        .backTo(({ id, record }) => ids.has(id) || Number(record?.time) <= since, ROWS_MAX)
        .catch(ignoreRefusal);
    if (!found) return { later: [] };
    const row = found.rows.at(-1);
    const seen = group?.isLocal === false ? undefined : (row?.id ?? '');
    return { later: fold(recordsOf(found.rows), { hasOlder: true }), seen, row };
}
