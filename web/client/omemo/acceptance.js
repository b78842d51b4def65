// Decides who may get an empty message: nobody who is a stranger to src/people/strangers.js. This part adds the stored fact that
// the user has written, which outlasts her message in the archive.

export class Acceptance {
    #strangers;
    #conversations;

    /** @param {import('./cipher.js').Base} base @param {import('./conversations.js').Conversations} conversations */
    constructor({ session: { strangers }, feed }, conversations) {
        this.#strangers = strangers;
        this.#conversations = conversations;
        this.changed = strangers.changed;
        // Somebody else's message can be the one that turns encryption on.
        feed.arrived.on(({ record }) => this.#store(record.conversation));
    }

    /** Whether the user has accepted a person or a group, or has written there. @param {string} address */
    async has(address) {
        if (this.#conversations.get(address)?.hasWritten) this.#strangers.written.add(address);
        const isAccepted = await this.#strangers.isAcceptedByNow(address);
        this.#store(address);
        return isAccepted;
    }

    /** @param {string} address */
    #store(address) {
        if (this.#strangers.written.has(address)) this.#conversations.noteWritten(address);
    }
}
