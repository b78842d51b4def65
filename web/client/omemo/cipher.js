// Builds OMEMO's parts for one client, and the hooks by which the library calls them.

import { utf8 } from '../src/platform.js';
import { OWN_FEATURES } from '../src/protocol/discovery.js';
import { toBase64 } from './bytes.js';
import { Conversations } from './conversations.js';
import { DEVICE_LIST, Directory } from './directory.js';
import { decryptFile, encryptFile } from './files.js';
import { OwnDevice } from './own-device.js';
import { People } from './people.js';
import { Picomemo } from './picomemo.js';
import { Receiver } from './receiver.js';
import { Sender } from './sender.js';
import { openVault } from './vault.js';

/** @import { Parts } from '../src/chat.js' */
/** @import { Cipher, Tools } from '../src/cipher.js' */

/**
 * @typedef {object} Resources
 * @property {Tools} tools
 * @property {Picomemo} picomemo
 * @property {import('./vault.js').Vault} vault
 * @property {Directory} directory
 * @property {boolean} isOff
 *
 * @typedef {Pick<Parts, 'session' | 'groups' | 'entries'> & Resources} Base
 * @typedef {{people: People, own: OwnDevice, conversations: Conversations}} Shared
 */

/** The library's features and the interest in device lists, with their hash (XEP-0115 §5.1). */
async function features() {
    const names = [...OWN_FEATURES.names, `${DEVICE_LIST}+notify`].sort();
    const hash = await crypto.subtle.digest(
        'SHA-1',
        utf8(['client/web//', ...names, ''].join('<')),
    );
    return { names, hash: toBase64(new Uint8Array(hash)) };
}

/** @param {Parts} parts @param {Tools} tools @param {boolean} isOff */
export async function assemble({ session, groups, entries }, tools, isOff) {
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

    const [picomemo, vault] = await Promise.all([Picomemo.load(), openVault(session, tools)]);
    const base = {
        session,
        groups,
        entries,
        tools,
        picomemo,
        vault,
        directory: new Directory(tools),
        isOff,
    };
    const shared = {
        people: new People(base),
        own: new OwnDevice(base),
        conversations: new Conversations(base),
    };
    const { own, conversations } = shared;
    await own.open();
    const receiver = new Receiver(base, shared);
    const sender = new Sender(base, shared, receiver);
    receiver.catchUp.completed.on(() => own.deleteOldKeys().catch(tools.logUnexpected));

    /** @type {Cipher} */
    const cipher = {
        features: await features(),
        isEncrypted: (address) => conversations.isEncrypted(address),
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
        withdraw: () => own.withdraw(),
        clear: vault.clear,
    };
    return { ...base, ...shared, sender, cipher };
}
