// Names and pictures, from vCards (XEP-0054). The server converts the picture for apps that use XEP-0084. It also keeps
// the name equal to the nickname of XEP-0172, which other servers do not.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal, invalid } from '../errors.js';
import { Signal } from '../live.js';
import { photoWithoutLocation } from '../metadata/photos.js';
import { binary } from '../platform.js';
import { bare, domainOf } from '../protocol/address.js';
import { itemsOf, pubsub } from '../protocol/items.js';
import * as ns from '../protocol/ns.js';
import { fromBase64 } from '../protocol/xml.js';

/** @import { Profile } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

/** SVG can contain scripts. */
const PICTURE_TYPE = /^image\/(png|jpeg|gif|webp)$/;
const NAME_CHARACTERS = 255;
export const CACHE_MS = 300_000;

export class Profiles {
    /** An address whose profile may have changed. @type {Signal<string>} */
    changed = new Signal();
    #session;
    /** The hashes of pictures (XEP-0153), by address. @type {Map<string, string>} */
    #hashes = new Map();
    /** @type {Map<string, {profile: Promise<Profile>, time: number}>} */
    #cache = new Map();
    /** The names in contact requests from other servers. @type {Map<string, string>} */
    #introductions = new Map();
    /** Those whose profile was read before they accepted the user. Their server may have withheld it. @type {Set<string>} */
    #strangers = new Set();
    #contacts;

    /** @param {import('../session.js').Session} session @param {import('./contacts.js').Contacts} contacts */
    constructor(session, contacts) {
        this.#session = session;
        this.#contacts = contacts;
        contacts.renamed.on((addresses) => {
            for (const address of addresses) {
                if (contacts.hasAccepted(address) && this.#strangers.delete(address))
                    this.changed.emit(address);
            }
        });
        // The server has withheld the profile of somebody who was blocked.
        let blocked = contacts.blocked.get();
        contacts.blocked.subscribe((current) => {
            const unblocked = blocked.filter((address) => !current.includes(address));
            blocked = current;
            for (const address of unblocked) this.changed.emit(address);
        });
        this.changed.on((address) => this.#cache.delete(address));
        session.stanzas.on((stanza) => this.#receive(stanza));
    }

    /** @param {Element} stanza */
    #receive(stanza) {
        const { from = '', type } = stanza.attrs;
        const address = bare(from);
        const fromGroup = stanza.getChild('x', ns.MUC_USER);
        if (type === 'groupchat' && from === address && fromGroup?.getChild('status'))
            this.changed.emit(address);

        // XEP-0172 §4.1. A local user's name comes from the server, which may have assigned it.
        const name = type === 'subscribe' && nameIn(stanza);
        if (name && domainOf(address) !== domainOf(this.#session.account)) {
            this.#introductions.set(address, name);
            this.changed.emit(address);
        }

        const hash = stanza.getChild('x', ns.VCARD_UPDATE)?.getChild('photo')?.text();
        if (fromGroup || hash === undefined || hash === (this.#hashes.get(address) ?? '')) return;
        this.#hashes.set(address, hash);
        if (this.#cache.has(address)) this.changed.emit(address);
    }

    /** @param {string} address */
    get(address) {
        const cached = this.#cache.get(address);
        if (cached && (Date.now() - cached.time < CACHE_MS || !this.#session.connection))
            return cached.profile;
        const profile = this.#card(address).then(async (card) => ({
            name:
                card?.getChildText('FN') ||
                (await this.nickname(address)) ||
                card?.getChildText('NICKNAME') ||
                undefined,
            picture: readPicture(card?.getChild('PHOTO')),
        }));
        this.#cache.set(address, { profile, time: Date.now() });
        profile.catch(() => this.#cache.delete(address));
        return profile;
    }

    /** @param {string} address */
    async nickname(address) {
        if (domainOf(address) === this.#session.services?.rooms) return undefined;
        const items = await itemsOf(
            this.#read(address, pubsub(xml('items', { node: ns.NICKNAME }))),
        );
        return nameIn(items.at(-1)) ?? this.#introductions.get(address);
    }

    /**
     * Keeps the fields that other apps have set.
     * @param {string} address
     * @param {Profile} changes
     */
    async change(address, { name, picture }) {
        // Otherwise anybody who knows the user's address could read her name and see her picture.
        const restricted = (/** @type {string} */ xmlns) =>
            address === this.#session.account ? [xml('restricted', { xmlns })] : [];
        const changed =
            name === undefined ? [] : [xml('FN', {}, name), ...restricted(ns.EIDER_NAMES)];
        if (picture) {
            if (!PICTURE_TYPE.test(picture.type))
                throw invalid('A picture must be PNG, JPEG, GIF or WebP.');
            const bytes = new Uint8Array(await picture.arrayBuffer());
            const data = btoa(binary(photoWithoutLocation(bytes) ?? bytes));
            const fields = [xml('TYPE', {}, picture.type), xml('BINVAL', {}, data)];
            changed.push(xml('PHOTO', {}, fields, restricted(ns.EIDER_PHOTO)));
        }
        const kept = (await this.#card(address))
            ?.getChildElements()
            .filter((old) => !changed.some((field) => old.is(field.name)));
        await this.#session.request(
            'set',
            xml('vCard', { xmlns: ns.VCARD }, kept, changed),
            address,
        );
        this.changed.emit(address);
    }

    /** A remote stranger is not asked. @param {string} address @param {Element} query */
    async #read(address, query) {
        const connection = await this.#session.connected();
        if (!this.#contacts.hasAccepted(address)) this.#strangers.add(address);
        if (!(await this.#session.strangers.mayAsk(address))) return undefined;
        return connection.request('get', query, address);
    }

    /** @param {string} address */
    #card(address) {
        return this.#read(address, xml('vCard', { xmlns: ns.VCARD })).catch(ignoreRefusal);
    }
}

/** @param {Element | undefined} parent */
const nameIn = (parent) =>
    parent?.getChildText('nick')?.trim().slice(0, NAME_CHARACTERS) || undefined;

/** @param {Element | undefined} photo */
function readPicture(photo) {
    const type = photo?.getChildText('TYPE') ?? '';
    if (!PICTURE_TYPE.test(type)) return undefined;
    try {
        return new Blob([fromBase64(photo?.getChildText('BINVAL') ?? '')], { type });
    } catch {
        return undefined;
    }
}
