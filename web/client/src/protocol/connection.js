// One WebSocket connection (RFC 7395). It is never resumed, and every wait ends with it or has a deadline.

import { parse, xml } from '../../vendor/xmpp.js';
import { ChatError, errorOf, offline } from '../errors.js';
import { Signal } from '../live.js';
import { randomId, utf8 } from '../platform.js';
import { domainOf } from './address.js';
import * as ns from './ns.js';
import { serialise } from './xml.js';

/** @import { Element } from '../../vendor/xmpp.js' */

/** The connection counts as dead if the server owes an answer, and is silent for this long. */
const SILENCE_MS = 12_000;
/** The same, if the app has reason to doubt the connection. */
const CHECK_MS = 1500;
const IDLE_MS = 30_000;
/** Longer than a cluster takes to refuse a stanza that it cannot route. */
const REQUEST_TIMEOUT_MS = 80_000;
/** A large stanza gets the time that it needs at this rate, or a slow network could never carry it. */
const SLOWEST_BYTES_PER_MS = 4;
/** Half of what a session's queue on the server holds by default. */
const CONGESTION_BYTES = 256 * 1024;
const STANZAS = ['message', 'presence', 'iq'];

export class Connection {
    /** @type {Signal<Element>} */
    received = new Signal();
    /** @type {Signal<ChatError>} */
    ended = new Signal();
    /** So much has arrived that the server's queue may have been full, which then drops copies. @type {Signal<void>} */
    congested = new Signal();
    /** Why it has ended. @type {ChatError | undefined} */
    error;
    /** The session's address, once it is bound. */
    fullAddress = '';
    stanzaBytesMax = Infinity;
    /** Whether `check` has had no answer. */
    isInDoubt = false;
    /** Whether the login has asked the server to keep the session if the connection ends. */
    isResumable = false;
    /** Whether `close` leaves the session there too. */
    waits = false;

    #socket;
    /** The counters of XEP-0198. */
    #counts = { sent: 0, received: 0 };
    /** The size of what has arrived unrequested since the last `congested`. */
    #pushedBytes = 0;
    #isProbing = false;
    /** Whether it has ended its stream. The server would treat any later frame as an error. */
    #hasSentClose = false;
    #transmittingUntil = 0;
    #cancelWatchdog = () => {};
    /** Unlike `performance.now()`, this clock keeps running while a phone sleeps. */
    #startedAt = Date.now();

    /** @param {import('../../api.js').Options} options */
    constructor({ url, address, WebSocket: Socket = WebSocket }) {
        this.account = address;
        this.#socket = /** @type {WebSocket} */ (new Socket(url, 'xmpp'));
        this.#socket.onopen = () =>
            this.send(xml('open', { xmlns: ns.FRAMING, to: domainOf(address), version: '1.0' }));
        this.#socket.onmessage = ({ data }) => this.#receive(String(data));
        this.#socket.onclose = this.#socket.onerror = () => this.drop();
        this.#watch();
    }

    /** Does nothing if the connection has ended. @param {Element} element */
    send(element) {
        if (this.error) return;
        element.attrs.xmlns ??= ns.CLIENT;
        const text = serialise(element);
        const bytes = utf8(text).length;
        if (bytes > this.stanzaBytesMax)
            throw new ChatError('too-large', `The server accepts ${this.stanzaBytesMax} bytes.`);
        // A stanza that is held back still counts, so that no acknowledgement can cover it.
        if (!this.#hasSentClose) this.#socket.send(text);
        if (!STANZAS.includes(element.name)) return;

        this.#counts.sent++;
        this.#transmittingUntil = Math.max(
            this.#transmittingUntil,
            performance.now() + bytes / SLOWEST_BYTES_PER_MS,
        );
        queueMicrotask(() => this.probe());
    }

