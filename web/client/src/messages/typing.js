// Typing notifications in one conversation (XEP-0085).

import { xml } from '../../vendor/xmpp.js';
import { Value } from '../live.js';
import * as ns from '../protocol/ns.js';
import { OWN } from './record.js';

const REPEAT_MS = 10_000;
/** A sender who loses the connection cannot say that the typing has stopped. */
const EXPIRY_MS = 30_000;

export class Typing {
    names = new Value(/** @type {string[]} */ ([]));
    #parts;
    #address;
    /** For each name, what cancels its expiry. @type {Map<string, () => void>} */
    #typists = new Map();
    #announcedAt = 0;

    /** @param {import('../chat.js').Parts} parts @param {string} address */
    constructor(parts, address) {
        this.#parts = parts;
        this.#address = address;
        parts.session.status.subscribe(() =>
            this.names.get().forEach((name) => this.#note(name, false)),
        );
        parts.feed.arrived.on(({ record, stanza, isDelayed }) => {
            if (record.conversation !== address || isDelayed || record.kind === 'error') return;
            const state = stanza
                ?.getChildElements()
                .find((child) => child.getNS() === ns.CHAT_STATES);
            if (record.author === OWN) {
                if (record.kind === 'message') this.#announcedAt = 0;
            } else if (state || record.kind === 'message') {
                this.#note(record.nickname ?? address, state?.name === 'composing');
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

    /** @param {string} name @param {boolean} isTyping */
    #note(name, isTyping) {
        const { connection } = this.#parts.session;
        this.#typists.get(name)?.();
        if (isTyping && connection)
            this.#typists.set(
                name,
                connection.after(EXPIRY_MS, () => this.#note(name, false)),
            );
        else this.#typists.delete(name);
        this.names.set([...this.#typists.keys()]);
    }
}
