// Sends the entries of one conversation so that each is stored once and in order. The rules are:
//
// - One entry is on its way at a time. Otherwise a refused one would be overtaken. Only uploads can run beside that.
// - An attempt is stored before it is made, together with an anchor: a row that the archive already has.
// - An entry with an attempt is sent again only if the archive, read back to the anchor, does not have it.
// - Before that check, the session of the attempt has ended or answered, so the stanza cannot arrive later. A tab's new session
//   replaces its old one, and another tab's session is evicted.

import { xml } from '../../vendor/xmpp.js';
import { stanzaFor } from '../cipher.js';
import {
    ChatError,
    errorOf,
    ignoreRefusal,
    isPermanent,
    logUnexpected,
    reasonOf,
} from '../errors.js';
import { Archive } from '../messages/archive.js';
import { OWN } from '../messages/record.js';
import { randomId } from '../platform.js';
import { resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { backoff, Job } from '../tasks.js';
import { waitingIn } from './turns.js';
import { upload } from './upload.js';

/** @import { Connection } from '../protocol/connection.js' */
/** @import { Attempt, Entry, Outbox } from './outbox.js' */

/** If another tab makes no progress for this long, it was probably closed or frozen. */
const TAKEOVER_MS = 15_000;
/** An older anchor is requested again, because retention may soon delete it. */
const ANCHOR_REUSE_MS = 60_000;
/** An empty archive has no anchor, so nothing shows a deletion. Within this time, the server recognises a resend by itself. */
const UNANCHORED_MS = 3_600_000;
/** Errors that can be the entry's own fault, although they look temporary. They get a limited number of attempts. */
const SUSPICIOUS = [
    'upload-failed',
    'unexpected',
    'not-well-formed',
    'bad-format',
    'invalid-xml',
    'restricted-xml',
];
const SUSPICIOUS_ATTEMPTS = 5;
/** After these errors, the recipient may have a message that the sender's archive lacks. */
const AMBIGUOUS = ['resource-constraint', 'internal-server-error', 'timeout'];

export class Sender {
    #parts;
    #outbox;
    #address;
    #next;
    #job;
    /** @type {{id: string, time: number} | undefined} */
    #anchor;
    /**
     * The other tab's entry that this tab is waiting for.
     * @type {{state: string, connection: Connection, due: number} | undefined}
     */
    #waiting;
    /** The failures of the current entry. */
    #failures = { id: '', count: 0, suspicious: 0, hasRejoined: false, retryAt: 0 };

    /**
     * @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'feed' | 'contacts'>} parts
     * @param {Outbox} outbox
     * @param {string} address
     * @param {(waiting: Entry[]) => Entry | undefined} next Chooses this sender's entry.
     */
    constructor(parts, outbox, address, next) {
        this.#next = next;
        this.#parts = parts;
        this.#outbox = outbox;
        this.#address = address;
        this.#job = new Job(parts.session, (connection) => this.#step(connection));
        for (const { on } of [parts.feed.deleted, parts.feed.rewritten, parts.session.online])
            on(() => (this.#anchor = undefined));
    }

    wake() {
        if (this.#next(waitingIn(this.#outbox.entries.get(), this.#address))) this.#job.schedule();
    }

    /** Each change of the outbox causes another step. @param {Connection} connection */
    async #step(connection) {
        const entry = this.#next(waitingIn(await this.#outbox.entries.load(), this.#address));
        if (!entry) return;
        if (entry.tab !== this.#parts.session.storage.tab) return this.#takeOver(connection, entry);

        if (this.#failures.id !== entry.id)
            this.#failures = {
                id: entry.id,
                count: 0,
                suspicious: 0,
                hasRejoined: false,
                retryAt: 0,
            };
        const pause = this.#failures.retryAt - performance.now();
        if (pause > 0) return this.#job.schedule(pause);

        try {
            if (entry.file && !entry.url)
                await upload(this.#parts.session, connection, this.#outbox, entry);
            else await this.#deliver(connection, entry);
        } catch (thrown) {
            logUnexpected(thrown);
            const error =
                thrown instanceof ChatError
                    ? thrown
                    : new ChatError('unexpected', `${thrown}`, true);
            const isExhausted =
                SUSPICIOUS.includes(error.code) &&
                ++this.#failures.suspicious >= SUSPICIOUS_ATTEMPTS;
            if (!error.isTemporary || isExhausted)
                return this.#fail(entry, entry.attempt ? 'unconfirmed' : 'failed', error);
            if (error !== connection.error)
                this.#failures.retryAt = performance.now() + backoff(this.#failures.count++);
            this.wake();
        }
    }

    /** @param {Connection} connection @param {Entry} entry */
    async #takeOver(connection, entry) {
        const state = `${entry.id} ${entry.tab} ${entry.attempt?.id} ${entry.uploadingAt}`;
        if (this.#waiting?.state !== state || this.#waiting.connection !== connection) {
            this.#waiting = { state, connection, due: performance.now() + TAKEOVER_MS };
        }
        const pause = this.#waiting.due - performance.now();
        if (pause > 0) return this.#job.schedule(pause);
        this.#waiting = undefined;

        const { session } = this.#parts;
        // The other tab may still be uploading. The first one to finish sends the message.
        if (entry.file && !entry.url)
            await upload(session, connection, this.#outbox, entry).catch(() => {});
        if (entry.attempt) {
            await session.evict(entry.tab);
            // The server compares resends only in a session that starts after the lost one has ended.
            session.connection?.drop();
        }
        await this.#outbox.entries.update((entries) =>
            entries.map((stored) => {
                const isSafe = !stored.attempt || stored.attempt.id === entry.attempt?.id;
                return stored.to === entry.to && stored.tab === entry.tab && isSafe
                    ? { ...stored, tab: session.storage.tab }
                    : stored;
            }),
        );
    }

    /** @param {Connection} connection @param {Entry} entry Its `attempt` is kept up to date. */
    async #deliver(connection, entry) {
        const { groups, session } = this.#parts;
        const group = entry.isGroup ? groups.get(entry.to) : groups.find(entry.to);
        await group?.ready(connection);
        const archive = new Archive(connection, groups, entry.to);
        if (entry.attempt && (await this.#wasStored(connection, archive, entry, entry.attempt)))
            return;

        // Strangers must get neither the text nor the author of a private message.
        const { reply } = entry;
        const isPrivate =
            reply && group?.mayBePrivate({ ...reply, nickname: resourceOf(reply.to ?? '') });
        const content = isPrivate ? { ...entry, reply: { id: reply.id, text: '' } } : entry;
        const stanza = await stanzaFor(session, connection, content, Boolean(group));
        const first = entry.attempt ?? {
            anchor: await this.#findAnchor(archive),
            time: Date.now(),
        };
        const attempt = { ...first, id: randomId() };
        if (connection.error) throw connection.error;
        const error = this.#refusalOfOriginal(entry);
        if (error)
            return void (await this.#outbox.change(entry, { failure: { state: 'failed', error } }));
        if (!(await this.#outbox.change(entry, { attempt, tab: session.storage.tab }))) return;
        entry.attempt = attempt;
        this.#forgetErrors(entry);

        const refusal = await this.#transmit(connection, archive, entry, stanza, group);
        if (!refusal) return;
        if (AMBIGUOUS.includes(refusal.code)) connection.drop(refusal);
        // A group in slow mode has stored nothing, so it needs no archive for another attempt.
        const isSlowMode = group && refusal.isTemporary && refusal.code === 'policy-violation';
        if (isSlowMode) await this.#outbox.change(entry, { attempt: undefined });
        if (refusal.isTemporary) throw refusal;
        if (group && refusal.code === 'not-acceptable' && !this.#failures.hasRejoined) {
            // The group has lost this session, for example in a restart.
            this.#failures.hasRejoined = true;
            group.rejoin();
            await this.#outbox.change(entry, { attempt: undefined });
        } else {
            await this.#fail(entry, 'failed', refusal);
        }
    }

    /** A remote server can refuse the original of an edit after it has left the outbox. @param {Entry} entry */
    #refusalOfOriginal({ to, replaces }) {
        if (!replaces || this.#outbox.entries.get().some(({ id }) => id === replaces)) return;
        for (const record of this.#parts.feed.unarchived(to)) {
            if (record.kind === 'error' && record.target === replaces) return record.error;
        }
    }

    /** @param {Archive} archive */
    async #findAnchor(archive) {
        if (this.#anchor && this.#parts.session.clock.now() - this.#anchor.time < ANCHOR_REUSE_MS)
            return this.#anchor.id;
        return (await archive.page({ before: '', max: 1 }).catch(ignoreRefusal))?.rows[0]?.id;
    }

    /**
     * The check before a resend. It throws if the archive cannot tell.
     * @param {Connection} connection
     * @param {Archive} archive
     * @param {Entry} entry
     * @param {Attempt} attempt
     */
    async #wasStored(connection, archive, entry, { anchor, time }) {
        const { record, hasAnchor, anchorTime, isReadable } = await lookUp(archive, entry);
        if (record) {
            await this.#finish(connection, entry, record);
            return true;
        }
        const isComplete = anchor ? hasAnchor : Math.abs(Date.now() - time) < UNANCHORED_MS;
        if (
            !isReadable ||
            !isComplete ||
            !(await archive.isKept(this.#parts.contacts.has(entry.to)))
        )
            throw unconfirmed();

        // A cluster may have stored only the recipient's copy. A group has only one.
        const resend = xml('resend', {
            xmlns: ns.EIDER_RESEND,
            since: new Date(anchorTime ?? 0).toISOString(),
        });
        if (!this.#parts.groups.find(entry.to))
            await connection.request('set', resend).catch(ignoreRefusal);
        return false;
    }

    /**
     * Sends the stanza, and finishes the entry or returns the refusal.
     * @param {Connection} connection
     * @param {Archive} archive
     * @param {Entry} entry
     * @param {import('../../vendor/xmpp.js').Element} message
     * @param {import('../groups/group.js').Group} [group]
     * @returns {Promise<ChatError | undefined>}
     */
    async #transmit(connection, archive, entry, message, group) {
        /** @type {{refusal?: ChatError, echo?: import('../messages/record.js').MessageRecord}} */
        const seen = {};
        const subscriptions = [
            connection.received.on((stanza) => {
                if (stanza.attrs.id === entry.id && stanza.attrs.type === 'error')
                    seen.refusal = errorOf(stanza.getChild('error'));
            }),
            this.#parts.feed.arrived.on(({ record }) => {
                if (
                    record.author === OWN &&
                    record.ids.origin === entry.id &&
                    record.kind !== 'error'
                )
                    seen.echo = record;
            }),
        ];
        try {
            try {
                connection.send(message);
                await connection.acknowledged();
            } catch (error) {
                if (error !== connection.error) return /** @type {ChatError} */ (error);
                if (!isPermanent(seen.refusal)) throw error;
            }
            await this.#parts.feed.decrypted(entry.to);
            // The query also waits for a remote group, whose echo or refusal comes after the acknowledgement.
            const { record } =
                seen.echo || seen.refusal ? { record: seen.echo } : await lookUp(archive, entry);
            if (seen.refusal && !seen.echo) return seen.refusal;
            if (group && !record && !seen.echo) throw unconfirmed();
            await this.#finish(
                connection,
                entry,
                record ?? seen.echo ?? this.#outbox.recordOf(entry),
                Boolean(seen.echo),
            );
        } finally {
            for (const unsubscribe of subscriptions) unsubscribe();
        }
    }

    /** @param {Connection} connection @param {Entry} entry @param {import('../messages/record.js').MessageRecord} record */
    async #finish(connection, entry, record, isInFeed = false) {
        const { feed, session } = this.#parts;
        const time = Math.min(record.time, session.clock.now());
        this.#anchor = record.ids.stanza ? { id: record.ids.stanza, time } : undefined;
        // The archive disproves a temporary error, unless that can have come from a remote server.
        if (!feed.isRemote(entry.to)) this.#forgetErrors(entry);
        if (!isInFeed) feed.add({ record });
        if (entry.deletes) await this.#outbox.deletions.start(connection, entry.to, entry.deletes);
        await this.#outbox.remove(({ id }) => id === entry.id);
    }

    /** @param {Entry} entry */
    #forgetErrors({ id }) {
        this.#parts.feed.forget((record) => record.kind === 'error' && record.target === id);
    }

    /** @param {Entry} entry @param {'failed' | 'unconfirmed'} state @param {ChatError} error */
    async #fail(entry, state, error) {
        this.#failures.id = '';
        await this.#outbox.change(entry, { failure: { state, error: reasonOf(error) } });
    }
}

/** @param {Archive} archive @param {Entry} entry */
async function lookUp(archive, { id, attempt }) {
    // In a group, the user's nickname and occupant id may have changed. Others can know the id only if the message has arrived.
    /** @param {import('../messages/archive.js').Row} row */
    const isEntry = ({ record }) =>
        (record?.isGroup || record?.author === OWN) && (record.ids.origin ?? record.ids.id) === id;
    const result = await archive
        .backTo((row) => isEntry(row) || row.id === attempt?.anchor)
        .catch(ignoreRefusal);
    const anchorTime = result?.isFound ? result.rows[0].record?.time : undefined;
    return {
        record: result?.rows.find(isEntry)?.record,
        hasAnchor: result?.isFound,
        anchorTime,
        isReadable: Boolean(result),
    };
}

const unconfirmed = () =>
    new ChatError('unconfirmed', 'The archive cannot tell whether the message has arrived.');
