// The flags that the user has set, and the server's list lacks so far. They are shown at once, and stored until they are sent.

import { ChatError, isPermanent, logUnexpected } from '../errors.js';
import { reuse, Value } from '../live.js';
import { randomId } from '../platform.js';
import { Job } from '../tasks.js';
import { changeFlags } from './flags.js';
import { byRank } from './list.js';

/** @import { ConversationSummary, Flags } from '../../api.js' */

/**
 * @typedef {object} FlagChange Later versions of the library must still read these.
 * @property {string} id
 * @property {string} conversation
 * @property {Partial<Flags>} flags
 * @property {string} [latest] The key of the conversation's latest message at that time.
 */

const CHANGES_MAX = 1000;

export class PendingFlags {
    summaries = new Value(/** @type {ConversationSummary[] | undefined} */ (undefined));
    #parts;
    #list;
    #job;
    /** @type {FlagChange[]} */
    #unsent = [];
    /** They are shown until their entry has been read again. @type {FlagChange[]} */
    #sent = [];
    /** The calls that wait for the server's answer. @type {Map<FlagChange, (error?: unknown) => void>} */
    #callers = new Map();

    /** @param {import('../chat.js').Parts} parts @param {import('./list.js').List} list */
    constructor(parts, list) {
        const { session, entries } = parts;
        this.#parts = parts;
        this.#list = list;
        this.#job = new Job(session, () => this.#sendAll());
        session.opened.then(
            () => {
                this.#unsent.unshift(...session.storage.flags.get());
                this.#publish();
            },
            () => {},
        );
        list.summaries.subscribe(() => this.#publish());
        session.status.subscribe(({ state }) =>
            state === 'online' ? this.#job.schedule() : this.#release(),
        );
        entries.settled.on(() => {
            this.#sent = this.#sent.filter(({ conversation }) => entries.isStale(conversation));
            this.#publish();
            if (this.#unsent.length > 0) this.#job.schedule();
        });
    }

    /** @param {string} address */
    isMarkingUnread(address) {
        const changes = [...this.#sent, ...this.#unsent].filter(
            ({ conversation, flags }) => conversation === address && 'markedUnread' in flags,
        );
        return changes.at(-1)?.flags.markedUnread;
    }

    /** Waits for the server's answer, unless the client is offline. @param {string} conversation @param {Partial<Flags>} flags */
    async set(conversation, flags) {
        const { session } = this.#parts;
        session.assertRunning();
        if (this.#unsent.length >= CHANGES_MAX)
            throw new ChatError('offline', 'Too many changes wait for the server.', true);

        const latest = this.#summary(conversation)?.latest?.key;
        const change = { id: randomId(), conversation, flags, latest };
        const answered = new Promise((resolve) => this.#callers.set(change, resolve));
        this.#unsent.push(change);
        this.#publish();
        this.#job.schedule();
        if (session.status.get().state === 'offline') this.#release();

        // A change that a closed tab has left in the store must not undo this one later.
        /** @param {FlagChange} other */
        const isReplaced = (other) =>
            other.conversation === conversation &&
            Object.keys(other.flags).every((name) => name in flags);
        await session.opened;
        await session.storage.flags.update((all) => [
            ...all.filter((other) => !isReplaced(other)),
            ...this.#unsent.filter((one) => one === change),
        ]);
        const error = await answered;
        if (error) throw error;
    }

    #release() {
        for (const answer of this.#callers.values()) answer();
        this.#callers.clear();
    }

    /** @param {string} address */
    #summary(address) {
        return this.#list.summaries.get()?.find((summary) => summary.address === address);
    }

    /** A message that has come since ends some flags, and must stay unread. @param {FlagChange} change */
    #remainingFlags(change) {
        const latest = this.#summary(change.conversation)?.latest;
        const flags = { ...change.flags };
        if (latest && latest.key !== change.latest && !this.#callers.has(change)) {
            delete flags.archived;
            delete flags.markedUnread;
        }
        return flags;
    }

    async #sendAll() {
        const { session, entries } = this.#parts;
        for (let change; (change = this.#unsent[0]);) {
            const { id, conversation } = change;
            // Only the current list has the messages that have come since.
            if (!this.#callers.has(change) && !this.#list.isCurrent.get()) return;
            const flags = this.#remainingFlags(change);
            /** @type {unknown} */
            let refusal;
            try {
                if (Object.keys(flags).length > 0)
                    await changeFlags(this.#parts, conversation, flags);
                this.#sent.push({ ...change, flags });
                if (!entries.isStale(conversation)) entries.refresh(conversation, 0);
            } catch (error) {
                if (session.isStopped) return;
                if (error instanceof ChatError && !isPermanent(error)) {
                    this.#release();
                    throw error;
                }
                refusal = error;
            }

            this.#unsent.shift();
            this.#publish();
            session.storage.flags
                .update((all) => all.filter((other) => other.id !== id))
                .catch(logUnexpected);
            this.#callers.get(change)?.(refusal);
            this.#callers.delete(change);
        }
    }

    #publish() {
        const listed = this.#list.summaries.get();
        const changes = [...this.#sent, ...this.#unsent];
        if (!listed || changes.length === 0) return this.summaries.set(listed);

        const shown = new Map(listed.map((summary) => [summary.address, summary]));
        for (const change of changes) {
            const summary = shown.get(change.conversation);
            if (summary) shown.set(summary.address, apply(summary, this.#remainingFlags(change)));
        }
        const sorted = [...shown.values()].sort(byRank);
        this.summaries.set(reuse(this.summaries.get() ?? [], sorted, ({ address }) => address));
    }
}

/** @param {ConversationSummary} summary @param {Partial<Flags>} flags @returns {ConversationSummary} */
function apply(summary, flags) {
    const { muted, mutedUntil, markedUnread } = flags;
    const changed = { ...summary, ...flags };
    if ((muted ?? mutedUntil) !== undefined)
        Object.assign(changed, { muted: muted ?? true, mutedUntil });
    if (markedUnread) changed.unread ||= 1;
    if (markedUnread === false) Object.assign(changed, { unread: 0, mentioned: false });
    return changed;
}
