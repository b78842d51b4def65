// Finds messages by their words (XEP-0431). Each group has an archive of its own. An encrypted conversation is searched on the
// device, because the words would tell the server what it is about. So is a remote group, whose server may ignore the words, and
// must not learn them.

import { ignoreRefusal } from '../errors.js';
import { Archive, PAGE_ROWS, recordsOf } from './archive.js';
import { laterChanges } from './changes.js';
import { fold } from './fold.js';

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
const SEPARATORS = /[\s!-/:-@]+/;
/** @type {Record<string, string>} */
const SPECIAL_LETTERS = { ß: 'ss', ı: 'i', ø: 'o', ł: 'l', đ: 'd', æ: 'ae', œ: 'oe', ς: 'σ' };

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
            return { messages: matches(feed.unarchived(address), words) };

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
    const found = matches(recordsOf(rows), words);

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

/** The newest first. @param {MessageRecord[]} records @param {string} words */
function matches(records, words) {
    const wanted = simplify(words).split(SEPARATORS).filter(Boolean);
    const found = fold(records).filter(({ text, file }) => {
        const content = simplify(`${text} ${file?.name ?? ''}`);
        return wanted.length > 0 && wanted.every((word) => content.includes(word));
    });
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

    // A group erases a retracted message, but an account's archive need not.
    const isGroup = address && groups.find(address);
    const records = recordsOf(added).sort((one, other) => one.time - other.time);
    const later = isGroup ? [] : await laterChanges(archive, records, records[0]?.ids.stanza);
    return { ...progress, before, rows, changes: [...later, ...progress.changes] };
}

/** @param {string} address @param {MessageRecord[]} records @param {MessageRecord[]} changes @param {string} words */
function resultsIn(address, records, changes, words) {
    /** @param {MessageRecord} record */
    const belongs = ({ conversation }) => conversation === address;
    const found = records.filter(
        (record) => belongs(record) && !isEncrypted(record) && !isOnlyQuoted(record, words),
    );
    const current = fold([...found, ...changes.filter(belongs)]);
    const retracted = new Set(current.filter((message) => message.retracted).map(({ key }) => key));
    // The quoted message may have been retracted since.
    return fold(found)
        .filter(({ key }) => !retracted.has(key))
        .map(withoutQuotation);
}

/** The server has found only its fallback text. @param {MessageRecord} record */
const isEncrypted = (record) => record.kind === 'message' && record.content.encryption;

/** Removes case and accents, as the server's search does. @param {string} text */
export const simplify = (text) =>
    text
        .normalize('NFKD')
        .toLowerCase()
        .replace(/[\u0300-\u036F\u0591-\u05C7\u064B-\u065F\u0670]/g, '')
        .replace(/[ßıøłđæœς]/g, (letter) => SPECIAL_LETTERS[letter]);

/** Older and other servers also search a reply's quotation. @param {MessageRecord} record @param {string} words */
function isOnlyQuoted(record, words) {
    if (record.kind !== 'message' || !record.content.reply) return false;
    const { text, file, reply } = record.content;
    const [own, quoted] = [`${text} ${file?.name ?? ''}`, reply.text].map(simplify);
    return simplify(words)
        .split(SEPARATORS)
        .some((word) => quoted.includes(word) && !own.includes(word));
}
