// The states of a call (XEP-0353), as a pure function. index.js supplies the events, and carries out the effects.

import { bare } from '../src/protocol/address.js';

/** @import { Call, Ending } from '../calls.js' */

/**
 * @typedef {Pick<Call, 'id' | 'peer' | 'isIncoming' | 'isVideo' | 'state' | 'isPeerRinging' | 'ending'> & Details} State
 *
 * @typedef {object} Details
 * @property {string} [device] The full address of the other person's device, once that is known.
 * @property {boolean} [isConfirmed] Whether the server has passed on this device's answer before any other.
 * @property {boolean} [isInitiated] Whether the request that starts the Jingle session has been sent or received.
 *
 * @typedef {{id: string, from: string, isVideo: boolean}} Proposal
 *
 * @typedef {{type: 'start', id: string, peer: string, isVideo: boolean}
 *     | {type: 'accept' | 'hang-up' | 'leave' | 'devices-ready' | 'devices-failed'}
 *     | ({type: 'propose'} & Proposal)
 *     | {type: 'ringing' | 'proceed' | 'finish', from: string}
 *     | {type: 'reject' | 'retract', from: string, isBusy?: boolean, isTieBreak?: boolean, isUnanswered?: boolean}
 *     | {type: 'confirmed' | 'answered-elsewhere' | 'busy-elsewhere' | 'undeliverable'}
 *     | {type: 'initiated' | 'connected' | 'interrupted' | 'terminated'}
 *     | {type: 'timeout' | 'failed', lacksRelay?: boolean}} Event
 *     `leave` is the end of this client. `terminated` is the other side's end of the Jingle session.
 *
 * @typedef {object} Outgoing A message to send.
 * @property {'propose' | 'ringing' | 'proceed' | 'reject' | 'retract' | 'finish'} send
 * @property {string} id
 * @property {string} to
 * @property {string} [reason]
 * @property {boolean} [isVideo]
 * @property {boolean} [isTieBreak]
 * @property {boolean} [isAutomatic] The user has not been asked, so the call counts as missed.
 * @property {string} [migratedTo]
 * @property {number} [seconds] For how long the call was connected.
 *
 * @typedef {Outgoing | {do: 'open-devices' | 'open-session'} | {do: 'terminate', reason: string}
 *     | {do: 'report-missed', call: Pick<Call, 'id' | 'peer' | 'isVideo'>}} Effect
 *     The devices and the session need no effect to close them: an ended call has neither.
 *
 * @typedef {{call: State | undefined, effects: Effect[]}} Result
 */

/** @param {State} call @param {Partial<State>} changes @param {Effect[]} effects @returns {Result} */
const become = (call, changes, ...effects) => ({ call: { ...call, ...changes }, effects });

/** @param {State} call @param {Ending} ending @param {Effect[]} effects */
const end = (call, ending, ...effects) => become(call, { state: 'ended', ending }, ...effects);

/** @param {Outgoing['send']} send @param {State} call @param {Partial<Outgoing>} [more] @returns {Outgoing} */
const message = (send, { id, peer, device }, more) => ({ send, id, to: device ?? peer, ...more });

/** @param {State} call @returns {Effect} */
const missed = ({ id, peer, isVideo }) => ({ do: 'report-missed', call: { id, peer, isVideo } });

/** @param {Proposal} proposal @returns {State} */
const incoming = ({ id, from, isVideo }) => ({
    id,
    peer: bare(from),
    device: from,
    isIncoming: true,
    isVideo,
    isPeerRinging: false,
    state: 'ringing',
});

/** @param {State} call @param {Effect[]} before */
const proceed = (call, ...before) =>
    become(
        call,
        { state: 'connecting' },
        ...before,
        { do: 'open-session' },
        message('proceed', call),
    );

/**
 * Conversations and Dino ignore `finish`, and understand a termination only once they have a session.
 * @param {State} call @param {Ending} ending @param {string} reason
 */
function finish(call, ending, reason) {
    /** @type {Effect} */
    const notice = call.isInitiated
        ? { do: 'terminate', reason }
        : message(call.isIncoming ? 'reject' : 'retract', call, { reason });
    return end(call, ending, notice, message('finish', call, { reason }));
}

/** @param {State | undefined} call @param {Event} event @returns {Result} */
export function next(call, event) {
    const unchanged = { call, effects: [] };
    if (!call || call.state === 'ended') return whileIdle(event) ?? unchanged;
    if (event.type === 'propose')
        return event.id === call.id ? unchanged : whenProposed(call, event);

    const handle = {
        preparing: whilePreparing,
        calling: whileCalling,
        ringing: whileRinging,
        answering: whileRinging,
        connecting: inSession,
        active: inSession,
        reconnecting: inSession,
    }[call.state];
    return handle(call, event) ?? unchanged;
}

/** @param {Event} event @returns {Result | undefined} */
function whileIdle(event) {
    if (event.type === 'propose') {
        const call = incoming(event);
        return { call, effects: [message('ringing', call)] };
    }
    if (event.type !== 'start') return undefined;
    const { id, peer, isVideo } = event;
    return {
        call: { id, peer, isIncoming: false, isVideo, isPeerRinging: false, state: 'preparing' },
        effects: [{ do: 'open-devices' }],
    };
}

