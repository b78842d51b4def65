// The live conversation list: the server's entries, with the messages that have arrived since, the outbox, and what it lacks.

import { isMarkedGone } from '../groups/membership.js';
import { isEqual, Value } from '../live.js';
import { fold } from '../messages/fold.js';
import { mentionsUser } from '../messages/mentions.js';
import { OWN } from '../messages/record.js';
import { resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { isTrue } from '../protocol/xml.js';
import { Job } from '../tasks.js';
import { followChanges, MUTE_CHECK_MS } from './changes.js';
import { readFlags, readMuted } from './inbox.js';
import { UNREAD_MAX } from './predict.js';

/** @import { Flags, ConversationSummary, Message } from '../../api.js' */
/** @import { MessageRecord } from '../messages/record.js' */

/** Each connection reads the vCard names of this many conversations again. Others are read when their entry changes. */
const RECENT_NAMES = 50;
const NO_MESSAGES = { latest: undefined, unread: 0, mentioned: false, reaction: undefined };

/** The most conversations of private messages in groups that the store keeps. By default, the account's node has as many. */
const PRIVATE_CHATS_MAX = 1000;

export class List {
    summaries = new Value(/** @type {ConversationSummary[] | undefined} */ (undefined));
    isCurrent = new Value(false);
    #parts;
    /** The flags of conversations that are not in the server's list. @type {Map<string, Partial<Flags>>} */
    #flags = new Map();
    /** @type {WeakMap<MessageRecord, Message | undefined>} */
    #previews = new WeakMap();
    /** The conversations whose vCard name is to be read. @type {Set<string>} */
    #unnamed = new Set();
    /** Until then, the store supplies the groups that the server's list lacks. */
    #hasSettled = false;
    /** By address. A change computes only its own again. @type {Map<string, ConversationSummary>} */
    #shown = new Map();
    /** The few that are more than their entry says. Any change computes them again. @type {Set<string>} */
    #provisional = new Set();
    /** By address. The server no longer names a group that the user is not in. @type {Map<string, string>} */
    #groupNames = new Map();
    #unmuting;

    /** @param {import('../chat.js').Parts} parts */
    constructor(parts) {
        const { session, feed, groups, markers, contacts, outbox, entries, unlisted } = parts;
        this.#parts = parts;
        followChanges(parts);
        session.loaders.push(async (connection) => {
            this.#flags = await readMuted(session, connection);
        });
        this.#unmuting = new Job(session, async () => this.#endMutes());
        session.online.on(() => this.#endMutes());
        session.stanzas.on((stanza) => {
            const change = stanza.getChild('conversation', ns.CONVERSATIONS);
            if (change && session.isFromAccount(stanza) && stanza.attrs.type === 'headline')
                this.#receiveChange(change);
        });
        feed.arrived.on(({ record }) => {
            if (record.kind !== 'message' || record.target) return;
            delete this.#flags.get(record.conversation)?.archived;
            this.#publish([record.conversation]);
        });
        entries.changed.on((addresses) => {
            for (const address of addresses) this.#unnamed.add(address);
            this.#publish(addresses.length > 0 && this.summaries.get() ? addresses : undefined);
        });
        entries.compared.on(() => {
            this.#selectNames();
            this.#publish();
        });
        const loading = new Job(session, async () => this.#loadGroups());
        const naming = new Job(session, () => this.#loadNames());
        entries.settled.on(() => {
            if (!this.#hasSettled) {
                for (const { address } of entries.saved.others)
                    if (resourceOf(address)) unlisted.restore(address);
            }
            this.#hasSettled = true;
            this.#loadGroups();
            this.isCurrent.set(entries.isCurrent);
            naming.schedule();
        });
        session.status.subscribe(({ state }) => state === 'online' || this.isCurrent.set(false));
        groups.changed.on(() => entries.isCurrent && loading.schedule());
        for (const { on } of [entries.predicted, markers.moved, markers.marked, groups.changed])
            on((address) => this.#publish([address]));
        for (const on of [unlisted.changed.on, outbox.entries.subscribe])
            on(() => this.#publish([]));
        contacts.renamed.on((addresses) => this.#publish(addresses));
    }

    /** Describes a group that is not a row, for example because the user has left it. @param {string} address */
    unlistedGroup(address) {
        if (!this.#parts.groups.find(address)) return undefined;
        const summary = this.#summarise(address, false);
        return { ...summary, name: this.#groupNames.get(address) ?? summary.name };
    }

    #loadGroups() {
        const { groups, entries, unlisted } = this.#parts;
        for (const group of groups.all()) {
            if (!entries.get(group.address)?.isGroup && group.wantsJoin)
                unlisted.load(group.address);
            else if (group.hasArchive) unlisted.forget(group.address);
        }
        this.#publish([]);
    }

    #selectNames() {
        const chats = [...(this.#parts.entries.all ?? [])].filter(
            ([, { name, isGroup }]) => !name && !isGroup,
        );
        chats.sort(([, one], [, other]) => timeOf(other) - timeOf(one));
        for (const [rank, [address, { profileName }]] of chats.entries()) {
            if (rank < RECENT_NAMES || profileName === undefined) this.#unnamed.add(address);
        }
    }

    async #loadNames() {
        const { entries, groups, names, contacts } = this.#parts;
        const addresses = [...this.#unnamed].filter(
            (one) => entries.get(one) && !entries.get(one)?.name && !groups.find(one),
        );
        this.#unnamed = new Set(addresses);
        if (addresses.length === 0) return;
        await names.load(addresses);
        for (const address of addresses) {
            this.#unnamed.delete(address);
            // The server withholds a blocked person's name.
            const isBlocked = contacts.blocked.get().includes(address);
            const kept = isBlocked ? entries.get(address)?.profileName : undefined;
            const profileName = names.of(address) ?? kept ?? '';
            if (profileName !== entries.get(address)?.profileName)
                entries.annotate(address, { profileName });
        }
        this.#publish(addresses);
    }

    /** @param {import('../../vendor/xmpp.js').Element} change */
    #receiveChange(change) {
        const { entries, unlisted, feed } = this.#parts;
        const { jid = '', deleted } = change.attrs;
        if (isTrue(deleted)) {
            this.#flags.delete(jid);
            unlisted.forget(jid);
            feed.deleted.emit(jid);
        } else {
            this.#flags.set(jid, { ...this.#flags.get(jid), ...readFlags(change) });
            this.#endMutes();
        }
        entries.refresh(jid, 0);
    }

    /** The server ends the mutes of its own entries. */
    #endMutes() {
        const now = this.#parts.session.clock.now();
        for (const [address, flags] of this.#flags) {
            const left = (flags.mutedUntil ?? Infinity) - now;
            if (left <= 0) {
                this.#flags.set(address, { ...flags, muted: false, mutedUntil: undefined });
                this.#publish([address]);
            } else if (left < Infinity) {
                this.#unmuting.schedule(Math.min(left, MUTE_CHECK_MS.most));
            }
        }
    }

    /** @param {string[]} [changed] The default is all. */
    #publish(changed) {
        const { groups, outbox, entries, unlisted } = this.#parts;
        if (!entries.all) return;
        const unsent = new Set(outbox.entries.get().map((entry) => entry.to));
        const recent = new Set(unlisted.addresses());
        const saved = entries.saved.others.filter(({ address }) =>
            this.#hasSettled ? unlisted.restoring.has(address) : !entries.get(address)?.isGroup,
        );
        const affected = changed ?? [
            ...this.#shown.keys(),
            ...entries.addresses(),
            ...[...groups.all(), ...saved].map(({ address }) => address),
        ];

        let isChanged = !this.summaries.get();
        for (const address of new Set([...affected, ...this.#provisional, ...unsent, ...recent])) {
            const group = groups.find(address);
            const isProvisional =
                unsent.has(address) || recent.has(address) || entries.arrived(address).length > 0;
            const isListed =
                isProvisional ||
                isShown(this.#entry(address), group) ||
                (group?.bookmark && group.wantsJoin) ||
                isMarkedGone(group?.bookmark);
            const summary =
                saved.find((one) => one.address === address) ??
                (isListed ? this.#summarise(address, unsent.has(address)) : undefined);
            if (isProvisional || (summary && !this.#entry(address))) this.#provisional.add(address);
            else this.#provisional.delete(address);

            const isNameOlder = summary?.left && this.#groupNames.has(address);
            if (summary?.isGroup && summary.name && !isNameOlder)
                this.#groupNames.set(address, summary.name);
            if (isEqual(summary, this.#shown.get(address))) continue;
            isChanged = true;
            if (summary) this.#shown.set(address, summary);
            else this.#shown.delete(address);
        }
        if (isChanged) this.summaries.set([...this.#shown.values()].sort(byRank));

        const others = [...this.#provisional].flatMap((address) => this.#shown.get(address) ?? []);
        if (!this.#hasSettled) return;
        const privateChats = others.filter((one) => resourceOf(one.address));
        privateChats.sort(
            (one, other) => Number(other.unread > 0) - Number(one.unread > 0) || byRank(one, other),
        );
        entries.saved.setOthers([
            ...others.filter((one) => one.isGroup && !this.#entry(one.address)),
            ...privateChats.slice(0, PRIVATE_CHATS_MAX),
        ]);
    }

    /** @param {string} address */
    #entry(address) {
        const entry = this.#parts.entries.get(address);
        // An invitation or a private message makes a remote group look like a chat.
        return entry && (entry.isGroup || !(entry.isInvitation || this.#parts.groups.find(address)))
            ? entry
            : undefined;
    }

    /** @param {MessageRecord | undefined} record */
    #preview(record) {
        if (!record || this.#previews.has(record)) return record && this.#previews.get(record);
        this.#previews.set(record, fold([record])[0]);
        return this.#previews.get(record);
    }

    /** The server's entry, as it will be once it has the new messages. @param {string} address */
    #listed(address) {
        const { session, groups, entries, markers } = this.#parts;
        const entry = this.#entry(address);
        const arrived = entries.arrived(address);
        if (!entry && arrived.length === 0) return undefined;

        const {
            pinned = false,
            muted = false,
            mutedUntil,
            mentionsOnly,
            left = false,
        } = entry ?? { ...this.#flags.get(address), left: false };
        const isUnchanged = arrived.length === 0;
        const markedUnread = isUnchanged && markers.isMarkedUnread(address);
        let unread = entry?.markedUnread && !markedUnread ? 0 : (entry?.unread ?? 0);
        /** @param {Message | undefined} message */
        const isMention = (message) =>
            Boolean(message && mentionsUser(message, session.account, groups.find(address)));
        // The server cannot see a mention in an encrypted message.
        const listed = this.#preview(entry?.latest);
        let mentioned = Boolean(entry?.mentioned || (listed?.encryption && isMention(listed)));
        for (const record of arrived) {
            if (record.author !== OWN) unread = Math.min(unread + 1, UNREAD_MAX);
            else if (!record.isAutomatic) unread = 0;
            mentioned = unread > 0 && (mentioned || isMention(this.#preview(record)));
        }
        const latest = this.#preview(arrived.at(-1) ?? entry?.latest);
        if (latest && !markedUnread && markers.isAt(latest)) unread = 0;
        return {
            pinned,
            muted,
            mutedUntil,
            mentionsOnly,
            left,
            archived: isUnchanged && Boolean(entry?.archived),
            markedUnread,
            unread,
            latest,
            mentioned: mentioned && unread > 0,
            reaction: isUnchanged ? entry?.reaction : undefined,
        };
    }

    /** @param {string} address */
    #unlistedFlags(address) {
        const group = this.#parts.groups.find(address);
        const extensions = group?.bookmark?.getChild('extensions');
        const notify = extensions?.getChild('notify');
        return {
            pinned: Boolean(extensions?.getChild('pinned')),
            muted: Boolean(notify?.getChild('never')),
            mutedUntil: undefined,
            archived: false,
            markedUnread: false,
            ...this.#flags.get(address),
            ...(notify?.getChild('always') && { mentionsOnly: false }),
            ...(notify?.getChild('on-mention') && { mentionsOnly: true }),
            ...this.#parts.unlisted.flags(address),
            left: Boolean(this.#hasSettled && group?.isLocal && !group.takesPart),
        };
    }

    /** @param {string} address @param {boolean} hasUnsent @returns {ConversationSummary} */
    #summarise(address, hasUnsent) {
        const { groups, contacts, names, outbox, unlisted } = this.#parts;
        const group = groups.find(address);
        const entry = this.#entry(address);
        const listed = this.#listed(address);
        const flags = { ...(listed ?? this.#unlistedFlags(address)) };
        // The bookmark has the marks of a group without an archive, and those that Eider 0.5 stored there for an empty one.
        const marks = listed && !listed.latest ? unlisted.flags(address) : undefined;
        flags.archived ||= Boolean(marks?.archived);
        flags.markedUnread ||= Boolean(marks?.markedUnread);

        // Other devices can no longer read such a group.
        const isOutside = !entry && group?.membership === 'removed';
        const recent = isOutside ? NO_MESSAGES : unlisted.summary(address);
        const { latest, unread, mentioned, reaction } =
            listed && timeOf(listed) >= timeOf(recent) ? listed : recent;
        const showsAddresses = entry ? entry.group?.showsAddresses : group?.showsAddresses;
        const preview = latest && !showsAddresses ? withoutAddress(latest) : latest;
        const unsent = hasUnsent
            ? fold(outbox.records(address), { hasOlder: true })
                  .filter((one) => !one.retracted)
                  .at(-1)
            : undefined;
        const hasLeft = Boolean(
            entry?.left || (group?.bookmark && !group.wantsJoin && !group.isSubscribed),
        );
        // A bookmark keeps the name from the time of joining, which all devices of a removed member show.
        const isNamedByBookmark = isOutside && !group?.isGone && group?.bookmark?.attrs.name;
        const lastName = entry || isNamedByBookmark ? undefined : this.#groupNames.get(address);
        const ownName = group
            ? (group.info && !isOutside ? group.info.name : lastName) || group.bookmark?.attrs.name
            : names.of(address) || entry?.profileName;
        const isPublic = Boolean(entry?.group?.isPublic ?? group?.isPublic);
        return {
            ...flags,
            address,
            name: contacts.items.get(address)?.attrs.name || entry?.name || ownName || undefined,
            pictureUrl: entry?.pictureUrl,
            data: entry?.group?.data,
            isGroup: Boolean(group),
            isPublic,
            left: flags.left || hasLeft || group?.membership === 'removed',
            ...(isOutside && group?.isGone && { isGone: true }),
            mayRejoin: Boolean(entry && hasLeft),
            unread: flags.markedUnread ? unread || 1 : unread,
            mentionsOnly: Boolean(
                group && (flags.mentionsOnly ?? (isPublic && !group.isSubscribed)),
            ),
            mentioned,
            reaction,
            latest:
                unsent && (unsent.state === 'queued' || unsent.time > timeOf({ latest }))
                    ? unsent
                    : preview,
        };
    }
}

/**
 * Whether an entry is a row of the list. A group without a message is one only if the user takes part.
 * @param {import('./inbox.js').Entry | undefined} entry
 * @param {import('../groups/group.js').Group | undefined} group
 */
function isShown(entry, group) {
    if (!entry?.group || entry.latest) return Boolean(entry);
    if (entry.left || entry.group.isDeleted) return false;
    return group?.isSubscribed || group?.isAddedByOperator || group?.isInviterTrusted;
}

/** @param {{latest?: {time: number}}} summary */
const timeOf = ({ latest }) => latest?.time ?? 0;

/** @param {ConversationSummary} one @param {ConversationSummary} other */
export const byRank = (one, other) =>
    Number(other.pinned) - Number(one.pinned) ||
    timeOf(other) - timeOf(one) ||
    (one.address < other.address ? -1 : 1);

/**
 * The list of an anonymous group lacks the address behind a nickname. All devices must show the same.
 * @param {Message} message
 */
const withoutAddress = (message) =>
    message.nickname && message.sender && !message.isOwn
        ? { ...message, sender: undefined }
        : message;
