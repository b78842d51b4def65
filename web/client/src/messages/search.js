// Finds messages by their words (XEP-0431). Each group has an archive of its own. An encrypted conversation is searched on the
// device, because the words would tell the server what it is about. So is a remote group, whose server may ignore the words, and
// must not learn them.

import { ignoreRefusal } from '../errors.js';
import { Archive, PAGE_ROWS, recordsOf } from './archive.js';
import { laterChanges } from './changes.js';
import { fold } from './fold.js';
import { matchesText } from './words.js';

/** @import { Message, SearchResults } from '../../api.js' */
/** @import { Parts } from '../chat.js' */
/** @import { Row } from './archive.js' */
/** @import { MessageRecord } from './record.js' */
/** @import { Connection } from '../protocol/connection.js' */

/**
 * How far one archive has been searched on the server.
 * @typedef {object} Progress
 * @property {string} [address] Without it, the archive has all one-to-one chats.
 * @property {boolean} [mayRefuse] It is only one of the user's groups.
 * @property {string} [before] Where the search continues, unless it is complete.
 * @property {Map<string, Row>} rows The results, by id.
 * @property {MessageRecord[]} changes
 */

const ON_DEVICE_ROWS = 1000;
/** For each of them, the server compares up to 50,000 rows. */
const REQUESTS_MAX = 4;

export class Search {
    #parts;
    /**
     * The rows of the last search on the device, because the user is probably still typing.
     * @type {{address: string, rows: Row[], isComplete: boolean} | undefined}
     */
    #loaded;

