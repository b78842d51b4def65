// The user's groups, from the conversation list and her bookmarks (XEP-0402), and the invitations to others.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal, logUnexpected } from '../errors.js';
import { Signal } from '../live.js';
import { unwrap } from '../messages/record.js';
import { bare, domainOf } from '../protocol/address.js';
import { describe } from '../protocol/discovery.js';
import { eventOf, itemsOf, publishPrivate, pubsub } from '../protocol/items.js';
import * as ns from '../protocol/ns.js';
import { Job } from '../tasks.js';
import { Group } from './group.js';

/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Invitation } from '../storage.js' */

const INVITATIONS_MAX = 100;

export class Groups {
    /** The address of a group whose description or membership has changed. @type {Signal<string>} */
    changed = new Signal();
    /** The address of a group for which the server's list or the right to read may have changed. @type {Signal<string>} */
    outdated = new Signal();
    /** The address of a group whose messages now arrive live. @type {Signal<string>} */
    entered = new Signal();
    /** The address of a group whose bookmark now hides its history. @type {Signal<string>} */
    cleared = new Signal();
    /** @type {Signal<string>} */
    membersChanged = new Signal();
    /** The address of a group of which the conversation list now names the user as a member. @type {Signal<string>} */
    listed = new Signal();
    /** A known group to which an invitation has arrived. @type {Signal<Group>} */
    invited = new Signal();
    /** The address of a group whose invitation waits for `releaseInvitations`. @type {Signal<string>} */
    held = new Signal();
    /** Whether the conversation list names the groups of this server. A host without an archive has no list. */
    areNamed = true;
    /** @type {Map<string, Group>} */
    #groups = new Map();
    #session;
    /** A backend's invitations, by group. They are dropped if it has subscribed the user too. @type {Map<string, Invitation>} */
    #held = new Map();
    /** The connection that has loaded the subscriptions. @type {Connection | undefined} */
    #subscribedOn;

