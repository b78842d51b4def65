// The entry point `eider-client/calls`. calls.d.ts describes it. This file connects the states of a call with everything else.

import { RING_MS } from '../src/calls.js';
import { ChatError } from '../src/errors.js';
import { Signal, Value } from '../src/live.js';
import { randomId } from '../src/platform.js';
import { bare, normalise } from '../src/protocol/address.js';
import { capabilities } from '../src/protocol/discovery.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { Callers } from './callers.js';
import { Capture } from './capture.js';
import { Inbox } from './inbox.js';
import { Messages } from './messages.js';
import { answer } from './requests.js';
import { JingleSession } from './session.js';
import { next } from './states.js';

/** @import * as api from '../calls.js' */
/** @import { CallMessage, Extension, Tools } from '../src/calls.js' */
/** @import { Parts } from '../src/chat.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Arrived } from './inbox.js' */
/** @import { Effect, Event, State } from './states.js' */

/** A ringing call has its own deadline. @type {Partial<Record<State['state'], number>>} */
const TIMEOUTS_MS = { calling: RING_MS, connecting: 30_000, reconnecting: 45_000 };
/** During a call, the pauses between attempts to reach the server must not grow. */
const RECONNECT_MS = 2000;

/** @type {typeof api.calls} */
export function calls(options = {}) {
    return new Calls(options);
}

/** @implements {Extension} */
class Calls {
    current = new Value(/** @type {api.Call | undefined} */ (undefined));
    /** @type {Signal<Pick<api.Call, 'id' | 'peer' | 'isVideo'>>} */
    #missed = new Signal();
    onMissed = this.#missed.on;

    #platform;
    #devices;
    /** @type {(Parts & {tools: Tools, callers: Callers, inbox: Inbox, messages: Messages}) | undefined} */
    #attached;
    #noteAttached = () => {};
    /** The client attaches it once its store is open. @type {Promise<void>} */
    #attaching = new Promise((resolve) => (this.#noteAttached = resolve));
    /** @type {State | undefined} */
    #call;
    /** @type {Capture | undefined} */
    #capture;
    /** A call between two people has at most one. @type {JingleSession[]} */
    #sessions = [];
    #wantsCamera = false;
    #sharesPresence = false;
    /** @type {number | undefined} */
    #since;
    /** For how long the call has been active, without the present stretch. */
    #talkedMs = 0;
    /** When that stretch began, by `performance.now()`. */
    #activeAt = 0;
    /** The id of an outgoing call to somebody whose devices will probably stay silent. @type {string | undefined} */
    #unheardId;
    /** The proposal that is ringing. @type {Arrived | undefined} */
    #proposal;
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    #timeout;
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    #reconnection;
    /** Ends what runs beside a call. @type {(() => void) | undefined} */
    #stopAccompanying;

    /** @param {api.CallsOptions} options */
    constructor({
        RTCPeerConnection = globalThis.RTCPeerConnection,
        mediaDevices = globalThis.navigator?.mediaDevices,
        relayOnly,
        devices,
    }) {
        this.isSupported = Boolean(RTCPeerConnection && mediaDevices);
        this.#platform = { RTCPeerConnection, mediaDevices, relayOnly };
        this.#devices = { ...devices };
    }

