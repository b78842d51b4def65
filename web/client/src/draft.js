// A conversation's unsent text. It changes at once, so that a text field can be bound to it, and is stored afterwards.

import { derive, Value } from './live.js';

export class Draft {
    #session;
    #address;
    /** The write that has not started yet. It takes the newest text. @type {Promise<void> | undefined} */
    #waiting;
    #writes = 0;

    /** @param {import('./session.js').Session} session @param {string} address */
    constructor(session, address) {
        this.#session = session;
        this.#address = address;
        const stored = derive(
            session.storage.drafts,
            (all) => all.find((draft) => draft.conversation === address)?.text ?? '',
        );
        this.text = new Value(stored.get());
        stored.subscribe((text) => this.#writes > 0 || this.text.set(text));
    }

    /** @param {string} text */
    async set(text) {
        this.#session.assertRunning();
        this.text.set(text);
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
                const text = this.text.get();
                const others = drafts.filter((draft) => draft.conversation !== conversation);
                return text ? [...others, { conversation, text }] : others;
            })
            .finally(() => {
                start();
                this.#writes--;
            });
        return written;
    }
}
