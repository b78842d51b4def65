// The default store.

/** @type {typeof import('../../api.js').memoryStore} */
export function memoryStore() {
    /** @type {Map<string, Uint8Array>} */
    const values = new Map();
    return {
        get: async (key) => values.get(key),
        async update(key, change) {
            const value = change(values.get(key));
            if (value) values.set(key, value);
            else values.delete(key);
        },
    };
}
