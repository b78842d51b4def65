// The server's conversation list (XEP-0430), and Eider's flags in it.

import { xml } from '../../vendor/xmpp.js';
import { decryptRows } from '../cipher.js';
import { ChatError, ignoreRefusal, logUnexpected } from '../errors.js';
import { collect, readRow } from '../messages/archive.js';
import { withListedOutcome } from '../messages/calls.js';
import { readData } from '../messages/data.js';
import * as ns from '../protocol/ns.js';
import { isTrue } from '../protocol/xml.js';
import { readReaction } from './reactions.js';

/** @import { Flags } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from '../protocol/connection.js' */

/**
 * How the user takes part in a group.
 * @typedef {object} ListedGroup
 * @property {string} [subscribedAs] The nickname of her subscription (MUC/Sub).
 * @property {boolean} isAddedByOperator
 * @property {boolean} isPublic
 * @property {boolean} showsAddresses
 * @property {boolean} hasArchive
 * @property {boolean} isDeleted Whether she has deleted its messages, and no other has come since.
 * @property {import('../../api.js').Data} [data]
 */

/**
 * @typedef {object} EntryDetails
 * @property {string} [version]
 * @property {string} [archiveVersion] It changes with each row of a group's archive. Eider 0.6 has none.
 * @property {string} [name]
 * @property {string} [profileName] The name in a person's vCard, which takes another request.
 * @property {string} [pictureUrl]
 * @property {boolean} isGroup
 * @property {ListedGroup} [group]
 * @property {boolean} isInvitation Whether its latest message is an invitation from that address.
 * @property {boolean} left
 * @property {boolean} [isAddedByUser] Whether a user, and not an operator, is known to have made the account a member.
 * @property {boolean} [mentioned]
 * @property {import('../../api.js').ReactionNotice} [reaction]
 * @property {number} unread
 * @property {import('../messages/record.js').MessageRecord} [latest]
 *
 * @typedef {Partial<Flags> & EntryDetails} Entry It is stored, so later versions of the library must still read it.
 */

export const PAGE_ENTRIES = 500;

/** The flags that a `<conversation/>` names. @param {Element | undefined} state */
export function readFlags(state) {
    const attrs = state?.attrs ?? {};
    /** @type {Partial<Flags>} */
    const flags = {};
    for (const name of /** @type {const} */ (['pinned', 'muted', 'archived'])) {
        if (attrs[name]) flags[name] = isTrue(attrs[name]);
    }
    if (attrs.muted) flags.mutedUntil = Date.parse(attrs['muted-until'] ?? '') || undefined;
    if (attrs['mentions-only']) flags.mentionsOnly = isTrue(attrs['mentions-only']);
    if (attrs.read) flags.markedUnread = !isTrue(attrs.read);
    return flags;
}

/** @param {string} jid @param {Partial<Flags> & {deleted?: true, seen?: string}} flags */
export function changeRequest(jid, flags) {
    const { pinned, muted, mutedUntil, mentionsOnly, archived, markedUnread, deleted } = flags;
    const read = markedUnread === undefined ? undefined : !markedUnread;
    return xml('conversation', {
        xmlns: ns.CONVERSATIONS,
        groups: 'all',
        jid,
        pinned,
        muted,
        'muted-until': mutedUntil === undefined ? undefined : new Date(mutedUntil).toISOString(),
        'mentions-only': mentionsOnly,
        archived,
        read,
        deleted,
        seen: flags.seen,
    });
}

/**
 * Also has the conversations that the list lacks.
 * @param {import('../session.js').Session} session
 * @param {Connection} connection
 * @returns {Promise<Map<string, Partial<Flags>>>}
 */
export async function readMuted(session, connection) {
    const list = await session.cache
        .get(connection, xml('mute', { xmlns: ns.EIDER_PUSH }))
        .catch(ignoreRefusal);
    return new Map(
        list
            ?.getChildren('chat')
            .map(({ attrs: { jid = '', until = '' } }) => [
                jid,
                { muted: true, mutedUntil: Date.parse(until) || undefined },
            ]),
    );
}

