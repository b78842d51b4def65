// The backup of message keys under a recovery code: creating, opening and deleting it, and keeping it current. The store has only
// the key that is derived from the code, and forgets it as soon as the server's backup is another. It keeps the highest serial,
// so a replaced backup that is published again is refused.

import { isEqual, Value } from '../src/live.js';
import { serial as oneAtATime } from '../src/tasks.js';
import {
    BackupNode,
    deleteSlot,
    findBackup,
    keyOf,
    randomCode,
    readHeads,
    SLOTS,
} from './backup-node.js';
import { BackupSync } from './backup-sync.js';

/** @import { BackupState } from '../omemo.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Head } from './backup-node.js' */

/**
 * @typedef {{state: BackupState, key?: string, serial?: number}} StoredBackup
 * @typedef {{heads: Head[], head?: Head, node?: BackupNode}} Opened `head` and `node` are those that the stored key opens.
 */

/** It is up to twice this, so that one of the user's devices is first, and the others find the key saved. */
const DELAY_MS = 1000;
/** The messages of a lively chat share a batch. */
const INTERVAL_MS = 15_000;

export class Backup {
    state = new Value(/** @type {BackupState | undefined} */ (undefined));
    #base;
    #history;
    #own;
    #inTurn = oneAtATime();
    #hasAsked = false;
    #savedAt = -Infinity;

    /**
     * @param {import('./cipher.js').Base} base
     * @param {import('./cipher.js').Shared} shared
     * @param {import('./catch-up.js').CatchUp} catchUp
     */
    constructor(base, { history, own }, catchUp) {
        const { session, tools, vault } = base;
        this.#base = base;
        this.#history = history;
        this.#own = own;

        const job = new tools.Job(session, async (connection) => {
            // This device then has its own keys for what the others have saved, and need not show its timelines again.
            if (vault.backup.get()?.key) await catchUp.attempted(connection);
            await this.save(connection);
        });
        session.online.on(() => job.schedule());
        vault.choices.subscribe(() => vault.backup.get()?.key && job.schedule());
        vault.queued.on(() => {
            const pauseMs = Math.max(0, this.#savedAt + INTERVAL_MS - performance.now());
            job.schedule(pauseMs + DELAY_MS * (1 + Math.random()));
        });
        vault.backup.subscribe(() => this.#publish());
        this.#publish();
    }

    /** @param {Connection} connection */
    save(connection) {
        return this.#exclusively(connection, async () => {
            const { node } = await this.#open(connection);
            if (node) await this.#update(node);
        });
    }

    /** For a logout, which must not fail because of the backup. */
    async finish() {
        const { session, tools, vault } = this.#base;
        if (vault.backup.get()?.key)
            await session
                .connected()
                .then((connection) => this.save(connection))
                .catch(tools.logUnexpected);
    }

