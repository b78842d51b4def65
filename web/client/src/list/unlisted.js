// Summarises the conversations that the server's list lacks: remote and open groups, private messages in groups, and chats without
// an archive. A private node of the account has an item for each `group/nickname`, by which its other devices find them.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { Signal } from '../live.js';
import { Archive, recordsOf } from '../messages/archive.js';
import { fold } from '../messages/fold.js';
import { mentionsUser } from '../messages/mentions.js';
import { OWN } from '../messages/record.js';
import { bare, resourceOf } from '../protocol/address.js';
import { itemsOf, publishPrivate, pubsub } from '../protocol/items.js';
import * as ns from '../protocol/ns.js';
import { Job } from '../tasks.js';
import { UNREAD_MAX } from './predict.js';
import { findReaction } from './reactions.js';

/** @import { Message } from '../../api.js' */
/** @import { MessageRecord } from '../messages/record.js' */
/** @import { Connection } from '../protocol/connection.js' */

const RESTORED_AT_ONCE = 20;

export class Unlisted {
    /** @type {Signal<void>} */
    changed = new Signal();
    /** The end of each conversation. @type {Map<string, {records: MessageRecord[], messages: Message[]}>} */
    #recent = new Map();
    /** The groups whose archive has been requested since they were entered. @type {Set<string>} */
    #loaded = new Set();
    /** The private conversations whose archive has yet to be read. @type {Set<string>} */
    restoring = new Set();
    /** The addresses in the account's node, once this connection has read it. @type {Set<string> | undefined} */
    #published;
    #synchronising;
    #parts;

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'feed' | 'markers' | 'entries'>} parts */
    constructor(parts) {
        this.#parts = parts;
        this.#synchronising = new Job(parts.session, (connection) => this.#synchronise(connection));
        parts.entries.settled.on(() => this.#published || this.#synchronising.schedule());
        parts.session.online.on(() => {
            this.#loaded.clear();
            this.#published = undefined;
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
        if (resourceOf(record.conversation)) this.#synchronising.schedule();
    }

    /** @param {string} address */
    forget(address) {
        this.#recent.delete(address);
        this.restoring.delete(address);
        if (resourceOf(address)) this.#synchronising.schedule();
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
        // The user may have left the group, and the archive's rows belong to an occupant only if that is known to be one.
        this.#parts.groups.get(bare(address));
        this.restoring.add(address);
        this.#synchronising.schedule();
    }

    /** Reads the private conversations, and makes the node name those that the archive has. @param {Connection} connection */
    async #synchronise(connection) {
        const node = ns.EIDER_PRIVATE_CHATS;
        const published = (this.#published ??= await this.#readNode(connection));
        while (this.restoring.size > 0) {
            const reads = [...this.restoring].slice(0, RESTORED_AT_ONCE).map(async (address) => {
                await this.#parts.markers.loadPosition(connection, address);
                await this.#readArchive(connection, address).catch((error) => {
                    ignoreRefusal(error);
                    // A refusal does not show that the messages are gone, so the item must stay.
                    published.delete(address);
                });
                this.restoring.delete(address);
                this.changed.emit();
            });
            await Promise.all(reads);
        }

        for (const id of [...published, ...this.#recent.keys()].filter(resourceOf)) {
            const isArchived = this.#records(id).some(({ ids }) => ids.stanza);
            if (isArchived === published.has(id)) continue;
            const request = isArchived
                ? publishPrivate(
                      connection,
                      node,
                      xml('item', { id }, xml('chat', { xmlns: node })),
                  )
                : connection.request('set', pubsub(xml('retract', { node }, xml('item', { id }))));
            await request.catch(ignoreRefusal);
            published[isArchived ? 'add' : 'delete'](id);
        }
    }

    /** @param {Connection} connection */
    async #readNode(connection) {
        const request = pubsub(xml('items', { node: ns.EIDER_PRIVATE_CHATS }));
        const items = await itemsOf(connection.request('get', request));
        const addresses = items.map(({ attrs }) => attrs.id ?? '').filter(resourceOf);
        for (const address of addresses) this.restore(address);
        return new Set(addresses);
    }

    /** @param {Connection} connection @param {string} address */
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
