// The API of `eider-client/react`, for React 18 or newer. The module in react/ is type-checked against this file.
// The hooks use nothing of the DOM, and connect only in effects, so they also work in React Native and during server rendering.

import type {
    Chat,
    Conversation,
    Encryption,
    Live,
    Options,
    Timeline,
    TimelineOptions,
    TimelineState,
} from './api.js';

/**
 * Creates a client after the component has mounted, and closes it when the component unmounts. The result is undefined until then,
 * on the server, and without options. Call it once for an account, and pass the client down.
 *
 * Only another `url`, `address` or password string replaces the client, so the options can be written inline. An error of
 * `createChat` reaches the nearest error boundary.
 */
export function useChat(options: ChatOptions | undefined): Chat | undefined;

/** The current value, such as that of `chat.conversations` or `conversation.draft`. A change renders the component again. */
export function useLive<T>(live: Live<T>): T;
export function useLive<T>(live: Live<T> | undefined): T | undefined;

/** Keeps a timeline open while the component is mounted. Without a conversation, and on the server, it is empty and loading. */
export function useTimeline(
    conversation: Conversation | undefined,
    options?: TimelineOptions,
): TimelineState & Pick<Timeline, 'loadOlder' | 'loadNewer'>;

/**
 * The names of these people by address, which follow their profiles and the user's contacts. A person is missing until the name
 * has been loaded. If there is none, the address stands for it. The array can be written inline.
 */
export function useNames(
    chat: Chat | undefined,
    addresses: readonly (string | undefined)[],
): ReadonlyMap<string, string>;

/** The URLs that the backend has set for these people's pictures, by address. A person without one is missing. */
export function usePictureUrls(
    chat: Chat | undefined,
    addresses: readonly (string | undefined)[],
): ReadonlyMap<string, string>;

export interface ChatOptions extends Omit<Options, 'encryption'> {
    /** Called for each client, because a result of `omemo()` serves only one. */
    encryption?: () => Encryption | Promise<Encryption | undefined>;
}
