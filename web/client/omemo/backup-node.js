// A backup on the server: a private PEP node whose items are encrypted batches. Each has the format of a history, and its cipher.
//
// An account has two such nodes, so that a new backup can be whole before the old one goes. A node counts only once it has its
// head, which is written last. Eider gives these nodes a size limit of their own.
//
// Whoever has the password can publish a head. A head's node and serial are therefore authenticated by its own key, and by the key
// that it replaces.

import { fromUtf8, utf8 } from '../src/platform.js';
import { asOwner, pubsub } from '../src/protocol/items.js';
import * as ns from '../src/protocol/ns.js';
import { form } from '../src/protocol/xml.js';
import { hkdf, sha256 } from '../vendor/hashes.js';
import { xml } from '../vendor/xmpp.js';
import { concat, fromBase64, fromHex, randomBytes, toBase64, toHex } from './bytes.js';
import { gcm, IV_BYTES } from './envelope.js';
import { FILE_BYTES_MAX, readHistory, writeHistory } from './history.js';

/** @import { Tools } from '../src/cipher.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Bytes } from './bytes.js' */
/** @import { Decision } from './decisions.js' */
/** @import { MessageKey } from './vault.js' */

/**
 * @typedef {{keys: [string, MessageKey][], decisions: Decision[]}} Content
 * @typedef {{id: string, isLoose: boolean, content?: Content}} Batch Loose ones are merged later. A damaged one has no content.
 * @typedef {{slot: string, serial: number, element: Element}} Head
 */

const BACKUP = 'urn:eider:omemo-backup:0';
export const SLOTS = ['a', 'b'];
const HEAD = 'head';
const LOOSE = 'loose-';
const CODE_BYTES = 16;
const KEY_BYTES = 32;
const BATCH_BYTES = 48_000;
/** @type {Content} */
const EMPTY = { keys: [], decisions: [] };
/** The server must keep each item, and refuse what does not fit. */
const SETTINGS = {
    'pubsub#access_model': 'whitelist',
    'pubsub#persist_items': 'true',
    'pubsub#max_items': 'max',
    'pubsub#item_expire': 'max',
    'pubsub#publish_node_full': 'reject',
    'pubsub#send_last_published_item': 'never',
};

/** @param {string} slot */
const nodeOf = (slot) => `${BACKUP}:${slot}`;

/** @param {'head' | 'replaces'} role @param {{slot: string, serial: number}} head */
const claimOf = (role, { slot, serial }) => utf8(`${role} ${nodeOf(slot)} ${serial}`);

/** @param {string} type */
const settings = (type) => form({ FORM_TYPE: `${ns.PUBSUB}#${type}`, ...SETTINGS });

/** @param {any} error @returns {undefined} */
function ignoreMissing(error) {
    if (error?.code !== 'item-not-found') throw error;
}

export const randomCode = () =>
    toHex(randomBytes(CODE_BYTES))
        .toUpperCase()
        .replace(/.{4}(?!$)/g, '$&-');

/** The code is random, so it needs no slow hash. Nothing if it is malformed. @param {string} code @param {string} account */
export function keyOf(code, account) {
    const digits = code
        .normalize('NFKC')
        .toLowerCase()
        .replace(/[\s\p{Pd}]/gu, '')
        .replace(/o/g, '0')
        .replace(/[il]/g, '1');
    if (!/^[\da-f]+$/.test(digits) || digits.length !== 2 * CODE_BYTES) return undefined;
    return toBase64(hkdf(sha256, fromHex(digits), utf8(account), utf8(BACKUP), KEY_BYTES));
}

/** The highest serial is first. A second head is left from an interrupted replacement, or forged. @param {Connection} connection */
export async function readHeads(connection) {
    const reads = SLOTS.map(async (slot) => {
        const request = pubsub(xml('items', { node: nodeOf(slot) }, xml('item', { id: HEAD })));
        const result = await connection.request('get', request).catch(ignoreMissing);
        const element = result?.getChild('items')?.getChild('item')?.getChild('batch', BACKUP);
        return element ? [{ slot, serial: Number(element.attrs.serial) || 0, element }] : [];
    });
    return (await Promise.all(reads)).flat().sort((one, other) => other.serial - one.serial);
}

