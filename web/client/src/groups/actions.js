// What a user can do with groups: `chat.groups`.

import { xml } from '../../vendor/xmpp.js';
import { ChatError, errorOf, ignoreRefusal, invalid, logUnexpected, reasonOf } from '../errors.js';
import { derive } from '../live.js';
import { randomId } from '../platform.js';
import { domainOf, normalise } from '../protocol/address.js';
import { describe } from '../protocol/discovery.js';
import { publishPrivate } from '../protocol/items.js';
import * as ns from '../protocol/ns.js';
import { form } from '../protocol/xml.js';
import { adminQuery, readHiddenOccupants, readMembers, readMutedOthers } from './members.js';
import { isNeutral } from './nicknames.js';
import { rightsIn, rightsOver } from './rights.js';

/** @import * as api from '../../api.js' */
/** @import { Connection } from '../protocol/connection.js' */
/** @import { Group } from './group.js' */

/** The server stores one after the other, so the last of a long list could time out, and hold up the user's messages. */
const INVITATIONS_AT_ONCE = 20;

/** With `openhistory`, people who join a public group read what was written since it became public. */
const HIDDEN_HISTORY = { hidehistory: '1', openhistory: '1' };

const PRIVATE_GROUP = {
    persistentroom: '1',
    membersonly: '1',
    publicroom: '0',
    whois: 'anyone',
    announcemembers: '1',
    ...HIDDEN_HISTORY,
};

/** Its members have joined a private group, so outsiders get neither their addresses nor their presence. */
const HIDDEN_MEMBERS = { whois: 'moderators', presencebroadcast: 'moderator' };

const SHOWN_MEMBERS = {
    whois: 'anyone',
    presencebroadcast: ['moderator', 'participant', 'visitor'],
    reservednick: '0',
};

/** The settings that XEP-0045 does not define, whose fields have a prefix. */
const OWN_SETTINGS = [
    'announcemembers',
    'hidehistory',
    'hidemembers',
    'onlyadminswrite',
    'openhistory',
    'reservednick',
];

/** @param {string} name */
const fieldFor = (name) => `${OWN_SETTINGS.includes(name) ? 'x-' : ''}muc#roomconfig_${name}`;

/** @param {Record<string, string | string[]>} settings */
function configuration(settings) {
    const fields = Object.entries(settings).map(([name, value]) => [fieldFor(name), value]);
    return xml(
        'query',
        { xmlns: ns.MUC_OWNER },
        form({ FORM_TYPE: `${ns.MUC}#roomconfig`, ...Object.fromEntries(fields) }),
    );
}

/** @param {Connection} connection @param {Group} group */
const unregister = (connection, group) =>
    connection.request('set', xml('query', { xmlns: ns.REGISTER }, xml('remove')), group.address);

/**
 * Ends the user's affiliation, and returns false if she keeps it: in a shared group's room, and as the last owner of a public
 * group.
 * @param {Connection} connection
 * @param {Group} group
 */
async function resign(connection, group) {
    try {
        await unregister(connection, group);
        return true;
    } catch (error) {
        ignoreRefusal(error);
        if (reasonOf(error).code !== 'conflict') return false;
        if (!group.info) await group.describe(connection);
        if (!group.isPublic)
            throw new ChatError('last-owner', 'Choose another owner first, or delete the group.');
        return false;
    }
}

/** @implements {api.Groups} */
export class GroupActions {
    #session;
    #groups;
    #profiles;
    #names;
    #markers;
    #outbox;

    /** @param {import('../chat.js').Parts} parts */
    constructor({ session, groups, profiles, names, markers, outbox }) {
        this.#session = session;
        this.#groups = groups;
        this.#profiles = profiles;
        this.#names = names;
        this.#markers = markers;
        this.#outbox = outbox;
        this.onMembers = groups.membersChanged.on;
        this.invitations = derive(session.storage.invitations, (all) =>
            all.map(({ group, name, from, reason, isDirect }) => {
                // Anybody can pose as a group, and name any inviter.
                const services = session.services ?? session.storage.device.get()?.services;
                const isProven = isDirect || domainOf(group) === services?.rooms;
                return { group, name, from: isProven ? from : group, reason };
            }),
        );
        groups.entered.on((address) => this.#keepAnswer(groups.get(address)).catch(logUnexpected));
    }

    /** Keeps an answer by writing, or a random nickname, for all devices and later starts. @param {Group} group */
    async #keepAnswer(group) {
        const { connection } = this.#session;
        if (!connection || !group.needsBookmark) return;
        await this.#bookmark(connection, group, true);
        this.#markers.markInvitationRead(group.address);
    }

