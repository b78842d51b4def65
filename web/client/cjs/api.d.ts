// The public API. The modules in src/ are type-checked against this file.

import type { Calls } from './calls.js';

/**
 * Starts to connect, and reconnects until `close` or `logout` is called, or the login is refused.
 * If the platform lacks a function that the library needs, it throws a `ChatError` that names it.
 */
export function createChat(options: Options): Chat;
/** Creates an account on a host with open registration. The code `conflict` means that the address is taken. */
export function register(options: Registration): Promise<void>;
/** For a trusted browser. All its tabs share the login, the outbox and the drafts. */
export function indexedDbStore(name?: string): Store;
/** Keeps nothing beyond the page or the process. */
export function memoryStore(): Store;
/** Finds the links in a message's text, also those without a scheme, such as `www.example.org`. */
export function findLinks(text: string): Link[];

/** `text.slice(start, end)` is the link as it was typed. */
export interface Link {
    start: number;
    end: number;
    /** Its scheme is `https:`, `http:`, `mailto:` or `xmpp:`. */
    url: string;
    /** The text has a `geo:` URI, and `url` shows that place in OpenStreetMap. */
    isPlace?: boolean;
}

export interface Options {
    /** For example `wss://example.org:5443/ws`. `ws:` is only for loopback addresses, and Android's `10.0.2.2`. */
    url: string;
    address: string;
    /** A password, or a function that returns a password or a fresh JWT. Omit it to use the device token in the store. */
    password?: string | (() => string | Promise<string>);
    /** A device token (XEP-0484) that was issued elsewhere, with its user agent id. It is used if the store is empty. */
    token?: { device: string; secret: string };
    /** The default is `memoryStore()`. */
    store?: Store;
    /** From `omemo()` in `eider-client/omemo`, and needs `store`. With a promise, the stored list shows during the loading. */
    encryption?: Encryption | Promise<Encryption | undefined>;
    /**
     * From `calls()` in `eider-client/calls`. A function is called only when somebody calls, or by `chat.calls()`, so it can
     * load that code. The first connection waits for a promise. Without this option, no caller is told that the app rings.
     */
    calls?: CallsSource | Promise<CallsSource | undefined>;
    /**
     * Whose invitation to a private group is followed before the user has answered. The default, `contacts`, includes
     * administrators and the backend. With `anybody`, a stranger can learn the user's name and presence.
     */
    autoJoin?: 'contacts' | 'anybody';
    /** The names in the user's list of devices. */
    device?: { software: string; name?: string };
    /** Changes the URL to which a file is uploaded, or from which the library downloads it, for example to that of a proxy. */
    rewriteUploadUrl?(url: string): string;
    /** Replaces the platform's WebSocket class, for example with that of the package `ws`. */
    WebSocket?: new (url: string, protocol: string) => unknown;
}

export type CallsSource = Calls | (() => Promise<Calls>);

export interface Encryption {
    readonly protocol: string;
}

export interface Registration extends Pick<Options, 'url' | 'address' | 'WebSocket'> {
    password: string;
    /** Called if the host requires a CAPTCHA. It returns what the user reads in the picture. */
    solveCaptcha?(picture: Blob): Promise<string>;
}

/** A value that changes. `get` returns the same object until then. Both functions work without their object. */
export interface Live<T> {
    get: () => T;
    subscribe: (listener: (value: T) => void) => () => void;
}

/** The app's own JSON object, nested at most 32 deep. */
export type Data = { readonly [key: string]: unknown };

/** As in a message: `nickname` is set in a group, and an anonymous group hides `address`. */
export interface Person {
    address?: string;
    nickname?: string;
}

export interface Reason {
    /** An XMPP error condition such as `forbidden`, or one of the library's own codes, which the README lists. */
    code: string;
    /** An explanation in English. */
    message: string;
    /** With `upload-failed`, if the account's quota is full: the bytes that its files take, and may take. */
    quota?: { used: number; max: number };
    /** With `upload-failed`, if a forward's file was deleted before it was copied. A retry cannot succeed. */
    isFileGone?: boolean;
}

export class ChatError extends Error implements Reason {
    code: string;
    /** Whether the same call may succeed later. It may also have taken effect already. */
    isTemporary: boolean;
}

