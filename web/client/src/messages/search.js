// Finds messages by their words (XEP-0431). Each group has an archive of its own.

import { ignoreRefusal } from '../errors.js';
import { Archive, PAGE_ROWS, recordsOf } from './archive.js';
import { fold } from './fold.js';

/** @param {import('../chat.js').Parts} parts @param {string} words @param {string} [conversation] */
export async function search({ session, groups }, words, conversation) {
    if (!words.trim()) return [];
    const connection = await session.connected();
    /** @param {string} [address] */
    const query = (address) => new Archive(connection, groups, address).page({ words, before: '' });
    const { rows } = await query(conversation);

    // Other servers must not learn what the user is looking for.
    const others = conversation ? [] : groups.all().filter((group) => group.isLocal);
    const pages = await Promise.all(others.map((group) => query(group.address).catch(ignoreRefusal)));
    const records = recordsOf([...rows, ...pages.flatMap((page) => page?.rows ?? [])]);
    const addresses = new Set(records.map((record) => record.conversation));
    const messages = [...addresses].flatMap((address) => fold(records.filter((record) => record.conversation === address)));
    return messages
        .filter((message) => !message.retracted)
        .sort((one, other) => other.time - one.time)
        .slice(0, PAGE_ROWS);
}
