// Sends the messages of XEP-0353, and repeats those that a broken connection may have lost.

import { randomId } from '../src/platform.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Outgoing } from './states.js' */

/** By then the other side has given up. */
const LIFETIME_MS = 120_000;
const UNCONFIRMED_MAX = 50;

/** The error for a proposal names only the message. @param {string} id */
export const proposalId = (id) => `jm-propose-${id}`;

/** @param {Outgoing} outgoing */
function compose(outgoing) {
    const { send, id, to, reason, isVideo, isTieBreak, isAutomatic, migratedTo, seconds } =
        outgoing;
    const media = send === 'propose' ? ['audio', ...(isVideo ? ['video'] : [])] : [];
    const messageId = send === 'propose' ? proposalId(id) : randomId();
    return xml(
        'message',
        { type: 'chat', to, id: messageId },
        xml(
            send,
            { xmlns: ns.CALLS, id },
            media.map((one) => xml('description', { xmlns: ns.RTP, media: one })),
            reason && xml('reason', { xmlns: ns.JINGLE }, xml(reason)),
            isTieBreak && xml('tie-break'),
            migratedTo && xml('migrated', { to: migratedTo }),
            send === 'finish' && xml('seconds', { xmlns: ns.EIDER_CLIENT }, `${seconds}`),
        ),
        isAutomatic && xml('automatic', { xmlns: ns.CONVERSATIONS }),
        xml('origin-id', { xmlns: ns.STANZA_ID, id: messageId }),
        xml('store', { xmlns: ns.HINTS }),
    );
}

export class Messages {
    /** @type {{stanza: Element, expiresAt: number}[]} */
    #unconfirmed = [];
    /** Unlike `session.connection`, it remains while the client is closing. @type {Connection | undefined} */
    connection;

    /** @param {import('../src/session.js').Session} session */
    constructor(session) {
        this.connection = session.connection;
        // The server recognises a message that it has already stored.
        session.online.on((connection) => {
            this.connection = connection;
            this.#unconfirmed = this.#unconfirmed.filter(({ expiresAt }) => expiresAt > Date.now());
            for (const { stanza } of this.#unconfirmed) this.#transmit(stanza);
        });
    }

    /** Whether the server may still lack a message. */
    get isWaiting() {
        return this.#unconfirmed.some(({ expiresAt }) => expiresAt > Date.now());
    }

    /** @param {Outgoing} outgoing */
    send(outgoing) {
        this.sendUntilConfirmed(compose(outgoing));
    }

    /** @param {Element} stanza */
    sendUntilConfirmed(stanza) {
        const entry = { stanza, expiresAt: Date.now() + LIFETIME_MS };
        this.#unconfirmed = [...this.#unconfirmed, entry].slice(-UNCONFIRMED_MAX);
        this.#transmit(stanza);
    }

    /** Older versions of Conversations learn from the receipt (XEP-0184) that a device rings. @param {Element} proposal */
    sendReceipt(proposal) {
        const { from, id } = proposal.attrs;
        if (!proposal.getChild('request', ns.RECEIPTS)) return;
        const receipt = xml('received', { xmlns: ns.RECEIPTS, id });
        this.connection?.send(xml('message', { type: 'chat', to: from, id: randomId() }, receipt));
    }

    /** @param {Element} stanza */
    #transmit(stanza) {
        this.connection?.send(stanza);
        this.connection?.acknowledged().then(
            () => (this.#unconfirmed = this.#unconfirmed.filter((one) => one.stanza !== stanza)),
            () => {},
        );
    }
}
