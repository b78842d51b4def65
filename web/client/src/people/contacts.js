// The roster with its presence and requests (RFC 6121), and the block list (XEP-0191).

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import { reuse, Signal, Value } from '../live.js';
import { bare, domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Contact } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

/** If a contact has several devices, the first of these counts. */
const PRESENCES = /** @type {const} */ (['busy', 'online', 'away']);

/** @param {Element | undefined} list */
const addressesIn = (list) =>
    list?.getChildren('item').flatMap(({ attrs }) => attrs.jid ?? []) ?? [];

export class Contacts {
    list = new Value(/** @type {Contact[]} */ ([]));
    requests = new Value(/** @type {string[]} */ ([]));
    blocked = new Value(/** @type {string[]} */ ([]));
    /** The addresses of those whose name in the roster may have changed. @type {Signal<string[]>} */
    renamed = new Signal();
    /** Roster items by address. @type {Map<string, Element>} */
    items = new Map();
    /** By address, and then by device. @type {Map<string, Map<string, Contact['presence']>>} */
    #presence = new Map();
    #isPublishing = false;

    /** @param {import('../session.js').Session} session */
    constructor(session) {
        session.loaders.push(async (connection) => {
            const [roster, blocked] = await Promise.all(
                [xml('query', { xmlns: ns.ROSTER }), xml('blocklist', { xmlns: ns.BLOCKING })].map(
                    (query) => session.cache.get(connection, query).catch(ignoreRefusal),
                ),
            );
            const before = [...this.items.keys()];
            this.items.clear();
            this.#presence.clear();
            this.requests.set([]);
            this.blocked.set(addressesIn(blocked));
            this.#applyRoster(roster);
            this.renamed.emit(before.filter((address) => !this.has(address)));
        });
        session.stanzas.on((stanza) => {
            if (stanza.is('presence') && !stanza.getChild('x', ns.MUC_USER))
                this.#receivePresence(stanza);
            if (stanza.is('iq') && stanza.attrs.type === 'set' && session.isFromAccount(stanza))
                this.#receivePush(stanza);
        });
    }

    /** @param {string} address */
    has(address) {
        return this.items.has(address);
    }

    /** An entry also blocks what belongs to it: a domain its users, and a person her devices. @param {string} address */
    isBlocked(address) {
        const entries = [address, bare(address), domainOf(address)];
        return this.blocked.get().some((one) => entries.includes(one));
    }

    /** @param {string} address */
    seesPresence(address) {
        return ['from', 'both'].includes(this.items.get(address)?.attrs.subscription ?? '');
    }

    /** Whether the person has accepted the user's request. @param {string} address */
    hasAccepted(address) {
        return ['to', 'both'].includes(this.items.get(address)?.attrs.subscription ?? '');
    }

    /** @param {string} address */
    removeRequest(address) {
        this.requests.set(this.requests.get().filter((other) => other !== address));
    }

    /** @param {Element} stanza */
    #receivePush(stanza) {
        const [change] = stanza.getChildElements();
        const named = addressesIn(change);
        const others = this.blocked.get().filter((address) => !named.includes(address));
        if (change?.is('query', ns.ROSTER)) this.#applyRoster(change);
        if (change?.is('block', ns.BLOCKING)) this.blocked.set([...others, ...named]);
        if (change?.is('unblock', ns.BLOCKING)) this.blocked.set(named.length ? others : []);
    }

    /** @param {Element | undefined} roster */
    #applyRoster(roster) {
        for (const item of roster?.getChildren('item') ?? []) {
            const { jid = '', subscription } = item.attrs;
            if (subscription === 'remove') this.items.delete(jid);
            else this.items.set(jid, item);
            if (this.seesPresence(jid)) this.removeRequest(jid);
        }
        this.#publish();
        this.renamed.emit(addressesIn(roster));
    }

    /** @param {Element} stanza */
    #receivePresence(stanza) {
        const { from = '', type } = stanza.attrs;
        const address = bare(from);
        if (type === 'subscribe')
            this.requests.set([...new Set([...this.requests.get(), address])]);
        if (type === 'unsubscribe') this.removeRequest(address);
        if (type && type !== 'unavailable') return;

        const devices = this.#presence.get(address) ?? new Map();
        const show = stanza.getChildText('show') ?? '';
        if (type && from === address) devices.clear();
        else if (type) devices.delete(from);
        else if (show === 'dnd') devices.set(from, 'busy');
        else devices.set(from, ['away', 'xa'].includes(show) ? 'away' : 'online');
        this.#presence.set(address, devices);

        // A login brings the presence of all contacts at once.
        if (!this.#isPublishing) setTimeout(() => this.#publish(), 20);
        this.#isPublishing = true;
    }

    #publish() {
        this.#isPublishing = false;
        /** @type {Contact[]} */
        const contacts = [...this.items].map(([address, item]) => {
            const { attrs } = item;
            const groups = item.getChildren('group').map((group) => group.text());
            const devices = [...(this.#presence.get(address)?.values() ?? [])];
            const presence = PRESENCES.find((one) => devices.includes(one)) ?? 'offline';
            return {
                address,
                name: attrs.name,
                presence,
                isPending: attrs.ask === 'subscribe',
                ...(groups.length > 0 && { groups }),
            };
        });
        this.list.set(reuse(this.list.get(), contacts, (contact) => contact.address));
    }
}
