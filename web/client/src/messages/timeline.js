// A window onto a conversation: a stretch of its archive without gaps, then what has arrived live, then the outbox.

import { ChatError, ignoreRefusal, reasonOf } from '../errors.js';
import { reuse, Value } from '../live.js';
import { Job, serial } from '../tasks.js';
import { Archive, PAGE_ROWS, PAGE_ROWS_MAX, recordsOf, STEP_PAGES_MAX } from './archive.js';
import { isWritten } from './calls.js';
import { laterChanges } from './changes.js';
import { Folder } from './folder.js';
import { interleave } from './order.js';

/** @import * as api from '../../api.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Row } from './archive.js' */
/** @import { MessageRecord } from './record.js' */

/** Live messages are compared with the archive after this time, because a full queue on the server drops carbons. */
export const VERIFY_MS = 10_000;
/** After a longer absence, the window starts again at the end. */
const CATCH_UP_ROWS_MAX = 500;
/** Rows can be edits, markers and reactions, so paging continues until it has this many messages. */
const STEP_MESSAGES = 20;
/** A group's first page, which has no markers. Its rows are larger than a chat's. */
const FIRST_GROUP_ROWS = 25;

/** @param {MessageRecord} record */
const hasFile = (record) => record.kind === 'message' && Boolean(record.content.file);

/** @param {MessageRecord} record */
const concernsFiles = (record) =>
    record.kind === 'retraction' ||
    (record.kind === 'message' &&
        Boolean(record.content.file || record.content.captionOf || record.target));

/** @returns {{records: MessageRecord[], covered: Set<Row>}} */
const noChanges = () => ({ records: [], covered: new Set() });

