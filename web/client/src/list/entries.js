// A copy of the server's conversation list. Only the server changes an entry: whatever may have changed one marks it as stale,
// and it is read again. Each connection starts by comparing the whole copy.

import { ignoreRefusal, logUnexpected } from '../errors.js';
import { Signal } from '../live.js';
import { VERIFY_MS } from '../messages/timeline.js';
import { Job } from '../tasks.js';
import { inboxPage, PAGE_ENTRIES, readEntries, readInbox } from './inbox.js';
import { SavedList } from './saved.js';
import { compare } from './versions.js';

/** @import { MessageRecord } from '../messages/record.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Entry } from './inbox.js' */

/** Changes within this time share a request. */
const BURST_MS = 200;
export const UNREAD_MAX = 100;

export class Entries {
    /** It is undefined until the store or the server has supplied a list. @type {Map<string, Entry> | undefined} */
    all;
    /** The addresses of entries that were read or removed. @type {Signal<string[]>} */
    changed = new Signal();
    /** A new connection has compared the copy. @type {Signal<void>} */
    compared = new Signal();
    /** Stale entries have been read. @type {Signal<void>} */
    settled = new Signal();
    saved;

    #groups;
    #job;
    /**
     * By address. The value is a stanza-id if an entry with that latest message is current.
     * @type {Map<string, string | undefined>}
     */
    #stale = new Map();
    /** The new messages that an entry may lack. @type {Map<string, MessageRecord[]>} */
    #arrived = new Map();
    /** The addresses whose request is on its way. @type {Set<string>} */
    #reading = new Set();
    /** When the whole copy must be compared, by `performance.now()`. */
    #compareAt = 0;
    /** The same, because the server's totals differ. That is normal while a message is on its way. */
    #doubtAt = Infinity;
    /** Requested during the login, which saves a round trip. @type {ReturnType<typeof inboxPage> | undefined} */
    #firstPage;
    /** @type {Connection | undefined} */
    #comparedOn;

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'groups'>} parts */
    constructor({ session, groups }) {
        this.#groups = groups;
        this.#job = new Job(session, (connection) => this.#update(connection));
        this.saved = new SavedList(session);
        const restored = this.saved.load().then((entries) => this.#restore(entries));
        session.loaders.push(async (connection) => {
            await restored;
            this.#compareAt = 0;
            this.#firstPage = this.#versions() ? undefined : inboxPage(connection);
            this.#firstPage?.catch(logUnexpected);
        });
        session.online.on(() => this.#job.schedule());
    }

    /** Whether the copy has been compared on this connection. */
    get isCurrent() {
        return Boolean(this.#comparedOn && !this.#comparedOn.error);
    }

    /** Those with an entry or a new message. */
    addresses() {
        return [...(this.all?.keys() ?? []), ...this.#arrived.keys()];
    }

    /** Whether an entry will be read again. @param {string} address */
    isStale(address) {
        return this.#stale.has(address) || this.#reading.has(address);
    }

    /** The same, if the cause is more than a new message, and the request is not on its way yet. @param {string} address */
    isOutdated(address) {
        return this.#stale.has(address) && !this.#stale.get(address);
    }

    /** @param {string} address */
    get(address) {
        return this.all?.get(address);
    }

    /** Whether nothing is known to be unread, nor to have changed. @param {string} address */
    isRead(address) {
        return Boolean(this.all) && !this.get(address)?.unread && !this.isStale(address);
    }

    /** The new messages after an entry's latest one. @param {string} address */
    arrived(address) {
        const records = this.#arrived.get(address) ?? [];
        const latest = this.get(address)?.latest?.ids.stanza;
        return records.slice(records.findIndex(({ ids }) => ids.stanza === latest) + 1);
    }

    /** @param {string} address */
    refresh(address, delayMs = BURST_MS) {
        this.#stale.set(address, undefined);
        this.#job.schedule(delayMs);
    }

    /** @param {MessageRecord} record A message that is not a change of another one. @param {boolean} isNewest */
    add(record, isNewest) {
        const address = record.conversation;
        if (isNewest)
            this.#arrived.set(
                address,
                [...(this.#arrived.get(address) ?? []), record].slice(-UNREAD_MAX),
            );
        // A repeated message must not cancel the request for a newer one.
        const isRepeated =
            this.#stale.has(address) && record.ids.stanza === this.get(address)?.latest?.ids.stanza;
        if (!this.isOutdated(address) && !isRepeated) this.#stale.set(address, record.ids.stanza);
        this.#job.schedule(BURST_MS);
    }

    /** For a change that can affect any entry. */
    refreshAll(delayMs = BURST_MS) {
        this.#compareAt = Math.min(this.#compareAt, performance.now() + delayMs);
        this.#job.schedule(delayMs);
    }

    /** Adds what the server's list does not have. @param {string} address @param {Partial<Entry>} fields */
    annotate(address, fields) {
        const entry = this.get(address);
        if (entry) this.#set(address, { ...entry, ...fields });
    }

    /** @param {Map<string, Entry>} entries */
    #restore(entries) {
        if (entries.size === 0 && this.saved.others.length === 0) return;
        this.all = entries;
        for (const [address, { isGroup, group }] of entries)
            if (isGroup) this.#groups.get(address).follow(group);
        this.changed.emit([]);
    }

    /** Nothing, unless the copy can be compared. */
    #versions() {
        const versions = new Map(
            [...(this.all ?? [])].map(([address, { version = '' }]) => [address, version]),
        );
        return versions.size > 0 && [...versions.values()].every(Boolean) ? versions : undefined;
    }

    /** @param {Connection} connection */
    async #update(connection) {
        if (Math.min(this.#compareAt, this.#doubtAt) <= performance.now())
            await this.#compare(connection);
        for (let count = this.#stale.size; count > 0; count -= PAGE_ENTRIES)
            await this.#readStale(connection);

        const due = Math.min(this.#compareAt, this.#doubtAt);
        if (due < Infinity) this.#job.schedule(Math.max(0, due - performance.now()));
        if (this.#stale.size > 0) this.#job.schedule(BURST_MS);
        this.settled.emit();
    }

    /** @param {Connection} connection */
    async #compare(connection) {
        const isFirst = this.#comparedOn !== connection;
        this.#compareAt = this.#doubtAt = Infinity;
        try {
            const known = this.#versions();
            const differences = known && (await compare(connection, known).catch(ignoreRefusal));
            if (differences) {
                await this.#groups.noteList(connection, true);
                for (const address of differences.changed) this.#stale.set(address, undefined);
                this.#apply(new Map(), differences.removed, differences.isComplete);
            } else {
                await this.#readAll(connection);
            }
        } catch (error) {
            this.#compareAt = 0;
            throw error;
        }
        this.#comparedOn = connection;
        if (isFirst) this.compared.emit();
    }

    /** @param {Connection} connection @param {ReturnType<typeof inboxPage> | undefined} firstPage */
    async #readAll(connection, firstPage = this.#firstPage) {
        this.#firstPage = undefined;
        const list = await readInbox(connection, this.#groups, firstPage).catch(ignoreRefusal);
        if (!list) await this.#groups.noteList(connection, false);
        const { entries = new Map(), isComplete = true, pages = 1 } = list ?? {};
        // A conversation that gets a message moves to the first page, and is missing from the later ones.
        const missing = [...(this.all?.keys() ?? [])].filter(
            (address) => !entries.has(address) && !this.#stale.has(address),
        );
        this.#apply(entries, missing, isComplete);
        if (pages > 1) this.refreshAll();
    }

    /** @param {Connection} connection */
    async #readStale(connection) {
        const causes = [...this.#stale].slice(0, PAGE_ENTRIES);
        const covered = new Set(causes.flatMap(([address]) => this.#arrived.get(address) ?? []));
        const addresses = causes.flatMap(([address, id]) =>
            id && id === this.get(address)?.latest?.ids.stanza ? [] : address,
        );
        for (const [address] of causes) this.#stale.delete(address);
        this.#reading = new Set(addresses);
        try {
            if (addresses.length > 0) await this.#read(connection, addresses, covered);
            else this.#forgetArrived(covered);
        } catch (error) {
            for (const [address] of causes) this.#stale.set(address, undefined);
            throw error;
        } finally {
            this.#reading.clear();
        }
    }

    /** @param {Connection} connection @param {string[]} addresses @param {Set<MessageRecord>} covered */
    async #read(connection, addresses, covered) {
        const request = inboxPage(connection, { addresses });
        const page = await request.catch(ignoreRefusal);
        if (!page) {
            await this.#readAll(connection, request);
            this.#forgetArrived(covered);
            return this.changed.emit([]);
        }

        const entries = await readEntries(connection, page, this.#groups);
        const missing = addresses.filter((address) => !entries.has(address));
        // A page ends early if its messages are large.
        const isCut = entries.size > 0 && entries.size < page.count;
        if (isCut) for (const address of missing) this.#stale.set(address, undefined);
        this.#forgetArrived(
            new Set(
                [...covered].filter(
                    ({ conversation }) => !isCut || !missing.includes(conversation),
                ),
            ),
        );
        this.#apply(entries, isCut ? [] : missing, page.isComplete);
        if (page.isComplete) this.#checkTotals(page);
    }

    /** @param {Set<MessageRecord>} covered */
    #forgetArrived(covered) {
        for (const address of new Set([...covered].map(({ conversation }) => conversation))) {
            const rest = this.#arrived.get(address)?.filter((record) => !covered.has(record));
            if (rest?.length) this.#arrived.set(address, rest);
            else this.#arrived.delete(address);
        }
    }

    /**
     * A full queue on the server drops carbons, and nothing announces some changes.
     * @param {{total: number, unread: number}} totals
     */
    #checkTotals({ total, unread }) {
        const entries = [...(this.all?.values() ?? [])];
        const counted = entries.reduce((sum, entry) => sum + (entry.muted ? 0 : entry.unread), 0);
        const isSame = entries.length === total && counted === unread;
        this.#doubtAt = isSame ? Infinity : Math.min(this.#doubtAt, performance.now() + VERIFY_MS);
    }

    /**
     * @param {Map<string, Entry>} entries
     * @param {string[]} missing
     * @param {boolean} isComplete It is false while an archive database is down.
     */
    #apply(entries, missing, isComplete) {
        this.all ??= new Map();
        const removed = isComplete ? missing : [];
        for (const [address, entry] of entries) {
            const { profileName, latest } = this.get(address) ?? {};
            // A group's message may be in the database that is down. Without a version, the entry is read again.
            const kept = !isComplete && latest && !entry.latest && { latest, version: undefined };
            this.#set(address, { profileName, ...entry, ...kept });
        }
        for (const address of removed) this.#set(address, undefined);
        if (!isComplete) this.refreshAll(VERIFY_MS);
        this.changed.emit([...entries.keys(), ...removed]);
    }

    /** @param {string} address @param {Entry | undefined} entry */
    #set(address, entry) {
        if (entry) this.all?.set(address, entry);
        else if (!this.all?.delete(address)) return;
        this.saved.set(address, entry);
    }
}