    /** Asks the server for a sign of life. */
    probe() {
        if (this.#isProbing || !this.fullAddress) return;
        this.#isProbing = true;
        this.send(xml('r', { xmlns: ns.SM }));
        this.#watch();
    }

    /** Drops the connection unless the server soon sends anything. */
    check() {
        // A handshake takes several round trips without a frame.
        if (!this.fullAddress && Math.abs(Date.now() - this.#startedAt) < 2 * CHECK_MS) return;
        this.probe();
        this.isInDoubt = true;
        this.next(() => true, CHECK_MS + this.#transmittingMs()).then(
            () => (this.isInDoubt = false),
            () => this.drop(offline('The server does not answer.')),
        );
    }

    /** Resolves when the server has handled all stanzas so far. Their errors arrive before that. */
    async acknowledged() {
        const { sent } = this.#counts;
        this.send(xml('r', { xmlns: ns.SM }));
        await this.next((element) => element.is('a', ns.SM) && Number(element.attrs.h) >= sent);
    }

    /**
     * Sends an IQ request, and returns the payload of its result.
     * @param {'get' | 'set'} type
     * @param {Element} payload
     * @param {string} id
     * @returns {Promise<Element | undefined>}
     */
    async request(type, payload, to = this.account, id = randomId()) {
        this.send(xml('iq', { type, to, id }, payload));
        // Only the addressee and the servers on the way know the id.
        const answer = await this.next(
            ({ name, attrs }) =>
                name === 'iq' &&
                attrs.id === id &&
                (attrs.type === 'result' || attrs.type === 'error'),
        );
        if (answer.attrs.type === 'error') throw errorOf(answer.getChild('error'));
        return answer.getChildElements()[0];
    }

    /** @param {(element: Element) => boolean} isWanted @returns {Promise<Element>} */
    next(isWanted, timeoutMs = REQUEST_TIMEOUT_MS) {
        /** @type {(() => void)[]} */
        const stops = [];
        return new Promise((resolve, reject) => {
            if (this.error) throw this.error;
            stops.push(
                this.received.on((element) => isWanted(element) && resolve(element)),
                this.ended.on(reject),
                this.after(timeoutMs, () =>
                    reject(new ChatError('timeout', 'The request got no answer.', true)),
                ),
            );
        }).finally(() => stops.forEach((stop) => stop()));
    }

    /**
     * A timer that ends with the connection. Returns a function that cancels it.
     * @param {number} ms
     * @param {() => void} work
     */
    after(ms, work) {
        if (this.error) return () => {};
        const cancel = () => {
            clearTimeout(timer);
            unsubscribe();
        };
        const unsubscribe = this.ended.on(cancel);
        const timer = setTimeout(() => {
            cancel();
            work();
        }, ms);
        return cancel;
    }

    /** Ends the session cleanly, unless it `waits`. The server then expects no resends. */
    async close() {
        if (this.fullAddress) this.#acknowledge();
        if (this.fullAddress && !this.waits) {
            this.send(xml('close', { xmlns: ns.FRAMING }));
            this.#hasSentClose = true;
            await this.next((element) => element.is('close'), 1000).catch(() => {});
        }
        this.drop();
    }

    /** Ends the session as a network failure would. The server then compares the next session's messages with earlier ones. */
    drop({ code, message } = offline()) {
        if (this.error) return;
        // Only the next login can tell whether the reason is permanent.
        this.error = new ChatError(code, message, true);
        this.#socket.close();
        this.ended.emit(this.error);
    }

    /** @param {string} frame */
    #receive(frame) {
        if (this.error) return;
        const element = parseFrame(frame);
        if (element.is('error')) return this.drop(errorOf(element));
        if (element.is('close')) return this.drop();

        if (STANZAS.includes(element.getName())) this.#counts.received++;
        if (element.is('r', ns.SM)) this.#acknowledge();
        if (element.is('a', ns.SM)) {
            this.#isProbing = false;
            if (Number(element.attrs.h) < this.#counts.sent) this.after(1000, () => this.probe());
            else this.#transmittingUntil = 0;
        }
        this.#watch();
        this.received.emit(element);

        const isAnswer = element.attrs.type === 'result' || element.getChild('result', ns.MAM);
        if (!isAnswer) this.#pushedBytes += utf8(frame).length;
        if (this.#pushedBytes < CONGESTION_BYTES) return;
        this.#pushedBytes = 0;
        this.congested.emit();
    }

    #acknowledge() {
        this.send(xml('a', { xmlns: ns.SM, h: this.#counts.received }));
    }

    #transmittingMs() {
        return Math.max(0, this.#transmittingUntil - performance.now());
    }

    #watch() {
        this.#cancelWatchdog();
        const timeoutMs = SILENCE_MS + this.#transmittingMs();
        this.#cancelWatchdog =
            this.#isProbing || !this.fullAddress
                ? this.after(timeoutMs, () => this.drop(offline('The server does not answer.')))
                : this.after(IDLE_MS, () => this.probe());
    }
}

/** An unreadable frame becomes an empty stanza, which is acknowledged and so does not return. @param {string} frame */
function parseFrame(frame) {
    try {
        // The parser would drop the text that follows a CDATA section.
        const plain = frame.replace(/<!\[CDATA\[(.*?)\]\]>/gs, (_, text) =>
            text.replaceAll('&', '&amp;').replaceAll('<', '&lt;'),
        );
        return parse(plain) ?? xml('message');
    } catch {
        return xml('message');
    }
}