/** @param {Connection} connection @param {string} slot */
export async function deleteSlot(connection, slot) {
    await connection
        .request('set', asOwner(xml('delete', { node: nodeOf(slot) })))
        .catch(ignoreMissing);
}

/**
 * The backup that a key opens, unless it has been replaced. `serial` is the highest that this key can authenticate.
 * @param {Connection} connection
 * @param {Tools} tools
 * @param {Head[]} heads
 * @param {string | undefined} key
 * @returns {Promise<{serial: number, head?: Head, node?: BackupNode}>}
 */
export async function findBackup(connection, tools, heads, key) {
    if (!key) return { serial: 0 };
    for (const head of heads) {
        const node = new BackupNode(connection, tools, head.slot, key);
        if (await node.isReplacedBy(head)) return { serial: head.serial };
        if (await node.opens(head)) return { serial: head.serial, head, node };
    }
    return { serial: 0 };
}

/** @param {Content} content @param {number} bytesMax */
function split({ keys, decisions }, bytesMax) {
    /** @type {Content[]} */
    const parts = [];
    let room = 0;
    /** @param {unknown} entry */
    function partFor(entry) {
        const bytes = JSON.stringify(entry).length;
        if (bytes > room) {
            parts.push({ keys: [], decisions: [] });
            room = bytesMax;
        }
        room -= bytes;
        return parts[parts.length - 1];
    }
    for (const decision of decisions) partFor(decision).decisions.push(decision);
    for (const entry of keys) partFor(entry).keys.push(entry);
    return parts;
}

export class BackupNode {
    #connection;
    #tools;
    #slot;
    #node;
    #key;

    /** @param {Connection} connection @param {Tools} tools @param {string} slot @param {string} key */
    constructor(connection, tools, slot, key) {
        this.#connection = connection;
        this.#tools = tools;
        this.#slot = slot;
        this.#node = nodeOf(slot);
        this.#key = fromBase64(key);
    }

    /** Another server may ignore the settings, and drop the oldest items without a word. */
    async create() {
        const node = this.#node;
        const configuration = xml('configure', {}, settings('node_config'));
        await this.#connection.request('set', pubsub(xml('create', { node }), configuration));
        const result = await this.#connection.request('get', asOwner(xml('configure', { node })));
        const fields = result?.getChild('configure')?.getChild('x')?.getChildren('field');
        const whenFull = fields?.find(({ attrs }) => attrs.var === 'pubsub#publish_node_full');
        if (whenFull?.getChildText('value') !== 'reject')
            throw new this.#tools.ChatError('unsupported', 'This server cannot keep a backup.');
    }

