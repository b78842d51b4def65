// Stands in for Node's `events` module in the XML parser, which uses only these two methods. npm's copy of it takes 2 KB.

export class EventEmitter {
    /** @type {Map<string, ((...values: unknown[]) => void)[]>} */
    #listeners = new Map();

    /** @param {string} event @param {(...values: unknown[]) => void} listener */
    on(event, listener) {
        this.#listeners.set(event, [...(this.#listeners.get(event) ?? []), listener]);
    }

    /** @param {string} event @param {unknown[]} values */
    emit(event, ...values) {
        for (const listener of this.#listeners.get(event) ?? []) listener(...values);
    }
}
