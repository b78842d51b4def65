// The names of many people, and the URLs of their pictures, without their vCards.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal, logUnexpected } from '../errors.js';
import { bare, domainOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { serial } from '../tasks.js';
import { CACHE_MS } from './profiles.js';

export const PEOPLE_PER_REQUEST = 100;

export class Names {
    #session;
    #contacts;
    #profiles;
    /** @type {Map<string, {name?: string, pictureUrl?: string, time: number}>} */
    #cache = new Map();
    /** A caller often wants the names that the previous one is loading. */
    #inTurn = serial();

    /** @param {Pick<import('../chat.js').Parts, 'session' | 'contacts' | 'profiles'>} parts */
    constructor({ session, contacts, profiles }) {
        this.#session = session;
        this.#contacts = contacts;
        this.#profiles = profiles;
        profiles.changed.on((address) => {
            const cached = this.#cache.get(address);
            if (cached) cached.time = 0;
        });
    }

    /** The name that is known now. @param {string} address */
    of(address) {
        return this.#contacts.items.get(address)?.attrs.name || this.#cache.get(address)?.name;
    }

    /** @param {string} address */
    pictureOf(address) {
        return this.#cache.get(address)?.pictureUrl;
    }

    /** @param {readonly string[]} addresses */
    load(addresses, { withPictures = false } = {}) {
        return this.#inTurn(async () => {
            const missing = [...new Set(addresses)].filter(
                (address) =>
                    (withPictures || !this.#isNamedContact(address)) && this.#isMissing(address),
            );
            while (missing.length > 0) await this.#request(missing.splice(0, PEOPLE_PER_REQUEST));
        });
    }

    /** @param {string} address */
    #isNamedContact(address) {
        return Boolean(this.#contacts.items.get(address)?.attrs.name);
    }

    /** @param {string} address */
    #isMissing(address) {
        if (!address || address !== bare(address)) return false;
        const cached = this.#cache.get(address);
        return (
            !cached || (Date.now() - cached.time > CACHE_MS && Boolean(this.#session.connection))
        );
    }

    /** The server's names and pictures, without the cache. @param {string[]} addresses At most `PEOPLE_PER_REQUEST`. */
    async read(addresses) {
        const items = addresses.map((jid) => xml('item', { jid }));
        const result = await this.#session
            .request('get', xml('names', { xmlns: ns.EIDER_NAMES }, items))
            .catch(ignoreRefusal);
        return new Map(result?.getChildren('item').map(({ attrs }) => [attrs.jid, attrs]));
    }

    /** @param {string[]} addresses */
    async #request(addresses) {
        const found = await this.read(addresses);
        for (const address of addresses) {
            const { name, picture } = found.get(address) ?? {};
            // Another server can take long to answer, and must not learn that the user looks at a stranger.
            const asksRemote =
                this.#contacts.has(address) &&
                !this.#isNamedContact(address) &&
                domainOf(address) !== domainOf(this.#session.account);
            const known = asksRemote ? this.#cache.get(address)?.name : undefined;
            this.#cache.set(address, {
                name: name ?? known,
                pictureUrl: picture,
                time: Date.now(),
            });
            if (asksRemote && !name) this.#loadNickname(address).catch(logUnexpected);
        }
    }

    /** @param {string} address */
    async #loadNickname(address) {
        const name = await this.#profiles.nickname(address);
        if (name === this.#cache.get(address)?.name) return;
        this.#cache.set(address, { name, time: Date.now() });
        this.#profiles.changed.emit(address);
    }
}