    /** Whether this is the head's key. @param {Head} head */
    async opens(head) {
        return Boolean(await this.#decrypt(head.element.text(), claimOf('head', head)));
    }

    /** Whether a device with this key has written the head of another. @param {Head} head */
    async isReplacedBy(head) {
        return Boolean(await this.#decrypt(head.element.attrs.replaces, claimOf('replaces', head)));
    }

    async hasHead() {
        const head = (await readHeads(this.#connection)).find(({ slot }) => slot === this.#slot);
        return Boolean(head && (await this.opens(head)));
    }

    /** @param {number} serial @param {BackupNode} [old] The backup that it replaces. */
    async writeHead(serial, old) {
        const head = { slot: this.#slot, serial };
        const replaces = old && (await old.#encrypt(EMPTY, claimOf('replaces', head)));
        const text = await this.#encrypt(EMPTY, claimOf('head', head));
        await this.#publish(HEAD, text, { serial, replaces });
    }

    /**
     * Each batch has a new id, so it replaces no other.
     * @param {Content} content
     * @param {{isLoose?: boolean, repeated?: Decision[]}} options `repeated` goes into every batch, as far as it fits.
     */
    async append(content, { isLoose, repeated = [] } = {}) {
        const bytesMax = Math.min(BATCH_BYTES, this.#connection.stanzaBytesMax / 3);
        const [fitting = EMPTY] = split({ keys: [], decisions: repeated }, bytesMax);
        for (const { keys, decisions } of split(content, bytesMax)) {
            const id = `${isLoose ? LOOSE : ''}${toHex(randomBytes(12))}`;
            const batch = { keys, decisions: [...decisions, ...fitting.decisions] };
            await this.#publish(id, await this.#encrypt(batch));
        }
    }

    /** @param {string[]} ids */
    async remove(ids) {
        const items = ids.map((id) => xml('item', { id }));
        await this.#connection
            .request('set', pubsub(xml('retract', { node: this.#node }, items)))
            .catch(ignoreMissing);
    }

    /**
     * The batches after this one, or all, oldest first. Nothing if the server no longer has the place.
     * @param {string} [after]
     * @returns {Promise<Batch[] | undefined>}
     */
    async read(after) {
        /** @type {Batch[]} */
        const batches = [];
        for (let bytes = 0; bytes <= FILE_BYTES_MAX;) {
            const set = xml('set', { xmlns: ns.RSM }, after && xml('after', {}, after));
            const page = await this.#connection
                .request('get', pubsub(xml('items', { node: this.#node }), set))
                .catch(ignoreMissing);
            if (!page) return undefined;

            const items = page.getChild('items')?.getChildren('item') ?? [];
            for (const item of items) {
                const { id = '' } = item.attrs;
                bytes += `${item}`.length;
                after = id;
                if (id === HEAD) continue;
                const content = await this.#decrypt(item.getChild('batch', BACKUP)?.text());
                batches.push({ id, isLoose: id.startsWith(LOOSE), content });
            }
            const place = page.getChild('set', ns.RSM);
            const end = Number(place?.getChild('first')?.attrs.index) + items.length;
            // An item that is removed while the server answers can leave a page short, which only causes another request.
            if (items.length === 0 || end >= Number(place?.getChildText('count'))) return batches;
        }
        throw new this.#tools.ChatError('too-large', 'The backup is too large to be read.');
    }

    /** @param {Content} content @param {Bytes} [claim] */
    async #encrypt(content, claim) {
        const iv = randomBytes(IV_BYTES);
        const json = writeHistory(this.#connection.account, content);
        return toBase64(concat(iv, await gcm('encrypt', this.#key, iv, json, claim)));
    }

    /** @param {string | undefined} text @param {Bytes} [claim] @returns {Promise<Content | undefined>} */
    async #decrypt(text, claim) {
        const bytes = fromBase64(text);
        return gcm(
            'decrypt',
            this.#key,
            bytes.slice(0, IV_BYTES),
            bytes.slice(IV_BYTES),
            claim,
        ).then(
            (json) => readHistory(fromUtf8(json), this.#connection.account),
            () => undefined,
        );
    }

    /** @param {string} id @param {string} text @param {{serial?: number, replaces?: string}} attributes */
    async #publish(id, text, attributes = {}) {
        const connection = this.#connection;
        const node = this.#node;
        const batch = xml('batch', { xmlns: BACKUP, ...attributes }, text);
        const request = pubsub(
            xml('publish', { node }, xml('item', { id }, batch)),
            xml('publish-options', {}, settings('publish-options')),
        );

        // Both a full node and one whose settings were changed answer with `conflict`.
        const isStored = () =>
            connection.request('set', request).then(
                () => true,
                (error) => (error.code === 'conflict' ? false : Promise.reject(error)),
            );
        if (await isStored()) return;
        await connection.request(
            'set',
            asOwner(xml('configure', { node }, settings('node_config'))),
        );
        if (!(await isStored()))
            throw new this.#tools.ChatError('backup-full', 'The backup is full.');
    }
}
