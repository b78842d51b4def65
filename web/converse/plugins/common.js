// The parts of Converse's plugin interface that Eider's plugins use, and their shared helpers.

/**
 * @typedef {object} Model
 * @property {(name: string) => string | undefined} get
 * @property {(options?: object) => string} getDisplayName
 * @property {(attributes: object) => void} save
 * @property {(attributes: object) => void} set
 * @property {(events: string, listener: (model: Model) => void) => void} on
 * @property {(events: string, listener: (model: Model) => void) => void} once
 * @property {() => void} destroy
 *
 * @typedef {Model & {attributes: Message}} StoredMessage
 * @typedef {Model & ChatParts} Chat
 *
 * @typedef {object} ChatParts
 * @property {() => boolean} isHidden
 * @property {() => boolean} [isEntered]
 * @property {Promise<void>} initialized
 * @property {() => void} close
 * @property {(message: Message) => Promise<void>} onMessage
 * @property {(attributes: object) => void} createMessage
 * @property {Collection<StoredMessage>} messages
 * @property {() => object} getMessagesCollection
 * @property {(message: StoredMessage) => void} incrementUnreadMsgsCounter
 * @property {(message: StoredMessage) => Promise<void> | void} retractOwnMessage
 * @property {(attributes: object) => Promise<StoredMessage | undefined>} sendMessage
 * @property {(files: Iterable<File>) => Promise<void>} sendFiles
 * @property {Model} [features]
 * @property {Collection<Model>} [occupants]
 * @property {Map<string, Message>} [reactionTimes]
 *
 * @typedef {object} RoomParts
 * @property {(code: string, presence: {is_self: boolean}) => void} createInfoMessageFromPresence
 * @property {(code: string, presence: object) => string} getActionInfoMessage
 *
 * @typedef {'from' | 'from_muc' | 'occupant_id' | 'msgid' | 'replace_id' | 'retracted_id' | 'reaction_to_id'} Identifier
 * @typedef {MessageParts & Partial<Record<Identifier | `stanza_id ${string}`, string>>} Message
 *
 * @typedef {object} MessageParts
 * @property {string} time
 * @property {number} [rank] The order among messages with the same time.
 * @property {number} [edit_rank]
 * @property {string} [retracted]
 * @property {boolean} [dangling_retraction]
 * @property {object} [older_versions]
 * @property {string} [body]
 * @property {string} [plaintext]
 * @property {string} [type]
 * @property {string} [nick]
 * @property {'me' | 'them'} [sender]
 * @property {boolean} [is_encrypted]
 * @property {string} [encryption_namespace]
 * @property {boolean} [is_delayed]
 * @property {boolean} [is_archived]
 *
 * @typedef {{attrs: Message, chatbox?: Chat, stanza?: Element}} Received
 * @typedef {(parts: TemplateStringsArray, ...values: unknown[]) => Builder} Template
 * @typedef {{tree(): Element}} Builder
 * @typedef {Element | Builder} Stanza
 * @typedef {{open(jid: string, attributes: object, force: boolean): Promise<unknown>}} Opener
 *
 * @typedef {object} Api
 * @property {{on(name: string, listener: (...values: never[]) => unknown): void}} listen
 * @property {(name: string) => Promise<unknown>} waitUntil
 * @property {(stanza: Stanza) => unknown} send
 * @property {(stanza: Stanza, timeout?: number, reject?: boolean) => Promise<Element | null>} sendIQ
 * @property {{connected(): boolean, get(): Connection}} connection
 * @property {VCards} vcard
 * @property {(title: string, question: string) => Promise<unknown>} confirm
 * @property {(level: 'info' | 'error', title: string, text: string) => void} alert
 * @property {Opener} chats
 * @property {Opener} rooms
 * @property {{create(jid: string, ...rest: unknown[]): Promise<unknown>}} chatboxes
 * @property {(name: string, ...values: unknown[]) => Promise<unknown>} hook
 * @property {{get(name: string): string, set(name: string, value: string): void}} settings
 * @property {{login(jid: string, password: object): Promise<void>, logout(): void}} user
 * @property {{own: {features: {add(name: string): void}}, features: {get(name: string, jid?: string): Promise<Model[]>}}} disco
 * @property {{registry: Record<string, CustomElementConstructor>}} elements
 *
 * @typedef {object} VCards
 * @property {(owner: string | Model, force?: boolean) => Promise<{fullname?: string, nickname?: string} | null>} get
 * @property {(jid: string, profile: {image?: string}) => Promise<unknown>} set
 * @property {(model: Model, force?: boolean) => Promise<unknown>} update
 *
 * @typedef {object} Connection
 * @property {(handler: (stanza: Element) => boolean, namespace: string, name: string) => object} addHandler
 * @property {(handler: object) => void} deleteHandler
 * @property {string} jid
 * @property {unknown} pass
 * @property {boolean} authenticated
 * @property {boolean} do_bind
 * @property {boolean} [reconnecting]
 * @property {() => void} bind
 * @property {(element: object) => void} send
 * @property {(element: Element) => void} xmlInput
 * @property {(mechanisms: Mechanism[]) => void} authenticate
 * @property {(mechanisms: Mechanism[]) => Mechanism[]} sortMechanismsByPriority
 * @property {(handler: (element: Element) => void, namespace: string) => void} _addSysHandler
 * @property {(status: number, text: string | null) => void} _changeConnectStatus
 * @property {(wrapper: Element, text?: string) => void} _dataRecv
 * @property {object} _sasl_data
 * @property {(data: Element | null) => void} _sasl_success_cb
 * @property {() => void} [_sendRestart]
 *
 * @typedef {object} Mechanism
 * @property {string} mechname
 * @property {(connection: Connection) => boolean} test
 * @property {(connection: Connection) => string} clientChallenge
 * @property {(connection: Connection, challenge: string) => Promise<string>} onChallenge
 *
 * @typedef {Collection<Model> & {setBookmarksFromStanza(stanza: Element): Promise<void>}} Bookmarks
 *
 * @typedef {object} Strophe
 * @property {{AUTHFAIL: number}} Status
 * @property {{prototype: Connection}} Connection
 * @property {new () => Builder} Builder
 * @property {(element: Element) => string} serialize
 *
 * @typedef {object} Utilities
 * @property {(...values: unknown[]) => Promise<{media_urls?: {url: string}[]}>} getMediaURLsMetadata
 * @property {(text: string) => Element} toStanza
 * @property {{getDefaultMUCService(): Promise<string | undefined>}} muc
 *
 * @typedef {object} Exports
 * @property {{prototype: Chat}} ChatBox
 * @property {{prototype: Chat & RoomParts}} MUC
 * @property {{prototype: Model}} MUCOccupant
 * @property {{prototype: Collection<Model> & {findOccupant(wanted: Message & {jid?: string}): Model | undefined}}} MUCOccupants
 * @property {(stanza: Element) => void} onDirectMUCInvitation
 * @property {(stanza: Element) => Promise<unknown>} handleMessageStanza
 *
 * @typedef {object} State
 * @property {Model} config
 * @property {Model} connfeedback
 * @property {Collection<Chat>} chatboxes
 * @property {Collection<Model>} vcards
 * @property {Collection<Model>} [roster]
 * @property {Bookmarks} [bookmarks]
 * @property {Model} [login_info]
 * @property {Collection<DeviceList>} [devicelists]
 * @property {Collection<DeviceList>} [devicelists_v2]
 *
 * @typedef {{devices: Collection<Model> & {create(attributes: object): void}}} DeviceList
 *
 * @typedef {(template: unknown, parent: Element) => void} Render
 *
 * @typedef {object} Store
 * @property {() => Promise<string[]>} keys
 * @property {(key: string) => Promise<void>} removeItem
 * @property {(key: string, value: unknown) => Promise<unknown>} setItem
 * @property {(items: object) => Promise<unknown>} setItems
 *
 * @typedef {object} Converse
 * @property {Api} api
 * @property {(text: string) => string} __ Translates one of Converse's own texts.
 * @property {Model & {attributes: {unacked_stanzas?: string[], unsent?: string[], undeleted?: string[]}}} session
 * @property {Exports} exports
 * @property {Record<string, Store>} storage
 * @property {State} state
 * @property {{html: Template, stx: Template, render: Render, u: Utilities, Strophe: Strophe}} env
 */

