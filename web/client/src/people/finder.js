// Finds people by name: contacts, the members of private groups, and those in the host's user search (XEP-0055).

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { readMembers } from '../groups/members.js';
import { matchesName } from '../messages/words.js';
import { domainOf, userOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Connection } from '../protocol/connection.js' */

const SEARCH_FIELDS = ['first', 'last', 'nick'];
/** Each group takes three requests, which the keystrokes of one search share. */
const GROUPS_MAX = 50;
const MEMBERS_CACHE_MS = 15_000;

export class Finder {
    #parts;
    /** @type {{connection: Connection, time: number, all: Promise<import('../../api.js').Member[]>} | undefined} */
    #members;

    /** @param {import('../chat.js').Parts} parts */
    constructor(parts) {
        this.#parts = parts;
        for (const { on } of [parts.groups.changed, parts.groups.membersChanged])
            on(() => (this.#members = undefined));
    }

    /** @param {string} text */
    async find(text) {
        const { session, contacts, names } = this.#parts;
        const words = text.toLowerCase().split(/\s+/).filter(Boolean);
        const connection = await session.connected();
        if (
            this.#members?.connection !== connection ||
            Date.now() - this.#members.time > MEMBERS_CACHE_MS
        ) {
            this.#members = { connection, time: Date.now(), all: this.#readMembers(connection) };
        }
        const [listed, members] = await Promise.all([
            searchHost(connection, words),
            this.#members.all,
        ]);

        /** @type {{address?: string, name?: string, nickname?: string}[]} */
        const candidates = [...contacts.list.get(), ...listed, ...members];
        await names.load(candidates.flatMap(({ address }) => address ?? []));

        /** @type {Map<string, string | undefined>} */
        const found = new Map();
        for (const { address = '', name, nickname } of candidates) {
            const known = [names.of(address), name, nickname];
            const searched = [...known, userOf(address)].join(' ');
            // A whole domain can be a member.
            const isPerson = address.includes('@') && address !== session.account;
            if (isPerson && matchesName(searched, text)) {
                found.set(address, found.get(address) ?? known.find(Boolean));
            }
        }
        return [...found].map(([address, name]) => ({ address, name }));
    }

    /** @param {Connection} connection */
    async #readMembers(connection) {
        const own = this.#parts.groups.all().filter((group) => group.isLocal && group.takesPart);
        const lists = own.slice(0, GROUPS_MAX).map(async (group) => {
            await group.ready(connection).catch(ignoreRefusal);
            return group.info && !group.isPublic ? readMembers(connection, group) : [];
        });
        return (await Promise.all(lists)).flat();
    }
}

/** @param {Connection} connection @param {string[]} words */
async function searchHost(connection, words) {
    const host = domainOf(connection.account);
    // The fields of one request must all match, and a word may belong to any of them.
    const fields = words
        .slice(0, 2)
        .flatMap((word) => SEARCH_FIELDS.map((field) => xml(field, {}, word)));
    const results = await Promise.all(
        fields.map((field) =>
            connection
                .request('set', xml('query', { xmlns: ns.SEARCH }, field), host)
                .catch(ignoreRefusal),
        ),
    );

    const items = results.flatMap((result) => result?.getChildren('item') ?? []);
    return items.map((item) => {
        const [first, last, nickname] = SEARCH_FIELDS.map(
            (field) => item.getChildText(field) ?? '',
        );
        return { address: item.attrs.jid, name: `${first} ${last}`.trim(), nickname };
    });
}
