// Decides who may ring: contacts, and the members of the user's private groups.

/** @import { Tools } from '../src/calls.js' */
/** @import { Parts } from '../src/chat.js' */
/** @import { Group } from '../src/groups/group.js' */
/** @import { Connection } from '../src/protocol/connection.js' */

/** Each group takes three requests, which a stranger's proposals must not repeat without end. */
const GROUPS_MAX = 200;
const MEMBERS_CACHE_MS = 30_000;

export class Callers {
    #parts;
    #tools;
    /** @type {Map<Group, {time: number, addresses: Promise<(string | undefined)[]>}>} */
    #members = new Map();

    /** @param {Parts} parts @param {Tools} tools */
    constructor(parts, tools) {
        this.#parts = parts;
        this.#tools = tools;
        parts.groups.membersChanged.on((address) =>
            this.#members.delete(parts.groups.get(address)),
        );
    }

    /** Whether somebody may ring, as far as is known without a request. @param {string} address */
    isKnown(address) {
        /** @param {Group} group */
        const isPresent = ({ info, isPublic, occupants }) =>
            info && !isPublic && [...occupants.values()].some((one) => one.address === address);
        return this.#parts.contacts.has(address) || this.#groups().some(isPresent);
    }

    /** Whether the user is known to be allowed to ring at somebody's devices. @param {string} address */
    async ringsAt(address) {
        const { contacts } = this.#parts;
        // A subscription in either direction puts the user into the other's roster.
        const isContact = contacts.hasAccepted(address) || contacts.seesPresence(address);
        return isContact || this.isMember(address);
    }

    /** Whether somebody is a member of one of the groups. It does not wait for the slower ones. @param {string} address */
    async isMember(address) {
        const { connection } = this.#parts.session;
        if (!connection) return false;
        const searches = this.#groups()
            .slice(0, GROUPS_MAX)
            .map(
                async (group) =>
                    (await this.#membersOf(connection, group)).includes(address) ||
                    Promise.reject(),
            );
        return Promise.any(searches).catch(() => false);
    }

    /** The groups that the user has accepted, or was assigned to. */
    #groups() {
        const { groups, session } = this.#parts;
        return groups.all().filter((group) => {
            if (!group.takesPart) return false;
            // A remote group can claim a subscription after the user has left it.
            if (group.bookmark) return group.isLocal || group.wantsJoin;
            // A stranger can subscribe the user to his group. With `autoJoin: 'anybody'`, he can also make her join it.
            if (group.isSubscribed) return group.isListed && !group.isAddedByUser;
            return session.options.autoJoin !== 'anybody' || !group.isAddedByUser;
        });
    }

    /** @param {Connection} connection @param {Group} group */
    #membersOf(connection, group) {
        const known = this.#members.get(group);
        if (known && performance.now() - known.time < MEMBERS_CACHE_MS) return known.addresses;

        const addresses = group.ready(connection).then(async () => {
            const members = group.isPublic ? [] : await this.#tools.readMembers(connection, group);
            return members.map(({ address }) => address);
        });
        addresses.catch(() => this.#members.delete(group));
        this.#members.set(group, { time: performance.now(), addresses });
        return addresses;
    }
}
