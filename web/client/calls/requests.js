// Sends the requests of one Jingle session in order, and repeats each until the other device answers. Some requests are never
// answered: Monal ignores notices and changes of contents, and its newer versions acknowledge no candidate.

import { capabilities } from '../src/protocol/discovery.js';
import * as ns from '../src/protocol/ns.js';
import { serial } from '../src/tasks.js';
import { xml } from '../vendor/xmpp.js';

/** @import { Child, Element } from '../vendor/xmpp.js' */

const JINGLE_ERRORS = 'urn:xmpp:jingle:errors:1';
/** Conversations ends the call if a slow request is repeated. */
const ANSWER_TIMEOUT_MS = 10_000;
/** A request that has met with silence this often is repeated only when a side reconnects. */
const SILENCES_MAX = 3;
/** How long the next request waits for an answer that may never come. */
const HOLD_MS = 2000;
const RETRY_MS = 500;
const RETRY_MAX_MS = 2000;
/** With these, a server answers for a device that is not connected now. */
const ABSENT = ['service-unavailable', 'recipient-unavailable', 'remote-server-not-found'];

/**
 * @typedef {object} Pending
 * @property {() => Element | undefined} build
 * @property {(refusal?: string) => unknown} [done]
 * @property {() => void} [onIgnored]
 * @property {() => void} release Lets the next request go.
 * @property {() => void} wake Ends the wait for an answer, or the pause after a failure.
 */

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
    /** In the order in which they were first sent. @type {Set<Pending>} */
    #pending = new Set();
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
     * The next request waits while this one cannot be delivered, and then briefly for its answer.
     * @param {Pending['build']} build Runs before each attempt, and returns nothing once the request is obsolete.
     * @param {Pending['done']} [done] Gets the condition of a refusal.
     * @param {Pending['onIgnored']} [onIgnored] Runs when the device has left several attempts unanswered.
     */
    send(build, done, onIgnored) {
        this.#inTurn(
            () =>
                new Promise((resolve) => {
                    const release = () => resolve(undefined);
                    this.#deliver({ build, done, onIgnored, release, wake() {} });
                }),
        );
    }

    /** Like `send`, but the next request does not wait. @param {Pending['build']} build */
    notify(build) {
        this.#inTurn(async () => void this.#deliver({ build, release() {}, wake() {} }));
    }

    close() {
        this.#isClosed = true;
        this.#wake();
        for (const stop of this.#stops) stop();
    }

    #wake() {
        for (const request of this.#pending) request.wake();
    }

    /** @param {Pending} request */
    async #deliver(request) {
        this.#pending.add(request);
        try {
            const outcome = await this.#repeat(request);
            if (!outcome || this.#isClosed) return;
            if (outcome.refusal === CONDITIONS['unknown-session']) this.#onGone();
            else await request.done?.(outcome.refusal);
        } catch (error) {
            console.error(error);
        } finally {
            this.#pending.delete(request);
            request.release();
        }
    }

    /** Returns nothing if the request has become obsolete. @param {Pending} request */
    async #repeat(request) {
        let silences = 0;
        for (
            let pauseMs = RETRY_MS;
            !this.#isClosed;
            pauseMs = Math.min(pauseMs * 2, RETRY_MAX_MS)
        ) {
            const payload = request.build();
            if (!payload) break;
            const outcome = await this.#attempt(request, payload, pauseMs);
            if (typeof outcome === 'object') return outcome;

            silences = outcome === 'silence' ? silences + 1 : 0;
            if (silences < SILENCES_MAX || this.#isClosed) continue;
            request.onIgnored?.();
            await new Promise((resolve) => (request.wake = () => resolve(undefined)));
        }
        return undefined;
    }

    /**
     * @param {Pending} request
     * @param {Element} payload
     * @param {number} pauseMs
     * @returns {Promise<{refusal?: string} | 'silence' | 'undelivered'>}
     */
    #attempt(request, payload, pauseMs) {
        const { connection } = this.#session;
        /** @type {ReturnType<typeof setTimeout>} */
        let timer;
        const hold = connection && setTimeout(request.release, HOLD_MS);
        let isOver = false;
        return new Promise((resolve) => {
            request.wake = () => resolve('undelivered');
            timer = setTimeout(
                () => resolve(connection ? 'silence' : 'undelivered'),
                ANSWER_TIMEOUT_MS,
            );
            connection?.request('set', payload, this.#device).then(
                () => resolve({}),
                ({ code, isTemporary }) => {
                    if (!isTemporary && !ABSENT.includes(code)) return resolve({ refusal: code });
                    if (isOver) return;
                    clearTimeout(hold);
                    clearTimeout(timer);
                    timer = setTimeout(request.wake, pauseMs);
                },
            );
        }).finally(() => {
            isOver = true;
            clearTimeout(hold);
            clearTimeout(timer);
        });
    }
}
