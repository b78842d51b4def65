// The entry point `eider-client/react`. react.d.ts describes it.

import { useEffect, useMemo, useRef, useState, useSyncExternalStore } from 'react';
import { createChat } from '../src/chat.js';
import { ChatError, logUnexpected } from '../src/errors.js';

/** @import * as api from '../api.js' */
/** @import * as hooks from '../react.js' */

const NO_VALUE = { get: () => undefined, subscribe: () => () => {} };
/** @type {api.TimelineState} */
const LOADING = { messages: [], isLoading: true, hasOlder: false, hasNewer: false };
/** @type {ReadonlyMap<string, string>} */
const NO_NAMES = new Map();
const doNothing = async () => {};

/**
 * Two clients on one store would end each other's session, so a new one waits for those that are closing.
 * @type {Promise<unknown>}
 */
let closing = Promise.resolve();

/**
 * State that belongs to `owner`. An effect can reset state only after a render, which would show the previous owner's.
 * @template T
 * @param {unknown} owner
 * @returns {[T | undefined, (value: T | undefined) => void]}
 */
function useStateOf(owner) {
    const [state, setState] = useState({ owner, value: /** @type {T | undefined} */ (undefined) });
    return [state.owner === owner ? state.value : undefined, (value) => setState({ owner, value })];
}

/** @type {typeof hooks.useChat} */
export function useChat(options) {
    const { url, address, password } = options ?? {};
    const secret = typeof password === 'function' ? true : password;
    const login = useMemo(() => options && {}, [!options, url, address, secret]);
    /** @type {ReturnType<typeof useStateOf<{chat?: api.Chat, error?: unknown}>>} */
    const [result, setResult] = useStateOf(login);
    const latest = useRef(options);
    useEffect(() => {
        latest.current = options;
    });

    useEffect(() => {
        if (!options) return;
        /** @type {api.Chat | undefined} */
        let chat;
        let isWanted = true;
        // StrictMode's trial run of this effect ends before the promise resolves, and so creates no client.
        closing
            .then(() => {
                if (!isWanted) return;
                chat = createChat(
                    clientOptions(options, () => (isWanted && latest.current) || options),
                );
                setResult({ chat });
            })
            .catch((error) => setResult({ error }));
        return () => {
            isWanted = false;
            setResult(undefined);
            if (chat)
                closing = Promise.all([closing, chat.close().catch(logUnexpected)]).then(doNothing);
        };
    }, [login]);

    if (result?.error) throw result.error;
    return result?.chat;
}

/**
 * The client calls the functions of the latest render, which can have a newer session of the app.
 * @param {hooks.ChatOptions} options
 * @param {() => hooks.ChatOptions} latest
 * @returns {api.Options}
 */
function clientOptions(options, latest) {
    const { password, encryption } = options;
    const latestPassword = () =>
        /** @type {() => string | Promise<string>} */ (latest().password)();
    return {
        ...options,
        password: typeof password === 'function' ? latestPassword : password,
        rewriteUploadUrl: (url) => latest().rewriteUploadUrl?.(url) ?? url,
        encryption: encryption?.(),
    };
}

/** @template T @param {api.Live<T> | undefined} live */
export function useLive(live) {
    /** @type {api.Live<T | undefined>} */
    const { subscribe, get } = live ?? NO_VALUE;
    return useSyncExternalStore(subscribe, get, get);
}

/** @type {typeof hooks.useTimeline} */
export function useTimeline(conversation, options = {}) {
    const { around, ...flags } = options;
    const selection = JSON.stringify([around?.key, flags]);
    const request = useMemo(() => ({}), [conversation, selection]);
    /** @type {ReturnType<typeof useStateOf<api.Timeline>>} */
    const [timeline, setTimeline] = useStateOf(request);
    useEffect(() => {
        const opened = conversation?.timeline(options);
        setTimeline(opened);
        return opened?.close;
    }, [request]);

    const state = useLive(timeline) ?? LOADING;
    const { loadOlder = doNothing, loadNewer = doNothing } = timeline ?? {};
    return useMemo(() => ({ ...state, loadOlder, loadNewer }), [state, loadOlder, loadNewer]);
}

/** @type {typeof hooks.useNames} */
export function useNames(chat, addresses) {
    const wanted = [...new Set(addresses.flatMap((address) => address || []))].sort();
    /** @type {ReturnType<typeof useStateOf<ReadonlyMap<string, string>>>} */
    const [names, setNames] = useStateOf(chat);

    useEffect(() => {
        if (!chat || wanted.length === 0) return;
        let newest = 0;
        let shown = '';
        const load = async () => {
            const attempt = ++newest;
            const found = await chat.people.names(wanted).catch((error) => {
                // The next connection loads them again.
                if (!(error instanceof ChatError)) logUnexpected(error);
            });
            if (!found || attempt !== newest) return;

            const loaded = new Map(
                wanted.map((address) => [address, found.get(address) ?? address]),
            );
            // Most changes of the contacts concern only their presence.
            const content = JSON.stringify([...loaded]);
            if (content !== shown) setNames(loaded);
            shown = content;
        };
        const subscriptions = [
            chat.status.subscribe(({ state }) => state === 'online' && load()),
            chat.people.contacts.subscribe(load),
            chat.people.onProfile((address) => wanted.includes(address) && load()),
        ];
        void load();
        return () => {
            newest++;
            for (const unsubscribe of subscriptions) unsubscribe();
        };
    }, [chat, JSON.stringify(wanted)]);

    return names ?? NO_NAMES;
}
