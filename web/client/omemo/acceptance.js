// Decides who may get an empty message. It shows that the user is online, which neither a stranger nor his group may learn.

import { Signal } from '../src/live.js';
import { isTrue } from '../src/protocol/xml.js';

/** @import { MessageRecord } from '../src/messages/record.js' */
/** @import { Connection } from '../src/protocol/connection.js' */

/** It must reach past a run of messages that is long enough to need an answer. */
const SEARCHED_ROWS = 250;
const SEARCHED_MAX = 1000;

export class Acceptance {
    /** The user may have accepted somebody. @type {Signal<void>} */
    changed = new Signal();
    #base;
    #conversations;
    /** The conversations in which the user is known to have written. @type {Set<string>} */
    #written = new Set();
    /** The conversations whose archive was searched on this connection. Later messages arrive live. @type {Set<string>} */
    #searched = new Set();

    /** @param {import('./cipher.js').Base} base @param {import('./conversations.js').Conversations} conversations */
    constructor(base, conversations) {
        this.#base = base;
        this.#conversations = conversations;
        const { session, contacts, groups, feed } = base;
        session.online.on(() => this.#searched.clear());
        for (const { on } of [contacts.renamed, groups.changed, groups.listed])
            on(() => this.changed.emit());
        feed.arrived.on(({ record }) => {
            const address = record.conversation;
            if (this.#isOwnMessage(record) && !this.#written.has(address)) {
                this.#written.add(address);
                this.changed.emit();
            }
            // Somebody else's message can be the one that turns encryption on.
            if (this.#written.has(address)) conversations.noteWritten(address);
        });
    }

    /**
     * Whether the user has accepted a person or a group, or has written there.
     * @param {Connection} connection
     * @param {string} address
     */
    async has(connection, address) {
        const group = this.#base.groups.find(address);
        if (!group) return this.#isContact(address) || this.#hasWritten(connection, address);
        if (!group.takesPart) return false;

        // A stranger can subscribe the user to his group.
        const isImposed =
            group.membership === 'subscriber' &&
            !(group.bookmark && group.isLocal) &&
            (!group.isListed || group.isAddedByUser);
        return !isImposed || this.#hasWritten(connection, address);
    }

    /** It includes the user herself, and somebody whom she has added, unless he has refused. @param {string} address */
    #isContact(address) {
        const { contacts, session } = this.#base;
        const attrs = contacts.items.get(address)?.attrs;
        const isAdded =
            attrs?.ask === 'subscribe' || isTrue(attrs?.approved) || contacts.hasAccepted(address);
        return address === session.account || contacts.seesPresence(address) || isAdded;
    }

    /** @param {Connection} connection @param {string} address */
    async #hasWritten(connection, address) {
        if (this.#conversations.get(address)?.hasWritten) return true;
        if (!this.#written.has(address)) await this.#search(connection, address);
        if (!this.#written.has(address)) return false;

        this.#conversations.noteWritten(address);
        return true;
    }

    /** @param {Connection} connection @param {string} address */
    async #search(connection, address) {
        const { tools, groups } = this.#base;
        if (this.#searched.has(address)) return;
        const page = await new tools.Archive(connection, groups, address)
            .rawPage({ before: '', max: SEARCHED_ROWS })
            .catch(tools.ignoreRefusal);
        if (page?.rows.some(({ record }) => this.#isOwnMessage(record))) this.#written.add(address);
        if (this.#searched.size >= SEARCHED_MAX) this.#searched.clear();
        this.#searched.add(address);
    }

    /** @param {MessageRecord | undefined} record */
    #isOwnMessage(record) {
        return record?.kind === 'message' && record.sender === this.#base.session.account;
    }
}
