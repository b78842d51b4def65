// Summarises the conversations that the server's list lacks: remote and open groups, private messages in groups, and chats without
// an archive.

import { ignoreRefusal } from '../errors.js';
import { Signal } from '../live.js';
import { Archive, recordsOf } from '../messages/archive.js';
import { fold } from '../messages/fold.js';
import { mentionsUser } from '../messages/mentions.js';
import { OWN } from '../messages/record.js';
import { resourceOf } from '../protocol/address.js';
import { Job } from '../tasks.js';
import { UNREAD_MAX } from './predict.js';
import { findReaction } from './reactions.js';

/** @import { Message } from '../../api.js' */
/** @import { MessageRecord } from '../messages/record.js' */

export class Unlisted {
    /** @type {Signal<void>} */
    changed = new Signal();
    /** The end of each conversation. @type {Map<string, {records: MessageRecord[], messages: Message[]}>} */
    #recent = new Map();
    /** The groups whose archive has been requested since they were entered. @type {Set<string>} */
    #loaded = new Set();
    /** The private conversations from an earlier start whose archive has yet to be read. @type {Set<string>} */
    restoring = new Set();
    #parts;

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'feed' | 'markers'>} parts */
    constructor(parts) {
        this.#parts = parts;
        parts.session.online.on(() => {
            this.#loaded.clear();
            // Another device may have deleted private messages meanwhile.
            for (const [address, { messages }] of this.#recent)
                if (resourceOf(address) && messages.at(-1)?.ids.stanza) this.restore(address);
        });
        parts.groups.cleared.on((address) => this.forget(address));
        for (const { on } of [parts.groups.entered, parts.groups.cleared, parts.feed.rewritten]) {
            on((address = '') => this.#loaded.delete(address) && this.load(address));
        }
    }

    addresses() {
        return [...this.#recent].flatMap(([address, { messages }]) => {
            const group = this.#parts.groups.find(address);
            return messages.length &&
                (!group || group.takesPart || (group.bookmark && group.wantsJoin))
                ? address
                : [];
        });
    }

    /** @param {MessageRecord} record */
    add(record) {
        this.#set(record.conversation, [...this.#records(record.conversation), record]);
    }

    /** @param {string} address */
    forget(address) {
        this.#recent.delete(address);
        this.restoring.delete(address);
    }

    /** @param {string} address A group. */
    load(address) {
        if (this.#loaded.has(address)) return;
        this.#loaded.add(address);
        const { session, groups, markers } = this.#parts;
        new Job(session, async (connection) => {
            const group = groups.get(address);
            await Promise.all([group.ready(connection), markers.loadPosition(connection, address)]);
            if (group.hasArchive) await this.#readArchive(connection, address);
        }).schedule();
    }

    /** @param {string} address That of an occupant, with whom the user has exchanged private messages. */
    restore(address) {
        const { session, markers } = this.#parts;
        this.restoring.add(address);
        new Job(session, async (connection) => {
            await markers.loadPosition(connection, address);
            await this.#readArchive(connection, address).catch(ignoreRefusal);
            this.restoring.delete(address);
            this.changed.emit();
        }).schedule();
    }

    /** @param {import('../protocol/connection.js').Connection} connection @param {string} address */
    async #readArchive(connection, address) {
        const covered = new Set(this.#records(address));
        const { rows } = await new Archive(connection, this.#parts.groups, address).page({
            before: '',
            max: UNREAD_MAX,
        });
        this.#set(address, [
            ...recordsOf(rows),
            ...this.#records(address).filter((record) => !covered.has(record)),
        ]);
    }

    /** @param {string} address */
    messages(address) {
        return this.#recent.get(address)?.messages ?? [];
    }

    /** The same on all devices, until the next message. @param {string} address */
    lastId(address) {
        const ids = this.messages(address).at(-1)?.ids;
        return ids?.stanza ?? ids?.id ?? 'empty';
    }

    /** The marks in a group's bookmark that are still in effect. @param {string} address */
    flags(address) {
        const marks = this.#parts.groups.find(address)?.marks;
        const last = this.lastId(address);
        return marks && { archived: marks.archived === last, markedUnread: marks.unread === last };
    }

    /** @param {string} address */
    summary(address) {
        const messages = this.messages(address);
        // The server keeps no position for private messages in a group, but archives the user's markers.
        const marked = (resourceOf(address) ? this.#records(address) : []).flatMap((record) =>
            record.kind === 'read' && record.author === OWN ? record.target : [],
        );
        /** @param {Message} message */
        const isMarked = (message) =>
            this.#parts.markers.isAt(message) ||
            Object.values(message.ids).some((id) => id && marked.includes(id));
        const lastRead = messages
            .map((message) => message.isOwn || isMarked(message))
            .lastIndexOf(true);
        /** @param {Message} message */
        const isVisible = (message) => !message.retracted;
        const unread = messages
            .slice(lastRead + 1)
            .filter(
                (message) =>
                    isVisible(message) &&
                    [undefined, 'missed', 'busy'].includes(message.call?.outcome),
            );
        const { session, groups } = this.#parts;
        return {
            latest: messages.filter(isVisible).at(-1),
            unread: unread.length,
            mentioned: unread.some((one) =>
                mentionsUser(one, session.account, groups.find(address)),
            ),
            reaction: findReaction(this.#records(address), messages),
        };
    }

    /** @param {string} address */
    #records(address) {
        return this.#recent.get(address)?.records ?? [];
    }

    /** @param {string} address @param {MessageRecord[]} all */
    #set(address, all) {
        const records = all.filter(({ kind }) => kind !== 'event').slice(-UNREAD_MAX);
        this.#recent.set(address, { records, messages: fold(records, { hasOlder: true }) });
        this.changed.emit();
    }
}