    /** @param {Connection} connection @param {string} code */
    restore(connection, code) {
        const { session, tools } = this.#base;
        return this.#exclusively(connection, async () => {
            const { heads } = await this.#open(connection);
            if (heads.length === 0)
                throw new tools.ChatError('no-backup', 'The server has no backup.');
            const key = keyOf(`${code}`, session.account);
            const { node, serial } = await findBackup(connection, tools, heads, key);
            if (!key || !node || serial < (await this.#highestSerial()))
                throw new tools.ChatError('wrong-code', 'This is not the code of the backup.');

            await this.#adopt(key, serial);
            const sync = new BackupSync(this.#base, this.#history, node);
            // A full backup has been read by then.
            await this.#update(node, sync).catch((error) => {
                if (error.code !== 'backup-full') throw error;
            });
            return { isDamaged: sync.damaged > 0 };
        });
    }

    newCode() {
        const { session } = this.#base;
        const code = randomCode();
        const key = /** @type {string} */ (keyOf(code, session.account));
        const activate = async () => {
            const connection = await session.connected();
            await this.#exclusively(connection, () => this.#create(connection, key));
        };
        return { code, activate };
    }

    /** @param {Connection} connection */
    delete(connection) {
        return this.#exclusively(connection, async () => {
            // The current one goes last, or an older one would take its place.
            const [head] = await readHeads(connection);
            for (const slot of SLOTS) if (slot !== head?.slot) await deleteSlot(connection, slot);
            if (head) await deleteSlot(connection, head.slot);
            await this.#store({ state: 'none' });
        });
    }

    /** @param {Connection} connection @param {string} key */
    async #create(connection, key) {
        const { tools } = this.#base;
        const opened = await this.#open(connection);
        // An earlier attempt can have succeeded without an answer.
        const written = await findBackup(connection, tools, opened.heads, key);
        const isWritten = written.node && written.serial >= (await this.#highestSerial());
        if (!isWritten && opened.heads.length > 0 && !opened.node)
            throw new tools.ChatError(
                'backup-locked',
                'A backup exists, and this device lacks its code.',
            );

        const serial = isWritten ? written.serial : await this.#write(connection, key, opened);
        await this.#adopt(key, serial);
        // This also deletes the old one.
        const { node } = await this.#open(connection);
        if (!node) throw this.#changedElsewhere();
        // The code is valid by now. What is left is repeated, or shown by the state.
        await this.#update(node).catch(() => this.#base.vault.queued.emit());
    }

    /** Returns the new serial. @param {Connection} connection @param {string} key @param {Opened} opened */
    async #write(connection, key, { heads, head, node: old }) {
        const { session, tools } = this.#base;
        const slot = /** @type {string} */ (SLOTS.find((one) => one !== head?.slot));
        const node = new BackupNode(connection, tools, slot, key);
        const loadOld = async () => old && new BackupSync(this.#base, this.#history, old).load();
        const before = heads.map(({ element }) => `${element}`);
        async function isUnchanged() {
            const now = (await readHeads(connection)).map(({ element }) => `${element}`);
            return (
                now.every((one) => before.includes(one)) &&
                (!head || now.includes(`${head.element}`))
            );
        }

        if (!(await isUnchanged())) throw this.#changedElsewhere();
        await deleteSlot(connection, slot);
        await node.create();
        try {
            await new BackupSync(this.#base, this.#history, node).fill(loadOld);
            if (!(await isUnchanged())) throw this.#changedElsewhere();
        } catch (error) {
            if (!connection.error && (await isUnchanged())) await deleteSlot(connection, slot);
            throw error;
        }

        // The time also exceeds the serial of a deleted backup, which only other devices remember.
        const serial = Math.max(Math.floor(session.clock.now()), (await this.#highestSerial()) + 1);
        await node.writeHead(serial, old);
        return serial;
    }

    #changedElsewhere() {
        return new this.#base.tools.ChatError(
            'backup-locked',
            'Another device has changed the backup.',
        );
    }

    /**
     * Compares the server's backup with the stored key.
     * @param {Connection} connection
     * @returns {Promise<Opened>}
     */
    async #open(connection) {
        const { tools, vault } = this.#base;
        const heads = await readHeads(connection);
        const known = await vault.backup.load();
        const { head, node, serial } = await findBackup(connection, tools, heads, known?.key);
        if (node) {
            const outdated = heads.find((one) => one.serial < serial);
            if (outdated) await deleteSlot(connection, outdated.slot);
            return { heads, head, node };
        }

        const absence = known && known.state !== 'none' ? 'gone' : 'none';
        await this.#store({ state: heads.length > 0 ? 'locked' : absence, serial });
        return { heads };
    }

    /** @param {BackupNode} node */
    async #update(node, sync = new BackupSync(this.#base, this.#history, node)) {
        const { tools, vault } = this.#base;
        const { key } = (await vault.backup.load()) ?? {};
        this.#savedAt = performance.now();
        try {
            await sync.update();
            await this.#store({ state: 'on', key });
        } catch (error) {
            const known = error instanceof tools.ChatError ? error : undefined;
            if (!known?.isTemporary)
                await this.#store({
                    state: known?.code === 'backup-full' ? 'full' : 'failed',
                    key,
                });
            throw error;
        }
    }

    /** Without a place, the next update compares everything. @param {string} key @param {number} serial */
    async #adopt(key, serial) {
        const { vault } = this.#base;
        await vault.locked(() => vault.backupPlace.erase());
        await this.#store({ state: 'on', key, serial });
    }

    async #highestSerial() {
        return (await this.#base.vault.backup.load())?.serial ?? 0;
    }

    /** @param {StoredBackup} next */
    async #store(next) {
        const { vault } = this.#base;
        const serial = Math.max(next.serial ?? 0, await this.#highestSerial());
        const backup = next.state === 'none' && serial === 0 ? null : { ...next, serial };
        if (!isEqual(backup, await vault.backup.load()))
            await vault.locked(() => vault.backup.update(() => backup));
        this.#hasAsked = true;
        this.#publish();
    }

    #publish() {
        const stored = this.#base.vault.backup.get();
        this.state.set(stored?.state ?? (this.#hasAsked ? 'none' : undefined));
    }

    /** @template T @param {Connection} connection @param {() => Promise<T>} work */
    async #exclusively(connection, work) {
        const { session, vault } = this.#base;
        if (!vault.keys.get()) await this.#own.ready(connection);
        return this.#inTurn(() => session.storage.lock('omemo-backup', work));
    }
}
