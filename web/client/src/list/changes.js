// Refreshes cached conversations after events, and updates group membership from them.

import { logUnexpected } from '../errors.js';
import { OWN } from '../messages/record.js';
import { PEOPLE_PER_REQUEST } from '../people/names.js';
import { resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { Job } from '../tasks.js';
import { isOrdinary } from './predict.js';

/** @import { Parts } from '../chat.js' */

/** The server can end a mute a little later than this device expects. */
export const MUTE_CHECK_MS = { least: 5000, most: 3_600_000 };

/** The senders of this time share a request for their names. */
const NAME_CHECK_MS = 200;

/** @param {Parts} parts */
export function followChanges(parts) {
    const { session, feed, groups, markers, contacts, profiles, entries } = parts;
    /** An entry that is on its way may lack the change. @param {string} address */
    const isListed = (address) =>
        entries.get(address) || entries.isStale(address) || !entries.isCurrent;
    /** @param {string} address */
    function refreshListed(address) {
        if (isListed(address)) entries.refresh(address);
    }
    /** @param {import('../groups/group.js').Group | undefined} group */
    function tellGroup(group) {
        if (!group || entries.isOutdated(group.address)) return;
        const entry = entries.get(group.address);
        if (entry?.isGroup) {
            const { left, isAddedByUser } = entry;
            group.follow(entry.group, { listing: left ? 'left' : 'member', isAddedByUser });
            if (group.isSubscribed) groups.removeInvitation(group.address).catch(logUnexpected);
        } else if (groups.areNamed) {
            group.follow(undefined, { listing: undefined });
        }
    }

    const checkName = nameChecker(parts);
    feed.arrived.on((arrival) => receive(parts, arrival, checkName));
    feed.rewritten.on((group) => (group ? entries.refresh(group) : entries.refreshAll()));
    markers.moved.on((one) => isListed(one) && entries.mark(one, markers.positionIn(one)));
    markers.lost.on(refreshListed);
    profiles.changed.on(refreshListed);
    contacts.blocked.subscribe(() => entries.refreshAll());
    session.stanzas.on((stanza) => {
        const contact = stanza.getChild('query', ns.ROSTER)?.getChild('item')?.attrs.jid;
        if (contact && session.isFromAccount(stanza)) refreshListed(contact);
    });

    groups.outdated.on((address) => entries.refresh(address));
    groups.held.on((address) => entries.isCurrent && entries.refresh(address));
    entries.settled.on(() => groups.releaseInvitations((address) => !entries.isStale(address)));
    groups.changed.on((address) => {
        const name = groups.find(address)?.info?.name;
        const entry = entries.get(address);
        if (name && entry && name !== entry.name) entries.refresh(address);
    });
    groups.entered.on((address) => {
        const { latest } = entries.get(address) ?? {};
        if (latest && groups.get(address).mayBeOwn(latest)) entries.refresh(address);
        // What was written before the join has not arrived.
        if (latest || groups.get(address).isLocal) entries.refreshAll();
    });
    entries.changed.on((addresses) => addresses.forEach((one) => tellGroup(groups.find(one))));
    entries.compared.on(() => groups.all().forEach(tellGroup));
    followMutes(parts);
}

/**
 * @param {Parts} parts
 * @param {import('../messages/feed.js').Arrival & {isArchived: boolean}} arrival
 * @param {(address: string) => void} checkName
 */
function receive(parts, arrival, checkName) {
    const { groups, entries, unlisted } = parts;
    const { record, stanza, isDelayed, isArchived } = arrival;
    if (!['message', 'retraction', 'reactions', 'call'].includes(record.kind) || record.isStep)
        return;
    if (record.kind === 'reactions' && record.author === OWN) return;
    const address = record.conversation;
    if (!isArchived || resourceOf(address)) return unlisted.add(record);

    const group = groups.find(address);
    if (group?.wantsJoin && !entries.get(address)?.isGroup) {
        // The first message lists a group, unless it is open and the user is not a member.
        if (!group.isPublic || !unlisted.summary(address).latest || entries.isStale(address))
            entries.refresh(address);
        unlisted.add(record);
    } else if (record.kind === 'reactions') {
        // An entry has only the reactions to the user's own messages.
        if (!entries.isForeign(address, record.target)) entries.refresh(address);
    } else if (record.kind !== 'message' || record.target || record.content.sources) {
        entries.refresh(address);
    } else if (isOrdinary(parts, arrival)) {
        entries.append(record);
        if (!group && record.author !== OWN) checkName(address);
    } else {
        // The outbox can find its message in the archive after an answer has arrived.
        entries.add(record, !isDelayed && Boolean(stanza || !entries.get(address)?.unread));
    }
}

/**
 * Nothing announces a person's new name or picture, so each of her messages checks them. That takes the server one statement,
 * which is less than her entry does.
 * @param {Parts} parts
 */
function nameChecker({ session, contacts, profiles, names, entries }) {
    /** @type {Set<string>} */
    const senders = new Set();
    const job = new Job(session, async () => {
        const addresses = [...senders].slice(0, PEOPLE_PER_REQUEST);
        for (const address of addresses) senders.delete(address);
        if (senders.size > 0) job.schedule();
        if (addresses.length === 0) return;

        // After a lost connection, the comparison finds the changes.
        const found = await names.read(addresses);
        for (const address of addresses) {
            const entry = entries.get(address);
            const { name, picture } = found.get(address) ?? {};
            // The result lacks the users of other servers, whose entries have the roster's name.
            const isRenamed = name
                ? name !== (entry?.name ?? entry?.profileName ?? name)
                : entry?.name && entry.name !== contacts.items.get(address)?.attrs.name;
            if (entry && (isRenamed || picture !== entry.pictureUrl))
                profiles.changed.emit(address);
        }
    });
    return (/** @type {string} */ address) => {
        senders.add(address);
        job.schedule(NAME_CHECK_MS);
    };
}

/** Nothing announces the end of a mute. @param {Parts} parts */
function followMutes({ session, entries }) {
    const ends = () =>
        [...(entries.all ?? [])].flatMap(([address, { mutedUntil }]) =>
            mutedUntil ? { address, mutedUntil } : [],
        );
    const job = new Job(session, async () => {
        for (const { address, mutedUntil } of ends())
            if (mutedUntil <= session.clock.now()) entries.refresh(address);
        plan();
    });
    function plan() {
        const first = ends().reduce((time, { mutedUntil }) => Math.min(time, mutedUntil), Infinity);
        const { least, most } = MUTE_CHECK_MS;
        if (first < Infinity)
            job.schedule(Math.min(Math.max(first - session.clock.now(), least), most));
    }
    entries.settled.on(plan);
}