    /** @param {import('../session.js').Session} session @param {import('../people/profiles.js').Profiles} profiles */
    constructor(session, profiles) {
        this.ownName = async () => (await profiles.get(session.account)).name?.trim();
        this.account = session.account;
        this.now = session.clock.now;
        this.#session = session;
        session.loaders.push((connection) => this.#load(connection));
        session.online.on(() => this.all().forEach((group) => group.update()));
        const naming = new Job(session, (connection) => this.#describeInvitations(connection));
        for (const on of [session.online.on, session.storage.invitations.subscribe])
            on(() => naming.schedule());
        session.storage.invitations.subscribe(() => this.#applyInvitations());
        session.stanzas.on((stanza) => {
            if (stanza.is('presence'))
                this.#groups.get(bare(stanza.attrs.from ?? ''))?.receivePresence(stanza);
            if (!stanza.is('message') || stanza.attrs.type === 'error') return;
            if (session.isFromAccount(stanza)) this.#receiveBookmarks(stanza);
            else this.#receiveNotice(stanza);
            this.#receiveInvitation(stanza);
        });
    }

    /** For those who read an archive. */
    get cipher() {
        return this.#session.cipher;
    }

    all() {
        return [...this.#groups.values()];
    }

    /** @param {string} address */
    get(address) {
        const group = this.#groups.get(address) ?? new Group(this.#session, this, address);
        this.#groups.set(address, group);
        return group;
    }

    /** The group, if the address is known to be one. @param {string} address */
    find(address) {
        const isLocal =
            address === bare(address) && domainOf(address) === this.#session.services?.rooms;
        return isLocal ? this.get(address) : this.#groups.get(address);
    }

    /** @param {Invitation} invitation */
    addInvitation(invitation) {
        return this.#session.storage.invitations.update((all) =>
            [...all.filter(({ group }) => group !== invitation.group), invitation].slice(
                -INVITATIONS_MAX,
            ),
        );
    }

    /** @param {string} address */
    async removeInvitation(address) {
        if (!this.#session.storage.invitations.get().some(({ group }) => group === address)) return;
        await this.#session.storage.invitations.update((invitations) =>
            invitations.filter(({ group }) => group !== address),
        );
    }

    /** @param {string} address @param {Element | undefined} bookmark */
    setBookmark(address, bookmark) {
        const group = this.get(address);
        const deleted = group.marks?.deleted;
        const nickname = bookmark?.getChildText('nick');
        const isRenamed = nickname !== group.bookmark?.getChildText('nick');
        group.learn({ bookmark, listing: undefined });
        if (group.marks?.deleted !== deleted) this.cleared.emit(address);
        if (nickname && isRenamed) group.rename(nickname);
        group.update();
        this.removeInvitation(address).catch(logUnexpected);
        this.changed.emit(address);
        this.outdated.emit(address);
    }

    /**
     * Keeps the bookmark of a deleted group from joining a stranger's group at the same address. The server does that for its own
     * groups. After a failure, the next connection finds the group gone again.
     * @param {Group} group
     */
    async noteGone({ address, bookmark, isLocal, wantsJoin }) {
        const { connection } = this.#session;
        if (!connection || isLocal || !bookmark || !wantsJoin) return;

        const extensions = bookmark.getChild('extensions');
        const others = extensions
            ?.getChildElements()
            .filter((one) => !one.is('gone', ns.EIDER_CLIENT));
        const marked = xml(
            'conference',
            { ...bookmark.attrs, autojoin: false },
            bookmark.getChildElements().filter((child) => child !== extensions),
            xml('extensions', {}, others, xml('gone', { xmlns: ns.EIDER_CLIENT })),
        );
        await publishPrivate(connection, ns.BOOKMARKS, xml('item', { id: address }, marked));
        this.setBookmark(address, marked);
    }

    /**
     * Without a list, the subscriptions (MUC/Sub) and the invitations say in which groups the user takes part.
     * @param {Connection} connection
     * @param {boolean} areNamed Whether the server has answered the last request for the list.
     */
    async noteList(connection, areNamed) {
        if (areNamed) this.#subscribedOn = undefined;
        else if (this.#subscribedOn !== connection) await this.#loadSubscriptions(connection);
        if (areNamed === this.areNamed) return;
        this.areNamed = areNamed;
        this.#applyInvitations();
    }

    /** @param {Connection} connection */
    async #loadSubscriptions(connection) {
        const { cache, services } = this.#session;
        const request = xml('subscriptions', { xmlns: ns.MUCSUB });
        const result = services?.rooms
            ? await cache.get(connection, request, services.rooms).catch(ignoreRefusal)
            : undefined;
        const nicknames = new Map(
            result
                ?.getChildren('subscription')
                .map(({ attrs }) => [this.get(attrs.jid ?? ''), attrs.nick ?? '']),
        );
        for (const group of this.all()) group.learn(group.subscribedAs(nicknames.get(group)));
        this.#subscribedOn = connection;
    }

    /** A group without a bookmark is joined only after the list has been compared. @param {Connection} connection */
    async #load(connection) {
        const items = await itemsOf(
            this.#session.cache.get(connection, pubsub(xml('items', { node: ns.BOOKMARKS }))),
        );
        const bookmarks = new Map(
            items.map((item) => [
                this.get(item.attrs.id ?? ''),
                item.getChild('conference', ns.BOOKMARKS),
            ]),
        );
        for (const group of this.all()) {
            group.learn({ bookmark: bookmarks.get(group), listing: undefined });
            if (group.bookmark && group.wantsJoin)
                this.removeInvitation(group.address).catch(logUnexpected);
        }
    }

    #applyInvitations() {
        const invitations = this.#session.storage.invitations.get();
        const added = new Set(
            invitations.filter(({ isMember }) => isMember).map(({ group }) => this.get(group)),
        );
        for (const group of this.all())
            group.learn({ isAdded: !this.areNamed && added.has(group) });
    }

    /** @param {Element} stanza */
    #receiveBookmarks(stanza) {
        for (const change of eventOf(stanza, ns.BOOKMARKS)?.getChildElements() ?? []) {
            this.setBookmark(change.attrs.id ?? '', change.getChild('conference', ns.BOOKMARKS));
        }
    }

    /** @param {Element} stanza */
    #receiveNotice(stanza) {
        const group = this.find(stanza.attrs.from ?? '');
        // A remote group that the user has left could provoke a request, and so learn that she is online.
        if (!group || (!group.isLocal && group.membership === 'left')) return;
        const notice = eventOf(stanza, ns.MUCSUB_CONFIG)?.getChild('item')?.getChild('message');
        const isAboutMembers = notice?.getChild('members-changed', ns.EIDER_MEMBERSHIP);
        const source = isAboutMembers ? notice : stanza;
        const items = source?.getChild('x', ns.MUC_USER)?.getChildren('item') ?? [];
        for (const { jid, affiliation } of items.map(({ attrs }) => attrs))
            group.members.apply({ jid, affiliation }, this.account, true);
        if (isAboutMembers && items.length === 0) group.members.forget();
        if (isAboutMembers) return group.noteMembers();
        if (items.length > 0) group.noteMembers();