/**
 * @template T
 * @typedef {object} Collection
 * @property {(jid?: string) => T | undefined} get
 * @property {number} length
 * @property {(test: (item: T) => unknown) => T | undefined} find
 * @property {(test: (item: T) => unknown) => T[]} filter
 * @property {<U>(convert: (item: T) => U) => U[]} map
 * @property {(id: string, options: object) => void} remove
 * @property {() => void} sort
 * @property {(visit: (item: T) => void) => void} forEach
 * @property {(events: string, listener: () => void) => void} on
 */

/** @param {Stanza} stanza */
export const elementOf = (stanza) => (stanza instanceof Element ? stanza : stanza.tree());

/**
 * Sends an IQ to the user's account, or to another address. Returns null after an error or a timeout.
 * @param {Converse} converse
 * @param {'get' | 'set'} type
 * @param {object} payload
 * @param {string} [to]
 */
export async function request({ api, env, session }, type, payload, to = session.get('bare_jid')) {
    if (!api.connection.connected()) return null;
    const reply = await api.sendIQ(
        env.stx`<iq xmlns="jabber:client" type="${type}" to="${to}">${payload}</iq>`,
        20_000,
        false,
    );
    return reply?.getAttribute?.('type') === 'result' ? reply : null;
}

/**
 * Calls a function whenever a session has begun or was resumed.
 * @param {Converse} converse
 * @param {() => unknown} listener
 */
export function onConnected({ api }, listener) {
    // Converse would wait for a returned promise.
    for (const name of ['connected', 'reconnected']) api.listen.on(name, () => void listener());
}

/**
 * @param {Converse} converse
 * @param {{jid: string, isRoom: boolean}} chat
 */
export const openChat = ({ api }, { jid, isRoom }) =>
    (isRoom ? api.rooms : api.chats).open(jid, {}, true);

/**
 * Adds an element to the top of the sidebar, which Converse renders again after each login.
 * @param {Converse} converse
 * @param {Element} element
 */
export function addToSidebar({ api }, element) {
    api.listen.on('controlBoxInitialized', (/** @type {Element} */ sidebar) => {
        const add = () =>
            element.isConnected || sidebar.querySelector('#chatrooms')?.before(element);
        new MutationObserver(add).observe(sidebar, { childList: true, subtree: true });
        add();
    });
}