export interface Status {
    /** `connecting` is the first attempt, and `offline` covers all later ones. `logged-out` and `closed` are final. */
    state: 'connecting' | 'online' | 'offline' | 'logged-out' | 'closed';
    error?: Reason;
}

export interface Chat {
    readonly address: string;
    readonly status: Live<Status>;
    /** The pinned ones first, and otherwise the newest. It starts with the last list in the store, or is undefined. */
    readonly conversations: Live<readonly ConversationSummary[] | undefined>;
    /** The item of `conversations`. It also describes a group that is not listed, for example after the user has left it. */
    summary(address: string): ConversationSummary | undefined;
    /** False while `conversations` may be outdated: before the server has confirmed the stored list, and while offline. */
    readonly isListCurrent: Live<boolean>;
    /** The sum of their `unread`, without the muted ones. It is the number for the app's badge. */
    readonly unread: Live<number>;
    /** The messages and changes in this device's outbox, including failed ones, and deletions of files that are being retried. */
    readonly unsent: Live<
        readonly { conversation: string; state: Message['state']; error?: Reason }[]
    >;
    /** Returns the same object for the same address, and makes no request. */
    conversation(address: string): Conversation;
    /**
     * Reports others' new messages as they arrive, and a streamed answer again when it is complete. It can miss or repeat some
     * around a reconnection, unlike a timeline. Those that have waited for the client have `isDelayed`.
     */
    onMessage(listener: (message: Message) => void): () => void;
    /** Reports an edit of one of the last 100 messages of `onMessage`, so that the app can correct its notification. */
    onEdit(listener: (message: Message, previous: Message) => void): () => void;
    /** Reports the conversation in which a retraction arrives, so that the app can close its notifications. */
    onRetraction(listener: (conversation: string) => void): () => void;
    /**
     * The newest 50 messages whose current text or file names have these words or their beginnings, whatever their accents. They
     * come without their quotations. A remote group is searched only if it is named. It is then searched on the device, so the
     * server does not get the words. So is a named conversation that is or was encrypted, and any with `onDevice`. That covers the
     * newest 1,000 rows of its archive.
     */
    search(words: string, options?: SearchOptions): Promise<Message[]>;
    /** The same search, which can be continued to the start of the archive. */
    searchInPages(words: string, options?: SearchOptions): Promise<SearchResults>;
    /** The size of the largest file that the server accepts, if it has stated that. */
    maxFileBytes(): number | undefined;

    readonly people: People;
    readonly groups: Groups;
    readonly push: Push;
    readonly pubsub: Pubsub;
    /** The object from the option `calls`, which is loaded if necessary. Without it, this rejects with `unsupported`. */
    calls(): Promise<Calls>;
    /** Resolves when the server has answered. */
    ping(): Promise<void>;
    /** Sends an IQ request, by default to the user's account, and returns the payload of its result. */
    request(type: 'get' | 'set', payload: XmlElement, to?: string): Promise<XmlElement | undefined>;

    /**
     * Disconnects until `reconnect`, so that the server sends push notifications. Call it when a phone's app goes to the
     * background. It first waits up to three seconds for the outbox. The state is then `offline`, with the code `paused`.
     */
    pause(): Promise<void>;
    /**
     * Connects now, or replaces the connection unless it answers within 1.5 seconds. Call it when the network returns, or the app
     * comes to the foreground.
     */
    reconnect(): void;
    /** Disconnects, and keeps what is in the store. With `memoryStore()`, it first waits up to 15 seconds for queued messages. */
    close(): Promise<void>;
    /** Removes the account from the store, with its outbox. Returns whether the server has dropped token, push and keys. */
    logout(): Promise<boolean>;
}

export interface SearchOptions {
    conversation?: string;
    onDevice?: boolean;
}

export interface SearchResults {
    /** The newest first. */
    messages: Message[];
    /** Returns these messages and up to 50 more. It is missing once everything has been searched. */
    loadOlder?(): Promise<SearchResults>;
}

export interface Flags {
    pinned: boolean;
    /** No notifications except calls, not even for a mention. */
    muted: boolean;
    /** When the mute ends, in milliseconds since 1970. In `setFlags`, it implies `muted`. */
    mutedUntil?: number;
    /** Whether a group notifies only of mentions. That is the default in a public group without a subscription. */
    mentionsOnly?: boolean;
    /** The next message ends this. */
    archived: boolean;
    markedUnread: boolean;
}

