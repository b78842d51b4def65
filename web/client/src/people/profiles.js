// Names and pictures, from vCards (XEP-0054). The server converts the picture for apps that use XEP-0084.

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal, invalid } from '../errors.js';
import * as ns from '../protocol/ns.js';
import { binary } from '../protocol/xml.js';

/** @import { Profile } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

/** SVG can contain scripts. */
const PICTURE_TYPE = /^image\/(png|jpeg|gif|webp)$/;
const CACHE_MS = 300_000;

export class Profiles {
    #session;
    /** @type {Map<string, {profile: Promise<Profile>, time: number}>} */
    #cache = new Map();

    /** @param {import('../session.js').Session} session */
    constructor(session) {
        this.#session = session;
    }

    /** @param {string} address */
    get(address) {
        const cached = this.#cache.get(address);
        if (cached && (Date.now() - cached.time < CACHE_MS || !this.#session.connection)) return cached.profile;
        const profile = this.#card(address).then((card) => ({
            name: card?.getChildText('FN') || card?.getChildText('NICKNAME') || undefined,
            picture: readPicture(card?.getChild('PHOTO')),
        }));
        this.#cache.set(address, { profile, time: Date.now() });
        profile.catch(() => this.#cache.delete(address));
        return profile;
    }

    /**
     * Keeps the fields that other apps have set.
     * @param {string} address
     * @param {Profile} changes
     */
    async change(address, { name, picture }) {
        const changed = name === undefined ? [] : [xml('FN', {}, name)];
        if (picture) {
            if (!PICTURE_TYPE.test(picture.type)) throw invalid('A picture must be PNG, JPEG, GIF or WebP.');
            const data = btoa(binary(new Uint8Array(await picture.arrayBuffer())));
            changed.push(xml('PHOTO', {}, xml('TYPE', {}, picture.type), xml('BINVAL', {}, data)));
        }
        const kept = (await this.#card(address))
            ?.getChildElements()
            .filter((old) => !changed.some((field) => old.is(field.name)));
        await this.#session.request('set', xml('vCard', { xmlns: ns.VCARD }, kept, changed), address);
        this.#cache.delete(address);
    }

    /** @param {string} address */
    async #card(address) {
        const connection = await this.#session.connected();
        return connection.request('get', xml('vCard', { xmlns: ns.VCARD }), address).catch(ignoreRefusal);
    }
}

/** @param {Element | undefined} photo */
function readPicture(photo) {
    const type = photo?.getChildText('TYPE') ?? '';
    if (!PICTURE_TYPE.test(type)) return undefined;
    try {
        return new Blob([Uint8Array.from(atob(photo?.getChildText('BINVAL') ?? ''), (byte) => byte.charCodeAt(0))], { type });
    } catch {
        return undefined;
    }
}
