// Queries the archives of the account and of groups (XEP-0313).

import { xml } from '../../vendor/xmpp.js';
import { decryptRows } from '../cipher.js';
import { ChatError, expectReturn, ignoreRefusal } from '../errors.js';
import { randomId } from '../platform.js';
import { bare } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { form, isTrue } from '../protocol/xml.js';
import { readRecord } from './record.js';

/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { MessageRecord, Reader } from './record.js' */

/**
 * @typedef {{id: string, record?: MessageRecord}} Row A row without a record is still a position in the archive.
 * @typedef {Row & {stanza?: Element}} RawRow It is not decrypted yet.
 * @typedef {{before?: string, after?: string, since?: number, max?: number, words?: string, changesOf?: string[],
 *     asksAboutHidden?: boolean}} Query An empty `before` selects the last page.
 */

export const PAGE_ROWS = 50;
export const PAGE_ROWS_MAX = 250;
/** The most pages that are read to find some messages among other rows. */
export const STEP_PAGES_MAX = 20;

/**
 * Sends a request whose results arrive as messages before its answer. Only its addressee can supply them.
 * @param {Connection} connection
 * @param {'get' | 'set'} type
 * @param {string} to
 * @param {(id: string) => Element} payload
 */
export async function collect(connection, type, to, payload) {
    const id = randomId();
    /** @type {Element[]} */
    const results = [];
    const stop = connection.received.on((stanza) => {
        const { from = connection.account } = stanza.attrs;
        if (from === to && stanza.getChild('result', ns.MAM)?.attrs.queryid === id)
            results.push(stanza);
    });
    const fin = await connection.request(type, payload(id), to, id).finally(stop);
    return { results, fin };
}

/** @param {Element} stanza @param {Reader} reader @returns {RawRow} */
export function readRow(stanza, reader) {
    const result = stanza.getChild('result', ns.MAM);
    const forwarded = result?.getChild('forwarded');
    const message = forwarded?.getChild('message');
    const id = result?.attrs.id ?? '';
    return {
        id,
        stanza: message,
        record: message && readRecord(message, reader, { id, delay: forwarded?.getChild('delay') }),
    };
}

/** The marker for which a `<reader/>` stands. @param {Element} element @param {string} group @param {Reader} reader */
function markerOf({ attrs }, group, reader) {
    const { id, nick = '', jid } = attrs;
    const marker = xml(
        'message',
        { type: 'groupchat', from: `${group}/${nick}`, id: `read ${id}` },
        xml('displayed', { xmlns: ns.MARKERS, id }),
        xml('occupant-id', { xmlns: ns.OCCUPANT_ID, id: attrs['occupant-id'] }),
        xml('x', { xmlns: ns.MUC_USER }, xml('item', { jid })),
    );
    return readRecord(marker, reader, {});
}

/** The time is for a search, whose results lack the marked row. @param {Row} row @param {Element['attrs']} [marks] */
const isDeleted = ({ id, record }, marks) =>
    id === marks?.deleted || Number(record?.time) < Number(marks?.['deleted-at']);

/** Before its decryption. @param {MessageRecord} record */
const isEncrypted = (record) =>
    record.kind === 'message' && record.content.unsupported === 'encrypted';

export class Archive {
    #connection;
    #groups;
    #address;
    #group;
    #selectsFiles;
    #listsReaders;

    /**
     * @param {Connection} connection
     * @param {import('../groups/groups.js').Groups} groups
     * @param {string} [address] A conversation. Without it, the archive has all one-to-one chats.
     * @param {{onlyFiles?: boolean, withReaders?: boolean}} [options] The archive may then leave out the rows that do not concern
     *     a file, or return each reader's furthest marker as `readers` instead of all markers as rows.
     */
    constructor(connection, groups, address, { onlyFiles = false, withReaders = false } = {}) {
        this.#connection = connection;
        this.#groups = groups;
        this.#address = address;
        this.#group = address ? groups.find(address) : undefined;
        this.#selectsFiles = onlyFiles && this.#group?.isLocal !== false;
        this.#listsReaders = withReaders && Boolean(this.#group);
    }