    /** @param {Parts} parts */
    constructor(parts) {
        this.#parts = parts;
        const { keysChanged, deleted, rewritten } = parts.feed;
        for (const { on } of [keysChanged, deleted, rewritten, parts.session.online])
            on(() => (this.#loaded = undefined));
    }

    /** @param {string} words @param {string} [conversation] @param {boolean} [onDevice] @returns {Promise<SearchResults>} */
    async find(words, conversation, onDevice) {
        if (!words.trim()) return { messages: [] };
        const { session, groups } = this.#parts;
        const connection = await session.connected();
        if (
            conversation &&
            (onDevice ||
                groups.find(conversation)?.isLocal === false ||
                session.lacksCipherFor?.(conversation) ||
                (await session.cipher?.wasEncrypted(connection, conversation)))
        )
            return this.#findOnDevice(connection, words, conversation);

        const others = conversation ? [] : groups.all().filter((group) => group.isLocal);
        const archives = [
            { address: conversation },
            ...others.map(({ address }) => ({ address, mayRefuse: true })),
        ].map((archive) => ({ ...archive, before: '', rows: new Map(), changes: [] }));
        return findOnServer(this.#parts, words, archives, PAGE_ROWS);
    }

    /** @param {Connection} connection @param {string} words @param {string} address */
    async #findOnDevice(connection, words, address) {
        const { groups, feed } = this.#parts;
        const group = groups.find(address);
        if (group?.takesPart) await group.ready(connection).catch(ignoreRefusal);
        if (group?.hasArchive === false)
            return { messages: matches(feed.unarchived(address), words, true) };

        const known = this.#loaded?.address === address ? this.#loaded : undefined;
        const archive = new Archive(connection, groups, address);
        const newest = await archive.backTo(
            ({ id }) => id === known?.rows.at(-1)?.id,
            ON_DEVICE_ROWS,
        );
        const continued = newest.isFound ? known : undefined;
        const all = [...(continued?.rows.slice(0, -1) ?? []), ...newest.rows];
        const rows = all.slice(-ON_DEVICE_ROWS);
        const isComplete = (continued ?? newest).isComplete && rows.length === all.length;
        this.#loaded = { address, rows, isComplete };
        return resultsAmong(this.#parts, words, this.#loaded, PAGE_ROWS);
    }
}

/**
 * @param {Parts} parts
 * @param {string} words
 * @param {{address: string, rows: Row[], isComplete: boolean}} loaded The end of a conversation.
 * @param {number} limit
 * @returns {SearchResults}
 */
function resultsAmong(parts, words, loaded, limit) {
    const { address, rows, isComplete } = loaded;
    const found = matches(recordsOf(rows), words, true);

    async function loadOlder() {
        if (found.length > limit) return resultsAmong(parts, words, loaded, limit + PAGE_ROWS);
        const archive = new Archive(await parts.session.connected(), parts.groups, address);
        const older = await archive.backTo(() => false, ON_DEVICE_ROWS, rows[0].id);
        const extended = { address, rows: [...older.rows, ...rows], isComplete: older.isComplete };
        return resultsAmong(parts, words, extended, found.length + PAGE_ROWS);
    }
    const hasOlder = found.length > limit || !isComplete;
    return { messages: found.slice(0, limit), ...(hasOlder && { loadOlder }) };
}

/** The newest first. @param {MessageRecord[]} records @param {string} words @param {boolean} [findsMiddles] */
function matches(records, words, findsMiddles) {
    const found = fold(records).filter(({ text, file, moreFiles = [] }) => {
        const names = [file, ...moreFiles].map((one) => one?.name ?? '');
        return matchesText([text, ...names].join(' '), words, findsMiddles);
    });
    // The quoted message may have been retracted since.
    return found.reverse().map(withoutQuotation);
}

/** @param {Message} message */
const withoutQuotation = (message) => ({
    ...message,
    replyTo: message.replyTo && { id: message.replyTo.id, text: '' },
});

/** @param {Parts} parts @param {string} words @param {Progress[]} earlier @param {number} limit @returns {Promise<SearchResults>} */
async function findOnServer(parts, words, earlier, limit) {
    const connection = await parts.session.connected();
    const archives = await Promise.all(
        earlier.map((progress) => searchFurther(parts, connection, words, progress)),
    );

    const records = recordsOf(archives.flatMap(({ rows }) => [...rows.values()]));
    records.sort((one, other) => one.time - other.time);
    const changes = archives.flatMap((archive) => archive.changes);
    const addresses = new Set(records.map((record) => record.conversation));
    const found = [...addresses]
        .flatMap((address) => resultsIn(address, records, changes, words))
        .sort((one, other) => other.time - one.time);

    const hasOlder = found.length > limit || archives.some(({ before }) => before !== undefined);
    const messages = found.slice(0, limit);
    const loadOlder = () => findOnServer(parts, words, archives, messages.length + PAGE_ROWS);
    return { messages, ...(hasOlder && { loadOlder }) };
}

/**
 * Looks for another page of results. A request can end without any, when the server has compared as many rows as it may.
 * @param {Parts} parts
 * @param {Connection} connection
 * @param {string} words
 * @param {Progress} progress
 * @returns {Promise<Progress>}
 */
async function searchFurther({ groups }, connection, words, progress) {
    const { address, mayRefuse } = progress;
    const archive = new Archive(connection, groups, address);
    const rows = new Map(progress.rows);
    /** @type {Row[]} */
    let added = [];
    let { before } = progress;
    for (let requests = 0; requests < REQUESTS_MAX && before !== undefined; requests++) {
        const request = archive.page({ words, before });
        const page = await (mayRefuse ? request.catch(ignoreRefusal) : request);
        before = page?.olderBefore;
        added = [...(page?.rows.filter(({ id }) => !rows.has(id)) ?? []), ...added];
        for (const row of added) rows.set(row.id, row);
        if (added.length >= PAGE_ROWS) break;
    }

    const records = recordsOf(added).sort((one, other) => one.time - other.time);
    const later = await laterChanges(archive, records, records[0]?.ids.stanza);
    return { ...progress, before, rows, changes: [...later, ...progress.changes] };
}

/**
 * The server compares each stanza. It also finds replaced and retracted text, and in older rows quotations and the URLs of files.
 * @param {string} address
 * @param {MessageRecord[]} records
 * @param {MessageRecord[]} changes
 * @param {string} words
 */
function resultsIn(address, records, changes, words) {
    // Edits within one millisecond keep the order that they have among the changes.
    const changeIds = new Set(changes.map(({ ids }) => ids.stanza));
    const versions = [...records.filter(({ ids }) => !changeIds.has(ids.stanza)), ...changes]
        .filter(({ conversation }) => conversation === address)
        .sort((one, other) => one.time - other.time);
    return matches(versions, words).filter((message) => !message.encryption);
}
