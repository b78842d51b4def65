// A copy of the server's conversation list. Ordinary messages and read marks change an entry here (predict.js). Whatever else may
// have changed one marks it as stale, and it is read again. Each connection starts by comparing the whole copy, and repeats that
// some minutes after a message.

import { ignoreRefusal, logUnexpected } from '../errors.js';
import { Signal } from '../live.js';
import { OWN } from '../messages/record.js';
import { VERIFY_MS } from '../messages/timeline.js';
import { Job } from '../tasks.js';
import { inboxPage, PAGE_ENTRIES, readEntries, readInbox } from './inbox.js';
import { UNREAD_MAX, withMark, withMessage } from './predict.js';
import { SavedList } from './saved.js';
import { compare } from './versions.js';

/** @import { MessageRecord } from '../messages/record.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Entry } from './inbox.js' */

/** Changes within this time share a request. */
const BURST_MS = 200;
/** The copy is compared between once and twice this time after a message. The spread keeps a group's members apart. */
const CHECK_MS = 300_000;
const FOREIGN_MAX = 5000;

/** @param {MessageRecord[]} records @param {string | undefined} id Any id of a message. */
const placeOf = (records, id) =>
    id ? records.map(({ ids }) => Object.values(ids).includes(id)).lastIndexOf(true) : -1;

export class Entries {
    /** It is undefined until the store or the server has supplied a list. @type {Map<string, Entry> | undefined} */
    all;
    /** The addresses of entries that were read or removed. @type {Signal<string[]>} */
    changed = new Signal();
    /** The address of an entry that was changed without a request. @type {Signal<string>} */
    predicted = new Signal();
    /** A new connection has compared the copy. @type {Signal<void>} */
    compared = new Signal();
    /** Stale entries have been read. @type {Signal<void>} */
    settled = new Signal();
    saved;