export interface ConversationSummary extends Flags {
    address: string;
    name?: string;
    /** The person's picture, if the backend has set its URL. */
    pictureUrl?: string;
    /** What the backend has set for this group. Users cannot change it. */
    data?: Data;
    isGroup: boolean;
    /** Whether it is a group that needs no membership. */
    isPublic: boolean;
    /** Whether it is a group that the user has left, or cannot enter any more. */
    left: boolean;
    /** Whether she cannot enter it because it is known to have been deleted. */
    isGone?: boolean;
    /** Whether she has left it, but is still a member, so that `groups.join` will work. */
    mayRejoin?: boolean;
    /** At most 100. */
    unread: number;
    /** Whether an unread message mentions the user. In an encrypted group, only the latest one counts. */
    mentioned?: boolean;
    /** Somebody's reaction to one of the user's messages, until the next message. */
    reaction?: ReactionNotice;
    /** Set while the outbox has a message or a change for it. A failure comes before `queued`. */
    unsentState?: 'queued' | 'failed' | 'unconfirmed';
    /** A preview, without reactions and read state. In an anonymous group, it names others only by `nickname`. */
    latest?: Message;
}

/** It has `nickname` in a group, and `sender` unless that group is anonymous or on another server. */
export interface ReactionNotice {
    /** Another reaction has another id. */
    id: string;
    sender?: string;
    nickname?: string;
    emojis: readonly string[];
}

export interface Content {
    text?: string;
    file?: File;
    /** Instead of `file`, for one that is given by URI, is already uploaded, or has dimensions. */
    attachment?: Attachment;
    replyTo?: Message;
    /** The members of a group whom the text names. */
    mentions?: readonly Mention[];
    /** An encrypted conversation refuses this and `elements`. */
    data?: Data;
    /** The app's own elements. Each needs an `xmlns` attribute. */
    elements?: readonly XmlElement[];
}

export interface SendOptions {
    /**
     * Resolves only when the server has stored the message, however long that takes. It rejects with the message's error if that
     * fails, and with `closed` if the client is closed before. The message then remains in the outbox.
     */
    waitUntilStored?: boolean;
    /**
     * Lets a text be sent before this message, if this client had been uploading its file for three seconds when the text was
     * written. Changes of other messages pass at any time. By default, all wait.
     */
    mayBeOvertaken?: boolean;
    /**
     * Sends a file and its text as two messages, because other XMPP apps would show only a link. The key is that of the first.
     * The text waits for the file, and fails, is retried and is discarded with it.
     */
    separateCaption?: boolean;
    /**
     * The user's consent to plain text. Without it, a client that lacks the option `encryption` fails a message with
     * `cannot-encrypt` if the user has turned encryption on in the conversation, on any device, or if its store has the
     * conversation as encrypted. A client with that option still encrypts.
     */
    mayBeUnencrypted?: boolean;
    /**
     * Sends a photo or a video unchanged. By default, it loses the metadata that can tell where it was taken, and a video that
     * cannot be cleaned fails with `cannot-remove-location`. So does a document in which a location is found, and an archive
     * that may contain photos or videos.
     */
    keepsMetadata?: boolean;
}

/** What the sender has stated about a file. */
export interface FileInfo {
    name: string;
    /** The media type, such as `image/png`. */
    type?: string;
    /** In bytes. */
    size?: number;
    /** In pixels, for a picture or a video. */
    width?: number;
    height?: number;
}

/** It needs exactly one of `blob`, `uri` and `url`. */
export interface Attachment extends FileInfo {
    /** Its bytes are copied into the outbox. */
    blob?: Blob;
    /** What `fetch` can read on this device, such as `file:` in React Native. It is not copied, so keep it until it is sent. */
    uri?: string;
    /** The HTTP(S) URL of a file that is already uploaded. */
    url?: string;
}

/** It needs an address or a nickname. `text.slice(start, end)` is the name in the text. */
export interface Mention {
    address?: string;
    nickname?: string;
    start: number;
    end: number;
}

