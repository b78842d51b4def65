// Keeps the client connected. Each connection is a new session, for which the other modules load their state again.

import { xml } from '../vendor/xmpp.js';
import { Clock } from './clock.js';
import {
    ChatError,
    ignoreRefusal,
    isPermanent,
    logUnexpected,
    offline,
    reasonOf,
} from './errors.js';
import { Signal, until, Value } from './live.js';
import { RequestCache } from './protocol/cache.js';
import { Connection } from './protocol/connection.js';
import {
    answerTo,
    capabilities,
    findServices,
    OWN_FEATURES,
    refusalOf,
} from './protocol/discovery.js';
import { Login } from './protocol/login.js';
import * as ns from './protocol/ns.js';
import { AccountStorage } from './storage.js';
import { isInMemory, memoryStore } from './stores/memory.js';
import { backoff } from './tasks.js';

/** @import { Options, Status } from '../api.js' */
/** @import { Element } from '../vendor/xmpp.js' */

const CONNECTION_WAIT_MS = 15_000;
/** A connection that ends sooner counts as a failed attempt. */
const STABLE_MS = 5000;
/** How long a pause waits for unsent messages and marks. A phone suspends an app in the background a little later. */
const FLUSH_MS = 3000;
/** How long `close` waits for unsent messages that only the memory has. */
const LAST_FLUSH_MS = 15_000;
/** The most requests that wait for the contacts to be loaded. Further ones are refused. */
const UNDECIDED_MAX = 200;
const PAUSED = { code: 'paused', message: 'The app has paused the connection.' };

export class Session {
    status = new Value(/** @type {Status} */ ({ state: 'connecting' }));
    /** Set while the client is online. @type {Connection | undefined} */
    connection;
    /** @type {import('./protocol/discovery.js').Services | undefined} */
    services;
    /** These run before a connection counts as online. @type {((connection: Connection) => Promise<void>)[]} */
    loaders = [];
    /** These write to the store before it is closed. @type {(() => Promise<void>)[]} */
    savers = [];
    cache = new RequestCache();
    /** @type {Signal<Connection>} */
    online = new Signal();
    /** Incoming stanzas. They wait for the loaders, so that a change is applied after the state. @type {Signal<Element>} */
    stanzas = new Signal();
    /** The `<show/>` of the user's presence. @type {string | undefined} */
    show;
    /** The features that it announces. The other entry points add theirs before the first connection. */
    features = OWN_FEATURES;
    /** They answer the requests in a namespace. @type {Map<unknown, (request: Element, connection: Connection) => void>} */
    handlers = new Map();
    /** @type {import('./cipher.js').Cipher | undefined} */
    cipher;
    /** Without a cipher: whether a conversation is known to be encrypted. @type {((address: string) => boolean) | undefined} */
    lacksCipherFor;
    /** `createChat` sets it at once. @type {import('./people/strangers.js').Strangers} */
    strangers = /** @type {never} */ (undefined);
    /** This runs once the store is open, before the first connection. */
    prepare = async () => {};
    isStopped = false;
    isLoggingOut = false;

    #login;
    #hasDiscovered = false;
    /** All open connections, including those that are logging in. @type {Set<Connection>} */
    #connections = new Set();
    /** The session's connection, even before it is online. @type {Connection | undefined} */
    #attempt;
    /** The app's last call of `pause`, until it calls `reconnect`. @type {Promise<void> | undefined} */
    #pause;
    /** Whether the last connection was ended for a pause. */
    #hasPaused = false;
    #undecided = 0;
    #endWait = () => {};