    /** @param {Query} query */
    async page(query) {
        const page = await this.rawPage(query);
        if (page.hiddenHistory === 'encrypted' && this.#address)
            await this.#groups.cipher?.noteHidden(this.#address);
        return { ...page, rows: await decryptRows(this.#groups.cipher, page.rows) };
    }

    /** @param {Query} query */
    async rawPage({ before, after, since, max = PAGE_ROWS, words, changesOf, asksAboutHidden }) {
        const group = this.#group;
        if (before === undefined) after ??= group?.marks?.deleted;
        const filter = form({
            FORM_TYPE: ns.MAM,
            with: group ? undefined : this.#address,
            start: since === undefined ? undefined : new Date(since).toISOString(),
            '{urn:xmpp:fulltext:0}fulltext': words,
            '{urn:eider:mam:0}changes-of': changesOf,
            '{urn:eider:mam:0}only-files': this.#selectsFiles && !changesOf ? 'true' : undefined,
        });
        const paging = xml(
            'set',
            { xmlns: ns.RSM },
            xml('max', {}, String(max)),
            before !== undefined && xml('before', {}, before),
            after && xml('after', {}, after),
        );
        const options = [
            this.#listsReaders && xml('readers', { xmlns: ns.EIDER_MAM }),
            asksAboutHidden && xml('hidden-encryption', { xmlns: ns.EIDER_MAM }),
        ];
        const { results, fin } = await collect(
            this.#connection,
            'set',
            group?.address ?? this.#connection.account,
            (queryid) => xml('query', { xmlns: ns.MAM, queryid }, filter, paging, ...options),
        ).catch(expectReturn);

        // Reading a row teaches its group who is behind an occupant id, so a group's archive must not reach other groups.
        const { account, now } = this.#groups;
        /** @type {Reader} */
        const reader = group
            ? { account, now, find: (address) => (address === group.address ? group : undefined) }
            : this.#groups;
        const rows = results
            .map((result) => readRow(result, reader))
            .map(({ id, record, stanza }) => {
                // A remote group must not put messages into other conversations.
                const belongs =
                    record?.isGroup === Boolean(group) &&
                    (!this.#address || record.conversation === this.#address);
                return { id, stanza, record: belongs ? record : undefined };
            });

        const deleted =
            before === undefined
                ? 0
                : rows.map((row) => isDeleted(row, group?.marks)).lastIndexOf(true) + 1;
        const isLast = isTrue(fin?.attrs.complete);
        const first = isLast ? undefined : fin?.getChild('set')?.getChildText('first');
        const compared = fin?.getChild('whole-words', ns.EIDER_MAM)?.attrs.beyond;
        const readers = fin?.getChild('readers', ns.EIDER_MAM)?.getChildren('reader') ?? [];
        const hasDeletedEncrypted = recordsOf(rows.slice(0, deleted)).some(isEncrypted);
        const reported = fin?.getChild('hidden-encryption', ns.EIDER_MAM)?.attrs.state;
        return {
            rows: rows.slice(deleted),
            hiddenHistory: /** @type {import('../../api.js').TimelineState['hiddenHistory']} */ (
                hasDeletedEncrypted ? 'encrypted' : reported
            ),
            readers: readers.flatMap(
                (one) => (group && markerOf(one, group.address, reader)) ?? [],
            ),
            isComplete: isLast || rows.length === 0 || deleted > 0,
            /** Where a search continues backwards, which it can after an empty page too. */
            olderBefore: deleted > 0 ? undefined : (compared ?? first ?? undefined),
        };
    }

    /**
     * Reads backwards from the end, up to and including a wanted row. Unlike a query for the rows after an id, this notices if
     * that row has been deleted or hidden.
     * @param {(row: Row) => boolean} isWanted
     * @param {string} end The id before which it starts instead.
     * @returns {Promise<{rows: Row[], readers: MessageRecord[], isFound: boolean, isComplete: boolean}>}
     */
    async backTo(isWanted, rowsMax = Infinity, end = '') {
        /** @type {Row[]} */
        let rows = [];
        const readers = [];
        for (let max = 4; ; max = Math.min(max * 5, PAGE_ROWS_MAX)) {
            const before = rows[0]?.id ?? end;
            const page = await this.page({ before, max });
            const position = page.rows.map(isWanted).lastIndexOf(true);
            rows = [...page.rows.slice(Math.max(position, 0)), ...rows];
            readers.push(...page.readers);
            if (position >= 0 || page.isComplete || rows.length >= rowsMax) {
                return { rows, readers, isFound: position >= 0, isComplete: page.isComplete };
            }
            if (rows[0].id === before)
                throw new ChatError('unsupported', 'The archive does not support paging.');
        }
    }

    /** Whether new messages of the conversation are archived (XEP-0441). @param {boolean} isContact */
    async isKept(isContact) {
        if (this.#group) return this.#group.hasArchive;
        const preferences = await this.#connection
            .request('get', xml('prefs', { xmlns: ns.MAM }))
            .catch(ignoreRefusal);
        /** @param {string} list */
        const isIn = (list) =>
            preferences
                ?.getChild(list)
                ?.getChildren('jid')
                .some((jid) => jid.text() === this.#address);
        const rule = preferences?.attrs.default;
        return (
            !isIn('never') &&
            (isIn('always') || rule === 'always' || (rule === 'roster' && isContact))
        );
    }
}

/**
 * The addresses of the occupants with whom the account's archive has private messages.
 * @param {Connection} connection
 * @param {Reader} reader
 * @param {string} group
 */
export async function privatePeers(connection, reader, group) {
    /** @type {Set<string>} */
    const peers = new Set();
    for (let after = ''; ;) {
        const filter = form({ FORM_TYPE: ns.MAM, with: group });
        const max = xml('max', {}, String(PAGE_ROWS_MAX));
        const paging = xml('set', { xmlns: ns.RSM }, max, after !== '' && xml('after', {}, after));
        const { results, fin } = await collect(connection, 'set', connection.account, (queryid) =>
            xml('query', { xmlns: ns.MAM, queryid }, filter, paging),
        ).catch(expectReturn);

        const rows = results.map((result) => readRow(result, reader));
        for (const { conversation } of recordsOf(rows))
            if (conversation !== group && bare(conversation) === group) peers.add(conversation);

        const last = rows.at(-1)?.id;
        if (!last || last === after || isTrue(fin?.attrs.complete)) return [...peers];
        after = last;
    }
}

/** @param {Row[]} rows */
export const recordsOf = (rows) =>
    rows.map((row) => row.record).filter((record) => record !== undefined);
