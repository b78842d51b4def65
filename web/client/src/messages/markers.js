// Sends delivery receipts (XEP-0184), read markers (XEP-0333), and the user's private position (XEP-0490).

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal, logUnexpected } from '../errors.js';
import { readMembers } from '../groups/members.js';
import { changeRequest } from '../list/inbox.js';
import { Signal } from '../live.js';
import { randomId } from '../platform.js';
import { eventOf, publishPrivate, readPrivate } from '../protocol/items.js';
import * as ns from '../protocol/ns.js';
import { Job } from '../tasks.js';
import { fold, READERS_MAX } from './fold.js';
import { OWN } from './record.js';

/** @import { Message } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from '../protocol/connection.js' */

/**
 * @typedef {object} Mark It is stored until it has been sent.
 * @property {string} conversation
 * @property {string} [id] The id of somebody else's message, who is told that it was read.
 * @property {string} [stanza] The position up to which the conversation was read.
 * @property {string} [announcement] That message's stanza-id, if a second stanza has brought its file's URL.
 * @property {string[]} keys That message, and the user's own ones that follow it.
 * @property {boolean} [endsUnreadMark]
 */

/** How long a group's size is assumed to stay the same. */
const SIZE_CACHE_MS = 600_000;

/** @param {string} to @param {Element} marker */
const markerMessage = (to, marker, type = 'chat') =>
    xml('message', { to, type, id: randomId() }, marker, xml('store', { xmlns: ns.HINTS }));