export interface Conversation {
    readonly address: string;
    /** Opens the newest messages. Close it when it leaves the screen. */
    timeline(options?: TimelineOptions): Timeline;

    /** Resolves with the message's key once it is in the outbox. Edits, reactions and retractions are queued there too. */
    send(content: Content, options?: SendOptions): Promise<string>;
    /**
     * Sends the text and files of a message from any conversation. A file on the user's server is uploaded again, so that it
     * outlasts the original. Of any other, the URL is sent. An encrypted message needs `mayBeUnencrypted` for a conversation
     * that is not encrypted. Its file is then downloaded from any site, because its URL has the key. The copy of a photo or a video
     * loses its location, unless `keepsMetadata` is set.
     */
    forward(message: Message, options?: SendOptions): Promise<string>;
    /**
     * Whether the message may be from before its group became public. It cannot be edited then, and a reply sends neither its
     * text nor its author.
     */
    isPrivate(message: Message): boolean;
    /** Without `mentions`, those remain whose names are still in the text. */
    edit(
        message: Message,
        text: string,
        options?: Pick<Content, 'mentions'> & Pick<SendOptions, 'mayBeUnencrypted'>,
    ): Promise<void>;
    /** Replaces all of the user's reactions to the message. They cannot be encrypted, so an encrypted chat needs the option. */
    setReactions(
        message: Message,
        emojis: readonly string[],
        options?: { mayBeUnencrypted?: boolean },
    ): Promise<void>;
    /**
     * The server then also deletes the message's file, unless another of the user's messages has it. The retraction waits until
     * her forwards have copied that file. If one has failed, only the file stays, until that forward is sent or discarded.
     */
    retract(message: Message): Promise<void>;
    /** Queues a message that has an `error` again, or its failed changes. `keepsMetadata` overrides `cannot-remove-location`. */
    retry(message: Message, options?: Pick<SendOptions, 'keepsMetadata'>): Promise<void>;
    /**
     * Removes a message or its changes from the outbox. Returns false if it is too late for that. A message that has failed
     * after the server had stored it is retracted.
     */
    discard(message: Message): Promise<boolean>;

    /**
     * Marks everything up to this message as read, on all devices, and ends `markedUnread`. It can be the user's own message.
     * The other person learns that, even if he is no contact, and so does a private group of up to 32 people. With `isPrivate`,
     * only the user's own devices do, if the message is archived. Undecrypted messages and files without a URL
     * remain unread, unless a readable message follows them. With `includesUnreadable`, which is for the user's explicit choice,
     * they count as read, but their senders are not told. A message before the last one that was read changes nothing.
     */
    markRead(
        message: Message,
        options?: { includesUnreadable?: boolean; isPrivate?: boolean },
    ): void;
    /** Searches the newest 1,000 rows of the archive for the oldest unread message. Below 100, `unread` tells that for less. */
    firstUnread(): Promise<Message | undefined>;
    /** Whether somebody else's message in a group refers to the user, answers her, or has her nickname in its text. */
    mentionsUser(message: Message): boolean;
    /**
     * Changes the summary at once. It resolves when the server has answered, or while offline when the change is stored.
     * A message that arrives before the server has the change ends `archived` and `markedUnread`, and stays unread.
     */
    setFlags(flags: Partial<Flags>): Promise<void>;
    /**
     * Deletes this user's copy of a chat, or hides a group's history from her, permanently, and clears the draft. It rejects with
     * `conflict`, and deletes nothing, if the conversation has a later message than the client had at the call. A group's
     * private messages are deleted with it, except in a conversation that has such a later message.
     */
    delete(): Promise<void>;

    readonly draft: Live<string>;
    /** The people whom the user has chosen to mention in `draft`. */
    readonly draftMentions: Live<readonly Mention[]>;
    /** Changes `draft` at once, and resolves when the store has it. Without `mentions`, they remain as in `edit`. */
    setDraft(text: string, options?: Pick<Content, 'mentions'>): Promise<void>;
    /** The address of the contact who is typing, or nicknames in a group. */
    readonly typing: Live<readonly string[]>;
    /** The same people, with their addresses. */
    readonly typists: Live<readonly Person[]>;
    /** Call it for each keystroke. It limits the rate itself. */
    setTyping(isTyping: boolean): void;
}

