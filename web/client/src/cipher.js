// What the library asks of end-to-end encryption. That is a separate entry point, which no other module imports.

import { xml } from '../vendor/xmpp.js';
import { ChatError } from './errors.js';
import { isEncryptedUrl } from './messages/files.js';
import { compose } from './outbox/compose.js';
import { eventOf, itemsOf, pubsub } from './protocol/items.js';
import * as ns from './protocol/ns.js';

/** @import { Element } from '../vendor/xmpp.js' */
/** @import { MessageRecord } from './messages/record.js' */
/** @import { Entry } from './outbox/outbox.js' */
/** @import { Connection } from './protocol/connection.js' */
/** @import { Session } from './session.js' */

/**
 * @typedef {'live' | 'archive' | 'list'} Source Where a record comes from. The list must not wait for any group's server.
 * @typedef {{body: Uint8Array<ArrayBuffer>, name: string, link(url: string): string}} EncryptedFile
 *
 * @typedef {object} Cipher The `encrypt` functions return nothing if the conversation is not encrypted.
 * @property {(own: string[]) => Promise<import('./protocol/discovery.js').Features>} features Adds its own to the library's.
 * @property {(address: string) => boolean} isEncrypted As far as is known without a request.
 * @property {(connection: Connection, address: string) => Promise<boolean>} wasEncrypted Even if that is turned off by now.
 * @property {(address: string) => Promise<void>} noteHidden The history that the user cannot read is encrypted.
 * @property {(record: MessageRecord, stanza: Element, source: Source) => Promise<MessageRecord> | undefined} decrypt
 * @property {(connection: Connection, entry: Entry, isGroup: boolean) => Promise<Element | undefined>} encrypt
 * @property {(connection: Connection, entry: Entry, file: Uint8Array<ArrayBuffer> | Blob)
 *     => Promise<EncryptedFile | undefined>} encryptFile
 * @property {(link: string, file: Blob) => Promise<Uint8Array<ArrayBuffer>>} decryptFile For a file that is forwarded.
 * @property {() => Promise<void>} withdraw Removes the device's keys from the server.
 * @property {() => Promise<void>} clear Removes them from the store.
 *
 * @typedef {object} Tools These depend on the class of errors, of which the other entry point may have its own copy.
 * @property {typeof import('./messages/archive.js').Archive} Archive
 * @property {typeof ChatError} ChatError
 * @property {typeof import('./tasks.js').Job} Job
 * @property {typeof import('./errors.js').expectReturn} expectReturn
 * @property {typeof import('./errors.js').ignoreRefusal} ignoreRefusal
 * @property {typeof import('./errors.js').logUnexpected} logUnexpected
 * @property {typeof import('./errors.js').skipFailure} skipFailure
 * @property {typeof import('./outbox/upload.js').putFile} putFile
 * @property {typeof import('./outbox/upload.js').deleteFiles} deleteFiles
 *
 * @typedef {{attach(parts: import('./chat.js').Parts, tools: Tools): Promise<Cipher>}} Extension The option `encryption`.
 */

/**
 * @param {Cipher | undefined} cipher
 * @param {import('./messages/archive.js').RawRow[]} rows
 * @param {Source} source
 * @returns {Promise<import('./messages/archive.js').Row[]>}
 */
export function decryptRows(cipher, rows, source = 'archive') {
    return Promise.all(
        rows.map(async ({ id, record, stanza }) => {
            const decrypted = record && stanza && cipher?.decrypt(record, stanza, source);
            return { id, record: decrypted ? await decrypted : record };
        }),
    );
}

/** The conversations that the user has encrypted on any device. omemo/marks.js writes them. @param {Session} session */
function followMarks(session) {
    const node = ns.EIDER_OMEMO_MARKS;
    /** @type {Set<string | undefined>} */
    let marked = new Set();
    session.loaders.push(async (connection) => {
        const items = await itemsOf(connection.request('get', pubsub(xml('items', { node }))));
        marked = new Set(items.map(({ attrs }) => attrs.id));
    });
    session.stanzas.on((stanza) => {
        if (!session.isFromAccount(stanza)) return;
        for (const change of eventOf(stanza, node)?.getChildElements() ?? []) {
            if (change.is('item')) marked.add(change.attrs.id);
            else marked.delete(change.attrs.id);
        }
    });
    return (/** @type {string} */ address) => marked.has(address);
}

/**
 * For a client without encryption: the marked conversations, and those that an earlier start or another tab encrypts.
 * omemo/vault.js writes the latter.
 * @param {Session} session
 */
export async function followEncrypted(session) {
    const isMarked = followMarks(session);
    const none = /** @type {import('../omemo.js').EncryptedConversation[]} */ ([]);
    const stored = await session.storage.add('omemo/conversations', none).catch(console.error);
    return (/** @type {string} */ address) =>
        isMarked(address) ||
        Boolean(stored?.get().some((one) => one.address === address && one.isEncrypted));
}

/** A tab without encryption can also take over the entry of another. @param {Session} session @param {Entry} entry */
export function assertCipher({ cipher, lacksCipherFor }, entry) {
    const mayBePlain =
        entry.mayBeUnencrypted || entry.retracts || entry.reactions?.emojis.length === 0;
    const needsCipher =
        entry.isEncrypted ||
        isEncryptedUrl(entry.url ?? entry.uri) ||
        (!mayBePlain && lacksCipherFor?.(entry.to));
    if (needsCipher && !cipher)
        throw new ChatError('cannot-encrypt', 'This client was started without encryption.');
}

/** @param {Session} session @param {Connection} connection @param {Entry} entry @param {boolean} isGroup */
export async function stanzaFor(session, connection, entry, isGroup) {
    assertCipher(session, entry);
    return (await session.cipher?.encrypt(connection, entry, isGroup)) ?? compose(entry, isGroup);
}
