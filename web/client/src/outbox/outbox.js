// The stored queue of messages and changes, which all tabs share. sender.js works it off.

import { ChatError, invalid, offline } from '../errors.js';
import { Signal, until, Value } from '../live.js';
import { infoOf, isWebUrl } from '../messages/files.js';
import { keyOf } from '../messages/fold.js';
import { OWN, readPayload } from '../messages/record.js';
import { randomId } from '../platform.js';
import { compose } from './compose.js';
import { Deletions } from './deletions.js';
import { Sender } from './sender.js';
import { isBeingCopied, nextMessage, nextUpload } from './turns.js';
import { guardUnloading } from './unloading.js';

/** @import { FileInfo, Mention, Reason, XmlElement } from '../../api.js' */
/** @import { MessageRecord } from '../messages/record.js' */

/**
 * @typedef {object} Payload
 * @property {string} [text]
 * @property {FileInfo} [file] Without a `uri` or a `url`, its bytes are stored separately.
 * @property {string} [uri] Where the device has the file, or the encrypted link of a retried message.
 * @property {string} [url] The uploaded file.
 * @property {boolean} [keepsMetadata] The file is uploaded unchanged.
 * @property {{id: string, to?: string, text: string, time?: number, isEncrypted?: boolean}} [reply]
 * @property {readonly XmlElement[]} [elements]
 * @property {Mention[]} [mentions]
 * @property {string} [replaces]
 * @property {string} [retracts]
 * @property {string[]} [deletes] The URLs of the retracted message's files.
 * @property {{id: string, emojis: string[]}} [reactions]
 * @property {boolean} [mayBeOvertaken] Whether its upload runs beside the queue.
 * @property {string} [overtakes] The id of the entry whose upload was already slow when this was written.
 * @property {boolean} [isForwarded] Its `uri` is then the original's URL.
 * @property {boolean} [isEncrypted] It must be, because its original was, or its conversation when it was queued or uploaded.
 * @property {boolean} [mayBeUnencrypted] The user's consent, for reactions and for a client without encryption.
 * @property {string} [changes] The key of the message that this edits, retracts or reacts to.
 *
 * @typedef {object} Attempt It is stored before the stanza is written to the socket.
 * @property {string} id
 * @property {number} time
 * @property {string} [anchor] A row that the conversation's archive had before the first attempt.
 *
 * @typedef {object} Progress
 * @property {string} id The origin-id.
 * @property {string} to
 * @property {boolean} isGroup False can also mean that the groups were not loaded yet.
 * @property {number} time
 * @property {number} tab The tab that has queued it, or made the last attempt.
 * @property {string} [captionOf] The id of the entry with the file that this text belongs to.
 * @property {number} [uploadingAt] It shows the other tabs that the upload is still running.
 * @property {Attempt} [attempt]
 * @property {{state: 'failed' | 'unconfirmed', error: Reason}} [failure]
 *
 * @typedef {Payload & Progress} Entry Later versions of the library must still read these.
 */

/** Until then, the user expects an upload to end in a moment, and writes texts that refer to its file. */
const SLOW_UPLOAD_MS = 3000;
const COPY_WAIT_MS = 600_000;

/** The key of the message at which an entry is shown. @param {Entry} entry */
const shownAt = ({ id, time, changes }) =>
    changes ?? keyOf({ author: OWN, ids: { origin: id }, time });

/** Recipients would show an edit without its original as a new message, and a caption without its file. @param {Entry[]} all */
function failOrphans(all) {
    /** @type {Map<string | undefined, Entry['failure']>} */
    const failures = new Map();
    return all.map((entry) => {
        const failure = entry.failure ?? failures.get(entry.replaces ?? entry.captionOf);
        if (failure?.state === 'failed') failures.set(entry.id, failure);
        return failure === entry.failure ? entry : { ...entry, failure };
    });
}

/** The entries that are shown at a message, or at its caption. @param {Entry[]} entries @param {string} to @param {string} key */
function entriesAt(entries, to, key) {
    const file = entries.find((entry) => !entry.changes && shownAt(entry) === key);
    const caption = file && entries.find(({ captionOf }) => captionOf === file.id);
    return entries.filter(
        (entry) => entry.to === to && [key, caption && shownAt(caption)].includes(shownAt(entry)),
    );
}