    /** @param {Options} options */
    constructor(options) {
        this.options = { ...options, password: undefined, token: undefined };
        this.account = options.address;
        this.storage = new AccountStorage(options.store ?? memoryStore(), options.address);
        this.clock = new Clock(this.storage);
        this.#login = new Login(options, this.storage);
        this.opened = this.storage.open(options.token);
        this.prepared = this.opened.then(() => this.prepare());
        this.prepared
            .then(() => this.#run())
            .catch((error) => this.stop({ state: 'closed', error: reasonOf(error) }));
        // Another tab has logged out.
        this.storage.device.subscribe(
            (device) => device || this.isStopped || this.stop({ state: 'logged-out' }),
        );
    }

    assertRunning() {
        if (this.isStopped) throw new ChatError('closed', 'The client is closed or logged out.');
    }

    /** Whether the server has sent a stanza on behalf of the user's account. @param {Element} stanza */
    isFromAccount(stanza) {
        return (stanza.attrs.from ?? this.account) === this.account;
    }

    /** Waits a limited time for a connection. */
    async connected() {
        const isDecided = () => Boolean(this.connection) || this.isStopped;
        if (!isDecided()) await until(isDecided, [this.status], CONNECTION_WAIT_MS);
        this.assertRunning();
        if (!this.connection) throw offline();
        return this.connection;
    }

    /** @param {'get' | 'set'} type @param {Element} payload @param {string} [to] */
    async request(type, payload, to) {
        return (await this.connected()).request(type, payload, to);
    }

    /** Adds those of the encryption. The next presence announces them. @param {typeof OWN_FEATURES} features */
    async setFeatures(features) {
        this.features = (await this.cipher?.features(features.names)) ?? features;
    }

    sendPresence(connection = this.connection) {
        connection?.send(
            xml(
                'presence',
                {},
                capabilities(this.features),
                this.show && xml('show', {}, this.show),
            ),
        );
    }

    reconnect() {
        this.#pause = undefined;
        this.#attempt?.check();
        this.#endWait();
    }

    /** Ends the session, so that the server sends notifications instead. */
    pause() {
        /** @type {Promise<void>} */
        const pause = this.#flush(FLUSH_MS).then(async () => {
            if (this.#pause !== pause || this.isStopped) return;
            this.#hasPaused = true;
            await Promise.all([this.#closeAll(), ...this.savers.map((save) => save())]);
            if (this.#pause === pause && !this.isStopped)
                this.status.set({ state: 'offline', error: PAUSED });
        });
        return (this.#pause = pause);
    }

    async close() {
        const hasQueued = this.storage.outbox.get().some(({ failure }) => !failure);
        if (hasQueued && isInMemory(this.options.store)) await this.#flush(LAST_FLUSH_MS);
        await this.stop({ state: 'closed' });
    }

    /** @param {number} timeoutMs */
    async #flush(timeoutMs) {
        const { outbox, marks, flags } = this.storage;
        await this.prepared.then(() => this.storage.load()).catch(logUnexpected);
        const isDone = () =>
            !['connecting', 'online'].includes(this.status.get().state) ||
            (outbox.get().every(({ failure }) => failure) &&
                marks.get().length + flags.get().length === 0);
        await until(isDone, [this.status, outbox, marks, flags], timeoutMs);
    }

    #closeAll() {
        const mayResend = this.storage.outbox.get().some((entry) => entry.attempt);
        return Promise.all(
            [...this.#connections].map((connection) =>
                mayResend ? connection.drop() : connection.close(),
            ),
        );
    }

    /** Ends another tab's session, so that nothing that it has sent can arrive any more. @param {number} tab */
    async evict(tab) {
        this.assertRunning();
        const connection = this.#connect();
        await this.#login.bind(connection, tab).finally(() => connection.drop());
    }

    async revokeTokens() {
        if (!this.storage.device.get()?.tokens.length) return;
        const connection = this.#connect();
        await this.#login.revoke(connection).finally(() => connection.drop());
    }

    /** @param {Status} status */
    async stop(status) {
        await this.disconnect();
        if (!['logged-out', 'closed'].includes(this.status.get().state)) this.status.set(status);
    }

    /** Deletes what the device has stored for the account, including its keys. It must be disconnected. */
    async clear() {
        await this.cipher?.clear();
        await this.storage.clear();
    }

    /** Ends all connections for good. */
    async disconnect() {
        this.isStopped = true;
        this.connection = undefined;
        this.#endWait();
        const saving = Promise.all(this.savers.map((save) => save()));

        if (this.isLoggingOut && this.#attempt) this.#attempt.waits = false;
        await this.#closeAll();
        await saving;
        await this.opened.then(() => this.#settleStore()).catch(logUnexpected);
        this.storage.close();
    }

    async #settleStore() {
        await this.storage.load();
        // This tab may have saved its list while another one was logging out.
        if (!this.storage.device.get()) await this.storage.clearList();
    }

    #connect() {
        const connection = new Connection(this.options);
        this.#connections.add(connection);
        connection.ended.on(() => this.#connections.delete(connection));
        return connection;
    }

    async #run() {
        for (let failures = 0; !this.isStopped; failures++) {
            const connection = this.#connect();
            this.#attempt = connection;
            const ended = new Promise(connection.ended.on);
            const error = await this.#start(connection).then(
                () => {
                    connection.after(STABLE_MS, () => (failures = 0));
                    return ended;
                },
                (failure) => failure,
            );
            this.connection = undefined;
            if (this.isStopped) return;

            connection.drop();
            if (error.code === 'revoked' && isPermanent(error)) {
                await this.disconnect();
                await this.clear();
            }
            if (isPermanent(error) && !connection.fullAddress)
                return this.stop({ state: 'logged-out', error: reasonOf(error) });
            await new Promise((resolve) => {
                const waitMs = connection.isInDoubt || this.#hasPaused ? 0 : backoff(failures);
                const timer = setTimeout(() => this.#pause || resolve(undefined), waitMs);
                this.#endWait = () => resolve(clearTimeout(timer));
                this.status.set({
                    state: 'offline',
                    error: this.#pause ? PAUSED : reasonOf(error),
                });
            });
            this.#hasPaused = false;
        }
    }

    /** @param {Connection} connection */
    async #discover(connection) {
        if (this.#hasDiscovered) return;
        const assumed = this.services;
        const services = await findServices(connection);
        this.#hasDiscovered = true;
        this.services = services;
        if (assumed && assumed.rooms !== services.rooms) connection.drop();
        if (JSON.stringify(assumed) === JSON.stringify(services) || this.isStopped) return;
        await this.storage.device.update((device) => device && { ...device, services });
    }

    /**
     * A non-contact gets the server's answer for a device that is offline (RFC 6121 §8.5.3.2.3).
     * @param {Element} request
     * @param {Connection} connection
     */
    async #answer(request, connection) {
        const { from = this.account } = request.attrs;
        if (!this.strangers.getsAnswers(from) && this.#undecided < UNDECIDED_MAX) {
            this.#undecided++;
            await this.connected().catch(() => {});
            this.#undecided--;
        }

        const handler = this.handlers.get(request.getChildElements()[0]?.getNS());
        if (!this.strangers.getsAnswers(from)) connection.send(refusalOf(request));
        else if (handler) handler(request, connection);
        else connection.send(answerTo(request, this.account, this.features));
    }

    /** @param {Connection} connection */
    async #start(connection) {
        /** @type {Element[]} */
        const held = [];
        connection.received.on((element) => {
            const isRequest = element.is('iq') && ['get', 'set'].includes(element.attrs.type ?? '');
            if (isRequest) this.#answer(element, connection).catch(logUnexpected);
            else if (!element.is('message') && !element.is('presence')) return;
            if (this.connection === connection) this.stanzas.emit(element);
            else held.push(element);
        });

        try {
            connection.waits = connection.isResumable = Boolean(this.storage.device.get()?.waits);
            await this.#login.bind(connection, this.storage.tab);
            // The stored addresses save two round trips before the first list.
            this.services ??= this.storage.device.get()?.services;
            const discovery = this.#discover(connection);
            if (this.services) discovery.catch(logUnexpected);
            else await discovery;

            const ownCarbons = xml(
                'enable',
                { xmlns: ns.CARBONS },
                xml('own', { xmlns: ns.EIDER_CARBONS }),
            );
            const preparations = [
                connection.request('set', ownCarbons).catch(ignoreRefusal),
                connection
                    .request('set', xml('skip-replay', { xmlns: ns.EIDER_MUCSUB }))
                    .catch(ignoreRefusal),
                connection
                    .request('set', xml('skip-fetch', { xmlns: ns.EIDER_OFFLINE }))
                    .catch(ignoreRefusal),
                this.clock.synchronise(connection),
            ];
            // Presence starts the notifications, so no change falls between them and the loaded state.
            this.sendPresence(connection);
            await Promise.all([...preparations, ...this.loaders.map((load) => load(connection))]);
            this.assertRunning();
            this.connection = connection;
        } finally {
            // They may be acknowledged already, so they count even if the connection has failed.
            for (const stanza of held.splice(0)) this.stanzas.emit(stanza);
        }
        this.online.emit(connection);
        if (!this.isStopped) this.status.set({ state: 'online' });
    }
}
