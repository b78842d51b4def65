// Takes the keys of all messages that have arrived while this device was away, whether or not the user opens their conversations.
// One session serves a person's chat and groups, and can skip only so many messages. The archives are therefore merged by time.
// A group is left out if the conversation list shows that its archive has no new row.

import { Signal, until, Value } from '../src/live.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';

/** @import { Archive, RawRow } from '../src/messages/archive.js' */
/** @import { Connection } from '../src/protocol/connection.js' */

/**
 * An archive's address, the time of its last handled row, and the `archiveVersion` up to which it has been read completely.
 * @typedef {[string, number, (string | undefined)?]} Position
 *
 * @typedef {object} Cursor
 * @property {string} name The address of the account or the group.
 * @property {Archive} archive
 * @property {number} since
 * @property {number} time Of the last row that was handled.
 * @property {string} [version] The archive's before its first page, until a page is refused.
 * @property {string} [after]
 * @property {RawRow[]} rows
 * @property {boolean} isComplete
 * @property {unknown} [error]
 * @property {boolean} [hasFault] A row could not be handled, so the next connection reads it again.
 */

const PAGE_ROWS = 250;
/** An archive's order can differ a little from that of its timestamps. */
const OVERLAP_MS = 60_000;
/** Without a current list by then, all archives are read. */
const LIST_WAIT_MS = 30_000;

/** @param {Cursor} cursor */
const nextTime = ({ rows, time }) => rows[0].record?.time ?? time;

/** @param {Position[]} positions */
const byName = (positions) => new Map(positions.map((position) => [position[0], position]));

export class CatchUp {
    /** No archive has a message left. @type {Signal<void>} */
    completed = new Signal();
    #base;
    #handle;
    /** Whether this connection has compared the list, and read what differs. */
    #isListRead = new Value(false);
    /** @type {{connection: Connection, groups: string, done: Promise<unknown>} | undefined} */
    #run;

    /** @param {import('./cipher.js').Base} base @param {(row: RawRow) => Promise<unknown>} handle */
    constructor(base, handle) {
        const { session, entries, tools, vault } = base;
        this.#base = base;
        this.#handle = handle;
        session.loaders.push(async () => this.#isListRead.set(false));
        entries.settled.on(() => this.#isListRead.set(entries.isCurrent));
        const job = new tools.Job(session, async (connection) => {
            const error = await this.attempted(connection);
            if (!error) return;
            this.#run = undefined;
            throw error;
        });
        for (const on of [session.online.on, vault.conversations.subscribe])
            on(() => job.schedule());
    }

    /**
     * Resolves when each archive has been read on this connection, or with the error of one that is down.
     * @param {Connection} connection
     */
    attempted(connection) {
        const { vault, groups } = this.#base;
        const addresses = vault.conversations
            .get()
            .flatMap(({ address }) => (groups.find(address) ? address : []));
        const key = addresses.sort().join(' ');
        if (this.#run?.connection !== connection || this.#run.groups !== key) {
            const earlier = this.#run?.done.catch(() => {});
            const done = Promise.resolve(earlier).then(() => this.#readAll(connection, addresses));
            done.catch(() => this.#run?.done === done && (this.#run = undefined));
            this.#run = { connection, groups: key, done };
        }
        return this.#run.done;
    }

    /** @param {Connection} connection @param {string[]} addresses */
    async #readAll(connection, addresses) {
        const { vault, groups, entries, tools, session, picomemo } = this.#base;
        if (addresses.length > 0) {
            const isOver = () => this.#isListRead.get() || !session.connection;
            await until(isOver, [this.#isListRead, session.status], LIST_WAIT_MS);
        }
        const keys = await vault.keys.load().catch(() => null);
        if (!keys || !picomemo.isLoaded) return undefined;

        const positions = byName(await vault.positions.load().catch(() => []));
        /** @type {Cursor[]} */
        const cursors = [undefined, ...addresses].flatMap((address) => {
            const name = address ?? session.account;
            const [, time = keys.createdAt, readVersion] = positions.get(name) ?? [];
            const version = address && entries.archiveVersion(address);
            if (version && version === readVersion) return [];

            const archive = new tools.Archive(connection, groups, address);
            const since = time - OVERLAP_MS;
            return { name, archive, time, since, version, rows: [], isComplete: false };
        });

        for (;;) {
            await Promise.all(cursors.map((cursor) => this.#fill(connection, cursor)));
            if (connection.error) throw connection.error;
            const waiting = cursors.filter(({ rows }) => rows.length > 0);
            if (waiting.length === 0) break;

            const cursor = waiting.reduce((oldest, other) =>
                nextTime(other) < nextTime(oldest) ? other : oldest,
            );
            const time = Math.min(nextTime(cursor), session.clock.now());
            await this.#handle(/** @type {RawRow} */ (cursor.rows.shift())).catch((error) => {
                if (error instanceof tools.ChatError) throw error;
                tools.logUnexpected(error);
                cursor.hasFault = true;
            });
            cursor.time = Math.max(cursor.time, time);
            const hasMoved = !cursor.hasFault && cursor.time !== positions.get(cursor.name)?.[1];
            if (cursor.rows.length === 0 && hasMoved)
                await this.#save([[cursor.name, cursor.time]]).catch(tools.skipFailure(connection));
        }

        const read = cursors.filter(
            ({ version, error, hasFault }) => version && !error && !hasFault,
        );
        if (read.length > 0) {
            const saved = this.#save(read.map(({ name, time, version }) => [name, time, version]));
            await saved.catch(tools.skipFailure(connection));
        }

        const error = cursors.find((cursor) => cursor.error)?.error;
        if (!error && !cursors.some(({ hasFault }) => hasFault)) this.completed.emit();
        return error;
    }

    /** A silent server must not hold up the other archives. @param {Connection} connection @param {string} address */
    async #assertReachable(connection, address) {
        const { groups, remoteServers, tools } = this.#base;
        if (groups.find(address)?.isLocal !== false) return;
        const ping = connection
            .request('get', xml('ping', { xmlns: ns.PING }), address)
            .catch(tools.ignoreRefusal);
        if (!(await remoteServers.ask(connection, address, ping, { isRefresh: false })))
            throw new tools.ChatError(
                'remote-server-timeout',
                "The group's server does not answer.",
                true,
            );
    }

    /** @param {Connection} connection @param {Cursor} cursor */
    async #fill(connection, cursor) {
        const { archive, since, after, rows, isComplete } = cursor;
        if (rows.length > 0 || isComplete) return;
        try {
            if (!after) await this.#assertReachable(connection, cursor.name);
            const page = await archive
                .rawPage({ since, after, max: PAGE_ROWS })
                .catch(this.#base.tools.ignoreRefusal);
            if (!page) cursor.version = undefined;
            cursor.after = page?.rows.at(-1)?.id;
            cursor.rows = page?.rows ?? [];
            // An archive without paging would repeat its page.
            cursor.isComplete = !page || page.isComplete || cursor.after === after;
        } catch (error) {
            Object.assign(cursor, { error, isComplete: true });
        }
    }

    /** @param {Position[]} changed */
    #save(changed) {
        const { vault } = this.#base;
        return vault.locked(() =>
            vault.positions.update((all) => [...byName([...all, ...changed]).values()]),
        );
    }
}
