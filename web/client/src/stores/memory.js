// The default store.

/** @type {WeakSet<import('../../api.js').Store>} */
const stores = new WeakSet();

/** @param {import('../../api.js').Store | undefined} store The option. */
export const isInMemory = (store) => !store || stores.has(store);

/** @type {typeof import('../../api.js').memoryStore} */
export function memoryStore() {
    /** @type {Map<string, Uint8Array>} */
    const values = new Map();
    /** @type {import('../../api.js').Store} */
    const store = {
        get: async (key) => values.get(key),
        async update(key, change) {
            const value = change(values.get(key));
            if (value) values.set(key, value);
            else values.delete(key);
        },
    };
    stores.add(store);
    return store;
}