/** @implements {api.Timeline} */
export class Timeline {
    #state = new Value(
        /** @type {api.TimelineState} */ ({
            messages: [],
            isLoading: true,
            hasOlder: false,
            hasNewer: false,
        }),
    );
    get = this.#state.get;
    subscribe = this.#state.subscribe;

    #parts;
    #address;
    #around;
    #showsEvents;
    #showsRenames;
    #onlyFiles;
    /** @type {Row[]} */
    #rows = [];
    /** @type {MessageRecord[]} */
    #live = [];
    /** The markers that the archive has returned instead of their rows. @type {Map<string, MessageRecord>} */
    #readers = new Map();
    /** Whether the archive has deleted or replaced some of the rows. */
    #isOutdated = false;
    /** The connection that would have been told about that. @type {Connection | undefined} */
    #checkedOn;
    /** What follows a window that does not reach the end, as far as it affects the `covered` rows. */
    #later = noChanges();
    /** @type {Omit<api.TimelineState, 'messages'>} */
    #window = { isLoading: true, hasOlder: false, hasNewer: false };
    #folder = new Folder();
    #inTurn = serial();
    #sync;
    /** Most changes of the outbox do not affect this timeline, and keep these objects. */
    #unsent;
    #subscriptions;

    /**
     * @param {import('../chat.js').Parts} parts
     * @param {string} address
     * @param {api.TimelineOptions} options
     * @param {() => void} onClose
     */
    constructor(
        parts,
        address,
        { around, events = false, renames = false, onlyFiles = false },
        onClose,
    ) {
        const { session, feed, groups, entries, outbox } = parts;
        this.#parts = parts;
        this.#address = address;
        this.#around = around?.ids.stanza;
        this.#showsEvents = events;
        this.#showsRenames = renames;
        this.#onlyFiles = onlyFiles;
        this.#sync = new Job(session, (connection) =>
            this.#inTurn(() => this.#synchronise(connection)),
        );
        this.#unsent = new Value(outbox.records(address));
        this.#subscriptions = [
            onClose,
            session.online.on(() => this.#sync.schedule()),
            ...[groups.entered, groups.outdated].map(({ on }) =>
                on((group) => group === address && this.#sync.schedule()),
            ),
            feed.arrived.on(
                (arrival) => arrival.record.conversation === address && this.#receive(arrival),
            ),
            feed.deleted.on(
                (deleted) => deleted === address && this.#inTurn(async () => this.#restart()),
            ),
            feed.rewritten.on((group) => {
                if (group ? group !== address : groups.find(address)) return;
                this.#isOutdated = true;
                this.#sync.schedule();
            }),
            entries.changed.on(
                (changed) =>
                    changed.includes(address) && this.#lacksLatest() && this.#sync.schedule(),
            ),
            feed.keysChanged.on(() =>
                this.#inTurn(async () => this.#hasEncrypted() && this.#restart()),
            ),
            feed.stepsEnded.on((ended) => ended === address && this.#publish()),
            session.storage.refusals.subscribe(() => this.#publish()),
            outbox.changed.on(() => this.#unsent.set(outbox.records(address))),
            this.#unsent.subscribe(() => this.#publish()),
        ];
        this.#publish();
        this.#sync.schedule();
    }

    loadOlder = () => this.#page('hasOlder');
    loadNewer = () => this.#page('hasNewer');
    close = () => this.#subscriptions.splice(0).forEach((unsubscribe) => unsubscribe());

    /** @param {import('./feed.js').Arrival & {isArchived: boolean}} arrival */
    #receive({ record, stanza, isDelayed, isArchived }) {
        if (record.kind === 'other' || (this.#onlyFiles && !concernsFiles(record))) return;
        if (isArchived) {
            if (!isDelayed) this.#live.push(record);
            // The tombstones of its edits can be on later pages.
            if (record.kind === 'retraction' && this.#window.hasNewer) this.#isOutdated = true;
            // Only the archive has the position of the user's own message, and the address behind a nickname for a subscriber.
            const lacksSender =
                record.nickname &&
                !record.sender &&
                this.#parts.groups.find(this.#address)?.showsAddresses;
            this.#sync.schedule(isDelayed || !stanza || lacksSender ? 0 : VERIFY_MS);
        } else if (record.isStep) {
            this.#sync.schedule(VERIFY_MS);
        }
        this.#publish();
    }

    /** The list also learns of changes that no message shows, such as a new right to read. */
    #lacksLatest() {
        const id = this.#parts.entries.get(this.#address)?.latest?.ids.stanza;
        const isKnown =
            this.#onlyFiles ||
            this.#rows.some((row) => row.id === id) ||
            this.#live.some(({ ids }) => ids.stanza === id);
        return Boolean(this.#window.error) || !(isKnown || this.#window.isLoading);
    }

    #hasEncrypted() {
        return this.get().messages.some(({ encryption }) => encryption);
    }

    #restart() {
        this.#rows = [];
        this.#live = [];
        this.#readers.clear();
        this.#later = noChanges();
        this.#around = undefined;
        this.#window = { isLoading: true, hasOlder: false, hasNewer: false };
        this.#publish();
        this.#sync.schedule();
    }

    /** @param {Connection} connection */
    async #archive(connection) {
        const group = this.#parts.groups.find(this.#address);
        // A stranger's group may have its address by now.
        if (group?.isGone && group.membership === 'removed')
            throw new ChatError('gone', 'The group has been deleted.');
        // Reading must not undo a kick.
        if (group?.membership !== 'removed') await group?.ready(connection).catch(ignoreRefusal);
        return new Archive(connection, this.#parts.groups, this.#address, {
            onlyFiles: this.#onlyFiles,
            withReaders: true,
        });
    }

    /** @param {Connection} connection */
    async #synchronise(connection) {
        if (this.#subscriptions.length === 0) return;
        try {
            const archive = await this.#archive(connection);
            if (this.#checkedOn !== connection && (await this.#mayHaveChanged(archive)))
                this.#isOutdated = true;
            this.#checkedOn = connection;
            if (this.#around) await this.#openAround(archive, this.#around);
            if (!this.#window.hasNewer) await this.#catchUp(archive);
            if (this.#isOutdated) await this.#reload(archive);
            await this.#loadChanges(archive);
            this.#window.error = undefined;
        } catch (error) {
            ignoreRefusal(error);
            this.#window.error = reasonOf(error);
        }
        this.#window.isLoading = false;
        this.#publish();
    }

    /**
     * An archive deletes its oldest rows first. It announces other changes with a new row, which only a window at the end gets.
     * @param {Archive} archive
     */
    async #mayHaveChanged(archive) {
        const [first, second] = this.#rows;
        if (!second || this.#window.hasNewer) return Boolean(first) && this.#window.hasNewer;
        const page = await archive.page({ before: second.id, max: 1 }).catch(ignoreRefusal);
        return page?.rows[0]?.id !== first.id;
    }

    /** Reads the rows again, and shows the old ones meanwhile. @param {Archive} archive */
    async #reload(archive) {
        const { hasNewer } = this.#window;
        const { length } = this.#rows;
        const [first, end] = [this.#rows[0]?.id, hasNewer ? this.#rows.at(-1)?.id : ''];
        const covered = this.#live.length;
        this.#isOutdated = false;
        try {
            const found = await archive.backTo((row) => row.id === first, length, end);
            const after = found.rows.at(-1)?.id;
            const last = hasNewer && after ? await archive.page({ after, max: 1 }) : undefined;
            if (hasNewer && !last) return await this.#jumpToEnd(archive);

            this.#rows = [...found.rows, ...(last?.rows ?? [])];
            if (!found.isFound) this.#window.hasOlder = !found.isComplete;
            this.#readers.clear();
            this.#addReaders([...found.readers, ...(last?.readers ?? [])]);
            this.#live.splice(0, covered);
            this.#later = noChanges();
        } catch (error) {
            if (hasNewer && reasonOf(error).code === 'item-not-found')
                return this.#jumpToEnd(archive);
            this.#isOutdated = true;
            throw error;
        }
    }

    /** For a window whose rows are gone. @param {Archive} archive */
    #jumpToEnd(archive) {
        this.#restart();
        return this.#catchUp(archive);
    }

    /** @param {MessageRecord[]} markers */
    #addReaders(markers) {
        for (const marker of markers)
            this.#readers.set(`${marker.author} ${marker.ids.id}`, marker);
    }

    /** @param {Archive} archive @param {string} id */
    async #openAround(archive, id) {
        const { rows, readers, isComplete } = await archive.page({ before: id });
        this.#rows = rows;
        this.#addReaders(readers);
        Object.assign(this.#window, { hasOlder: !isComplete, hasNewer: true });
        await this.#extend(archive, 'hasNewer');
        this.#around = undefined;
    }

    /** @param {Archive} archive */
    async #catchUp(archive) {
        const covered = this.#live.length;
        const last = this.#rows.at(-1)?.id;
        if (last) {
            const { rows, readers, isFound, isComplete } = await archive.backTo(
                (row) => row.id === last,
                CATCH_UP_ROWS_MAX,
            );
            this.#noteMissed(isFound ? rows.slice(1) : rows);
            this.#rows = isFound ? [...this.#rows, ...rows.slice(1)] : rows;
            if (!isFound) {
                this.#window.hasOlder = !isComplete;
                this.#readers.clear();
            }
            this.#addReaders(readers);
            if (isFound) this.#noteRewrites(rows.slice(1));
        } else {
            await this.#extend(archive, 'hasOlder');
        }
        this.#live.splice(0, covered);
    }

    /** A tombstone does not say that it was an edit of an earlier row, unless that edit has arrived live. @param {Row[]} added */
    #noteRewrites(added) {
        const originals = this.#live.flatMap((record) =>
            record.kind === 'message' && !record.target ? record.ids.stanza : [],
        );
        this.#isOutdated ||= added.some(
            ({ id, record }) =>
                record?.kind === 'rewrite' ||
                (record?.kind === 'tombstone' && !originals.includes(id)),
        );
    }

    /** @param {'hasOlder' | 'hasNewer'} side */
    async #page(side) {
        if (!this.#window[side]) return;
        const archive = await this.#archive(await this.#parts.session.connected());
        await this.#inTurn(async () => {
            try {
                if (this.#window[side]) await this.#extend(archive, side);
                await this.#loadChanges(archive);
            } finally {
                this.#publish();
            }
        });
    }

    /** @param {Archive} archive @param {'hasOlder' | 'hasNewer'} side */
    async #extend(archive, side) {
        const isOlder = side === 'hasOlder';
        // Calls alone would not show whether the chat is encrypted.
        const isEnough = (/** @type {number} */ messages) =>
            messages >= STEP_MESSAGES && recordsOf(this.#rows).some(isWritten);
        for (let pages = 0, messages = 0; pages < STEP_PAGES_MAX && !isEnough(messages); pages++) {
            const query = isOlder
                ? { before: this.#rows[0]?.id ?? '', asksAboutHidden: true }
                : { after: this.#rows.at(-1)?.id };
            const isFirst = this.#rows.length === 0 && this.#parts.groups.find(this.#address);
            const max = isFirst ? FIRST_GROUP_ROWS : pages < 2 ? PAGE_ROWS : PAGE_ROWS_MAX;
            const page = await archive.page({ ...query, max });
            const { rows, readers, isComplete, hiddenHistory } = page;
            if (isOlder && (hiddenHistory || this.#window.hiddenHistory))
                this.#window.hiddenHistory = hiddenHistory;
            this.#addReaders(readers);
            if (!isOlder || this.#rows.length === 0) this.#noteMissed(rows);
            this.#rows = isOlder ? [...rows, ...this.#rows] : [...this.#rows, ...rows];
            this.#window[side] = !isComplete;
            if (isComplete) return;
            messages += recordsOf(rows).filter((record) =>
                this.#onlyFiles ? hasFile(record) : record.kind === 'message' && !record.target,
            ).length;
        }
    }

    /** @param {Row[]} rows */
    #noteMissed(rows) {
        const live = new Set(this.#live.map((record) => record.ids.stanza));
        this.#parts.feed.noteMissed(recordsOf(rows.filter((row) => !live.has(row.id))));
    }

    /** @param {Archive} archive */
    async #loadChanges(archive) {
        // Other servers may ignore the filter, and send everything.
        if (!this.#window.hasNewer || this.#parts.groups.find(this.#address)?.isLocal === false)
            return;
        const { records, covered } = this.#later;
        const rows = this.#rows.filter((row) => !covered.has(row));
        records.push(...(await laterChanges(archive, recordsOf(rows), this.#rows.at(-1)?.id)));
        records.sort((one, other) => one.time - other.time);
        for (const row of rows) covered.add(row);
    }

    #publish() {
        const { feed, outbox } = this.#parts;
        const archived = recordsOf(this.#rows);
        const unarchived = feed.unarchived(this.#address);
        const unsent = reuse(
            this.#unsent.get(),
            outbox.records(this.#address),
            (record) => record.ids.id ?? '',
        );
        const { hasOlder, hasNewer, isLoading } = this.#window;
        const stored = archived.concat(hasNewer ? this.#later.records : [], this.#live);
        const sent = interleave(stored, unarchived);
        // At the end, a failed message would always look like the newest. One that has arrived after all must follow its copy.
        const failed = unsent.filter(
            (record) =>
                record.unsent?.error &&
                record.kind === 'message' &&
                !record.target &&
                !sent.some(({ kind, ids }) => kind !== 'error' && ids.origin === record.ids.origin),
        );
        const records = interleave(sent, failed).concat(
            [...this.#readers.values()],
            feed.steps(this.#address),
            unsent.filter((record) => !failed.includes(record)),
        );
        let messages = this.#folder.fold(records, { hasOlder: hasOlder || hasNewer || isLoading });
        if (hasNewer) {
            // A window that does not reach the end takes only the changes of its own messages.
            const ids = new Set(archived.map((record) => record.ids.stanza));
            messages = messages.filter((message) => ids.has(message.ids.stanza));
        }
        if (!this.#showsEvents) messages = messages.filter((message) => !message.event);
        if (!this.#showsRenames) messages = messages.filter((message) => !message.renamedTo);
        if (this.#onlyFiles) messages = messages.filter(({ file, captionOf }) => file || captionOf);
        this.#state.set({
            ...this.#window,
            messages: reuse(this.get().messages, messages, (message) => message.key),
        });
    }
}