    #groups;
    #contacts;
    #job;
    /**
     * By address. The value is a stanza-id if an entry with that latest message is current.
     * @type {Map<string, string | undefined>}
     */
    #stale = new Map();
    /** The new messages that an entry may lack. @type {Map<string, MessageRecord[]>} */
    #arrived = new Map();
    /** The newest messages of a conversation, while they are known to have no gap. @type {Map<string, MessageRecord[]>} */
    #recent = new Map();
    /** The addresses and stanza-ids of other people's messages that have arrived live. @type {Set<string>} */
    #foreign = new Set();
    /** The read marks that wait for their entry's request. @type {Map<string, string | undefined>} */
    #marks = new Map();
    /** The addresses whose request is on its way. @type {Set<string>} */
    #reading = new Set();
    /** When the whole copy must be compared, by `performance.now()`. */
    #compareAt = 0;
    /** Whether a request for the whole list is on its way, whose result would replace a prediction. */
    #isComparing = false;
    /** It is false while an archive database is down. */
    #isComplete = true;
    /** Requested during the login, which saves a round trip. @type {ReturnType<typeof inboxPage> | undefined} */
    #firstPage;
    /** @type {Connection | undefined} */
    #comparedOn;

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'contacts'>} parts */
    constructor({ session, groups, contacts }) {
        this.#contacts = contacts;
        this.#groups = groups;
        this.#job = new Job(session, (connection) => this.#update(connection));
        this.saved = new SavedList(session);
        const restored = this.saved.load().then((entries) => this.#restore(entries));
        session.loaders.push(async (connection) => {
            await restored;
            this.#compareAt = 0;
            this.#recent.clear();
            connection.congested.on(() => this.refreshAll(VERIFY_MS));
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

    /** Changes with each row of a group's archive. It is undefined if that is not certain. @param {string} address */
    archiveVersion(address) {
        const isCertain = this.isCurrent && this.#isComplete && !this.isStale(address);
        return isCertain ? this.get(address)?.archiveVersion : undefined;
    }

    /** Whether a message is known to be somebody else's. @param {string} address @param {string} id Its stanza-id. */
    isForeign(address, id) {
        const latest = this.get(address)?.latest;
        const isLatest = latest?.ids.stanza === id && latest.author !== OWN;
        return isLatest || this.#foreign.has(`${address} ${id}`);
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
        this.#recent.delete(address);
        this.#stale.set(address, undefined);
        this.#job.schedule(delayMs);
        this.#planCheck();
    }

    /** For a message whose effect only the server knows. @param {MessageRecord} record @param {boolean} isNewest */
    add(record, isNewest) {
        this.#recent.delete(record.conversation);
        this.#request(record, isNewest);
    }

    /** @param {MessageRecord} record A live message for which `isOrdinary` holds. */
    append(record) {
        const address = record.conversation;
        const recent = this.#recentOf(address);
        // An entry can be read before its latest message arrives. The messages just before that one were then counted twice.
        const place = recent.findIndex(({ ids }) => ids.stanza === record.ids.stanza);
        if (place >= 0) return void (place < recent.length - 1 && this.refresh(address));

        if (this.#foreign.size >= FOREIGN_MAX) this.#foreign.clear();
        if (record.author !== OWN) this.#foreign.add(`${address} ${record.ids.stanza}`);
        if (!this.isStale(address) || this.#recent.has(address))
            this.#recent.set(address, [...recent.slice(-UNREAD_MAX), record]);
        // Another request for each message that arrives meanwhile would never end in a busy group.
        if (this.#reading.has(address) && !this.#stale.has(address)) this.#keepArrived(record);
        else if (!this.#predict(address, (entry) => withMessage(entry, record)))
            this.#request(record, true);
    }

    /** One of the user's devices has read up to a message. @param {string} address @param {string | undefined} id */
    mark(address, id) {
        if (this.#reading.has(address)) return void this.#marks.set(address, id);
        const recent = this.#recentOf(address);
        const place = placeOf(recent, id);
        const later = recent.slice(place + 1);
        if (place < 0) return this.refresh(address);
        if (this.#predict(address, (entry) => withMark(entry, later))) return;

        this.#stale.set(address, undefined);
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

    /** @param {string} address */
    #recentOf(address) {
        const latest = this.get(address)?.latest;
        return this.#recent.get(address) ?? (latest ? [latest] : []);
    }

    /** Returns whether it has succeeded. @param {string} address @param {(entry: Entry) => Entry | undefined} change */
    #predict(address, change) {
        const entry = this.get(address);
        const isReliable = this.isCurrent && !this.#isComparing && !this.isStale(address);
        const changed = entry && isReliable && change(entry);
        if (!changed || changed === entry) return Boolean(changed);

        this.#set(address, changed);
        this.#planCheck();
        this.predicted.emit(address);
        return true;
    }

    /** Nothing announces some changes, such as expired messages. */
    #planCheck() {
        if (this.#compareAt === Infinity) this.refreshAll(CHECK_MS * (1 + Math.random()));
    }

    /** @param {MessageRecord} record */
    #keepArrived(record) {
        const earlier = this.#arrived.get(record.conversation) ?? [];
        this.#arrived.set(record.conversation, [...earlier, record].slice(-UNREAD_MAX));
    }

    /** @param {MessageRecord} record A message that is not a change of another one. @param {boolean} isNewest */
    #request(record, isNewest) {
        const address = record.conversation;
        if (isNewest) this.#keepArrived(record);
        // A repeated message must not cancel the request for a newer one.
        const isRepeated =
            this.#stale.has(address) && record.ids.stanza === this.get(address)?.latest?.ids.stanza;
        if (!this.isOutdated(address) && !isRepeated) this.#stale.set(address, record.ids.stanza);
        this.#job.schedule(BURST_MS);
        this.#planCheck();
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
        if (this.#compareAt <= performance.now()) await this.#compare(connection);
        for (let count = this.#stale.size; count > 0; count -= PAGE_ENTRIES)
            await this.#readStale(connection);

        if (this.#compareAt < Infinity)
            this.#job.schedule(Math.max(0, this.#compareAt - performance.now()));
        if (this.#stale.size > 0) this.#job.schedule(BURST_MS);
        this.settled.emit();
    }

    /** @param {Connection} connection */
    async #compare(connection) {
        const isFirst = this.#comparedOn !== connection;
        this.#compareAt = Infinity;
        this.#isComparing = this.#isComplete = true;
        try {
            const known = this.#versions();
            const differences = known && (await compare(connection, known).catch(ignoreRefusal));
            if (differences) {
                await this.#groups.noteList(connection, true);
                for (const address of differences.changed) {
                    this.#recent.delete(address);
                    this.#stale.set(address, undefined);
                }
                this.#apply(new Map(), differences.removed, differences.isComplete);
            } else {
                await this.#readAll(connection);
            }
        } catch (error) {
            this.#compareAt = 0;
            throw error;
        } finally {
            this.#isComparing = false;
        }
        this.#comparedOn = connection;
        if (isFirst) this.compared.emit();
    }

    /** @param {Connection} connection @param {ReturnType<typeof inboxPage> | undefined} firstPage */
    async #readAll(connection, firstPage = this.#firstPage) {
        this.#firstPage = undefined;
        this.#recent.clear();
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
            for (const address of addresses) this.#resume(address);
        }
    }

    /** Applies what has arrived while an entry was being read. @param {string} address */
    #resume(address) {
        const mark = this.#marks.get(address);
        const hasMark = this.#marks.delete(address);
        if (!this.#stale.has(address)) {
            const recent = this.#recent.get(address) ?? [];
            const count = placeOf(recent, this.get(address)?.latest?.ids.stanza) + 1;
            if (count > 0) this.#recent.set(address, recent.slice(0, count));
            else this.#recent.delete(address);

            const later = this.arrived(address);
            this.#arrived.delete(address);
            for (const record of later) this.append(record);
        }
        if (hasMark) this.mark(address, mark);
    }

    /** @param {Connection} connection @param {string[]} addresses @param {Set<MessageRecord>} covered */
    async #read(connection, addresses, covered) {
        const request = inboxPage(connection, { addresses });
        const page = await request.catch(ignoreRefusal);
        if (!page) {
            this.#isComparing = true;
            await this.#readAll(connection, request).finally(() => (this.#isComparing = false));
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
     * @param {Map<string, Entry>} entries
     * @param {string[]} missing
     * @param {boolean} isComplete It is false while an archive database is down.
     */
    #apply(entries, missing, isComplete) {
        this.all ??= new Map();
        const removed = isComplete ? missing : [];
        for (const [address, entry] of entries) {
            const known = this.get(address);
            const latest = known?.latest;
            // The server withholds a blocked person's name.
            const isBlocked = this.#contacts.blocked.get().includes(address);
            const profileName = (isBlocked ? known?.name : undefined) ?? known?.profileName;
            // A group's message may be in the database that is down. Without a version, the entry is read again.
            const kept = !isComplete && latest && !entry.latest && { latest, version: undefined };
            this.#set(address, { profileName, ...entry, ...kept });
        }
        for (const address of removed) this.#set(address, undefined);
        this.#isComplete &&= isComplete;
        if (!isComplete) this.refreshAll(VERIFY_MS);
        this.changed.emit([...entries.keys(), ...removed]);
    }

    /** @param {string} address @param {Entry | undefined} entry */
    #set(address, entry) {
        if (!entry) this.#recent.delete(address);
        if (entry) this.all?.set(address, entry);
        else if (!this.all?.delete(address)) return;
        this.saved.set(address, entry);
    }
}
