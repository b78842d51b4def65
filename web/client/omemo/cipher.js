// Builds OMEMO's parts for one client, and the hooks by which the library calls them.

import { Value } from '../src/live.js';
import { utf8 } from '../src/platform.js';
import { Backup } from './backup.js';
import { toBase64 } from './bytes.js';
import { Conversations } from './conversations.js';
import { DEVICE_LIST, Directory } from './directory.js';
import { EmptyMessages } from './empty-messages.js';
import { decryptFile, encryptFile } from './files.js';
import { History } from './history.js';
import { OwnDevice } from './own-device.js';
import { People } from './people.js';
import { Picomemo } from './picomemo.js';
import { Receiver } from './receiver.js';
import { RemoteServers } from './remote-servers.js';
import { Sender } from './sender.js';
import { Usage } from './usage.js';
import { openVault } from './vault.js';

/** @import { Reason } from '../api.js' */
/** @import { OmemoOptions } from '../omemo.js' */
/** @import { Parts } from '../src/chat.js' */
/** @import { Cipher, Tools } from '../src/cipher.js' */

/**
 * @typedef {object} Resources
 * @property {Tools} tools
 * @property {Picomemo} picomemo
 * @property {import('./vault.js').Vault} vault
 * @property {Directory} directory
 * @property {RemoteServers} remoteServers
 * @property {boolean} isOff
 * @property {boolean} asksUser
 * @property {(error: unknown) => void} report Tells the app why this device cannot encrypt, or with nothing that it can again.
 * @property {() => void} assertLoaded
 *
 * @typedef {Pick<Parts, 'session' | 'groups' | 'entries' | 'contacts' | 'feed'> & Resources} Base
 * @typedef {{people: People, own: OwnDevice, conversations: Conversations, history: History}} Shared
 */

/** The library's features and the interest in device lists, with their hash (XEP-0115 §5.1). @param {string[]} own */
async function features(own) {
    const names = [...own, `${DEVICE_LIST}+notify`].sort();
    const hash = await crypto.subtle.digest(
        'SHA-1',
        utf8(['client/web//', ...names, ''].join('<')),
    );
    return { names, hash: toBase64(new Uint8Array(hash)) };
}

/**
 * @param {Parts} parts
 * @param {Tools} tools
 * @param {Required<OmemoOptions>} options
 * @returns {Promise<Base & {problem: Value<Reason | undefined>}>}
 */
async function openBase({ session, groups, entries, contacts, feed }, tools, options) {
    if (!globalThis.WebAssembly || !crypto.subtle) {
        throw new tools.ChatError(
            'unsupported',
            'Encryption needs WebAssembly and crypto.subtle, which a page has only with HTTPS.',
        );
    }
    const { store } = session.options;
    if (store?.share && !store.lock)
        throw new tools.ChatError(
            'invalid',
            'With encryption, a store that has `share` needs `lock`.',
        );

    const problem = new Value(/** @type {Reason | undefined} */ (undefined));
    /** @param {unknown} error */
    const report = (error) =>
        problem.set(
            error
                ? { code: 'cannot-encrypt', message: `Encryption has failed. ${error}` }
                : undefined,
        );
    /** @type {unknown} */
    let loadError;
    /** @param {unknown} error */
    function onFailure(error) {
        loadError = error;
        report(error);
    }
    function assertLoaded() {
        if (loadError) throw new tools.ChatError('cannot-encrypt', `${loadError}`);
    }
    // Without the ratchet, stored keys still decrypt their messages, and encrypted conversations still refuse plain text.
    const [picomemo, vault] = await Promise.all([
        Picomemo.load().catch((error) => {
            onFailure(error);
            return new Picomemo();
        }),
        openVault(session, tools, onFailure),
    ]);
    const resources = {
        tools,
        picomemo,
        vault,
        directory: new Directory(tools),
        remoteServers: new RemoteServers(),
        ...options,
        report,
        assertLoaded,
    };
    return { session, groups, entries, contacts, feed, problem, ...resources };
}

/** Shows messages again after an import, also in the other tabs. @param {Parts} parts @param {Base} base */
function followRevisions({ feed, entries }, { vault }) {
    vault.revision.subscribe((revision) => {
        if (revision === 0) return;
        feed.keysChanged.emit();
        for (const [address, { latest }] of entries.all ?? [])
            if (latest?.kind === 'message' && latest.content.encryption) entries.refresh(address);
    });
}

/** @param {Parts} parts @param {Tools} tools @param {Required<OmemoOptions>} options */
export async function assemble(parts, tools, options) {
    const base = await openBase(parts, tools, options);
    const shared = {
        people: new People(base),
        own: new OwnDevice(base),
        conversations: new Conversations(base),
        history: new History(base),
    };
    const { own, conversations } = shared;
    await own.open().catch(base.report);
    const receiver = new Receiver(base, shared);
    const sender = new Sender(base, shared);
    const emptyMessages = new EmptyMessages(base, shared, receiver);
    const { catchUp } = receiver;
    const usage = new Usage(base, shared, emptyMessages, catchUp);
    const backup = new Backup(base, shared, catchUp);
    catchUp.completed.on(() => own.deleteOldKeys().catch(tools.logUnexpected));
    followRevisions(parts, base);

    /** @type {Cipher} */
    const cipher = {
        features,
        isEncrypted: (address) => conversations.isEncrypted(address),
        wasEncrypted: async (connection, address) =>
            Boolean(conversations.get(address)) ||
            conversations.isEncryptedByNow(connection, address),
        noteHidden: (address) => conversations.noteHidden(address).catch(tools.logUnexpected),
        decrypt: (record, stanza, source) => receiver.decrypt(record, stanza, source),
        encrypt: (connection, entry, isGroup) => sender.encrypt(connection, entry, isGroup),
        encryptFile: async (connection, entry, file) =>
            (await sender.mustEncrypt(connection, entry))
                ? encryptFile(file, entry.file?.name)
                : undefined,
        decryptFile: async (link, file) =>
            decryptFile(link, await file.arrayBuffer()).catch(() => {
                throw new tools.ChatError('upload-failed', 'The file cannot be decrypted.');
            }),
        withdraw: () => Promise.all([own.withdraw(), backup.finish()]).then(() => {}),
        clear: base.vault.clear,
    };
    return { ...base, ...shared, sender, emptyMessages, catchUp, usage, backup, cipher };
}
