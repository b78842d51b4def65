// Finds messages by their words (XEP-0431). Each group has an archive of its own.

import { ignoreRefusal } from '../errors.js';
import { Archive, PAGE_ROWS, recordsOf } from './archive.js';
import { laterChanges } from './changes.js';
import { fold } from './fold.js';

/** @import { MessageRecord } from './record.js' */

/** @param {import('../chat.js').Parts} parts @param {string} words @param {string} [conversation] */
export async function search({ session, groups }, words, conversation) {
    if (!words.trim()) return [];
    const connection = await session.connected();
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
    return fold(found).flatMap((message) =>
        retracted.has(message.key)
            ? []
            : { ...message, replyTo: message.replyTo && { id: message.replyTo.id, text: '' } },
    );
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
        .split(/[\s!-/:-@]+/)
        .some((word) => quoted.includes(word) && !own.includes(word));
}
