// Events, and values that can be observed.

/** @template T */
export class Signal {
    /** @type {Set<(value: T) => void>} */
    #listeners = new Set();

    /** @param {(value: T) => void} listener */
    on = (listener) => {
        this.#listeners.add(listener);
        return () => void this.#listeners.delete(listener);
    };

    /** A listener that throws stops neither the others nor the client. @param {T} value */
    emit(value) {
        for (const listener of [...this.#listeners]) {
            try {
                listener(value);
            } catch (error) {
                console.error(error);
            }
        }
    }
}

/** @template T */
export class Value {
    #value;
    /** @type {Signal<T>} */
    #changed = new Signal();

    /** @param {T} value */
    constructor(value) {
        this.#value = value;
    }

    get = () => this.#value;
    subscribe = this.#changed.on;

    /** @param {T} value */
    set(value) {
        if (isEqual(value, this.#value)) return;
        this.#value = value;
        this.#changed.emit(value);
    }
}

/**
 * @template T, U
 * @param {Value<T>} source
 * @param {(value: T) => U} convert
 */
export function derive(source, convert) {
    const derived = new Value(convert(source.get()));
    source.subscribe((value) => derived.set(convert(value)));
    return derived;
}

/**
 * Resolves when a condition holds after a change of these values, or after the time.
 * @param {() => boolean} holds
 * @param {{subscribe(listener: () => void): () => void}[]} values
 * @param {number} timeoutMs
 * @returns {Promise<void>}
 */
export function until(holds, values, timeoutMs) {
    return new Promise((resolve) => {
        const finish = () => {
            clearTimeout(timer);
            for (const unsubscribe of subscriptions) unsubscribe();
            resolve();
        };
        const timer = setTimeout(finish, timeoutMs);
        const subscriptions = values.map(({ subscribe }) => subscribe(() => holds() && finish()));
        if (holds()) finish();
    });
}

/**
 * Compares plain data.
 * @param {any} one
 * @param {any} other
 * @returns {boolean}
 */
export function isEqual(one, other) {
    if (one === other) return true;
    if (!one || !other || typeof one !== 'object' || typeof other !== 'object') return false;
    if (Array.isArray(one))
        return (
            one.length === other.length && one.every((item, index) => isEqual(item, other[index]))
        );
    for (const key in one) {
        if (!isEqual(one[key], other[key])) return false;
    }
    for (const key in other) {
        if (!(key in one)) return false;
    }
    return true;
}

/**
 * Keeps the objects of unchanged items, so that a framework need not render them again.
 * @template T
 * @param {readonly T[]} before
 * @param {T[]} items
 * @param {(item: T) => string} keyOf
 */
export function reuse(before, items, keyOf) {
    /** @type {Map<string, T> | undefined} */
    let known;
    return items.map((item, position) => {
        if (isEqual(before[position], item)) return before[position];
        known ??= new Map(before.map((old) => [keyOf(old), old]));
        const old = known.get(keyOf(item));
        return old && isEqual(old, item) ? old : item;
    });
}