    /** @param {{name: string, members?: readonly string[]}} options */
    async create({ name, members = [] }) {
        const invitees = members.map(normalise);
        const connection = await this.#session.connected();
        const service = this.#session.services?.rooms;
        if (!service) throw new ChatError('unsupported', 'The server has no groups.');

        const group = this.#groups.get(`${randomId().slice(-12)}@${service}`);
        await group.join(connection);
        await connection.request(
            'set',
            configuration({ ...PRIVATE_GROUP, roomname: name }),
            group.address,
        );
        await group.describe(connection);
        await this.#bookmark(connection, group, true);
        // The group exists now, even if somebody refuses invitations.
        const invite = (/** @type {string} */ address) =>
            this.invite(group.address, address).catch(ignoreRefusal);
        for (let at = 0; at < invitees.length; at += INVITATIONS_AT_ONCE)
            await Promise.all(invitees.slice(at, at + INVITATIONS_AT_ONCE).map(invite));
        return group.address;
    }

    /** @param {string} address @param {{nickname?: string, password?: string}} options */
    async join(address, { nickname, password } = {}) {
        const connection = await this.#session.connected();
        const info = await describe(connection, normalise(address));
        if (!info.features.includes(ns.MUC)) throw invalid(`${address} is not a group.`);

        const group = this.#groups.get(info.address);
        group.info = info;
        password ??= this.#session.storage.invitations
            .get()
            .find((invitation) => invitation.group === group.address)?.password;
        await group.join(connection, { nickname, password });
        await this.#bookmark(connection, group, true, password);
        this.#markers.markInvitationRead(group.address);
    }

    /** @param {string} address */
    async leave(address) {
        const connection = await this.#session.connected();
        const invitation = this.#session.storage.invitations
            .get()
            .find(({ group }) => group === address);
        await this.#groups.removeInvitation(address);
        const to = normalise(address);
        this.#markers.markInvitationRead(to);
        // The refusal shows that the user is online, and a remote group can name any inviter.
        const isLocal = this.#groups.find(to)?.isLocal;
        if (invitation && isLocal && this.#session.strangers.isAccepted(invitation.from)) {
            connection.send(
                xml(
                    'message',
                    { to },
                    xml('x', { xmlns: ns.MUC_USER }, xml('decline', { to: invitation.from })),
                ),
            );
        }

        // An invitation can name any address, so it does not prove that this is a group.
        const group = this.#groups.find(to);
        if (!group || !to.includes('@')) return;
        // A join that is under way would otherwise follow the leaving, and undo it.
        if (group.isLocal && group.wantsJoin) await group.ready(connection).catch(ignoreRefusal);
        await group.whileLeaving(() => this.#withdraw(connection, group));
    }

    /** @param {Connection} connection @param {Group} group */
    async #withdraw(connection, group) {
        if (group.isLocal) {
            const hasResigned = await resign(connection, group);
            const isMember = group.membership === 'occupant' || group.membership === 'invited';
            // The server learns that a member has left when her bookmark stops joining.
            if (!hasResigned && isMember && !group.bookmark)
                await this.#bookmark(connection, group, true);
        } else if (group.info?.features.includes(ns.MUC)) {
            // A remote server that is down must not keep the user in its group.
            unregister(connection, group).catch(logUnexpected);
        }
        const unsubscribe = xml('unsubscribe', { xmlns: ns.MUCSUB });
        if (group.isSubscribed)
            await connection.request('set', unsubscribe, group.address).catch(ignoreRefusal);
        await this.#forget(connection, group);
    }

    /** @param {string} address @param {string} invitee */
    async invite(address, invitee) {
        const { connection, group } = await this.#enter(address);
        const id = randomId();
        const invitation = xml(
            'x',
            { xmlns: ns.MUC_USER },
            xml('invite', { to: normalise(invitee) }),
        );
        /** @type {ChatError | undefined} */
        let refusal;
        connection.send(xml('message', { to: group.address, id }, invitation));
        const stop = connection.received.on((stanza) => {
            if (stanza.attrs.id === id && stanza.attrs.type === 'error')
                refusal = errorOf(stanza.getChild('error'));
        });
        // Success has no answer, but a refusal arrives before the answer to a later request.
        await describe(connection, group.address).finally(stop);
        if (refusal) throw refusal;
    }