export interface TimelineOptions {
    /** Opens the messages around this one instead, for example a search result. */
    around?: Message;
    /** Adds the messages that have an `event`. */
    events?: boolean;
    /** Adds the messages that have `renamedTo`. */
    renames?: boolean;
    /**
     * Has only the files and their captions, for a gallery. Their reactions and read state are incomplete. The texts between them
     * are not downloaded, except from a remote group, or if they are encrypted and long enough to be a file's link.
     */
    onlyFiles?: boolean;
}

export interface TimelineState {
    /** The oldest first. A message remains the same object until it changes. */
    messages: readonly Message[];
    /** True until the first page has arrived. */
    isLoading: boolean;
    hasOlder: boolean;
    hasNewer: boolean;
    /**
     * Set once the oldest message is loaded, if those before the user has joined, or those that she has deleted, are encrypted.
     * It is `unknown` if the server does not tell, for example to a muted member.
     */
    hiddenHistory?: 'encrypted' | 'unknown';
    /** Why the history cannot be read, for example `forbidden` after a removal from the group. The loaded messages remain. */
    error?: Reason;
}

export interface Timeline extends Live<TimelineState> {
    loadOlder(): Promise<void>;
    loadNewer(): Promise<void>;
    close(): void;
}

export interface Message {
    /** Unique in its conversation, and the same before and after sending. */
    key: string;
    conversation: string;
    /** The sender's address. An anonymous group hides it. */
    sender?: string;
    /** The sender's nickname in a group. */
    nickname?: string;
    isOwn: boolean;
    /** Milliseconds since 1970. */
    time: number;
    text: string;
    /**
     * `url` is an HTTP(S) URL that the sender has chosen. Until the upload ends, there is `progress` instead, from 0 to 1. It is
     * 0 for a file that another app has only announced, and in a preview of such a file. The `url` of an encrypted file starts
     * with `aesgcm:`, and needs the `download` of `eider-client/omemo`.
     */
    file?: FileInfo & { url?: string; progress?: number };
    /** Up to 15 additional files, which only other apps send. */
    moreFiles?: readonly (FileInfo & { url?: string })[];
    /** The key of the message with the file to which this text belongs, if that is loaded. See `separateCaption`. */
    captionOf?: string;
    isForwarded?: boolean;
    /** Whether the sender has asked not to apply the styling of XEP-0393. */
    isUnstyled?: boolean;
    /** A change of the members of a group that announces them. Such a message has no sender and no content. */
    event?: { type: 'joined' | 'left' | 'removed'; address?: string };
    /** The new name of a group that announces its changes. Such a message has no sender and no content either. */
    renamedTo?: string;
    /** `key` and `file` are missing if the original is not loaded. `text` is then the sender's quotation, if any. */
    replyTo?: {
        id: string;
        /** The original's author, as the sender has stated it: an address, or a group's address with a nickname. */
        author?: string;
        key?: string;
        text: string;
        file?: Message['file'];
        isRetracted?: boolean;
        isEncrypted?: boolean;
    };
    /** In the order of the text, and without overlaps. */
    mentions: readonly Mention[];
    reactions: readonly Reaction[];
    /** The JSON that the sender has attached (XEP-0335). Any user can send any object, so check `sender` before you trust it. */
    data?: Data;
    elements: readonly XmlElement[];
    isEdited: boolean;
    /** Only in `onMessage`: it was sent while this client was away, so a push notification may have announced it. */
    isDelayed?: boolean;
    retracted?: { by: 'sender' | 'moderator'; reason?: string };
    /**
     * The user's change of it is still in the outbox, so show it as unfinished. A timeline has already applied the change, for
     * example in `retracted`, and a preview has not.
     */
    pendingChange?: 'edit' | 'reactions' | 'retraction';
    /** The group to which this message invites. Its text can be empty. */
    invitesTo?: string;
    /** Whether it is the server's notice that the sender has created her account with the user's link. Its text is English. */
    acceptsInvitation?: boolean;
    /** Content that the library cannot show. */
    unsupported?: 'encrypted' | 'call';
    /** Set in addition for an audio or video call between two people. `isOwn` says who has called. */
    call?: CallSummary;
    /** Only with the option `encryption`, for a message that was sent encrypted. */
    encryption?: {
        /** The sender's device. */
        device?: number;
        /** With `untrusted`, the text may not be the sender's. With the others, the message is `unsupported`. */
        problem?: 'untrusted' | 'not-for-this-device' | 'failed';
        /** With `not-for-this-device`: it was sent before this device had keys. */
        isEarlier?: boolean;
    };
    /** Others' messages are always `sent`. `delivered` and `read` occur only in one-to-one chats. */
    state: 'queued' | 'sent' | 'delivered' | 'read' | 'failed' | 'unconfirmed';
    /** In a group, the others whose apps have reported reading it, without its sender. It is missing if there are none. */
    readBy?: readonly Person[];
    /** Why it is failed or unconfirmed. In another state, why an edit, reaction or retraction has failed. */
    error?: Reason;
    /**
     * The text of the user's last failed edit, until she retries or discards that. If a group has refused it with `not-allowed`,
     * the message is too old to be edited, and a retry fails too.
     */
    failedEdit?: string;
    /** The sender's `id` and origin-id, and the archive's stanza-id (XEP-0359). `source` is that of a file's separate URL. */
    ids: { id?: string; origin?: string; stanza?: string; source?: string };
}

