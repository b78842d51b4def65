// The backup of message keys under a recovery code: creating, opening and deleting it, and keeping it current. The store has only
// the key that is derived from the code, and forgets it as soon as the server's backup is another.

import { isEqual, Value } from '../src/live.js';
import { serial } from '../src/tasks.js';
import { BackupNode, deleteSlot, keyOf, randomCode, readHeads, SLOTS } from './backup-node.js';
import { BackupSync } from './backup-sync.js';

/** @import { BackupState } from '../omemo.js' */
/** @import { Connection } from '../src/protocol/connection.js' */

/** @typedef {{state: Exclude<BackupState, 'none'>, key?: string}} StoredBackup */

/** It is up to twice this, so that one of the user's devices is first, and the others find the key saved. */
const DELAY_MS = 1000;
/** The messages of a lively chat share a batch. */
const INTERVAL_MS = 15_000;

export class Backup {
    state = new Value(/** @type {BackupState | undefined} */ (undefined));
    #base;
    #history;
    #own;
    #inTurn = serial();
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
            const { head } = await this.#open(connection);
            if (!head) throw new tools.ChatError('no-backup', 'The server has no backup.');
            const key = keyOf(`${code}`, session.account);
            const node = key && new BackupNode(connection, tools, head.slot, key);
            if (!node || !(await node.opens(head)))
                throw new tools.ChatError('wrong-code', 'This is not the code of the backup.');

            await this.#adopt(key);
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
            await this.#store(null);
        });
    }

    /** @param {Connection} connection @param {string} key */
    async #create(connection, key) {
        const { tools } = this.#base;
        const { head, node: old } = await this.#open(connection);
        // An earlier attempt can have succeeded without an answer.
        const isWritten =
            head && (await new BackupNode(connection, tools, head.slot, key).opens(head));
        if (!isWritten) {
            if (head && !old)
                throw new tools.ChatError(
                    'backup-locked',
                    'A backup exists, and this device lacks its code.',
                );
            await this.#write(connection, key, head, old);
        }

        await this.#adopt(key);
        // This also deletes the old one.
        const { node } = await this.#open(connection);
        if (!node)
            throw new tools.ChatError('backup-locked', 'Another device has changed the backup.');
        // The code is valid by now. What is left is repeated, or shown by the state.
        await this.#update(node).catch(() => this.#base.vault.queued.emit());
    }

    /**
     * @param {Connection} connection
     * @param {string} key
     * @param {import('./backup-node.js').Head | undefined} head
     * @param {BackupNode | undefined} old
     */
    async #write(connection, key, head, old) {
        const { tools } = this.#base;
        const slot = /** @type {string} */ (SLOTS.find((one) => one !== head?.slot));
        const node = new BackupNode(connection, tools, slot, key);
        const loadOld = async () => old && new BackupSync(this.#base, this.#history, old).load();
        const isUnchanged = async () =>
            `${(await readHeads(connection))[0]?.element}` === `${head?.element}`;

        await deleteSlot(connection, slot);
        await node.create();
        try {
            await new BackupSync(this.#base, this.#history, node).fill(loadOld);
            if (!(await isUnchanged()))
                throw new tools.ChatError(
                    'backup-locked',
                    'Another device has changed the backup.',
                );
        } catch (error) {
            if (!connection.error && (await isUnchanged())) await deleteSlot(connection, slot);
            throw error;
        }
        await node.writeHead((head?.serial ?? 0) + 1);
    }

    /**
     * Compares the server's backup with the stored key. There is a node only if that opens it.
     * @param {Connection} connection
     */
    async #open(connection) {
        const { tools, vault } = this.#base;
        const [head, outdated] = await readHeads(connection);
        const known = await vault.backup.load();
        const node = head && known?.key && new BackupNode(connection, tools, head.slot, known.key);
        if (node && (await node.opens(head))) {
            if (outdated) await deleteSlot(connection, outdated.slot);
            return { head, node };
        }

        await this.#store(head ? { state: 'locked' } : known && { state: 'gone' });
        return { head: /** @type {typeof head | undefined} */ (head) };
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

    /** Without a place, the next update compares everything. @param {string} key */
    async #adopt(key) {
        const { vault } = this.#base;
        await vault.locked(() => vault.backupPlace.erase());
        await this.#store({ state: 'on', key });
    }

    /** @param {StoredBackup | null} backup */
    async #store(backup) {
        const { vault } = this.#base;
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