    /** @param {string} address @param {api.Profile} changes */
    async setProfile(address, { name, picture }) {
        const { connection, group } = await this.#enter(address);
        if (name !== undefined)
            await connection.request('set', configuration({ roomname: name }), group.address);
        if (picture) await this.#profiles.change(group.address, { picture });
        await group.describe(connection);
    }

    /** @param {string} address @param {boolean} isPublic */
    async setPublic(address, isPublic) {
        const connection = await this.#session.connected();
        const to = normalise(address);
        const owner = await connection.request('get', xml('query', { xmlns: ns.MUC_OWNER }), to);
        const isSet = (/** @type {string} */ name, values = ['1', 'true']) =>
            owner
                ?.getChild('x', ns.FORMS)
                ?.getChildren('field')
                .some(
                    (field) =>
                        field.attrs.var === fieldFor(name) &&
                        values.includes(field.getChildText('value') ?? ''),
                );
        const change = (/** @type {Record<string, string | string[]>} */ settings) =>
            connection.request('set', configuration(settings), to);

        // Only a private group that shows addresses announces its members, so that setting records that it was one.
        if (isPublic) {
            const needsMark = isSet('whois', ['anyone']) && isSet('announcemembers', ['0']);
            const opened = { membersonly: '0', ...(needsMark && { announcemembers: '1' }) };
            if (!isSet('membersonly')) {
                await change({ ...opened, ...HIDDEN_MEMBERS });
                return;
            }
            // A server that has this setting also understands `hidemembers`.
            if (!isSet('openhistory', ['0', '1'])) {
                throw new ChatError(
                    'unsupported',
                    "The group's server would show its earlier messages and its members' names to strangers.",
                );
            }
            await change({ ...opened, hidemembers: '1' });
            return;
        }
        // The visitors leave first, because their departure would show their addresses.
        await change({ membersonly: '1' });
        if (isSet('announcemembers')) await change(SHOWN_MEMBERS);
    }

    /** @param {string} address @param {boolean} isChannel */
    async setChannel(address, isChannel) {
        const { connection, group } = await this.#enter(address);
        const settings = configuration({ onlyadminswrite: isChannel ? '1' : '0' });
        await connection.request('set', settings, group.address);
        // A server ignores the settings that it does not know.
        await group.describe(connection);
        if (group.info?.isChannel !== isChannel)
            throw new ChatError('unsupported', "The group's server has no channels.");
    }

    /** @param {string} address */
    async isHistoryHidden(address) {
        const connection = await this.#session.connected();
        return (await describe(connection, normalise(address))).hidesHistory;
    }