export class Markers {
    /** The address of a conversation that one of the user's devices has read. @type {Signal<string>} */
    moved = new Signal();
    /** The same, if the server has not stored that. @type {Signal<string>} */
    lost = new Signal();
    /** The address of a conversation that this device has marked, before and after the server knows. @type {Signal<string>} */
    marked = new Signal();
    /** By conversation, an id of the last message that was read. @type {Map<string, string | undefined>} */
    #positions = new Map();
    /** By conversation, this device's last mark. @type {Map<string, Mark>} */
    #marks = new Map();
    /** @type {Set<Mark>} */
    #unsent = new Set();
    /** The entries of the list whose `markedUnread` this device has ended. @type {WeakSet<object>} */
    #ended = new WeakSet();
    /** By group. @type {Map<string, {isSmall: boolean, time: number}>} */
    #sizes = new Map();
    #parts;
    #flush;

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'feed' | 'contacts' | 'entries'>} parts */
    constructor(parts) {
        const { session, feed, contacts, entries } = parts;
        this.#parts = parts;
        this.#flush = new Job(session, (connection) => this.#sendAll(connection));
        let isNewConnection = false;
        entries.compared.on(() => (isNewConnection = true));
        entries.settled.on(() => {
            if (isNewConnection) this.#forgetLost();
            isNewConnection = false;
            if (this.#unsent.size > 0) this.#flush.schedule();
        });
        session.opened.then(
            () =>
                session.storage.marks
                    .get()
                    .forEach((mark) => this.#marks.has(mark.conversation) || this.#add(mark)),
            () => {},
        );
        session.stanzas.on((stanza) => {
            if (session.isFromAccount(stanza))
                this.#readPositions(eventOf(stanza, ns.DISPLAYED)?.getChildren('item') ?? []);
        });
        feed.arrived.on(({ record, stanza, isCarbon, isArchived }) => {
            const { conversation, ids } = record;
            if (record.author === OWN && record.kind === 'read') {
                if (!isArchived) this.lost.emit(conversation);
                this.#move(conversation, record.target);
            }
            // The receipt for a call means that it rings, which only the entry point for calls can know.
            const isReadable = record.kind === 'message' && !record.content.unsupported;
            const wantsReceipt = isReadable && stanza?.getChild('request', ns.RECEIPTS);
            // A receipt reveals that the user is online.
            if (
                wantsReceipt &&
                !isCarbon &&
                record.author !== OWN &&
                contacts.seesPresence(conversation)
            ) {
                session.connection?.send(
                    markerMessage(
                        conversation,
                        xml('received', { xmlns: ns.RECEIPTS, id: ids.id }),
                    ),
                );
            }
        });
    }

    /** An id of the last message that was read. @param {string} address */
    positionIn(address) {
        return this.#positions.get(address);
    }

    /** Whether the conversation was read exactly up to this message. @param {Message} message */
    isAt({ conversation, ids, key }) {
        if (this.#marks.get(conversation)?.keys.includes(key)) return true;
        const position = this.#positions.get(conversation);
        return position !== undefined && Object.values(ids).includes(position);
    }

    /** Whether the list has a conversation as marked unread, and this device has not read it since. @param {string} address */
    isMarkedUnread(address) {
        const entry = this.#parts.entries.get(address);
        const mark = this.#marks.get(address);
        return Boolean(
            entry?.markedUnread &&
            !this.#ended.has(entry) &&
            !(mark?.endsUnreadMark && this.#unsent.has(mark)),
        );
    }

    /**
     * For a conversation whose unread messages the server does not count.
     * @param {Connection} connection
     * @param {string} address
     */
    async loadPosition(connection, address) {
        const item = await readPrivate(connection, ns.DISPLAYED, address);
        if (item) this.#readPositions([item]);
    }

    /**
     * @param {readonly Message[]} messages The last one from somebody else, if that is known, and the user's own after it.
     * @param {{isPrivate?: boolean}} options A private mark is only for the user's own devices.
     */
    markRead(messages, { isPrivate } = {}) {
        const { session, entries } = this.#parts;
        const [first] = messages;
        const { conversation } = first;
        const endsUnreadMark = this.isMarkedUnread(conversation);
        const isOwn = messages[messages.length - 1].isOwn;
        const isKnown =
            messages.every((message) => this.isAt(message)) ||
            (isOwn && entries.isRead(conversation));
        if ((isKnown && !endsUnreadMark) || session.isStopped || session.isLoggingOut) return;

        const keys = messages.map(({ key }) => key);
        const last = this.#marks.get(conversation);
        const isSamePlace = !first.isOwn && this.isAt(first);
        if (isSamePlace && !endsUnreadMark) {
            if (last?.keys[0] === first.key) last.keys = keys;
            return this.marked.emit(conversation);
        }

        const stored = first.isOwn ? messages.filter(({ ids }) => ids.stanza).at(-1) : first;
        const ids = (stored ?? entries.get(conversation)?.latest)?.ids;
        /** @type {Mark} */
        const mark = {
            conversation,
            id: first.isOwn || isPrivate ? undefined : first.ids.id,
            stanza: ids?.source ?? ids?.stanza,
            announcement: ids?.source && ids.stanza,
            keys,
            endsUnreadMark: endsUnreadMark || (last?.endsUnreadMark && this.#unsent.has(last)),
        };
        this.#add(mark);
        this.#store((marks) => [
            ...marks.filter((other) => other.conversation !== conversation),
            mark,
        ]);
    }

    /** An invitation that has been answered has been read, even if its chat was not opened. @param {string} group */
    markInvitationRead(group) {
        const { entries, session } = this.#parts;
        for (const address of entries.addresses()) {
            const [entry, arrived] = [entries.get(address), entries.arrived(address)];
            const latest = arrived.at(-1) ?? entry?.latest;
            const unread = (entry?.unread ?? 0) + arrived.length;
            if (unread === 1 && latest?.kind === 'message' && latest.content.invitesTo === group)
                this.markRead(fold([latest]), {
                    isPrivate: !session.strangers.isAccepted(address),
                });
        }
    }

    /** A server that was restored from a backup can have lost a position. The other devices then count as it does. */
    #forgetLost() {
        const { entries } = this.#parts;
        const unsent = new Set([...this.#unsent].map(({ conversation }) => conversation));
        for (const address of new Set([...this.#positions.keys(), ...this.#marks.keys()])) {
            if (!entries.get(address)?.unread || entries.isStale(address) || unsent.has(address))
                continue;
            this.#positions.delete(address);
            this.#marks.delete(address);
            this.marked.emit(address);
        }
    }

    /** @param {Mark} mark */
    #add(mark) {
        const replaced = this.#marks.get(mark.conversation);
        if (replaced) this.#unsent.delete(replaced);
        this.#marks.set(mark.conversation, mark);
        this.#unsent.add(mark);
        this.#flush.schedule();
        this.marked.emit(mark.conversation);
    }

    /** @param {(marks: Mark[]) => Mark[]} change */
    #store(change) {
        const { storage, isLoggingOut } = this.#parts.session;
        if (!isLoggingOut) storage.marks.update(change).catch(logUnexpected);
    }

    /** @param {Connection} connection */
    async #sendAll(connection) {
        const { entries } = this.#parts;
        // Another device may have read further while this one was offline.
        if (!entries.isCurrent) return;
        for (const mark of this.#unsent) {
            const { conversation, id, stanza, keys } = mark;
            const entry = entries.get(conversation);
            await this.#send(connection, mark);
            if (mark.endsUnreadMark && entry?.markedUnread) {
                await connection
                    .request('set', changeRequest(conversation, { markedUnread: false }))
                    .catch(ignoreRefusal);
                this.#ended.add(entry);
            }
            this.#unsent.delete(mark);
            this.#store((marks) =>
                marks.filter(
                    (other) => other.conversation !== conversation || other.keys[0] !== keys[0],
                ),
            );
            this.#move(conversation, stanza ?? id);
            this.marked.emit(conversation);
        }
    }

    /** @param {Connection} connection @param {Mark} mark */
    async #send(connection, { conversation, id, stanza, announcement }) {
        const { groups, entries } = this.#parts;
        const group = groups.find(conversation);
        const isRead = entries.get(conversation) && entries.isRead(conversation);
        if (!group && id && (await sendMarker(connection, conversation, id)) && !announcement)
            return;
        if (isRead) return;
        if (!stanza) return this.lost.emit(conversation);

        if (group && id && (await this.#isSmall(connection, group).catch(ignoreRefusal))) {
            const isStored = await this.#tellGroup(connection, group, announcement ?? stanza);
            // The server counts a marker in the archive of a listed group, and the other devices get it too.
            if (isStored && !announcement && entries.get(conversation)?.group) return;
        }
        const position = xml('stanza-id', {
            xmlns: ns.STANZA_ID,
            by: group ? conversation : connection.account,
            id: stanza,
        });
        const item = xml(
            'item',
            { id: conversation },
            xml('displayed', { xmlns: ns.DISPLAYED }, position),
        );
        await publishPrivate(connection, ns.DISPLAYED, item).catch((error) => {
            ignoreRefusal(error);
            this.lost.emit(conversation);
        });
    }

    /**
     * Returns whether the marker has come back from the group's archive by the time of its acknowledgement.
     * @param {Connection} connection
     * @param {import('../groups/group.js').Group} group
     * @param {string} id
     */
    async #tellGroup(connection, { address }, id) {
        const marker = xml('displayed', { xmlns: ns.MARKERS, id });
        const message = markerMessage(address, marker, 'groupchat');
        let isStored = false;
        const stop = this.#parts.feed.arrived.on(({ record, isArchived }) => {
            isStored ||= isArchived && record.author === OWN && record.ids.id === message.attrs.id;
        });
        connection.send(message);
        await connection.acknowledged().finally(stop);
        return isStored;
    }

    /**
     * Each reader's marker goes to all members and into the archive, so only a small private group gets them.
     * @param {Connection} connection
     * @param {import('../groups/group.js').Group} group
     */
    async #isSmall(connection, group) {
        // A remote group that is down must not hold up the other marks.
        if (!group.takesPart || (!group.isLocal && group.occupants.size === 0)) return false;
        await group.ready(connection);
        if (group.isPublic || group.occupants.size > READERS_MAX) return false;

        const known = this.#sizes.get(group.address);
        if (known && performance.now() - known.time < SIZE_CACHE_MS) return known.isSmall;
        const members = readMembers(connection, group, READERS_MAX + 1);
        // A group that hides its members can be of any size.
        const isSmall = await members.then(
            (all) => all.length <= READERS_MAX && all.some(({ role }) => role === 'owner'),
            (error) => (group.isLocal ? Promise.reject(error) : false),
        );
        this.#sizes.set(group.address, { isSmall, time: performance.now() });
        return isSmall;
    }

    /** @param {Element[]} items */
    #readPositions(items) {
        for (const item of items)
            this.#move(
                item.attrs.id ?? '',
                item.getChild('displayed')?.getChild('stanza-id')?.attrs.id,
            );
    }

    /** @param {string} address @param {string | undefined} id */
    #move(address, id) {
        if (this.#positions.get(address) === id) return;
        this.#positions.set(address, id);
        this.moved.emit(address);
    }
}

/**
 * Returns false if it is refused, for example because of a block.
 * @param {Connection} connection
 * @param {string} to
 * @param {string} id
 */
async function sendMarker(connection, to, id) {
    const marker = markerMessage(to, xml('displayed', { xmlns: ns.MARKERS, id }));
    let isAccepted = true;
    const stop = connection.received.on(({ attrs }) => {
        if (attrs.id === marker.attrs.id && attrs.type === 'error') isAccepted = false;
    });
    connection.send(marker);
    await connection.acknowledged().finally(stop);
    return isAccepted;
}