export interface CallSummary {
    id: string;
    isVideo: boolean;
    /**
     * With `busy`, the callee was in another call, and has missed this one. A `failed` call was answered, but never connected.
     * A call without an outcome rings for a minute, and is missed after that. `onMessage` never has one. A conversation's
     * `latest` has `answered` instead of `failed`, and no outcome with Eider 0.6.
     */
    outcome?: 'missed' | 'busy' | 'declined' | 'answered' | 'failed';
    /** For how long the two were connected, if one of their apps has reported the end. A conversation's `latest` lacks it. */
    seconds?: number;
}

export interface Reaction {
    emoji: string;
    /** Addresses, or nicknames in a group. */
    senders: readonly string[];
    /** The same people, with their addresses. The library always sets this. */
    people?: readonly Person[];
    isOwn: boolean;
}

export interface Contact {
    address: string;
    name?: string;
    presence: 'online' | 'away' | 'busy' | 'offline';
    /** Whether the user's contact request is unanswered. */
    isPending: boolean;
    /** The contact's groups in the roster, such as a shared group. It is missing if there are none. */
    groups?: readonly string[];
}

export interface Profile {
    name?: string;
    /** PNG, JPEG, GIF or WebP, of at most about 100 KB. */
    picture?: Blob;
}

export interface People {
    readonly contacts: Live<readonly Contact[]>;
    /** The addresses of those who have asked to become a contact. */
    readonly requests: Live<readonly string[]>;
    readonly blocked: Live<readonly string[]>;
    /** Sends or accepts a contact request, or renames a contact. */
    add(address: string, name?: string): Promise<void>;
    /** Removes a contact, or declines a request. */
    remove(address: string): Promise<void>;
    block(address: string): Promise<void>;
    unblock(address: string): Promise<void>;
    /** Reports a message to the administrators, and blocks its sender. `includesText` lets them read an encrypted one. */
    report(
        message: Message,
        reason: 'spam' | 'abuse',
        options?: { includesText?: boolean },
    ): Promise<void>;
    /** Searches the contacts, the members of the user's private groups, and the host's user search by name. */
    find(words: string): Promise<{ address: string; name?: string }[]>;
    /**
     * Whether the user has neither accepted a person or a group nor written there, as far as is known without a request. Read
     * markers and typing notifications would show a stranger that she is online.
     */
    isStranger(address: string): boolean;
    /** The profile of a person, or the picture of a group. It is cached for five minutes. A remote stranger is not asked. */
    profile(address: string): Promise<Profile>;
    /** The names of contacts and of this server's users, by address. It takes one request for 100 people, and is cached too. */
    names(addresses: readonly string[]): Promise<Map<string, string>>;
    /** The URLs that the backend has set for these people's pictures, by address. They come with the names. */
    pictureUrls(addresses: readonly string[]): Promise<Map<string, string>>;
    /** Reports that a profile may have changed: the user's own, a group's, or a contact's. */
    onProfile(listener: (address: string) => void): () => void;
    setProfile(changes: Profile): Promise<void>;
    setPresence(presence: 'online' | 'away' | 'busy'): void;
    /** Whether the host lets the user create invitation links. */
    mayInvite(): Promise<boolean>;
    /** Creates a link with which people create an account. They become contacts of the user, and members of `group`. */
    invitationLink(options?: InvitationOptions): Promise<string>;
    invitationLimits(): Promise<InvitationLimits>;
    /**
     * Uses somebody's invitation with this account, and returns the inviter's address. It takes the link's `xmpp:` URI. The
     * link's group then arrives in `groups.invitations`. With an unusable link, the inviter gets an ordinary contact request.
     */
    acceptInvitation(uri: string): Promise<string>;
}

