// Decides who may learn that the user is online. Any stanza from the session shows that, and its full address too.

import { ignoreRefusal } from '../errors.js';
import { Signal } from '../live.js';
import { Archive, PAGE_ROWS_MAX } from '../messages/archive.js';
import { bare, domainOf } from '../protocol/address.js';
import { isTrue } from '../protocol/xml.js';

/** @import { MessageRecord } from '../messages/record.js' */

const SEARCHED_MAX = 1000;

export class Strangers {
    /** The user may have accepted somebody. @type {Signal<void>} */
    changed = new Signal();
    /** The conversations in which the user is known to have written. @type {Set<string>} */
    written = new Set();
    /** The other person of the latest call, whose requests can follow its end. */
    callPeer = '';
    #parts;
    /** By conversation, the searches on this connection. Later messages arrive live. @type {Map<string, Promise<void>>} */
    #searches = new Map();
    /** Those whose profile was not requested. @type {Set<string>} */
    #unasked = new Set();

    /** @param {import('../chat.js').Parts} parts */
    constructor(parts) {
        this.#parts = parts;
        const { session, contacts, groups, profiles, feed } = parts;
        session.online.on(() => this.#searches.clear());
        for (const { on } of [contacts.renamed, groups.changed, groups.listed])
            on(() => this.changed.emit());
        feed.arrived.on(({ record }) => this.#note(record));

        profiles.changed.on((address) => this.#unasked.delete(address));
        for (const { on } of [this.changed, groups.membersChanged]) {
            on(() => {
                for (const address of this.#unasked)
                    if (this.#isKnown(address)) profiles.changed.emit(address);
            });
        }
    }

    /**
     * Whether the user has accepted a person or a group, or has written there, as far as is known without a request.
     * @param {string} address
     */
    isAccepted(address) {
        const group = this.#parts.groups.find(address);
        if (!group) return this.#isContact(address) || this.written.has(address);

        // A stranger can subscribe the user to his group.
        const isImposed =
            group.membership === 'subscriber' &&
            !(group.bookmark && group.isLocal) &&
            (!group.isListed || group.isAddedByUser);
        return group.takesPart && (!isImposed || this.written.has(address));
    }

    /** The same, after a search of the archive for her messages. @param {string} address */
    async isAcceptedByNow(address) {
        const group = this.#parts.groups.find(address);
        // A remote group would notice the search of its archive.
        const isSearchable = !group || (group.takesPart && (group.isLocal || group.isListed));
        if (isSearchable && !this.isAccepted(address)) await this.#search(address);
        return this.isAccepted(address);
    }

    /**
     * Whether somebody is a contact, or sees the session anyway, as its server or in a call or group. It is not enough that the
     * user has written to him, because a removed contact could then poll her presence.
     * @param {string} full
     */
    getsAnswers(full) {
        const { session, groups } = this.#parts;
        const address = bare(full);
        const own = [domainOf(session.account), ...Object.values(session.services ?? {})];
        /** @param {import('../groups/group.js').Group} group */
        const isShared = (group) =>
            group.isJoined &&
            (group.address === address ||
                (group.showsAddresses &&
                    [...group.occupants.values()].some((one) => one.address === address)));
        return (
            [...own, this.callPeer].includes(address) ||
            (groups.find(address) ? this.isAccepted(address) : this.#isContact(address)) ||
            groups.all().some(isShared)
        );
    }

    /** @param {string} full */
    #isKnown(full) {
        return this.getsAnswers(full) || this.isAccepted(bare(full));
    }

    /** The same, once the contacts are loaded and the archive is searched. @param {string} full */
    async #isKnownByNow(full) {
        await this.#parts.session.connected();
        return this.#isKnown(full) || this.isAcceptedByNow(bare(full));
    }

    /** Somebody whom the user has added counts until he refuses, and so does she herself. @param {string} address */
    #isContact(address) {
        const { session, contacts } = this.#parts;
        const { subscription = 'none', ask, approved } = contacts.items.get(address)?.attrs ?? {};
        const isAdded = subscription !== 'none' || ask === 'subscribe' || isTrue(approved);
        return isAdded || address === session.account;
    }

    /** Whether a profile may be requested. If not, `profiles.changed` reports when it may. @param {string} address */
    async mayAsk(address) {
        const { session, contacts, groups, names } = this.#parts;
        // The user's server answers for its own accounts and groups. On its other hosts, only its list of names identifies them.
        const isLocal =
            groups.find(address)?.isLocal || domainOf(address) === domainOf(session.account);
        const mayAsk =
            (isLocal && address === bare(address)) ||
            (await this.#isKnownByNow(address)) ||
            (!contacts.has(address) && (await names.read([address])).has(address)) ||
            this.#isKnown(address);
        if (!mayAsk) this.#unasked.add(address);
        return mayAsk;
    }

    /** @param {string} address */
    async #search(address) {
        const { session, groups } = this.#parts;
        const connection = await session.connected();
        if (this.#searches.size >= SEARCHED_MAX) this.#searches.clear();
        const search =
            this.#searches.get(address) ??
            new Archive(connection, groups, address)
                .rawPage({ before: '', max: PAGE_ROWS_MAX })
                .then(
                    ({ rows }) => rows.forEach(({ record }) => this.#note(record)),
                    ignoreRefusal,
                );
        this.#searches.set(address, search);
        search.catch(() => this.#searches.delete(address));
        await search;
    }

    /** @param {MessageRecord | undefined} record */
    #note(record) {
        const isOwn = record?.kind === 'message' && record.sender === this.#parts.session.account;
        if (!isOwn || this.written.has(record.conversation)) return;
        this.written.add(record.conversation);
        this.changed.emit();
    }
}