export class Outbox {
    /** @type {Signal<void>} */
    changed = new Signal();
    /** This tab's running uploads, by entry. @type {Map<string, {progress: number, startedAt: number}>} */
    uploads = new Map();
    #parts;
    #storage;
    /** @type {Map<string, Sender[]>} */
    #senders = new Map();

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'feed' | 'contacts'>} parts */
    constructor(parts) {
        this.#parts = parts;
        this.#storage = parts.session.storage;
        this.deletions = new Deletions(parts.session);
        this.entries = this.#storage.outbox;
        this.entries.subscribe(() => {
            this.changed.emit();
            this.#wakeSenders();
        });
        parts.session.online.on(() => this.#wakeSenders());
        this.unsent = new Value(this.#listUnsent());
        for (const source of [this.entries, this.#storage.deletions])
            source.subscribe(() => this.unsent.set(this.#listUnsent()));
        guardUnloading(parts.session, this.unsent);
    }

    /** Everything that a logout would drop. */
    #listUnsent() {
        const queued = { state: /** @type {const} */ ('queued') };
        return [
            ...this.entries
                .get()
                .map(({ to, failure }) => ({ conversation: to, ...(failure ?? queued) })),
            ...this.#storage.deletions
                .get()
                .map(({ conversation }) => ({ conversation, ...queued })),
        ];
    }

    /**
     * Adds all or none.
     * @param {string} to
     * @param {(Payload & {isCaption?: boolean})[]} payloads A caption follows its file.
     * @param {Blob} [blob] The first one's file.
     */
    async add(to, payloads, blob) {
        const { session, groups } = this.#parts;
        await session.prepared;
        session.assertRunning();
        const isEncrypted = payloads[0].isEncrypted || session.cipher?.isEncrypted(to) || undefined;
        const isGroup = Boolean(groups.find(to));
        const progress = {
            to,
            isGroup,
            isEncrypted,
            time: session.clock.now(),
            tab: this.#storage.tab,
        };
        /** @type {Entry[]} */
        const added = [];
        for (const { isCaption, ...payload } of payloads) {
            const entry = {
                ...payload,
                ...progress,
                id: randomId(),
                captionOf: isCaption ? added.at(-1)?.id : undefined,
            };
            if (entry.reply?.isEncrypted && !isEncrypted)
                entry.reply = { ...entry.reply, text: '' };
            // This throws if the app's elements are invalid.
            const { kind } = this.recordOf(entry);
            // No timeline would show such a message, or its failure.
            if (!entry.changes && kind !== 'message')
                throw invalid('The elements need a namespace of your own.');
            added.push(entry);
        }

        if (blob)
            await this.#storage.setFile(added[0].id, new Uint8Array(await blob.arrayBuffer()));
        await this.entries.update((entries) => failOrphans([...entries, ...added]));
        return added.map((entry) => ({ key: shownAt(entry), id: entry.id }));
    }

    /** The id of the entry that a text may overtake if it is written now. @param {string} address */
    slowUpload(address) {
        const startedBy = performance.now() - SLOW_UPLOAD_MS;
        return this.entries
            .get()
            .find(
                ({ id, to }) =>
                    to === address && (this.uploads.get(id)?.startedAt ?? Infinity) <= startedBy,
            )?.id;
    }

    /** For a deletion that is not queued: waits until the user's forwards have copied these files. @param {string[]} urls */
    async copied(urls) {
        const { session } = this.#parts;
        await session.connected();
        const isDone = () => !isBeingCopied(this.entries.get(), urls);
        const values = [this.entries, session.status];
        await until(() => isDone() || !session.connection, values, COPY_WAIT_MS);
        if (!isDone()) throw offline('A forward of the file is still waiting.');
    }

    /** Resolves when the server has stored an entry that was just added. @param {string} id @returns {Promise<void>} */
    stored(id) {
        const { session } = this.#parts;
        /** @type {(() => void)[]} */
        const subscriptions = [];
        /** @type {Entry | undefined} */
        let last;
        return new Promise((resolve, reject) => {
            const check = () => {
                const entry = this.entries.get().find((one) => one.id === id);
                const isEnding =
                    session.isStopped || session.isLoggingOut || !this.#storage.device.get();
                if (entry?.failure)
                    reject(
                        Object.assign(new ChatError(entry.failure.error.code), entry.failure.error),
                    );
                else if (isEnding)
                    reject(
                        new ChatError(
                            'closed',
                            'The client was closed before the message was stored.',
                        ),
                    );
                // An entry that is on its way cannot be discarded.
                else if (!entry && last?.attempt) resolve(undefined);
                else if (!entry)
                    reject(
                        new ChatError(
                            'unconfirmed',
                            'The message was discarded, or another tab has sent it.',
                        ),
                    );
                last = entry;
            };
            subscriptions.push(this.entries.subscribe(check), session.status.subscribe(check));
            check();
        }).finally(() => subscriptions.forEach((unsubscribe) => unsubscribe()));
    }

    /**
     * Changes an entry, unless it was removed, has failed, or another tab has attempted it since it was read.
     * @param {Entry} entry
     * @param {Partial<Entry>} changes
     */
    async change(entry, changes) {
        let isChanged = false;
        await this.entries.update((entries) => {
            const changed = entries.map((stored) => {
                if (
                    stored.id !== entry.id ||
                    stored.failure ||
                    stored.attempt?.id !== entry.attempt?.id
                )
                    return stored;
                isChanged = true;
                // Like a stored message, a failed one gets its place in the timeline when its turn has come.
                const time = changes.failure ? this.#parts.session.clock.now() : stored.time;
                return { ...stored, ...changes, time };
            });
            return failOrphans(changed);
        });
        return isChanged;
    }

    /** @param {(entry: Entry, position: number, entries: Entry[]) => boolean} matches */
    async remove(matches) {
        /** @type {Entry[]} */
        let removed = [];
        await this.entries.update((entries) => {
            removed = entries.filter(matches);
            return entries.filter((entry) => !removed.includes(entry));
        });
        for (const { id, file } of removed) {
            if (file) await this.#storage.setFile(id, undefined);
        }
        return removed.length > 0;
    }

    /**
     * Moves a message's failed entries to the end of the queue.
     * @param {string} to
     * @param {string} key
     * @param {boolean} [keepsMetadata]
     */
    async retry(to, key, keepsMetadata) {
        await this.entries.update((entries) => {
            const captionOf = entries.find((entry) => shownAt(entry) === key)?.captionOf;
            const file = entries.find(({ id }) => id === captionOf);
            const failed = entriesAt(entries, to, file ? shownAt(file) : key).filter(
                (entry) => entry.failure,
            );
            const again = failed.map((entry) => ({
                ...entry,
                failure: undefined,
                attempt: undefined,
                keepsMetadata: keepsMetadata || entry.keepsMetadata,
                tab: this.#storage.tab,
            }));
            return [...entries.filter((entry) => !failed.includes(entry)), ...again];
        });
    }

    /**
     * Removes a message's entries, unless one is on its way.
     * @param {string} to
     * @param {string} key
     */
    discard(to, key) {
        let isTooLate = false;
        /** @type {Entry[] | undefined} */
        let discarded;
        return this.remove((entry, _, entries) => {
            discarded ??= entriesAt(entries, to, key);
            if (!discarded.includes(entry)) return false;
            isTooLate ||= Boolean(entry.attempt) && !entry.failure;
            return !isTooLate;
        });
    }

    /** @param {string} address @returns {MessageRecord[]} */
    records(address) {
        const entries = this.entries.get().filter((entry) => entry.to === address);
        return entries.map((entry) => ({
            ...this.recordOf(entry),
            unsent: entry.failure ?? { state: 'queued' },
        }));
    }

    /** @param {Entry} entry @returns {MessageRecord} */
    recordOf(entry) {
        const { id, to, time, file, url } = entry;
        const group = this.#parts.groups.find(to);
        const isGroup = entry.isGroup || Boolean(group);
        // The URL is a placeholder, without which a file would have no content.
        const lacksWebUrl = file && !isWebUrl(url);
        const payload = readPayload(
            compose(lacksWebUrl ? { ...entry, url: 'https://localhost' } : entry, isGroup),
        );
        if (lacksWebUrl && payload.kind === 'message') {
            const location = url ? { url } : { progress: this.uploads.get(id)?.progress ?? 0 };
            payload.content.file = { ...infoOf(payload.content.file ?? file), ...location };
        }
        if (entry.isEncrypted && payload.kind === 'message') payload.content.encryption = {};
        const author = {
            author: OWN,
            sender: this.#parts.session.account,
            nickname: group?.nickname,
        };
        return { conversation: to, isGroup, ids: { id, origin: id }, time, ...author, ...payload };
    }

    #wakeSenders() {
        for (const address of new Set(this.entries.get().map((entry) => entry.to))) {
            const senders =
                this.#senders.get(address) ??
                [nextMessage, nextUpload].map(
                    (next) => new Sender(this.#parts, this, address, next),
                );
            this.#senders.set(address, senders);
            for (const sender of senders) sender.wake();
        }
    }
}
