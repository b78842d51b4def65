// Distributes new records to the timelines and the list, and keeps those that no archive has.

import { logUnexpected } from '../errors.js';
import { Signal } from '../live.js';
import { domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { readRecord, unwrap } from './record.js';

/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Gap, MessageRecord } from './record.js' */

/**
 * @typedef {object} Arrival
 * @property {MessageRecord} record
 * @property {Element} [stanza] Missing if the outbox has found the record in the archive.
 * @property {boolean} [isDelayed] It can be older than records that have arrived before.
 * @property {boolean} [isCarbon]
 */

const UNARCHIVED_MAX = 5000;
const REFUSALS_MAX = 100;
const STEPS_MAX = 100;
const DECRYPTING_MAX = 5000;

/** @param {MessageRecord} record @returns {record is MessageRecord & {target: string}} */
const isEdit = (record) => record.kind === 'message' && Boolean(record.target);

export class Feed {
    /** @type {Signal<Arrival & {isArchived: boolean}>} */
    arrived = new Signal();
    /** The address of a conversation that the user has deleted. @type {Signal<string>} */
    deleted = new Signal();
    /** Rows were deleted or replaced in the archive of this group, or else of the account. @type {Signal<string | undefined>} */
    rewritten = new Signal();
    /** The address of a conversation whose `steps` have ended. @type {Signal<string>} */
    stepsEnded = new Signal();
    /** Encrypted messages may now read differently. @type {Signal<void>} */
    keysChanged = new Signal();
    /** @type {MessageRecord[]} */
    #unarchived = [];
    /** The newest step of each streamed answer that has no stored edit since. @type {MessageRecord[]} */
    #steps = [];
    /** By conversation, the gap after its last archived record on this connection. @type {Map<string, Gap>} */
    #gaps = new Map();
    /** By conversation, the last arrival that waits for decryption. @type {Map<string, Promise<void>>} */
    #decrypting = new Map();
    #decryptingCount = 0;
    #session;
    #groups;