/** `people` and `hours` need a group. */
export interface InvitationOptions {
    group?: string;
    /** How many people the link admits. The default is 1. Each counts against the user's limit. */
    people?: number;
    /** How long the link is valid. The default is the longest time that the server allows. */
    hours?: number;
}

/** The largest values for the user's next link. */
export interface InvitationLimits {
    people: number;
    hours?: number;
}

export type Role = 'owner' | 'admin' | 'member' | 'none' | 'banned';

export interface Member {
    address?: string;
    nickname?: string;
    /** The user's name for this contact, or else the name in the member's profile. */
    name?: string;
    /** The member's picture, if the backend has set its URL. */
    pictureUrl?: string;
    role: Role;
    /** Whether a moderator has taken the member's voice. Of those who are absent, only Eider tells that. */
    isMuted: boolean;
    /** Whether one of the member's apps has joined. It is known only if this client has joined too. */
    isPresent: boolean;
}

/** What the user may do to a member. */
export interface MemberRights {
    /** What the user may pass to `setRole` for this member. */
    assignableRoles: readonly Role[];
    /** Whether the user may call `setMuted` for this member. */
    mayBeMuted: boolean;
}

/** What the user may do in a group. */
export interface GroupRights {
    role: Role;
    /** Whether only admins and owners write. The others can react. */
    isChannel?: boolean;
    /** Whether an administrator has made all accounts of the host members. `members` leaves out those who are absent. */
    isForEverybody?: boolean;
    /** Whether it is public and shows addresses only to admins. Others may then get only the admins from `members`. */
    isAnonymous?: boolean;
    /** The random nickname that the user has in an anonymous public group, until she chooses one with `join`. */
    neutralNickname?: string;
    /** False for a muted user, and for the readers of a channel. */
    mayWrite?: boolean;
    mayInvite: boolean;
    /** For `setProfile`, `setPublic`, `setChannel` and `setHistoryHidden`. */
    mayEdit: boolean;
    mayModerate: boolean;
    mayDelete: boolean;
    /** If she leaves, the server chooses another owner, or refuses. */
    isLastOwner: boolean;
}

