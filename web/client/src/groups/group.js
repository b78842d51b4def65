// One group (XEP-0045): keeps this session in it, and knows who is behind its messages.

import { xml } from '../../vendor/xmpp.js';
import {
    errorOf,
    expectReturn,
    ignoreRefusal,
    isPermanent,
    logUnexpected,
    reasonOf,
} from '../errors.js';
import { OWN, ROOM } from '../messages/record.js';
import { randomId } from '../platform.js';
import { bare, domainOf, resourceOf, userOf } from '../protocol/address.js';
import { describe } from '../protocol/discovery.js';
import * as ns from '../protocol/ns.js';
import { Job, serial } from '../tasks.js';
import { MemberCache } from './members.js';
import { bookmarkOf, isMarkedGone, membershipOf } from './membership.js';
import { isNeutral, neutralNickname, reservedNickname, reserveNickname } from './nicknames.js';

/** @import { Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Facts } from './membership.js' */
/** @typedef {{nickname?: string, password?: string}} JoinOptions */

const SELF_PING_MS = 60_000;
const MEMBERS_BURST_MS = 1000;
const NICKNAME_ATTEMPTS = 5;
const INVALID_NICKNAME = ['jid-malformed', 'not-acceptable'];
const STATUS = { self: '110', renamed: '303', shutdown: '332', technical: '333' };

/** @param {Element} presence */
const statusCodes = (presence) =>
    presence
        .getChild('x', ns.MUC_USER)
        ?.getChildren('status')
        .map(({ attrs }) => attrs.code) ?? [];

export class Group {
    /** The user's own. @type {string | undefined} */
    nickname;
    /** By nickname. @type {Map<string, {address?: string, affiliation?: string, isMuted: boolean}>} */
    occupants = new Map();
    /** @type {Awaited<ReturnType<typeof describe>> | undefined} */
    info;
    members = new MemberCache(this);
    /** Whether its server has reported that it was deleted. */
    isGone = false;

    /** @type {Facts} */
    #facts = {};
    #session;
    #groups;
    #stay;
    #reportMembers;
    /** The user can accept an invitation while the session is joining by itself. */
    #inTurn = serial();
    /** Addresses by occupant id (XEP-0421). @type {Map<string, string>} */
    #addresses = new Map();
    /** @type {{connection: Connection, done: Promise<void>} | undefined} */
    #entering;
    /** The connection that has joined. @type {Connection | undefined} */
    #joined;
    /** Since this time, the session has been in the group, and `hidesNames` has not changed. */
    #followedSince = 0;
    #isLeaving = false;

    /** @param {import('../session.js').Session} session @param {import('./groups.js').Groups} groups @param {string} address */
    constructor(session, groups, address) {
        this.address = address;
        this.#session = session;
        this.#groups = groups;
        this.#stay = new Job(session, (connection) => this.#stayIn(connection));
        this.#reportMembers = new Job(session, async () => groups.membersChanged.emit(address));
    }