    /**
     * @param {import('../session.js').Session} session
     * @param {import('../groups/groups.js').Groups} groups
     */
    constructor(session, groups) {
        this.#session = session;
        this.#groups = groups;
        session.stanzas.on((outer) => {
            const isNotice = outer.attrs.type === 'headline' && session.isFromAccount(outer);
            if (isNotice && outer.getChild('history-changed', ns.CONVERSATIONS))
                return this.rewritten.emit(undefined);
            const stanza = unwrap(outer, session.account);
            const record = stanza && readRecord(stanza, groups);
            if (!stanza || !record) return;
            if (record.kind === 'rewrite') return this.rewritten.emit(record.conversation);
            if (isEdit(record) && !record.ids.stanza && stanza.getChild('no-store', ns.HINTS))
                record.isStep = true;
            const isDelayed = [outer, stanza].some((one) => one.getChild('delay', ns.DELAY));
            this.#addInOrder({
                record,
                stanza,
                isDelayed,
                isCarbon: stanza !== outer && !record.isGroup,
            });
        });
        // Whatever is missed while offline comes after all that has arrived.
        session.status.subscribe(({ state }) => {
            if (state !== 'offline') return;
            this.#gaps.clear();
            this.#endSteps(() => true);
        });
        groups.cleared.on((address) => this.deleted.emit(address));
        this.deleted.on((address) => this.forget((record) => record.conversation === address));
    }

    /** @param {Arrival} arrival */
    add(arrival) {
        const { record } = arrival;
        const hasArchive = this.#groups.find(record.conversation)?.hasArchive ?? true;
        const isArchived = Boolean(record.ids.stanza) && hasArchive && record.kind !== 'error';
        if (isEdit(record))
            this.#steps = this.#steps.filter((step) => !hasSameTarget(step, record));
        if (record.isStep) this.#steps = [...this.#steps, record].slice(-STEPS_MAX);
        else if (!isArchived) this.#keep(record);
        else if (arrival.stanza && !arrival.isDelayed && record.kind !== 'other')
            this.#closeGap(record);

        if (record.kind === 'event') this.#groups.find(record.conversation)?.noteMembers();
        if (record.kind === 'error' && record.target && this.isRemote(record.conversation)) {
            // The archive has the message, but not its refusal, so it would look sent after a reload.
            this.#changeRefusals((refusals) => [...refusals, record].slice(-REFUSALS_MAX));
        }
        this.arrived.emit({ ...arrival, isArchived });
    }

    /** Resolves when all that has arrived in a conversation is distributed. @param {string} address */
    decrypted(address) {
        return this.#decrypting.get(address);
    }

    /** @param {string} address */
    isRemote(address) {
        return domainOf(address) !== domainOf(this.#session.account);
    }

    /** @param {string} address */
    unarchived(address) {
        return [...this.#unarchived, ...this.#session.storage.refusals.get()].filter(
            (record) => record.conversation === address,
        );
    }

    /** @param {string} address */
    steps(address) {
        return this.#steps.filter((record) => record.conversation === address);
    }

    /** Ends the steps whose stored edit has not arrived live. @param {MessageRecord[]} records From an archive. */
    noteMissed(records) {
        const edits = records.filter(isEdit);
        this.#endSteps((step) => edits.some((edit) => hasSameTarget(step, edit)));
    }

    /** @param {(record: MessageRecord) => boolean} matches */
    forget(matches) {
        this.#unarchived = this.#unarchived.filter((record) => !matches(record));
        if (this.#session.storage.refusals.get().some(matches))
            this.#changeRefusals((all) => all.filter((one) => !matches(one)));
    }

    /** A record that stays encrypted is later replaced by the archive's copy. @param {Arrival & {stanza: Element}} arrival */
    #addInOrder(arrival) {
        if (this.#decryptingCount >= DECRYPTING_MAX) return this.add(arrival);
        const { conversation } = arrival.record;
        const earlier = this.#decrypting.get(conversation);
        const decrypted = this.#session.cipher?.decrypt(arrival.record, arrival.stanza, 'live');
        if (!earlier && !decrypted) return this.add(arrival);

        this.#decryptingCount++;
        const added = Promise.all([decrypted?.catch(logUnexpected), earlier]).then(([record]) => {
            this.#decryptingCount--;
            if (this.#decrypting.get(conversation) === added) this.#decrypting.delete(conversation);
            this.add({ ...arrival, record: record ?? arrival.record });
        });
        this.#decrypting.set(conversation, added);
    }

    /** @param {MessageRecord} record */
    #keep(record) {
        if (record.kind === 'other') return;
        record.gap = this.#gaps.get(record.conversation) ?? {};
        this.#gaps.set(record.conversation, record.gap);
        this.#unarchived.push(record);
        if (this.#unarchived.length > UNARCHIVED_MAX) this.#unarchived.shift();
    }

    /** @param {MessageRecord} record */
    #closeGap({ conversation, ids }) {
        const gap = this.#gaps.get(conversation);
        if (gap) gap.precedes = ids.stanza;
        this.#gaps.set(conversation, { follows: ids.stanza });
    }

    /** @param {(step: MessageRecord) => boolean} matches */
    #endSteps(matches) {
        const ended = this.#steps.filter(matches);
        this.#steps = this.#steps.filter((step) => !ended.includes(step));
        for (const { conversation } of ended) this.stepsEnded.emit(conversation);
    }

    /** @param {(refusals: MessageRecord[]) => MessageRecord[]} change */
    #changeRefusals(change) {
        if (!this.#session.isStopped)
            this.#session.storage.refusals.update(change).catch(logUnexpected);
    }
}

/** @param {MessageRecord} step @param {MessageRecord & {target: string}} edit */
function hasSameTarget(step, { conversation, author, target }) {
    return (
        isEdit(step) &&
        step.conversation === conversation &&
        step.author === author &&
        step.target === target
    );
}
