// Decides which conversations are encrypted: those in which somebody has encrypted, until the user turns that off.

import { resourceOf } from '../src/protocol/address.js';
import { OMEMO } from './envelope.js';

/** @import { Group } from '../src/groups/group.js' */
/** @import { MessageRecord } from '../src/messages/record.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { StoredConversation } from './vault.js' */

/** One that is forgotten is found again in its archive. */
const CONVERSATIONS_MAX = 5000;

/** Only then do its members know everybody who may read. @param {Group} group */
export const canEncrypt = (group) => Boolean(group.showsAddresses) && !group.isPublic;

export class Conversations {
    #base;
    /**
     * The conversations whose archive was searched on a connection. Later messages arrive live.
     * @type {Map<string, Connection>}
     */
    #searched = new Map();
    /** By group. @type {Map<string, Promise<void>>} */
    #describing = new Map();
    /** The conversations for which `hasWritten` is being stored. @type {Set<string>} */
    #storingWritten = new Set();

    /** @param {import('./cipher.js').Base} base */
    constructor(base) {
        this.#base = base;
    }

    /** @param {string} address */
    get(address) {
        return this.#base.vault.conversations.get().find((one) => one.address === address);
    }

    /** @param {string} address */
    isEncrypted(address) {
        return !this.#base.isOff && Boolean(this.get(address)?.isEncrypted);
    }

    /**
     * The same, after a look at the newest messages, which this device need not have seen.
     * @param {Connection} connection
     * @param {string} address
     */
    async isEncryptedByNow(connection, address) {
        const { tools, groups, vault, isOff } = this.#base;
        if (isOff) return false;
        // Without the store, the archive alone decides.
        await vault.conversations.load().catch(tools.logUnexpected);
        if (this.isEncrypted(address) || this.#searched.get(address) === connection)
            return this.isEncrypted(address);

        const group = groups.find(address);
        await group?.ready(connection);
        if (resourceOf(address) || (group && !canEncrypt(group))) return false;
        const page = await new tools.Archive(connection, groups, address)
            .lastWrittenPage()
            .catch(tools.ignoreRefusal);
        // A store that was damaged or restored can have lost a conversation in which only this device has written.
        const includesOwn = !this.get(address);
        for (const { record, stanza } of page?.rows ?? []) {
            if (record && stanza) await this.note(record, stanza, { includesOwn });
        }
        if (page?.hiddenHistory === 'encrypted') await this.noteHidden(address);
        // A muted member is told once she may write.
        if (page?.hiddenHistory !== 'unknown') this.#searched.set(address, connection);
        return this.isEncrypted(address);
    }

    /** @param {MessageRecord} record @param {Element} stanza @param {{includesOwn?: boolean}} options */
    async note({ conversation, kind, sender, time }, stanza, { includesOwn } = {}) {
        const { session, vault } = this.#base;
        const encrypted = stanza.getChild('encrypted', OMEMO);
        const isFromThisDevice =
            encrypted?.getChild('header')?.attrs.sid === `${vault.keys.get()?.id}`;
        if (kind !== 'message' || !encrypted?.getChild('payload')) return;
        if (!isFromThisDevice || includesOwn) await this.#turnOn(conversation, time);
        if (sender === session.account) this.noteWritten(conversation);
    }

    /**
     * Stores that the user has written, because her message can expire or be in no archive. It does nothing for a conversation
     * that was never encrypted.
     * @param {string} address
     */
    noteWritten(address) {
        const known = this.get(address);
        if (!known || known.hasWritten || this.#storingWritten.has(address)) return;
        this.#storingWritten.add(address);
        this.change(address, () => ({ hasWritten: true }))
            .catch(this.#base.tools.logUnexpected)
            .finally(() => this.#storingWritten.delete(address));
    }

    /** For encrypted messages that the user cannot read. They count as older than any choice of hers. @param {string} address */
    noteHidden(address) {
        return this.#turnOn(address, 0);
    }

    /** @param {string} conversation @param {number} time That of an encrypted message. */
    async #turnOn(conversation, time) {
        const { groups, isOff } = this.#base;
        if (isOff || resourceOf(conversation)) return;
        /** @param {StoredConversation | undefined} known */
        const isNews = (known) => !known?.isEncrypted && time > (known?.offAt ?? -Infinity);
        if (!isNews(this.get(conversation))) return;

        const group = groups.find(conversation);
        // A remote group that the user has left must not learn that she is online.
        if (group && !group.info && (group.isLocal || group.takesPart)) await this.#describe(group);
        if (group && !canEncrypt(group)) return;
        await this.change(conversation, (known) => (isNews(known) ? { isEncrypted: true } : {}));
    }

    /** @param {string} address @param {(known: StoredConversation) => Partial<StoredConversation>} changes */
    async change(address, changes) {
        const { vault } = this.#base;
        /** @param {StoredConversation[]} all */
        function apply(all) {
            const known = all.find((one) => one.address === address) ?? {
                address,
                isEncrypted: false,
                leftOut: [],
            };
            const others = all.filter((one) => one !== known);
            return [...others, { ...known, ...changes(known) }].slice(-CONVERSATIONS_MAX);
        }
        await vault.unlessCleared(() => vault.conversations.update(apply));
    }

    /** @param {Group} group */
    #describe(group) {
        const { session, tools } = this.#base;
        if (session.connection && !this.#describing.has(group.address)) {
            const request = group.describe(session.connection).catch(tools.logUnexpected);
            this.#describing.set(
                group.address,
                request.finally(() => this.#describing.delete(group.address)),
            );
        }
        return this.#describing.get(group.address);
    }
}