    get membership() {
        return membershipOf(this.#facts);
    }

    get takesPart() {
        return this.membership === 'occupant' || this.membership === 'subscriber';
    }

    get bookmark() {
        return bookmarkOf(this.#facts);
    }

    get isSubscribed() {
        return Boolean(this.#facts.isSubscribed);
    }

    /** Whether the conversation list names the user as a member. */
    get isListed() {
        return this.#facts.listing === 'member';
    }

    get isAddedByUser() {
        return Boolean(this.#facts.isAddedByUser);
    }

    get isAddedByOperator() {
        return Boolean(this.#facts.details?.isAddedByOperator);
    }

    /** Whether this session is in the group. */
    get isJoined() {
        return Boolean(this.#joined);
    }

    get isInviterTrusted() {
        return Boolean(this.#facts.isInviterTrusted);
    }

    /** Whether the user has answered by writing, or has got a random nickname, and nothing records that yet. */
    get needsBookmark() {
        const { bookmark, nickname, hidesNames } = this;
        const isUnrecorded = bookmark
            ? isNeutral(nickname) && !hidesNames && !bookmark.getChildText('nick')
            : this.#facts.hasWritten;
        return Boolean(isUnrecorded) && this.wantsJoin && !this.#isLeaving;
    }

    get isLocal() {
        return domainOf(this.address) === this.#session.services?.rooms;
    }

    get hasArchive() {
        return this.info?.features.includes(ns.MAM) ?? this.#facts.details?.hasArchive ?? true;
    }

    get isPublic() {
        return Boolean(this.info && !this.info.features.includes('muc_membersonly'));
    }

    /** What list/flags.js has stored. */
    get marks() {
        return this.bookmark?.getChild('extensions')?.getChild('marks', ns.EIDER_CLIENT)?.attrs;
    }

    get showsAddresses() {
        return (
            this.info?.features.includes('muc_nonanonymous') ?? this.#facts.details?.showsAddresses
        );
    }

    get isAnonymousAndPublic() {
        return this.isPublic && !this.showsAddresses;
    }

    /** Whether it holds its members to reserved nicknames, so that strangers do not learn their names. See `setPublic`. */
    get hidesNames() {
        return this.isAnonymousAndPublic && Boolean(this.info?.enforcesNicknames);
    }

    /** In the bookmark, it says that the user has not agreed to show her name to strangers. */
    get privateMark() {
        return this.bookmark?.getChild('extensions')?.getChild('private', ns.EIDER_CLIENT);
    }

    /** Whether the user is in the group without having been a member of it while it was private. */
    get isVisitor() {
        return this.occupants.get(this.nickname ?? '')?.affiliation === 'none' && !this.privateMark;
    }

    /**
     * Whether a message may be from before the group became public. The group does not say when that was.
     * @param {{nickname?: string, time?: number}} message
     */
    mayBePrivate({ nickname, time = 0 }) {
        const isRecent = this.#joined && time >= this.#followedSince;
        return this.hidesNames && !this.isVisitor && !isRecent && !isNeutral(nickname);
    }

    /** Mentions there name a nickname, by which the server finds an absent member only if it is reserved or in her bookmark. */
    get #needsReservation() {
        const isKnown = this.isSubscribed || this.bookmark?.getChildText('nick');
        return this.isLocal && this.isListed && this.isAnonymousAndPublic && !isKnown;
    }

    /** Whether the user's sessions should be in it. After a removal, each connection and each message tries again. */
    get wantsJoin() {
        return membershipOf({ ...this.#facts, isRemoved: false }) === 'occupant';
    }

    /** Whether it depends on the inviter that the user's sessions join. */
    get isUnanswered() {
        return (
            membershipOf({ ...this.#facts, isRemoved: false, isInviterTrusted: false }) ===
            'invited'
        );
    }

    /** Joins or leaves if the membership changes. @param {Facts} changes */
    learn(changes) {
        const { membership, wantsJoin, isListed, isAddedByUser, isAddedByOperator } = this;
        // What the user did in a deleted group does not apply to a new one at its address.
        const isDeleted = isMarkedGone(changes.bookmark) && !isMarkedGone(this.#facts.bookmark);
        const forgotten = isDeleted && { hasWritten: false, isRemoved: false };
        this.#facts = { ...this.#facts, ...changes, ...forgotten };
        this.isGone ||= isDeleted;
        if (this.wantsJoin !== wantsJoin) this.update();
        if (isDeleted && !this.isSubscribed) this.nickname = undefined;
        const hasNewOrigin =
            this.isAddedByUser !== isAddedByUser || this.isAddedByOperator !== isAddedByOperator;
        if (this.membership !== membership) this.members.forget();
        if (this.membership !== membership || hasNewOrigin) this.#groups.changed.emit(this.address);
        if (this.isListed && !isListed) this.#groups.listed.emit(this.address);
    }

    /** Takes over what the conversation list says. @param {Facts['details']} details @param {Facts} [others] */
    follow(details, others) {
        const subscription = this.#groups.areNamed && this.subscribedAs(details?.subscribedAs);
        const isAddedAgain = details && !this.#facts.details && this.membership === 'removed';
        this.learn({ details, ...subscription, ...others });
        if (isAddedAgain) this.update();
        // A subscriber misses the notice while she is offline.
        const { connection } = this.#session;
        if (connection && this.info && details && details.isPublic !== this.isPublic)
            this.describe(connection).catch(logUnexpected);
    }

    /** @param {string | undefined} nickname That of the user's subscription, if she has one. @returns {Facts} */
    subscribedAs(nickname) {
        if (nickname === undefined) return { isSubscribed: false };
        if (!this.#joined) {
            if (this.nickname && this.nickname !== nickname) this.noteMembers();
            this.nickname = nickname;
        }
        return { isSubscribed: true, isRemoved: false };
    }

    update() {
        if (!this.wantsJoin) this.#leave();
        else if (!this.#joined || this.#joined.error) this.#stay.schedule();
    }

    /** Until the bookmark says that the user has left, a join or its bookmark would undo that. @param {() => Promise<void>} work */
    async whileLeaving(work) {
        this.#isLeaving = true;
        await work().finally(() => {
            this.#isLeaving = false;
            this.update();
        });
    }

    /** Takes the nickname that the user has chosen on another device. @param {string} nickname */
    rename(nickname) {
        if (!this.#joined || nickname === this.nickname) return;
        this.#leave();
        this.update();
    }

    noteMembers() {
        this.#reportMembers.schedule(MEMBERS_BURST_MS);
    }

    /** For a session whose message the group has refused, because it does not know that session. */
    rejoin() {
        this.#forgetSession();
        // The list may lack the group so far. Only a member can join a private one, so trying does no harm.
        const mayBeMember = this.membership === 'none' && this.isLocal && !this.isPublic;
        if (mayBeMember || this.membership === 'invited')
            this.learn({ listing: 'member', hasWritten: true });
        this.update();
    }

    /** Resolves when the session can read and write, as far as the user takes part. @param {Connection} connection */
    async ready(connection) {
        const needsJoin = this.wantsJoin && this.#joined !== connection;
        if (this.info && !needsJoin) return;
        if (this.#entering?.connection !== connection)
            this.#entering = { connection, done: this.#enter(connection) };
        const entering = this.#entering;
        await entering.done.finally(() => {
            if (this.#entering === entering) this.#entering = undefined;
        });
    }

    /** @param {Connection} connection */
    async describe(connection) {
        const info = await describe(connection, this.address);
        const { info: before, showsAddresses, hidesNames } = this;
        this.info = info;
        // Beside her address, the nickname would show which anonymous messages were the user's.
        if (before && !showsAddresses && this.showsAddresses && !this.isSubscribed)
            this.nickname = undefined;
        // A group does not announce the presence that it starts or stops hiding, nor the new ids of its occupants.
        if (before && this.#joined === connection && showsAddresses !== this.showsAddresses) {
            this.#forgetSession();
            this.update();
            this.noteMembers();
        }
        if (before && hidesNames !== this.hidesNames) {
            this.#followedSince = this.#session.clock.now();
            this.noteMembers();
        }
        const { isChannel, isForEverybody } = this.info;
        if (
            before &&
            (before.isChannel !== isChannel || before.isForEverybody !== isForEverybody)
        ) {
            this.members.forget();
            this.noteMembers();
        }
        this.#groups.changed.emit(this.address);
    }

    /**
     * Joins, which creates the group if it does not exist.
     * @param {Connection} connection
     * @param {JoinOptions} [options]
     */
    join(connection, options = {}) {
        return this.#inTurn(async () => {
            if (
                this.#joined === connection &&
                (options.nickname || this.nickname) === this.nickname
            )
                return;
            this.#leave();
            await this.#join(connection, options);
        });
    }

    /**
     * Returns the user's reserved nickname, if she has or needs one. A group that hides names allows her no other.
     * @param {Connection} connection
     * @param {JoinOptions} options
     */
    async #reservation(connection, { nickname }) {
        if (!this.hidesNames && !this.#needsReservation) return undefined;
        const reserved = await reservedNickname(connection, this.address);
        if (!this.hidesNames) return reserved;

        if (reserved && nickname) {
            await reserveNickname(connection, this.address, nickname).catch((error) => {
                this.update();
                throw error;
            });
            return nickname;
        }
        const hasChosenName =
            nickname || (this.bookmark?.getChildText('nick') && !this.privateMark);
        if (reserved || hasChosenName) return reserved;

        // She is new, or was removed before the group became public.
        const neutral = neutralNickname();
        await reserveNickname(connection, this.address, neutral).catch(ignoreRefusal);
        return neutral;
    }

    /** @param {Connection} connection @param {JoinOptions} options @returns {Promise<void>} */
    async #join(connection, options) {
        const { nickname, password } = options;
        const reserved = await this.#reservation(connection, options);
        const chosen = nickname || reserved || this.bookmark?.getChildText('nick') || this.nickname;
        const user = userOf(connection.account);
        // Strangers need not learn the user's real name, nor the user name if they do not see her address.
        const wanted =
            chosen ||
            (this.isAnonymousAndPublic && neutralNickname()) ||
            (this.isLocal && !this.isPublic && (await this.#groups.ownName())) ||
            user;
        const secret = password ?? this.bookmark?.getChildText('password');
        this.occupants.clear();
        for (let attempt = 1; ; attempt++) {
            const history = this.hasArchive && xml('history', { maxstanzas: 0 });
            const request = xml(
                'x',
                { xmlns: ns.MUC },
                history,
                secret && xml('password', {}, secret),
            );
            // The error for an invalid address does not come from the group.
            const id = randomId();
            connection.send(
                xml(
                    'presence',
                    { id, to: `${this.address}/${wanted}${attempt > 1 ? ` ${attempt}` : ''}` },
                    request,
                ),
            );
            const answer = await connection.next(
                (stanza) =>
                    stanza.is('presence') &&
                    (bare(stanza.attrs.from ?? '') === this.address || stanza.attrs.id === id) &&
                    (stanza.attrs.type === 'error' ||
                        (!stanza.attrs.type && statusCodes(stanza).includes(STATUS.self))),
            );
            if (!answer.attrs.type) break;
            const error = errorOf(answer.getChild('error'));
            const isUnusableName =
                !chosen &&
                !this.isPublic &&
                wanted !== user &&
                INVALID_NICKNAME.includes(error.code);
            if (isUnusableName) return this.#join(connection, { nickname: user, password });
            if (error.code !== 'conflict' || attempt === NICKNAME_ATTEMPTS) throw error;
        }
        this.#joined = connection;
        this.#followedSince = this.#session.clock.now();
        this.isGone = false;
        this.learn({ isRemoved: false });
        if (this.#needsReservation && !reserved)
            reserveNickname(connection, this.address, this.nickname).catch(logUnexpected);
        this.#groups.entered.emit(this.address);
        if (!this.isLocal) this.#stay.schedule(SELF_PING_MS);
    }

    /** @param {Element} presence */
    receivePresence(presence) {
        const { from = '', type } = presence.attrs;
        const nickname = resourceOf(from);
        if (!nickname || (type && type !== 'unavailable')) return;
        const codes = statusCodes(presence);
        const isOwn = codes.includes(STATUS.self);
        const { jid, affiliation, role } =
            presence.getChild('x', ns.MUC_USER)?.getChild('item')?.attrs ?? {};
        const address = isOwn ? this.#session.account : jid && bare(jid);
        const occupantId = this.#occupantId(presence);
        if (occupantId && address) this.#addresses.set(occupantId, address);

        const isMuted = role === 'visitor';
        const item = { jid: address, affiliation, isMuted: type ? undefined : isMuted };
        this.members.apply(item, this.#session.account);
        const known = this.occupants.get(nickname);
        if (type || known?.affiliation !== affiliation || known?.isMuted !== isMuted)
            this.noteMembers();
        if (!type) {
            this.occupants.set(nickname, { address, affiliation, isMuted });
            if (isOwn) this.nickname = nickname;
            return;
        }
        this.occupants.delete(nickname);
        if (!isOwn || codes.includes(STATUS.renamed) || this.#joined !== this.#session.connection)
            return;
        this.#forgetSession();
        if (codes.includes(STATUS.shutdown) || codes.includes(STATUS.technical))
            return this.#stay.schedule(1000);
        this.isGone = Boolean(presence.getChild('x', ns.MUC_USER)?.getChild('destroy'));
        if (this.isGone) this.#groups.noteGone(this).catch(logUnexpected);
        // Unlike a kick, this ends when the list has the group again.
        const isExpelled = affiliation === 'none' || affiliation === 'outcast';
        this.learn({ isRemoved: true, ...(isExpelled && { details: undefined }) });
        this.#groups.outdated.emit(this.address);
    }

    /** @param {Element} stanza @param {boolean} isArchived @returns {import('../messages/record.js').Author} */
    authorOf(stanza, isArchived) {
        const nickname = resourceOf(stanza.attrs.from ?? '');
        if (!nickname) return { author: ROOM };

        // An occupant could put an address into a live message. The archive appends its own, as Eider does for a subscriber.
        const isTrusted = isArchived || (stanza.parent && this.isLocal);
        const stated = isTrusted
            ? stanza.getChildren('x', ns.MUC_USER).at(-1)?.getChild('item')?.attrs.jid
            : undefined;
        const occupantId = this.#occupantId(stanza);
        if (occupantId && stated && !this.#addresses.has(occupantId))
            this.#addresses.set(occupantId, bare(stated));
        const isCurrent = !isArchived && !stanza.getChild('delay', ns.DELAY);
        const byNickname = isCurrent
            ? this.occupants.get(nickname)?.address
            : stated && bare(stated);
        const sender = occupantId ? this.#addresses.get(occupantId) : byNickname;

        // A subscriber does not learn its occupant id, but its nickname is reserved.
        const isOwn = sender
            ? sender === this.#session.account
            : nickname === this.nickname && (this.isSubscribed || !occupantId);
        const identity = occupantId ?? sender;
        if (isOwn)
            return {
                author: OWN,
                sender: this.#session.account,
                nickname,
                isUnverified: !identity,
            };
        return {
            author: JSON.stringify(identity ?? [nickname]),
            sender,
            nickname,
            isUnverified: !identity,
        };
    }

    /** Whether a record from before the join may be the user's own. @param {import('../messages/record.js').Author} record */
    mayBeOwn({ author, nickname }) {
        const ownIds = [...this.#addresses].filter(
            ([, address]) => address === this.#session.account,
        );
        return (
            author !== OWN &&
            (nickname === this.nickname || ownIds.some(([id]) => JSON.stringify(id) === author))
        );
    }

    /** In a group without that feature, anybody can forge the element. @param {Element} stanza */
    #occupantId(stanza) {
        const isTrusted = this.info?.features.includes(ns.OCCUPANT_ID) ?? this.isLocal;
        return isTrusted ? stanza.getChild('occupant-id', ns.OCCUPANT_ID)?.attrs.id : undefined;
    }

    #forgetSession() {
        this.#joined = undefined;
        this.members.forget();
        this.occupants.clear();
    }

    #leave() {
        if (!this.#joined) return;
        this.#joined.send(
            xml('presence', { to: `${this.address}/${this.nickname}`, type: 'unavailable' }),
        );
        this.#forgetSession();
    }

    /** @param {Connection} connection */
    async #enter(connection) {
        try {
            // This fails for a group that no longer exists, which the join would create.
            await this.describe(connection).catch(expectReturn);
            if (!this.wantsJoin || this.#isLeaving) return;
            await this.join(connection).catch(expectReturn);
            // The user may have left meanwhile.
            if (!this.wantsJoin) this.#leave();
        } catch (error) {
            if (reasonOf(error).code === 'gone') {
                this.isGone = true;
                this.#groups.noteGone(this).catch(logUnexpected);
            }
            if (isPermanent(error)) this.learn({ isRemoved: true });
            throw error;
        }
    }

    /** @param {Connection} connection */
    async #stayIn(connection) {
        if (this.#joined === connection && !this.isLocal) {
            // XEP-0410: a remote server forgets its occupants without notice when it crashes.
            await connection
                .request('get', xml('ping', { xmlns: ns.PING }), `${this.address}/${this.nickname}`)
                .catch((error) => {
                    ignoreRefusal(error);
                    if (!['service-unavailable', 'feature-not-implemented'].includes(error.code))
                        this.#forgetSession();
                });
            this.#stay.schedule(SELF_PING_MS);
        }
        await this.ready(connection);
    }
}
