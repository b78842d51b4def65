// Decides which conversations are encrypted: those in which somebody has encrypted, or for which the user has chosen that on any
// device, until she turns it off.

import { isWritten } from '../src/messages/calls.js';
import { resourceOf } from '../src/protocol/address.js';
import { OMEMO } from './envelope.js';
import { deleteMark, marksOf, readMark, writeMark } from './marks.js';

/** @import { Group } from '../src/groups/group.js' */
/** @import { MessageRecord } from '../src/messages/record.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { StoredConversation } from './vault.js' */

/** One that is forgotten is found again in its archive. */
const CONVERSATIONS_MAX = 5000;
const PAGE_ROWS = 250;
const NEWEST_MESSAGES = 50;
/** A remote group's archive need never end. A local one is read further only while it has shown no written message. */
const PAGES_MAX = 20;
/** The `since` of a mark that the user has not chosen. It is older than any choice, so it cannot undo one. */
const BEFORE_ANY_CHOICE = 1;

/** @param {{record?: MessageRecord, stanza?: Element}} row */
const isEncryptedRow = ({ record, stanza }) =>
    record?.kind === 'message' && stanza?.getChild('encrypted', OMEMO)?.getChild('payload');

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
    /**
     * The conversations whose mark was ensured on a connection.
     * @type {Map<string, Connection>}
     */
    #ensured = new Map();
    #sharing;

    /** @param {import('./cipher.js').Base} base */
    constructor(base) {
        const { session, tools } = base;
        this.#base = base;
        this.#sharing = new tools.Job(session, (connection) => this.#shareChoices(connection));
        session.online.on(() => this.#sharing.schedule());
        session.stanzas.on((stanza) => {
            if (!session.isFromAccount(stanza)) return;
            for (const { address, since } of marksOf(stanza)) {
                // A message must not overtake the write to the store.
                this.#searched.delete(address);
                if (!since) this.#ensured.delete(address);
                this.#noteMark(address, since).catch(tools.logUnexpected);
            }
        });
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
     * The same, after a look at the mark and the newest messages, which this device need not have seen.
     * @param {Connection} connection
     * @param {string} address
     */
    async isEncryptedByNow(connection, address) {
        const { tools, groups, vault, isOff } = this.#base;
        if (isOff) return false;
        // Without the store, the server's data alone decides.
        await vault.conversations.load().catch(tools.logUnexpected);
        if (this.isEncrypted(address) || this.#searched.get(address) === connection)
            return this.isEncrypted(address);

        const group = groups.find(address);
        await group?.ready(connection);
        if (resourceOf(address) || (group && !canEncrypt(group))) return false;
        const [page, since] = await Promise.all([
            this.#newestRows(connection, address).catch(tools.ignoreRefusal),
            readMark(connection, address),
        ]);
        // A store that was damaged or restored can have lost a conversation in which only this device has written.
        const includesOwn = !this.get(address);
        for (const { record, stanza } of page?.rows ?? []) {
            if (record && stanza) await this.note(record, stanza, { includesOwn });
        }
        if (page?.hiddenHistory === 'encrypted') await this.noteHidden(address);
        await this.#noteMark(address, since);
        // A muted member is told once she may write.
        if (page?.hiddenHistory !== 'unknown') this.#searched.set(address, connection);
        return this.isEncrypted(address);
    }

    /**
     * The rows back to the oldest of the newest written messages, or to an encrypted one. Markers and calls can fill many pages.
     * @param {Connection} connection
     * @param {string} address
     */
    async #newestRows(connection, address) {
        const { tools, groups } = this.#base;
        const archive = new tools.Archive(connection, groups, address, { withReaders: true });
        const isRemote = groups.find(address)?.isLocal === false;
        const rows = [];
        let written = 0;

        let page = await archive.rawPage({ before: '', asksAboutHidden: true });
        for (let pages = 1; ; pages++) {
            for (const row of [...page.rows].reverse()) {
                rows.unshift(row);
                if (row.record && isWritten(row.record) && ++written === NEWEST_MESSAGES)
                    return { rows };
            }
            if (page.isComplete || page.rows.some(isEncryptedRow))
                return { rows, hiddenHistory: page.hiddenHistory };
            // The rest may be encrypted, and only the user may choose plain text then.
            if (pages >= PAGES_MAX && isRemote) return { rows, hiddenHistory: 'encrypted' };
            if (pages >= PAGES_MAX && written > 0) return { rows };

            const before = rows[0].id;
            page = await archive.rawPage({ before, max: PAGE_ROWS, asksAboutHidden: true });
        }
    }

    /** The user's own choice. @param {string} address @param {boolean} isEncrypted */
    async choose(address, isEncrypted) {
        const offAt = this.#base.session.clock.now();
        await this.change(address, () => ({ isEncrypted, offAt, isShared: false }));
        this.#sharing.schedule();
    }

    /** Brings the marks up to date, also with choices that were made offline. @param {Connection} connection */
    async #shareChoices(connection) {
        const { vault, tools, isOff } = this.#base;
        if (isOff) return;
        for (const { address, offAt, isShared } of vault.conversations.get()) {
            // After a refusal, the next connection tries again.
            if (offAt && !isShared)
                await this.#share(connection, address, offAt).catch(tools.ignoreRefusal);
        }
    }

    /** @param {Connection} connection @param {string} address @param {number} chosenAt */
    async #share(connection, address, chosenAt) {
        const since = await readMark(connection, address);
        await this.#noteMark(address, since);
        const known = this.get(address);
        if (known?.offAt !== chosenAt) return;

        const isNewer = since !== undefined && since > chosenAt;
        if (known.isEncrypted) {
            if (!isNewer) await writeMark(connection, address, chosenAt);
        } else if (since && (!isNewer || since === known.markedAt)) {
            await deleteMark(connection, address);
        }
        await this.change(address, ({ offAt }) => ({ isShared: offAt === chosenAt }));
    }

    /**
     * Marks a conversation in which the user is sending an encrypted message, because the archive can lose that message. After a
     * failure, only her next message tries again: a later attempt could follow her turning encryption off on another device.
     * @param {Connection} connection
     * @param {string} address
     */
    async ensureMark(connection, address) {
        const known = this.get(address);
        // A choice that is still being shared brings its own mark.
        if (this.#ensured.get(address) === connection || (known?.offAt && !known.isShared)) return;
        this.#ensured.set(address, connection);
        try {
            if (await readMark(connection, address)) return;
            // An edit of an encrypted message is encrypted even after she has turned that off.
            if (this.isEncrypted(address)) await writeMark(connection, address, BEFORE_ANY_CHOICE);
            else this.#ensured.delete(address);
        } catch (error) {
            this.#ensured.delete(address);
            this.#base.tools.logUnexpected(error);
        }
    }

    /** A mark counts only once, because the clock of its writer can be ahead. @param {string} address @param {number} [since] */
    async #noteMark(address, since) {
        if (!since || since === this.get(address)?.markedAt) return;
        await this.#turnOn(address, since);
        if (this.isEncrypted(address)) await this.change(address, () => ({ markedAt: since }));
    }

    /** @param {MessageRecord} record @param {Element} stanza @param {{includesOwn?: boolean}} options */
    async note(record, stanza, { includesOwn } = {}) {
        const { session, vault } = this.#base;
        const { conversation, sender, time } = record;
        const encrypted = stanza.getChild('encrypted', OMEMO);
        const isFromThisDevice =
            encrypted?.getChild('header')?.attrs.sid === `${vault.keys.get()?.id}`;
        if (!isEncryptedRow({ record, stanza })) return;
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

    /** @param {string} conversation @param {number} time That of an encrypted message or a mark. */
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