/** @param {Connection} connection @param {{after?: string, addresses?: string[]}} selection */
export async function inboxPage(connection, { after, addresses = [] } = {}) {
    const paging = xml(
        'set',
        { xmlns: ns.RSM },
        xml('max', {}, `${PAGE_ENTRIES}`),
        after && xml('after', {}, after),
    );
    const items = addresses.map((jid) => xml('item', { jid }));
    // The totals would make the server compute all entries.
    const totals = items.length > 0 ? 'false' : undefined;
    const request = xml(
        'inbox',
        { xmlns: ns.INBOX },
        xml('select', { xmlns: ns.CONVERSATIONS, groups: 'all', totals }, items),
        paging,
    );
    const { results, fin } = await collect(connection, 'get', connection.account, () => request);
    return {
        results,
        isComplete: fin?.attrs.complete !== 'false',
        /** The number of selected conversations on all pages. */
        count: Number(fin?.getChild('set')?.getChildText('count') ?? Infinity),
        total: Number(fin?.attrs.total),
    };
}

/**
 * A fault in one decryption leaves that preview encrypted, instead of failing the whole list.
 * @param {Element} result
 * @param {import('../groups/groups.js').Groups} groups
 */
async function readLatest(result, groups) {
    const row = readRow(result, groups);
    try {
        const [{ record }] = await decryptRows(groups.cipher, [row], 'list');
        return record;
    } catch (error) {
        // After a failed request, the entry is read again.
        if (error instanceof ChatError) throw error;
        logUnexpected(error);
        return row.record;
    }
}

/** @param {Element} group @param {Element | undefined} state @returns {ListedGroup} */
function readGroup(group, state) {
    const { nick, open, anonymous, unarchived } = group.attrs;
    return {
        subscribedAs: nick,
        isAddedByOperator: group.attrs['added-by'] === 'operator',
        isPublic: isTrue(open),
        showsAddresses: !isTrue(anonymous),
        hasArchive: !isTrue(unarchived),
        isDeleted: isTrue(state?.attrs.deleted),
        data: readData(group),
    };
}

/**
 * @param {Connection} connection
 * @param {{results: Element[]}} page
 * @param {import('../groups/groups.js').Groups} groups
 */
export async function readEntries(connection, { results }, groups) {
    await groups.noteList(connection, true);
    /** @type {Map<string, Entry>} */
    const entries = new Map();
    for (const result of results) {
        const entry = result.getChild('entry', ns.INBOX);
        const address = entry?.attrs.jid ?? '';
        const state = entry?.getChild('conversation', ns.CONVERSATIONS);
        const message = result.getChild('result')?.getChild('forwarded')?.getChild('message');
        const group = entry?.getChild('group', ns.CONVERSATIONS);
        const version = entry?.getChild('version', ns.CONVERSATIONS);
        const isGroup = Boolean(group) || message?.attrs.type === 'groupchat';
        // The list also has the groups of the server's other hosts.
        if (isGroup) groups.get(address);
        const latest = withListedOutcome(await readLatest(result, groups), state?.attrs.call);
        /** @type {Entry} */
        const fields = {
            ...readFlags(state),
            version: version?.text(),
            archiveVersion: version?.attrs.archive,
            name: state?.attrs.name,
            pictureUrl: state?.attrs.picture,
            isGroup,
            group: group && readGroup(group, state),
            isInvitation:
                message?.attrs.from === address &&
                Boolean(message.getChild('x', ns.MUC_USER)?.getChild('invite')),
            left: isTrue(state?.attrs.left),
            isAddedByUser: state?.attrs['added-by'] === 'user' || undefined,
            mentioned: isTrue(state?.attrs.mentioned) || undefined,
            reaction: readReaction(entry, isGroup),
            unread: Number(entry?.attrs.unread) || 0,
            latest,
        };
        // It is then the same as one from the store.
        entries.set(address, JSON.parse(JSON.stringify(fields)));
    }
    return entries;
}

/** @param {Connection} connection @param {import('../groups/groups.js').Groups} groups */
export async function readInbox(connection, groups, firstPage = inboxPage(connection)) {
    /** @type {Map<string, Entry>} */
    const entries = new Map();
    let isComplete = true;
    for (let pages = 1, request = firstPage; ; pages++) {
        const { total, ...page } = await request;
        const found = await readEntries(connection, page, groups);
        for (const [address, entry] of found) entries.set(address, entry);
        isComplete &&= page.isComplete;
        const after = [...found.keys()].at(-1);
        if (!after || entries.size >= total) return { entries, isComplete, pages };
        request = inboxPage(connection, { after });
    }
}