        const change = eventOf(stanza, ns.MUCSUB_SUBSCRIBERS)
            ?.getChild('item')
            ?.getChildElements()[0];
        if (change?.attrs.jid === this.account) {
            group.nickname = change.attrs.nick ?? group.nickname;
            group.learn({
                isSubscribed: change.is('subscribe'),
                listing: undefined,
                isRemoved: false,
            });
            if (group.isSubscribed) this.entered.emit(group.address);
            this.outdated.emit(group.address);
        }

        const { connection } = this.#session;
        const isReconfigured =
            stanza.attrs.type === 'groupchat' &&
            stanza.getChild('x', ns.MUC_USER)?.getChild('status');
        if (!isReconfigured && !eventOf(stanza, ns.MUCSUB_CONFIG)) return;
        group.members.forget();
        if (connection) group.describe(connection).catch(logUnexpected);
    }

    /** Asking a remote group would tell a stranger that the user is online. @param {Connection} connection */
    async #describeInvitations(connection) {
        const { storage, services } = this.#session;
        for (const { group, isMember: known } of storage.invitations.get()) {
            if (known !== undefined || domainOf(group) !== services?.rooms) continue;
            const { name, features = [] } =
                (await describe(connection, group).catch(ignoreRefusal)) ?? {};
            const isMember =
                features.includes('muc_membersonly') && !features.includes('muc_passwordprotected');
            if (this.#session.isStopped) return;
            await storage.invitations.update((all) =>
                all.map((one) => (one.group === group ? { ...one, name, isMember } : one)),
            );
        }
    }

    /** The server delivers an invitation only once, so the device stores it. @param {Element} outer */
    #receiveInvitation(outer) {
        const stanza = unwrap(outer, this.account);
        const invitation = stanza && stanza.attrs.type !== 'groupchat' && readInvitation(stanza);
        if (!invitation || invitation.from === this.account || this.#session.isStopped) return;

        const { group, from, isDirect } = invitation;
        if (from !== group || isDirect || !this.find(group)?.isLocal)
            return this.#keepInvitation(invitation);
        this.#held.set(group, invitation);
        this.held.emit(group);
    }

    /** @param {(address: string) => boolean} isKnown Whether the list's entry for a group is current. */
    releaseInvitations(isKnown) {
        for (const [address, invitation] of this.#held) {
            if (isKnown(address) && this.#held.delete(address)) this.#keepInvitation(invitation);
        }
    }

    /** @param {Invitation} invitation */
    #keepInvitation(invitation) {
        // Anybody can send a direct invitation, so it must not hide who has made the user a member.
        const stored = this.#session.storage.invitations.get();
        const hasMediated = stored.some((one) => one.group === invitation.group && !one.isDirect);
        if (invitation.isDirect && hasMediated) return;

        const known = invitation.isDirect
            ? this.#groups.get(invitation.group)
            : this.find(invitation.group);
        if (known?.isSubscribed || (known?.bookmark && known.wantsJoin)) return known.update();
        // A cluster that is being upgraded may not report the new membership.
        const isUnlisted = known?.isLocal && this.areNamed && known.membership === 'none';
        if (known?.bookmark || isUnlisted) this.outdated.emit(invitation.group);
        if (known) this.invited.emit(known);
        this.addInvitation(invitation).then(() => known?.update(), logUnexpected);
    }
}

/**
 * XEP-0045 §7.8.2, XEP-0249
 * @param {Element} stanza
 * @returns {Invitation | undefined}
 */
export function readInvitation(stanza) {
    const sender = bare(stanza.attrs.from ?? '');
    const mediated = stanza.getChild('x', ns.MUC_USER);
    const invite = mediated?.getChild('invite');
    if (invite?.attrs.from) {
        const password = mediated?.getChildText('password') ?? undefined;
        const from =
            bare(invite.attrs.from) === sender ? invite.attrs.from : bare(invite.attrs.from);
        return {
            group: sender,
            from,
            reason: invite.getChildText('reason') || undefined,
            password,
        };
    }
    const { jid, reason, password } = stanza.getChild('x', ns.DIRECT_INVITATION)?.attrs ?? {};
    if (!jid) return undefined;
    return { group: bare(jid).toLowerCase(), from: sender, reason, password, isDirect: true };
}