    /** @param {Parts} parts @param {Tools} tools */
    attach(parts, tools) {
        if (this.#attached)
            throw new tools.ChatError('invalid', 'Each client needs its own calls().');
        const { session, contacts } = parts;
        const callers = new Callers(parts, tools);
        const inbox = new Inbox(parts, callers, {
            call: () => this.#ongoing,
            apply: (event) => this.#apply(event),
            propose: (proposal) => this.#propose(proposal),
        });
        this.#attached = { ...parts, tools, callers, inbox, messages: new Messages(session) };
        session.handlers.set(ns.JINGLE, (request, connection) => this.#answer(request, connection));
        session.savers.push(async () => this.#apply({ type: 'leave' }));
        // A removed contact must not keep getting answers because the latest call was with him.
        contacts.renamed.on((addresses) => {
            const { callPeer } = session.strangers;
            if (!this.#ongoing && addresses.includes(callPeer) && !contacts.has(callPeer))
                session.strangers.callPeer = '';
        });
        // No message passes a block, so nothing else would end the call.
        contacts.blocked.subscribe(() => {
            const call = this.#ongoing;
            if (call && contacts.isBlocked(call.device ?? call.peer))
                this.#apply({ type: 'leave' });
        });
        this.#noteAttached();
    }

    /** @param {CallMessage[]} messages */
    receive(messages) {
        if (this.isSupported && !this.#parts.session.isStopped) this.#parts.inbox.receive(messages);
    }

    /** @type {api.Calls['start']} */
    start = async (address, { video = false } = {}) => {
        if (!this.isSupported) throw new ChatError('unsupported', 'This platform has no WebRTC.');
        await this.#attaching;
        const { session, groups, tools, callers } = this.#parts;
        const peer = bare(normalise(address));
        if (peer === session.account || groups.find(peer))
            throw new tools.ChatError('invalid', 'Only another person can be called.');
        await session.connected();
        if (this.#ongoing) throw new tools.ChatError('busy', 'Another call has not ended.');
        this.#wantsCamera = video;
        const id = randomId();
        this.#apply({ type: 'start', id, peer, isVideo: video });
        callers.ringsAt(peer).then((rings) => {
            if (rings || this.#call?.id !== id) return;
            this.#unheardId = id;
            this.#publish();
        });
    };

    /** @type {api.Calls['accept']} */
    accept = ({ video = true } = {}) => {
        if (this.#call?.state !== 'ringing') return;
        this.#wantsCamera = video && this.#call.isVideo;
        this.#apply({ type: 'accept' });
    };

    hangUp = () => this.#apply({ type: 'hang-up' });

    dismiss = () => {
        if (!this.#ongoing) this.#call = undefined;
        this.#publish();
    };

    /** @param {boolean} isMuted */
    setMuted = (isMuted) => this.#openCapture?.setMuted(isMuted);

    /** @param {boolean} isOn */
    setCamera = async (isOn) => this.#openCapture?.setCamera(isOn);

    /** @param {boolean} isSharing */
    shareScreen = async (isSharing) => this.#openCapture?.shareScreen(isSharing);

    /** @param {api.Devices} devices */
    setDevices = async (devices) => {
        Object.assign(this.#devices, devices);
        for (const kind of /** @type {const} */ (['microphone', 'camera']))
            if (kind in devices) await this.#openCapture?.restart(kind);
    };

    get #parts() {
        if (!this.#attached) throw new Error('Pass this object to createChat first.');
        return this.#attached;
    }

    get #ongoing() {
        return this.#call?.state === 'ended' ? undefined : this.#call;
    }

    get #openCapture() {
        return this.#ongoing?.state === 'ringing' || !this.#ongoing ? undefined : this.#capture;
    }

    /** @param {Arrived} proposal */
    #propose(proposal) {
        const { id, from, isVideo } = proposal;
        if ((this.#ongoing?.peer ?? bare(from)) === bare(from)) this.#proposal = proposal;
        this.#apply({ type: 'propose', id, from, isVideo });
    }

    /** @param {Event} event */
    #apply(event) {
        const before = this.#ongoing;
        const lacksRelay = this.#sessions.some((session) => session.lacksRelay);
        const isFailure = event.type === 'timeout' || event.type === 'failed';
        const { call, effects } = next(this.#call, isFailure ? { ...event, lacksRelay } : event);
        this.#call = call;
        if (!before && this.#ongoing) this.#begin(this.#ongoing);
        if (call?.state === 'active') this.#since ??= Date.now();
        const now = performance.now();
        if (before?.state === 'active') this.#talkedMs += now - this.#activeAt;
        this.#activeAt = now;

        if (call) for (const effect of effects) this.#carryOut(effect, call);
        if (call?.id !== before?.id) this.#talkedMs = 0;
        if (before && !this.#ongoing) this.#end();
        if (call?.state !== before?.state || call?.id !== before?.id) this.#startTimeout();
        this.#publish();
    }

    /** @param {Effect} effect @param {State} call */
    #carryOut(effect, call) {
        const { messages } = this.#parts;
        if ('send' in effect) {
            if (effect.send === 'propose' || effect.send === 'proceed')
                this.#sharePresence(call.peer);
            messages.send({ ...effect, seconds: Math.round(this.#talkedMs / 1000) });
            if (effect.send === 'ringing' && this.#proposal)
                messages.sendReceipt(this.#proposal.stanza);
        } else if (effect.do === 'open-devices') {
            this.#openDevices();
        } else if (effect.do === 'open-session') {
            this.#openSession(call);
        } else if (effect.do === 'terminate') {
            for (const session of this.#sessions)
                messages.sendUntilConfirmed(session.termination(effect.reason));
        } else if (effect.do === 'report-missed') {
            // The listener must see the new state.
            queueMicrotask(() => this.#missed.emit(effect.call));
        }
    }

    /** @param {State} call */
    #begin({ peer }) {
        const { session } = this.#parts;
        this.#capture = this.#since = undefined;
        session.strangers.callPeer = peer;

        const leave = () => this.#apply({ type: 'leave' });
        globalThis.addEventListener?.('pagehide', leave);
        this.#hurryReconnection();
        const stopSharing = session.online.on(
            () => this.#sharesPresence && this.#sharePresence(peer),
        );
        this.#stopAccompanying = () => {
            globalThis.removeEventListener?.('pagehide', leave);
            stopSharing();
            if (this.#sharesPresence) this.#sharePresence(peer, 'unavailable');
            this.#sharesPresence = false;
        };
    }

    /** The other side also waits for the message that ends a call. */
    #hurryReconnection() {
        const { session, messages } = this.#parts;
        clearTimeout(this.#reconnection);
        if (session.isStopped || !(this.#ongoing || messages.isWaiting)) return;
        this.#reconnection = setTimeout(() => {
            if (!session.connection) session.reconnect();
            this.#hurryReconnection();
        }, RECONNECT_MS);
    }

    #end() {
        this.#capture?.close();
        for (const session of this.#sessions.splice(0)) session.close();
        this.#stopAccompanying?.();
    }

    #startTimeout() {
        clearTimeout(this.#timeout);
        const state = this.#call?.state ?? 'ended';
        const isRinging = state === 'ringing' || state === 'answering';
        const ms = isRinging
            ? (this.#proposal?.endsAt ?? 0) - this.#parts.session.clock.now()
            : TIMEOUTS_MS[state];
        if (ms !== undefined)
            this.#timeout = setTimeout(() => this.#apply({ type: 'timeout' }), ms);
    }

    /** XEP-0353 §3.1: somebody who is not a contact must learn when this device leaves. @param {string} peer @param {string} [type] */
    #sharePresence(peer, type) {
        const { contacts, messages, session } = this.#parts;
        if (contacts.seesPresence(peer)) return;
        this.#sharesPresence = true;
        messages.connection?.send(
            xml('presence', { to: peer, type }, !type && capabilities(session.features)),
        );
    }

    async #openDevices() {
        this.#capture?.close();
        const mediaDevices = /** @type {MediaDevices} */ (this.#platform.mediaDevices);
        const capture = new Capture(mediaDevices, this.#devices, () => {
            for (const session of this.#sessions) session.update();
            this.#publish();
        });
        this.#capture = capture;
        const isReady = await capture.open(this.#wantsCamera);
        if (this.#capture === capture)
            this.#apply({ type: isReady ? 'devices-ready' : 'devices-failed' });
    }

    /** No connection exists before the answer, so no address is gathered or revealed. @param {State} call */
    #openSession({ id, device, isIncoming, isVideo }) {
        const hasMoved = this.#sessions.some((session) => session.device !== device);
        for (const session of this.#sessions.splice(0)) session.close();
        if (!this.#capture || !device) return;
        // Somebody else may sit at the other person's second device.
        if (hasMoved && isVideo) this.#capture.shareScreen(false);
        else if (hasMoved) this.#capture.stopVideo();
        const { RTCPeerConnection: PeerConnection, relayOnly } = this.#platform;
        /** @type {RTCConfiguration} */
        const configuration = relayOnly ? { iceTransportPolicy: 'relay' } : {};
        const connection = /** @type {RTCPeerConnection} */ (
            new PeerConnection({ ...configuration })
        );
        /** @type {JingleSession} */
        const session = new JingleSession({
            session: this.#parts.session,
            connection,
            configuration,
            capture: this.#capture,
            id,
            device,
            role: isIncoming ? 'responder' : 'initiator',
            isVideo,
            report: (event) => {
                if (!this.#sessions.includes(session)) return;
                this.#apply(event);
                session.update();
            },
            onChange: () => this.#publish(),
        });
        this.#sessions.push(session);
    }

    /** A session without a proposal is refused like any unknown request. @param {Element} request @param {Connection} connection */
    #answer(request, connection) {
        const [jingle] = request.getChildElements();
        const { from, type } = request.attrs;
        /** @param {string} [refusal] */
        const reply = (refusal) => connection.send(answer(request, refusal));
        const session = this.#sessions.find(
            ({ id, device }) => id === jingle.attrs.sid && device === from,
        );
        if (session && type === 'set') session.receive(jingle, reply);
        else
            reply(
                jingle.attrs.action === 'session-initiate'
                    ? 'service-unavailable'
                    : 'unknown-session',
            );
    }

    #publish() {
        if (!this.#call) return this.current.set(undefined);
        const { id, peer, isIncoming, isVideo, state, isPeerRinging, ending, device } = this.#call;
        const capture = this.#capture;
        this.current.set({
            id,
            peer,
            isIncoming,
            isVideo,
            state,
            isPeerRinging,
            isStranger: id === this.#unheardId && !isPeerRinging && !device,
            ending,
            since: this.#since,
            problem: capture?.problem,
            isMuted: Boolean(capture?.isMuted),
            isCameraOn: Boolean(capture?.tracks.camera?.enabled),
            isSharing: Boolean(capture?.tracks.screen?.enabled),
            localVideo: capture?.video,
            sessions: this.#sessions.map((session) => session.describe()),
        });
    }
}
