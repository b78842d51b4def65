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
const NOBODY = new Map();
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
    return usePeople(chat, addresses, async ({ people }, wanted) => {
        const found = await people.names(wanted);
        return new Map(wanted.map((address) => [address, found.get(address) ?? address]));
    });
}

/** @type {typeof hooks.usePictureUrls} */
export function usePictureUrls(chat, addresses) {
    return usePeople(chat, addresses, ({ people }, wanted) => people.pictureUrls(wanted));
}

/**
 * One value for each person, which is loaded again when it may have changed.
 * @param {api.Chat | undefined} chat
 * @param {readonly (string | undefined)[]} addresses
 * @param {(chat: api.Chat, addresses: string[]) => Promise<Map<string, string>>} lookUp
 */
function usePeople(chat, addresses, lookUp) {
    const wanted = [...new Set(addresses.flatMap((address) => address || []))].sort();
    /** @type {ReturnType<typeof useStateOf<ReadonlyMap<string, string>>>} */
    const [values, setValues] = useStateOf(chat);

    useEffect(() => {
        if (!chat || wanted.length === 0) return;
        let newest = 0;
        let shown = '';
        const load = async () => {
            const attempt = ++newest;
            const loaded = await lookUp(chat, wanted).catch((error) => {
                // The next connection loads them again.
                if (!(error instanceof ChatError)) logUnexpected(error);
            });
            if (!loaded || attempt !== newest) return;

            // Most changes of the contacts concern only their presence.
            const content = JSON.stringify([...loaded]);
            if (content !== shown) setValues(loaded);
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

    return values ?? NOBODY;
}
