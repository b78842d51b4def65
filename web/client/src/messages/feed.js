// Distributes new records to the timelines and the list, and keeps those that no archive has.

import { logUnexpected } from '../errors.js';
import { Signal } from '../live.js';
import { domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { readRecord, unwrap } from './record.js';

/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { MessageRecord } from './record.js' */

/**
 * @typedef {object} Arrival
 * @property {MessageRecord} record
 * @property {Element} [stanza] Missing if the outbox has found the record in the archive.
 * @property {boolean} [isDelayed] It can be older than records that have arrived before.
 * @property {boolean} [isCarbon]
 */

const UNARCHIVED_MAX = 5000;
const REFUSALS_MAX = 100;

export class Feed {
    /** @type {Signal<Arrival & {isArchived: boolean}>} */
    arrived = new Signal();
    /** The address of a conversation that the user has deleted. @type {Signal<string>} */
    deleted = new Signal();
    /** @type {MessageRecord[]} */
    #unarchived = [];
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
            const stanza = unwrap(outer, session.account);
            const record = stanza && readRecord(stanza, groups);
            if (!stanza || !record) return;
            const isDelayed = [outer, stanza].some((one) => one.getChild('delay', ns.DELAY));
            this.add({ record, stanza, isDelayed, isCarbon: stanza !== outer && !record.isGroup });
        });
        groups.cleared.on((address) => this.deleted.emit(address));
        this.deleted.on((address) => this.forget((record) => record.conversation === address));
    }

    /** @param {Arrival} arrival */
    add(arrival) {
        const { record } = arrival;
        const hasArchive = this.#groups.find(record.conversation)?.hasArchive ?? true;
        const isArchived = Boolean(record.ids.stanza) && hasArchive && record.kind !== 'error';
        if (!isArchived && record.kind !== 'other') {
            this.#unarchived.push(record);
            if (this.#unarchived.length > UNARCHIVED_MAX) this.#unarchived.shift();
        }
        if (record.kind === 'error' && record.target && this.isRemote(record.conversation)) {
            // The archive has the message, but not its refusal, so it would look sent after a reload.
            this.#changeRefusals((refusals) => [...refusals, record].slice(-REFUSALS_MAX));
        }
        this.arrived.emit({ ...arrival, isArchived });
    }

    /** @param {string} address */
    isRemote(address) {
        return domainOf(address) !== domainOf(this.#session.account);
    }

    /** @param {string} address */
    unarchived(address) {
        return [...this.#unarchived, ...this.#session.storage.refusals.get()].filter((record) => record.conversation === address);
    }

    /** @param {(record: MessageRecord) => boolean} matches */
    forget(matches) {
        this.#unarchived = this.#unarchived.filter((record) => !matches(record));
        if (this.#session.storage.refusals.get().some(matches)) this.#changeRefusals((all) => all.filter((one) => !matches(one)));
    }

    /** @param {(refusals: MessageRecord[]) => MessageRecord[]} change */
    #changeRefusals(change) {
        if (!this.#session.isStopped) this.#session.storage.refusals.update(change).catch(logUnexpected);
    }
}