/** @param {State} call @param {Proposal} proposal */
function whenProposed(call, proposal) {
    const other = incoming(proposal);
    if (other.peer !== call.peer) {
        const refusal = message('reject', other, { reason: 'busy', isAutomatic: true });
        return become(call, {}, refusal, missed(other));
    }

    const tieBreak = { reason: 'expired', isTieBreak: true };
    switch (call.state) {
        case 'ringing':
            return become(other, {}, message('ringing', other));
        // The user wants to talk to this person, and her devices are being opened.
        case 'preparing':
        case 'answering':
            return become(other, { state: 'answering' });
        // §4.1
        case 'calling':
            return other.id < call.id
                ? proceed(other, message('retract', call, tieBreak))
                : become(call, {}, message('reject', other, tieBreak));
        // §4.2
        default:
            return proceed(
                other,
                { do: 'terminate', reason: 'expired' },
                message('finish', call, { reason: 'expired', migratedTo: other.id }),
            );
    }
}

/** @param {State} call @param {Event} event */
function whilePreparing(call, event) {
    switch (event.type) {
        case 'devices-ready':
            return become(
                call,
                { state: 'calling' },
                message('propose', call, { isVideo: call.isVideo }),
            );
        case 'devices-failed':
            return end(call, 'no-microphone');
        case 'hang-up':
        case 'leave':
            return end(call, 'hung-up');
    }
}

/** @param {State} call @param {Event} event */
function whileCalling(call, event) {
    const retraction = message('retract', call, { reason: 'cancel' });
    switch (event.type) {
        case 'ringing':
            return become(call, { isPeerRinging: true });
        case 'proceed':
            return become(
                call,
                { state: 'connecting', device: event.from },
                { do: 'open-session' },
            );
        case 'reject':
            // After a tie-break, the other's proposal decides.
            if (event.isTieBreak) return undefined;
            if (event.isUnanswered) return end(call, 'unanswered');
            return end(call, event.isBusy ? 'busy' : 'declined');
        // The error may concern only one of the devices.
        case 'undeliverable':
            return end(call, 'unreachable', retraction);
        case 'timeout':
            return end(call, 'unanswered', retraction);
        case 'hang-up':
        case 'leave':
            return end(call, 'hung-up', retraction);
    }
}

/** @param {State} call @param {Event} event */
function whileRinging(call, event) {
    const isAnswering = call.state === 'answering';
    switch (event.type) {
        case 'accept':
            return isAnswering
                ? undefined
                : become(call, { state: 'answering' }, { do: 'open-devices' });
        case 'devices-ready':
            return isAnswering ? proceed(call) : undefined;
        // She can fix the device, or answer on another one.
        case 'devices-failed':
            return become(call, { state: 'ringing' });
        case 'hang-up':
            return end(call, 'hung-up', message('reject', call, { reason: 'busy' }));
        // Her other devices go on ringing.
        case 'leave':
        case 'answered-elsewhere':
            return end(call, 'elsewhere');
        case 'retract':
            return event.isTieBreak ? end(call, 'elsewhere') : end(call, 'missed', missed(call));
        case 'busy-elsewhere':
        case 'finish':
        case 'timeout':
            return end(call, 'missed', missed(call));
    }
}

/** @param {State} call @param {Event} event */
function inSession(call, event) {
    const hasConnected = call.state !== 'connecting';
    const mayHaveLost = call.isIncoming && !hasConnected && !call.isConfirmed;
    const reason = hasConnected ? 'success' : 'cancel';
    switch (event.type) {
        case 'connected':
            return become(call, { state: 'active' });
        case 'interrupted':
            return hasConnected ? become(call, { state: 'reconnecting' }) : undefined;
        case 'confirmed':
            return become(call, { isConfirmed: true });
        case 'initiated':
            return become(call, { isConfirmed: true, isInitiated: true });
        // Two devices have answered at once, and the caller follows the first.
        case 'answered-elsewhere':
        case 'busy-elsewhere':
            return mayHaveLost ? end(call, 'elsewhere') : undefined;
        case 'retract':
            return call.isIncoming && !hasConnected ? end(call, 'peer-hung-up') : undefined;
        case 'reject':
            return !call.isIncoming &&
                !hasConnected &&
                !event.isTieBreak &&
                event.from === call.device
                ? end(call, 'peer-hung-up')
                : undefined;
        case 'finish':
        case 'terminated':
            if ('from' in event && event.from !== call.device) return undefined;
            return end(call, 'peer-hung-up', message('finish', call, { reason }));
        case 'hang-up':
        case 'leave':
            return finish(call, 'hung-up', reason);
        case 'timeout':
        case 'failed':
            if (hasConnected) return finish(call, 'lost', 'connectivity-error');
            return finish(call, event.lacksRelay ? 'no-relay' : 'failed', 'failed-transport');
    }
}