    /** @param {string} address @param {boolean} isHidden */
    async setHistoryHidden(address, isHidden) {
        await this.#session.request(
            'set',
            configuration(isHidden ? HIDDEN_HISTORY : { hidehistory: '0' }),
            normalise(address),
        );
    }

    /** @param {string} address */
    async members(address) {
        const { connection, group } = await this.#enter(address);
        const members = await readMembers(connection, group);
        return (await this.#describeMembers(connection, group, members)).members;
    }

    /** @param {string} address */
    async membersAndRights(address) {
        const { connection, group } = await this.#enter(address);
        return this.#describeMembers(connection, group, await group.members.get(connection));
    }

    /** @param {Connection} connection @param {Group} group @param {api.Member[]} members */
    async #describeMembers(connection, group, members) {
        const rights = rightsIn(group, members, connection.account);
        if (rights.mayModerate && group.isPublic && group.isLocal) {
            const others = await readMutedOthers(connection, group);
            members.push(
                ...others.filter(
                    (other) => !members.some((member) => member.address === other.address),
                ),
            );
        }
        const addresses = members.flatMap((member) => member.address ?? []);
        await this.#names.load(addresses, { withPictures: true });
        const described = members.map((member) => ({
            ...member,
            ...rightsOver(member, rights, connection.account),
            name: member.address && this.#names.of(member.address),
            pictureUrl: member.address && this.#names.pictureOf(member.address),
        }));
        return { members: described, rights };
    }

    /** @param {string} address */
    async rights(address) {
        const { connection, group } = await this.#enter(address);
        return rightsIn(group, await readMembers(connection, group), connection.account);
    }

    /** @param {string} address @param {string} member @param {api.Role} role */
    async setRole(address, member, role) {
        await this.#change(
            address,
            adminQuery({
                jid: normalise(member),
                affiliation: role === 'banned' ? 'outcast' : role,
            }),
        );
    }

    /** @param {string} address @param {string} nick @param {boolean} hasVoice */
    setVoice(address, nick, hasVoice) {
        return this.#change(
            address,
            adminQuery({ nick, role: hasVoice ? 'participant' : 'visitor' }),
        );
    }

    /** @param {string} address @param {Pick<api.Member, 'address' | 'nickname'>} member @param {boolean} isMuted */
    async setMuted(address, member, isMuted) {
        const { connection, group } = await this.#enter(address);
        // Other servers can mute only occupants, and a nickname may have passed to somebody else.
        const occupants = [...group.occupants, ...(await readHiddenOccupants(connection, group))];
        const occupant = occupants.find(([, one]) => one.address === member.address);
        const nick = member.address ? occupant?.[0] : member.nickname;
        // In a channel, a role only gives or takes voice for the visit.
        const isByNick = nick && !(group.info?.isChannel && member.address);
        const person = isByNick ? { nick } : { jid: normalise(member.address ?? '') };
        await connection.request(
            'set',
            adminQuery({ ...person, role: isMuted ? 'visitor' : 'participant' }),
            group.address,
        );
        // No presence shows the mute of somebody who had no voice anyway.
        if (group.info?.isChannel) group.members.forget();
        group.noteMembers();
    }

    /** XEP-0045 §10.9 @param {string} address */
    async delete(address) {
        const { connection, group } = await this.#enter(address);
        await connection.request(
            'set',
            xml('query', { xmlns: ns.MUC_OWNER }, xml('destroy')),
            group.address,
        );
        await this.#forget(connection, group);
    }

    /**
     * XEP-0425
     * @param {api.Message} message
     * @param {string} [reason]
     */
    async moderate({ conversation, ids, file, moreFiles = [] }, reason) {
        // The server deletes the message's files.
        if (file) await this.#outbox.copied([file, ...moreFiles].flatMap(({ url }) => url ?? []));
        const action = [xml('retract', { xmlns: ns.RETRACT }), reason && xml('reason', {}, reason)];
        return this.#change(
            conversation,
            xml('moderate', { xmlns: ns.MODERATE, id: ids.stanza }, action),
        );
    }

    /** @param {string} address @param {import('../../vendor/xmpp.js').Element} request */
    async #change(address, request) {
        const { connection, group } = await this.#enter(address);
        await connection.request('set', request, group.address);
    }

    /** @param {string} address */
    async #enter(address) {
        const connection = await this.#session.connected();
        const group = this.#groups.find(normalise(address));
        if (!group) throw invalid(`${address} is not one of the user's groups.`);
        await group.ready(connection);
        return { connection, group };
    }

    /** @param {Connection} connection @param {Group} group */
    async #forget(connection, group) {
        group.learn({ isSubscribed: false, listing: 'left' });
        // This comes last, because it makes the other devices read the list again.
        await this.#bookmark(connection, group, false);
    }

    /** @param {Connection} connection @param {Group} group @param {boolean} autojoin @param {string} [password] */
    async #bookmark(connection, group, autojoin, password) {
        const secret = password ?? group.bookmark?.getChildText('password');
        // A group that hides names keeps the nickname itself, and only until it becomes private again.
        const isHidden = group.hidesNames && isNeutral(group.nickname);
        const nickname = isHidden ? undefined : group.nickname;
        const extensions = (
            group.bookmark?.getChild('extensions')?.getChildElements() ?? []
        ).filter((child) => child !== group.privateMark && !child.is('gone', ns.EIDER_CLIENT));
        if ((group.info && !group.isPublic) || (isHidden && !group.isVisitor))
            extensions.push(xml('private', { xmlns: ns.EIDER_CLIENT }));
        const bookmark = xml(
            'conference',
            { xmlns: ns.BOOKMARKS, autojoin, name: group.bookmark?.attrs.name ?? group.info?.name },
            nickname && xml('nick', {}, nickname),
            secret && xml('password', {}, secret),
            extensions.length > 0 && xml('extensions', {}, extensions),
        );
        await publishPrivate(
            connection,
            ns.BOOKMARKS,
            xml('item', { id: group.address }, bookmark),
        );
        this.#groups.setBookmark(group.address, bookmark);
    }
}
