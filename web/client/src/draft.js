// A conversation's unsent text. It changes at once, so that a text field can be bound to it, and is stored afterwards.

import { derive, Value } from './live.js';
import { keepMentions } from './messages/mentions.js';

/** @import { Mention } from '../api.js' */

export class Draft {
    #session;
    #address;
    /** The write that has not started yet. It takes the newest text. @type {Promise<void> | undefined} */
    #waiting;
    #writes = 0;
    #content;

    /** @param {import('./session.js').Session} session @param {string} address */
    constructor(session, address) {
        this.#session = session;
        this.#address = address;
        const stored = derive(session.storage.drafts, (all) => {
            const draft = all.find((one) => one.conversation === address);
            return { text: draft?.text ?? '', mentions: draft?.mentions ?? [] };
        });
        this.#content = new Value(stored.get());
        this.mentions = derive(this.#content, ({ mentions }) => mentions);
        this.text = derive(this.#content, ({ text }) => text);
        stored.subscribe((content) => this.#writes > 0 || this.#content.set(content));
    }

    /** @param {string} text @param {readonly Mention[]} mentions */
    async set(text, mentions = keepMentions(this.#content.get(), text)) {
        this.#session.assertRunning();
        this.#content.set({ text, mentions });
        this.#waiting ??= this.#write();
        await this.#waiting;
    }

    #write() {
        const conversation = this.#address;
        const start = () => this.#waiting === written && (this.#waiting = undefined);
        this.#writes++;
        /** @type {Promise<void>} */
        const written = this.#session.storage.drafts
            .update((drafts) => {
                start();
                const { text, mentions } = this.#content.get();
                const others = drafts.filter((draft) => draft.conversation !== conversation);
                const draft = { conversation, text, ...(mentions.length > 0 && { mentions }) };
                return text ? [...others, draft] : others;
            })
            .finally(() => {
                start();
                this.#writes--;
            });
        return written;
    }
}
