// Finds where a conversation's unread messages begin, also beyond the 100 that the server counts.

import { ignoreRefusal } from '../errors.js';
import { Archive, PAGE_ROWS_MAX, recordsOf } from './archive.js';
import { fold } from './fold.js';
import { OWN } from './record.js';

/** @import { Message } from '../../api.js' */

const PAGES_MAX = 4;

/** @param {import('../chat.js').Parts} parts @param {string} address */
export async function firstUnread({ session, groups, markers }, address) {
    const connection = await session.connected();
    await Promise.all([
        groups.find(address)?.ready(connection).catch(ignoreRefusal),
        markers.loadPosition(connection, address),
    ]);

    const archive = new Archive(connection, groups, address);
    /** The ids that the user's own markers name. @type {Set<string | undefined>} */
    const marked = new Set();
    /** @type {Message | undefined} */
    let first;
    for (let pages = 0, before = ''; pages < PAGES_MAX; pages++) {
        const { rows, isComplete } = await archive.page({ before, max: PAGE_ROWS_MAX });
        for (const record of recordsOf(rows).reverse()) {
            if (record.kind === 'event' && record.event?.address === session.account) return first;
            if (record.kind === 'read' && record.author === OWN) marked.add(record.target);
            if (record.kind !== 'message' || record.target || record.content.sources) continue;

            const [message] = fold([record]);
            const isRead = message.isOwn
                ? !record.isAutomatic
                : markers.isAt(message) || Object.values(message.ids).some((id) => marked.has(id));
            if (isRead) return first;
            if (!message.isOwn) first = message;
        }
        if (isComplete) break;
        before = rows[0].id;
    }
    return first;
}
