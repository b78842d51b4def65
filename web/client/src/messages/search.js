// Finds messages by their words (XEP-0431). Each group has an archive of its own. An encrypted conversation is searched on the
// device, because the words would tell the server what it is about.

import { ignoreRefusal } from '../errors.js';
import { Archive, PAGE_ROWS, recordsOf } from './archive.js';
import { laterChanges } from './changes.js';
import { fold } from './fold.js';

/** @import { MessageRecord } from './record.js' */
/** @import { Connection } from '../protocol/connection.js' */

const ON_DEVICE_ROWS = 1000;
const SEPARATORS = /[\s!-/:-@]+/;

export class Search {
    #parts;
    /**
     * The rows of the last search on the device, because the user is probably still typing.
     * @type {{address: string, rows: import('./archive.js').Row[]} | undefined}
     */
    #loaded;

    /** @param {import('../chat.js').Parts} parts */
    constructor(parts) {
        this.#parts = parts;
        for (const { on } of [parts.feed.keysChanged, parts.feed.deleted, parts.session.online])
            on(() => (this.#loaded = undefined));
    }

    /** @param {string} words @param {string} [conversation] @param {boolean} [onDevice] */
    async find(words, conversation, onDevice) {
        if (!words.trim()) return [];
        const { session } = this.#parts;
        const connection = await session.connected();
        if (
            conversation &&
            (onDevice || (await session.cipher?.wasEncrypted(connection, conversation)))
        )
            return this.#findOnDevice(connection, words, conversation);
        return findOnServer(this.#parts, connection, words, conversation);
    }

    /** @param {Connection} connection @param {string} words @param {string} address */
    async #findOnDevice(connection, words, address) {
        const known = this.#loaded?.address === address ? this.#loaded.rows : [];
        const archive = new Archive(connection, this.#parts.groups, address);
        const newest = await archive.backTo(({ id }) => id === known.at(-1)?.id, ON_DEVICE_ROWS);
        const rows = [...(newest.isFound ? known.slice(0, -1) : []), ...newest.rows].slice(
            -ON_DEVICE_ROWS,
        );
        this.#loaded = { address, rows };

        const wanted = simplify(words).split(SEPARATORS).filter(Boolean);
        const found = fold(recordsOf(rows)).filter(({ text, file }) => {
            const content = simplify(`${text} ${file?.name ?? ''}`);
            return wanted.length > 0 && wanted.every((word) => content.includes(word));
        });
        return found.reverse().slice(0, PAGE_ROWS).map(withoutQuotation);
    }
}

/** @param {import('../../api.js').Message} message */
const withoutQuotation = (message) => ({
    ...message,
    replyTo: message.replyTo && { id: message.replyTo.id, text: '' },
});

/** @param {import('../chat.js').Parts} parts @param {Connection} connection @param {string} words @param {string} [conversation] */
async function findOnServer({ groups }, connection, words, conversation) {
    /** @param {string} [address] */
    const query = (address) => new Archive(connection, groups, address).page({ words, before: '' });
    const { rows } = await query(conversation);
    // A group erases a retracted message, but an account's archive need not.
    const isGroup = conversation && groups.find(conversation);
    const changes = isGroup
        ? []
        : laterChanges(new Archive(connection, groups, conversation), recordsOf(rows), rows[0]?.id);

    // Other servers must not learn what the user is looking for.
    const others = conversation ? [] : groups.all().filter((group) => group.isLocal);
    const [later, ...pages] = await Promise.all([
        changes,
        ...others.map((group) => query(group.address).catch(ignoreRefusal)),
    ]);
    const records = recordsOf([...rows, ...pages.flatMap((page) => page?.rows ?? [])]);
    const addresses = new Set(records.map((record) => record.conversation));
    return [...addresses]
        .flatMap((address) => resultsIn(address, records, later, words))
        .sort((one, other) => other.time - one.time)
        .slice(0, PAGE_ROWS);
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

/** @param {string} text */
const simplify = (text) =>
    text
        .normalize('NFKD')
        .replace(/[\u0300-\u036F]/g, '')
        .toLowerCase();

/** Older and other servers also search a reply's quotation. @param {MessageRecord} record @param {string} words */
function isOnlyQuoted(record, words) {
    if (record.kind !== 'message' || !record.content.reply) return false;
    const { text, file, reply } = record.content;
    const [own, quoted] = [`${text} ${file?.name ?? ''}`, reply.text].map(simplify);
    return simplify(words)
        .split(SEPARATORS)
        .some((word) => quoted.includes(word) && !own.includes(word));
}
