// The API of `eider-client/calls`. The modules in calls/ are type-checked against this file.

import type { Live } from './api.js';

/** The value for the option `calls` of one `createChat` call. */
export function calls(options?: CallsOptions): Calls;

export interface CallsOptions {
    /** The default is the browser's. In React Native, pass that of `react-native-webrtc`. */
    RTCPeerConnection?: new (configuration: any) => unknown;
    /** The default is `navigator.mediaDevices`, which a page has only with HTTPS. */
    mediaDevices?: { getUserMedia(constraints: any): Promise<unknown> };
    /** Sends all media through the server's relay, so that the other side does not learn the user's network address. */
    relayOnly?: boolean;
    devices?: Devices;
}

/** The ids of `enumerateDevices`. `camera` can also be `user` or `environment`. The default stands in for a missing device. */
export interface Devices {
    microphone?: string;
    camera?: string;
}

export interface Calls {
    /** Whether the platform has WebRTC. If not, the client neither rings nor announces calls. */
    readonly isSupported: boolean;
    /** The one call of this client. An ended one remains until `dismiss` or the next call. */
    readonly current: Live<Call | undefined>;

    /**
     * Asks for the microphone and the camera, and then lets all of the person's devices ring. It resolves once `current` has the
     * call, which reports everything else. It rejects with `busy` during another call.
     */
    start(address: string, options?: { video?: boolean }): Promise<void>;
    /** Answers the ringing call. A video call is answered with the camera, unless `video` is false. */
    accept(options?: { video?: boolean }): void;
    /** Declines, cancels or ends the call. */
    hangUp(): void;
    /** Removes an ended call from `current`. */
    dismiss(): void;

    /** These four do nothing before the user has started or accepted a call. A failure sets the call's `problem`. */
    setMuted(isMuted: boolean): void;
    setCamera(isOn: boolean): Promise<void>;
    /** The screen takes the place of the camera. Call it from a click. */
    shareScreen(isSharing: boolean): Promise<void>;
    /** The choice also applies to later calls. */
    setDevices(devices: Devices): Promise<void>;

    /** Reports a call from somebody who may ring, if it has stopped ringing without an answer, or found the user busy. */
    onMissed(listener: (call: Pick<Call, 'id' | 'peer' | 'isVideo'>) => void): () => void;
}

export interface Call {
    /** It changes if both call each other at once, or the other person moves to another device. */
    id: string;
    /** The other person's address. */
    peer: string;
    isIncoming: boolean;
    /** Whether it was proposed with video. Either side can turn on a camera in any call. */
    isVideo: boolean;
    /**
     * An outgoing call is `preparing` while it waits for the microphone, and then `calling`. An incoming one is `ringing`, and
     * `answering` while it waits for the microphone.
     */
    state:
        | 'preparing'
        | 'calling'
        | 'ringing'
        | 'answering'
        | 'connecting'
        | 'active'
        | 'reconnecting'
        | 'ended';
    /** Whether one of the callee's devices has said that it rings. Dino never does. */
    isPeerRinging: boolean;
    /**
     * Whether an outgoing call probably does not ring, because the callee is neither a contact nor in one of the user's private
     * groups. Tell the user to send a contact request. It is false again once a device rings or answers.
     */
    isStranger?: boolean;
    /** When it first became active, by `Date.now()`. */
    since?: number;
    ending?: Ending;
    /** The last failure of a device. If the microphone fails, an outgoing call ends, and an incoming one goes on ringing. */
    problem?: DeviceProblem;

    isMuted: boolean;
    isCameraOn: boolean;
    isSharing: boolean;
    /** The camera or the screen. */
    localVideo?: MediaStreamTrack;
    /** One for each other participant, from `connecting` on. The app must play the `audio`. */
    sessions: readonly CallSession[];
}

export interface CallSession {
    address: string;
    audio?: MediaStreamTrack;
    /** It is missing while the camera is off. */
    video?: MediaStreamTrack;
    isMuted: boolean;
}

export type Ending =
    /** The user has hung up, cancelled or declined. */
    | 'hung-up'
    | 'peer-hung-up'
    /** Another of the user's devices has answered or declined, or she has blocked the caller. */
    | 'elsewhere'
    | 'missed'
    | 'unanswered'
    | 'declined'
    | 'busy'
    /** The server has refused the proposal, or cannot deliver it. */
    | 'unreachable'
    | 'no-microphone'
    /** The two devices have found no connection. With `no-relay`, the server has offered no relay. */
    | 'failed'
    | 'no-relay'
    /** The connection has broken, and has not returned in time. */
    | 'lost';

export type DeviceProblem =
    `${'microphone' | 'camera'}-${'denied' | 'missing' | 'busy'}` | 'screen-denied';
