// Typing notifications in one conversation (XEP-0085).

import { xml } from '../../vendor/xmpp.js';
import { derive, Value } from '../live.js';
import * as ns from '../protocol/ns.js';
import { OWN } from './record.js';

/** @import { Person } from '../../api.js' */

const REPEAT_MS = 10_000;
/** A sender who loses the connection cannot say that the typing has stopped. */
const EXPIRY_MS = 30_000;

export class Typing {
    people = new Value(/** @type {Person[]} */ ([]));
    names = derive(this.people, (all) => all.map((person) => this.#nameOf(person)));
    #parts;
    #address;
    /** By name. @type {Map<string, {person: Person, cancelExpiry(): void}>} */
    #typists = new Map();
    #announcedAt = 0;

    /** @param {import('../chat.js').Parts} parts @param {string} address */
    constructor(parts, address) {
        this.#parts = parts;
        this.#address = address;
        parts.session.status.subscribe(() =>
            this.people.get().forEach((person) => this.#note(person, false)),
        );
        parts.feed.arrived.on(({ record, stanza, isDelayed }) => {
            if (record.conversation !== address || isDelayed || record.kind === 'error') return;
            const state = stanza
                ?.getChildElements()
                .find((child) => child.getNS() === ns.CHAT_STATES);
            if (record.author === OWN) {
                if (record.kind === 'message') this.#announcedAt = 0;
            } else if (state || record.kind === 'message') {
                const { sender, nickname } = record;
                this.#note({ address: sender, nickname }, state?.name === 'composing');
            }
        });
    }

    /** @param {boolean} isTyping */
    announce(isTyping) {
        if (isTyping ? Date.now() - this.#announcedAt < REPEAT_MS : !this.#announcedAt) return;
        this.#announcedAt = isTyping ? Date.now() : 0;
        const type = this.#parts.groups.find(this.#address) ? 'groupchat' : 'chat';
        const state = xml(isTyping ? 'composing' : 'active', { xmlns: ns.CHAT_STATES });
        this.#parts.session.connection?.send(xml('message', { to: this.#address, type }, state));
    }

    /** @param {Person} person */
    #nameOf({ nickname }) {
        return nickname ?? this.#address;
    }

    /** @param {Person} person @param {boolean} isTyping */
    #note(person, isTyping) {
        const { connection } = this.#parts.session;
        const name = this.#nameOf(person);
        this.#typists.get(name)?.cancelExpiry();
        if (isTyping && connection) {
            const cancelExpiry = connection.after(EXPIRY_MS, () => this.#note(person, false));
            this.#typists.set(name, { person, cancelExpiry });
        } else {
            this.#typists.delete(name);
        }
        this.people.set([...this.#typists.values()].map((typist) => typist.person));
    }
}
