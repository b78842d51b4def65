// Turns the messages of XEP-0353, live or from the archive, into the events of the current call.

import { RING_MS } from '../src/calls.js';
import { hasRungOut } from '../src/messages/calls.js';
import { bare } from '../src/protocol/address.js';
import * as ns from '../src/protocol/ns.js';
import { proposalId } from './messages.js';

/** @import { CallMessage } from '../src/calls.js' */
/** @import { Parts } from '../src/chat.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Callers } from './callers.js' */
/** @import { Event, State } from './states.js' */

/**
 * @typedef {{id: string, from: string, isVideo: boolean, endsAt: number, stanza: Element}} Arrived `endsAt` is the server's time.
 *
 * @typedef {object} Listener
 * @property {() => State | undefined} call The call that has not ended.
 * @property {(event: Event) => void} apply
 * @property {(proposal: Arrived) => void} propose
 */

const SETTLED_MAX = 1000;
const UNKNOWN_CALLERS_MAX = 50;
const ID_LENGTH_MAX = 256;

/** An id is unique only for its caller, because anybody can copy one. @param {string} peer @param {string} id */
const keyOf = (peer, id) => `${peer} ${id}`;

export class Inbox {
    #session;
    #callers;
    #contacts;
    #listener;
    /** The calls that have rung, or that must not ring any more. @type {Set<string>} */
    #settled = new Set();
    /** The proposals of people who are not known to be members of a group. @type {Map<string, Arrived>} */
    #undecided = new Map();
    /** The server's time of the current call's proposal. */
    #proposedAt = Infinity;

    /** @param {Parts} parts @param {Callers} callers @param {Listener} listener */
    constructor(parts, callers, listener) {
        this.#session = parts.session;
        this.#callers = callers;
        this.#contacts = parts.contacts;
        this.#listener = listener;
        // A page that has just been opened learns of its groups one by one.
        for (const { on } of [parts.groups.changed, parts.groups.listed])
            on(() => this.#undecided.forEach((proposal) => this.#search(proposal)));
        parts.feed.arrived.on(({ record }) => {
            const call = listener.call();
            if (record.kind === 'error' && call && record.target === proposalId(call.id))
                listener.apply({ type: 'undeliverable' });
        });
    }

    /** @param {CallMessage[]} messages The oldest first. Some can be repeated. */
    receive(messages) {
        for (const { record } of messages)
            if (record.kind === 'call') this.#settle(keyOf(record.conversation, record.target));
        for (const message of messages) {
            const { record, stanza } = message;
            const { from = '' } = stanza.attrs;
            const call = record.kind === 'message' && record.content.call;
            if (!call) this.#receiveStep(message);
            else if (
                from === this.#session.connection?.fullAddress &&
                call.id === this.#listener.call()?.id
            )
                this.#proposedAt = record.time;
            else if (
                bare(from) === record.conversation &&
                from !== record.conversation &&
                call.id.length <= ID_LENGTH_MAX
            ) {
                // The sender can state any time.
                const endsAt = Math.min(record.time, this.#session.clock.now()) + RING_MS;
                this.#receiveProposal({ ...call, from, endsAt, stanza });
            }
        }
    }

    /** @param {CallMessage} message */
    #receiveStep({ record, stanza }) {
        const { from = '' } = stanza.attrs;
        const call = this.#listener.call();
        if (call?.peer !== record.conversation || record.kind === 'error') return;
        const isOwn = bare(from) === this.#session.account;
        if (!isOwn && stanza.getChild('ringing', ns.CALLS)?.attrs.id === call.id)
            return this.#listener.apply({ type: 'ringing', from });
        if (record.kind !== 'call' || record.target !== call.id) return;

        const { step, isTieBreak, isAutomatic } = record;
        const type = /** @type {'proceed' | 'reject' | 'retract' | 'finish'} */ (step);
        const isUnanswered = hasRungOut(record, this.#proposedAt);
        if (!isOwn)
            return this.#listener.apply({
                type,
                from,
                isTieBreak,
                isUnanswered,
                isBusy: isAutomatic,
            });
        if (!call.isIncoming || (type !== 'proceed' && type !== 'reject')) return;

        // The server also sends this device its own messages, in the order in which the caller gets them.
        if (from === this.#session.connection?.fullAddress && call.state === 'connecting')
            this.#listener.apply({ type: 'confirmed' });
        else
            this.#listener.apply({
                type: isAutomatic || isUnanswered ? 'busy-elsewhere' : 'answered-elsewhere',
            });
    }

    /** @param {Arrived} proposal */
    #receiveProposal(proposal) {
        const peer = bare(proposal.from);
        const key = keyOf(peer, proposal.id);
        if (peer === this.#session.account || this.#settled.has(key) || this.#undecided.has(key))
            return;
        if (peer === this.#listener.call()?.peer || this.#callers.isKnown(peer))
            return this.#ring(proposal);

        this.#undecided.set(key, proposal);
        const [oldest] = this.#undecided.keys();
        if (this.#undecided.size > UNKNOWN_CALLERS_MAX) this.#undecided.delete(oldest);
        this.#search(proposal);
    }

    /** @param {Arrived} proposal */
    async #search(proposal) {
        const peer = bare(proposal.from);
        const key = keyOf(peer, proposal.id);
        if (proposal.endsAt <= this.#session.clock.now()) return this.#settle(key);
        if ((await this.#callers.isMember(peer)) && this.#undecided.has(key)) this.#ring(proposal);
    }

    /** @param {Arrived} proposal */
    #ring(proposal) {
        this.#settle(keyOf(bare(proposal.from), proposal.id));
        // The archive still has the proposals from before the block.
        if (this.#contacts.isBlocked(proposal.from)) return;
        if (proposal.endsAt > this.#session.clock.now()) this.#listener.propose(proposal);
        if (proposal.id === this.#listener.call()?.id) this.#proposedAt = proposal.endsAt - RING_MS;
    }

    /** @param {string} key */
    #settle(key) {
        this.#undecided.delete(key);
        this.#settled.add(key);
        const [oldest] = this.#settled;
        if (this.#settled.size > SETTLED_MAX) this.#settled.delete(oldest);
    }
}
