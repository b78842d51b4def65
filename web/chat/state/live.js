// Connects components to values and events that live outside them.

import { useLayoutEffect, useMemo, useState } from '../vendor/preact.js';

/** @import { Live } from '../../client/api.js' */

/**
 * A value that components can follow with `useLive`.
 * @template T
 * @param {T} value
 * @returns {Live<T> & {set(next: T): void}}
 */
export function liveValue(value) {
    /** @type {Set<(value: T) => void>} */
    const listeners = new Set();
    return {
        get: () => value,
        set(next) {
            value = next;
            for (const listener of listeners) listener(next);
        },
        subscribe(listener) {
            listeners.add(listener);
            return () => listeners.delete(listener);
        },
    };
}

export function useRedraw() {
    const [, setCount] = useState(0);
    return () => setCount((count) => count + 1);
}

/** @template T @param {Live<T>} source */
export function useLive(source) {
    const redraw = useRedraw();
    const value = source.get();
    useLayoutEffect(() => {
        if (source.get() !== value) redraw();
        return source.subscribe(redraw);
    }, [source]);
    return value;
}

/** @param {EventTarget | undefined} target @param {string} name @param {(event: Event) => unknown} listener */
export function useEvent(target, name, listener) {
    useLayoutEffect(() => {
        target?.addEventListener(name, listener);
        return () => target?.removeEventListener(name, listener);
    });
}

/**
 * Loads a value once the inputs have been the same for `delay` milliseconds. The previous value stays until then.
 * @template T
 * @param {() => Promise<T>} load
 * @param {unknown[]} inputs
 */
export function useLoaded(load, inputs, delay = 0) {
    const request = useMemo(() => Symbol(), inputs);
    const [answer, setAnswer] = useState(
        /** @type {{request?: symbol, value?: T, error?: unknown}} */ ({}),
    );
    useLayoutEffect(() => {
        let isCurrent = true;
        const timer = setTimeout(async () => {
            try {
                const value = await load();
                if (isCurrent) setAnswer({ request, value });
            } catch (error) {
                if (isCurrent) setAnswer({ request, error });
            }
        }, delay);
        return () => {
            isCurrent = false;
            clearTimeout(timer);
        };
    }, [request]);
    return { value: answer.value, error: answer.error, isLoading: answer.request !== request };
}

/** @param {Blob} blob */
export function useObjectUrl(blob) {
    const url = useMemo(() => URL.createObjectURL(blob), [blob]);
    useLayoutEffect(() => () => URL.revokeObjectURL(url), [url]);
    return url;
}
