// The server's conversation list (XEP-0430), and Eider's flags in it.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { collect, readRow } from '../messages/archive.js';
import { fold } from '../messages/fold.js';
import * as ns from '../protocol/ns.js';
import { isTrue } from '../protocol/xml.js';

/** @import { Flags, ConversationSummary } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

/** The flags that a `<conversation/>` names. @param {Element | undefined} state */
export function readFlags(state) {
    const attrs = state?.attrs ?? {};
    /** @type {Partial<Flags>} */
    const flags = {};
    for (const name of /** @type {const} */ (['pinned', 'muted', 'archived'])) {
        if (attrs[name]) flags[name] = isTrue(attrs[name]);
    }
    if (attrs.read) flags.markedUnread = !isTrue(attrs.read);
    return flags;
}

/** @param {string} jid @param {Partial<Flags> & {deleted?: true}} flags */
export function changeRequest(jid, { pinned, muted, archived, markedUnread, deleted }) {
    const read = markedUnread === undefined ? undefined : !markedUnread;
    return xml('conversation', { xmlns: ns.CONVERSATIONS, jid, pinned, muted, archived, read, deleted });
}

/** Also has the conversations that the list lacks. @param {import('../protocol/connection.js').Connection} connection */
export async function readMuted(connection) {
    const list = await connection.request('get', xml('mute', { xmlns: ns.EIDER_PUSH })).catch(ignoreRefusal);
    return list?.getChildren('chat').map(({ attrs }) => attrs.jid ?? '') ?? [];
}

/** @param {import('../protocol/connection.js').Connection} connection @param {string} [after] */
export function inboxPage(connection, after) {
    const paging = xml('set', { xmlns: ns.RSM }, xml('max', {}, '500'), after && xml('after', {}, after));
    return collect(connection, 'get', connection.account, () => xml('inbox', { xmlns: ns.INBOX }, paging));
}

/**
 * @param {import('../protocol/connection.js').Connection} connection
 * @param {import('../groups/groups.js').Groups} groups
 */
export async function readInbox(connection, groups, firstPage = inboxPage(connection)) {
    /** @type {Map<string, Partial<ConversationSummary>>} */
    const entries = new Map();
    const seen = new Set();
    for (let after = ''; ;) {
        const { results, fin } = await (after ? inboxPage(connection, after) : firstPage);
        for (const result of results) {
            const entry = result.getChild('entry', ns.INBOX);
            const state = entry?.getChild('conversation', ns.CONVERSATIONS);
            after = entry?.attrs.jid ?? '';
            seen.add(after);
            // The list also has the groups of the server's other hosts.
            const message = result.getChild('result')?.getChild('forwarded')?.getChild('message');
            const isInvitation = message?.attrs.from === after && message.getChild('x', ns.MUC_USER)?.getChild('invite');
            if (message?.attrs.type === 'groupchat') groups.get(after);
            // An invitation or a private message makes a remote group look like a chat.
            else if (groups.find(after) || isInvitation) continue;
            const { record } = readRow(result, groups);
            entries.set(after, {
                ...readFlags(state),
                name: state?.attrs.name,
                left: isTrue(state?.attrs.left),
                unread: Number(entry?.attrs.unread) || 0,
                latest: record && fold([record])[0],
            });
        }
        if (results.length === 0 || !after || seen.size >= Number(fin?.attrs.total)) {
            return { entries, isComplete: fin?.attrs.complete !== 'false' };
        }
    }
}