export interface Groups {
    readonly invitations: Live<
        readonly { group: string; name?: string; from: string; reason?: string }[]
    >;
    /** Creates a private group, invites the members, and returns its address. */
    create(options: { name: string; members?: readonly string[] }): Promise<string>;
    /** Joins on all of the user's devices. This also accepts an invitation, or changes her nickname. */
    join(group: string, options?: { nickname?: string; password?: string }): Promise<void>;
    /**
     * Leaves on all of the user's devices. This also declines an invitation. It rejects with `last-owner` if a private group
     * would have no owner.
     */
    leave(group: string): Promise<void>;
    /** Deletes the group and its history for everybody, as an owner. */
    delete(group: string): Promise<void>;
    invite(group: string, address: string): Promise<void>;
    setProfile(group: string, changes: Profile): Promise<void>;
    /**
     * Decides, as an owner, whether people can join without an invitation. They read only what is written from then on. A public
     * group shows addresses and the presence of ordinary members only to admins, and cannot be encrypted. Each member gets a
     * `neutralNickname`. When the group becomes private again, its members see each other as before. Opening a group that is not on
     * Eider rejects with `unsupported`.
     */
    setPublic(group: string, isPublic: boolean): Promise<void>;
    /** Decides, as an owner of a group on Eider, whether only admins and owners write. */
    setChannel(group: string, isChannel: boolean): Promise<void>;
    /** Whether members read only the messages since they were added. It is true for a new group. */
    isHistoryHidden(group: string): Promise<boolean>;
    /** Changes that, as an owner of a group on Eider. With `false`, all members can read the whole history. */
    setHistoryHidden(group: string, isHidden: boolean): Promise<void>;
    /** One entry for each person. */
    members(group: string): Promise<(Member & MemberRights)[]>;
    rights(group: string): Promise<GroupRights>;
    /**
     * Both, for a screen that calls this again after each `onMembers`. It reads the list once, and then applies the changes that
     * the group announces.
     */
    membersAndRights(
        group: string,
    ): Promise<{ members: (Member & MemberRights)[]; rights: GroupRights }>;
    /** Reports that `members` or `rights` has changed for a joined or subscribed group, at most once a second. */
    onMembers(listener: (group: string) => void): () => void;
    /** `none` removes a person from a private group. */
    setRole(group: string, address: string, role: Role): Promise<void>;
    /** Decides whether somebody who is present may write. */
    setVoice(group: string, nickname: string, hasVoice: boolean): Promise<void>;
    /** The same for a member, who can be absent if the group is on Eider. */
    setMuted(
        group: string,
        member: Pick<Member, 'address' | 'nickname'>,
        isMuted: boolean,
    ): Promise<void>;
    /** Retracts somebody else's message, as a moderator. It waits until the user's forwards have copied its files. */
    moderate(message: Message, reason?: string): Promise<void>;
}

export interface Push {
    /** The `applicationServerKey` for `pushManager.subscribe`. */
    key(): Promise<string>;
    /**
     * Takes a browser's `subscription.toJSON()`, or a phone's token. Call it after each `createChat`. A logout ends it. If the user
     * has a private group on another server, the session stays in it for some days after the app has closed.
     */
    enable(target: { endpoint?: string; keys?: Record<string, string> } | PushToken): Promise<void>;
    /** `node` selects a registration (XEP-0357) that another client has made, instead of this device's. */
    disable(node?: string): Promise<void>;
}

export interface PushToken {
    /** `apns`, `fcm`, or the `name` of one of the server's `push.services`. */
    service: string;
    token: string;
    /** Whether the app shows the notifications itself. Expo does not, without a background task. */
    silent?: boolean;
    /** For APNs: whether it is a development build. */
    sandbox?: boolean;
    /** For APNs: the bundle ID plus `.voip` marks a PushKit token. It gets only ringing calls, and the ordinary token stays registered. */
    topic?: string;
}

export interface PubsubItem {
    id: string;
    payload?: XmlElement;
}

/** `service` defaults to the host's pubsub service. */
export interface Pubsub {
    /**
     * Returns the item's id. A missing node is created, which only the user can read, or her contacts if `service` is her own
     * address. With `public`, anybody on any server can. An existing node keeps its settings. If it is an open node of a pubsub
     * service, the call needs `public`, and otherwise rejects with `conflict`.
     */
    publish(
        node: string,
        payload: XmlElement,
        options?: { id?: string; service?: string; public?: boolean },
    ): Promise<string>;
    /** The node's newest 100 items, the oldest first. They are read again after a reconnection. */
    open(
        node: string,
        options?: { service?: string },
    ): Promise<Live<readonly PubsubItem[]> & { close(): Promise<void> }>;
}

export interface XmlElement {
    name: string;
    attrs?: Record<string, string | undefined>;
    children?: readonly (XmlElement | string)[];
}

export interface Store {
    get(key: string): Promise<Uint8Array | undefined>;
    /** Replaces a value atomically, and resolves once that is durable. `undefined` stands for a missing key. */
    update(
        key: string,
        change: (value: Uint8Array | undefined) => Uint8Array | undefined,
    ): Promise<void>;
    /**
     * Only for a store that several clients use at once. Reserves the lowest number from 1 that no other client has, and
     * reports the keys that the others change.
     */
    share?(
        account: string,
        onChange: (key: string) => void,
    ): Promise<{ tab: number; close(): void }>;
    /** Runs `work` while no other client of the store holds this lock. Encryption needs it in a store that has `share`. */
    lock?<T>(name: string, work: () => Promise<T>): Promise<T>;
}
