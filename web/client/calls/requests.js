// Sends the requests of one Jingle session in order, and repeats each until the other device answers.

import { capabilities } from '../src/protocol/discovery.js';
import * as ns from '../src/protocol/ns.js';
import { serial } from '../src/tasks.js';
import { xml } from '../vendor/xmpp.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Child, Element } from '../vendor/xmpp.js' */

const JINGLE_ERRORS = 'urn:xmpp:jingle:errors:1';
/** Conversations ends the call if a slow request is repeated. */
const ANSWER_TIMEOUT_MS = 10_000;
const RETRY_MS = 500;
const RETRY_MAX_MS = 2000;
/** With these, a server answers for a device that is not connected now. */
const ABSENT = ['service-unavailable', 'recipient-unavailable', 'remote-server-not-found'];

/** @type {Record<string, string>} */
const CONDITIONS = {
    'unknown-session': 'item-not-found',
    'tie-break': 'conflict',
    'out-of-order': 'unexpected-request',
    'unsupported-info': 'feature-not-implemented',
};

/** @param {Element} request @param {string} [refusal] A condition of Jingle (XEP-0166 §10), or of XMPP. */
export function answer({ attrs: { id, from } }, refusal) {
    if (!refusal) return xml('iq', { type: 'result', id, to: from });
    const error = xml(
        'error',
        { type: 'cancel' },
        xml(CONDITIONS[refusal] ?? refusal, { xmlns: ns.STANZA_ERRORS }),
        refusal in CONDITIONS && xml(refusal, { xmlns: JINGLE_ERRORS }),
    );
    return xml('iq', { type: 'error', id, to: from }, error);
}

export class Requests {
    #session;
    #id;
    #device;
    #onGone;
    #inTurn = serial();
    #isClosed = false;
    /** Ends the wait for an answer, or the pause after a failure. */
    #wake = () => {};
    #stops;

    /** @param {import('../src/session.js').Session} session @param {string} id @param {string} device @param {() => void} onGone The device does not know the session. */
    constructor(session, id, device, onGone) {
        this.#onGone = onGone;
        this.#session = session;
        this.#id = id;
        this.#device = device;
        let hasLeft = false;
        this.#stops = [
            session.online.on(() => this.#wake()),
            // A request that was on its way to the device's last connection is lost. Other apps also send presence without having
            // reconnected, and end the call at a repeated request.
            session.stanzas.on((stanza) => {
                const { from, type } = stanza.attrs;
                if (!stanza.is('presence') || from !== device) return;
                const isLibrary =
                    stanza.getChild('c', ns.CAPS)?.attrs.node === capabilities().attrs.node;
                if (!type && (hasLeft || isLibrary)) this.#wake();
                hasLeft = type === 'unavailable';
            }),
        ];
    }

    /** @param {string} action @param {Child} children @param {Record<string, string | undefined>} [attributes] */
    compose(action, children, attributes) {
        return xml('jingle', { xmlns: ns.JINGLE, action, sid: this.#id, ...attributes }, children);
    }

    /**
     * `build` runs before each attempt, and returns nothing once the request is obsolete. `done` gets the condition of a refusal,
     * and runs before the next request is built.
     * @param {() => Element | undefined} build
     * @param {(refusal?: string) => unknown} [done]
     */
    send(build, done) {
        this.#inTurn(async () => {
            for (
                let pauseMs = RETRY_MS;
                !this.#isClosed;
                pauseMs = Math.min(pauseMs * 2, RETRY_MAX_MS)
            ) {
                const payload = build();
                if (!payload) return;
                const outcome = await this.#attempt(this.#session.connection, payload, pauseMs);
                if (!outcome || this.#isClosed) continue;
                return outcome.refusal === CONDITIONS['unknown-session']
                    ? this.#onGone()
                    : done?.(outcome.refusal);
            }
        }).catch(console.error);
    }

    close() {
        this.#isClosed = true;
        this.#wake();
        for (const stop of this.#stops) stop();
    }

    /**
     * Returns nothing if the request must be repeated now.
     * @param {Connection | undefined} connection
     * @param {Element} payload
     * @param {number} pauseMs
     * @returns {Promise<{refusal?: string} | undefined>}
     */
    #attempt(connection, payload, pauseMs) {
        /** @type {ReturnType<typeof setTimeout>} */
        let timer;
        return new Promise((resolve) => {
            const repeat = () => resolve(undefined);
            this.#wake = repeat;
            timer = setTimeout(repeat, ANSWER_TIMEOUT_MS);
            connection?.request('set', payload, this.#device).then(
                () => resolve({}),
                ({ code, isTemporary }) => {
                    if (!isTemporary && !ABSENT.includes(code)) return resolve({ refusal: code });
                    if (this.#wake !== repeat || this.#isClosed) return;
                    clearTimeout(timer);
                    timer = setTimeout(repeat, pauseMs);
                },
            );
        }).finally(() => clearTimeout(timer));
    }
}
