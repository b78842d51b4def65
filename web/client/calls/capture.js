// The microphone, the camera and the screen of one call. No track outlives `close`.

import { serial } from '../src/tasks.js';

/** @import { DeviceProblem, Devices } from '../calls.js' */
/** @typedef {'microphone' | 'camera'} Kind */

const FACINGS = ['user', 'environment'];
/** Apps that ignore the notice of XEP-0167 §8.3 go on showing the last frame, so a few black ones follow. */
const BLACK_FRAMES_MS = 200;

/** @type {Record<string, 'denied' | 'missing'>} */
const CAUSES = {
    NotAllowedError: 'denied',
    SecurityError: 'denied',
    NotFoundError: 'missing',
    OverconstrainedError: 'missing',
};

/** @param {unknown} error */
const causeOf = (error) => CAUSES[/** @type {Error} */ (error)?.name] ?? 'busy';

/** @param {Kind} kind @param {string} [choice] @returns {MediaStreamConstraints} */
function constraintsFor(kind, choice) {
    const device = choice ? { deviceId: { exact: choice } } : undefined;
    if (kind === 'microphone') return { audio: device ?? true };
    const camera =
        device && !FACINGS.includes(choice ?? '') ? device : { facingMode: choice || 'user' };
    return { video: { ...camera, width: 960, height: 540 } };
}

export class Capture {
    isMuted = false;
    /** @type {DeviceProblem | undefined} */
    problem;
    /** The stream that the other side is told the tracks belong to. @type {MediaStream | undefined} */
    stream;
    /** @type {{microphone?: MediaStreamTrack, camera?: MediaStreamTrack, screen?: MediaStreamTrack}} */
    tracks = {};

    #mediaDevices;
    #devices;
    #onChange;
    /** @type {Set<MediaStreamTrack>} */
    #running = new Set();
    #inTurn = serial();
    #isClosed = false;

    /** @param {MediaDevices} mediaDevices @param {Devices} devices It can change. @param {() => void} onChange */
    constructor(mediaDevices, devices, onChange) {
        this.#mediaDevices = mediaDevices;
        this.#devices = devices;
        this.#onChange = onChange;
    }

    get video() {
        return this.tracks.screen ?? this.tracks.camera;
    }

    /** Returns whether it has a microphone. @param {boolean} withCamera */
    open(withCamera) {
        return this.#change(async () => {
            const { microphone, camera } = this.#devices;
            // One request means one prompt. Its failure does not say which device is the cause.
            if (withCamera) {
                const both = {
                    ...constraintsFor('microphone', microphone),
                    ...constraintsFor('camera', camera),
                };
                await this.#request(both).catch(() => {});
            }
            if (!this.tracks.microphone) await this.#start('microphone');
            if (withCamera && this.tracks.microphone && !this.tracks.camera)
                await this.#start('camera');
            return Boolean(this.tracks.microphone);
        });
    }

    /** @param {boolean} isMuted */
    setMuted(isMuted) {
        this.isMuted = isMuted;
        if (this.tracks.microphone) this.tracks.microphone.enabled = !isMuted;
        this.#onChange();
    }

    /** @param {boolean} isOn */
    setCamera(isOn) {
        return this.#change(async () => {
            if (!isOn) await this.#fade('camera');
            else if (!this.tracks.camera) await this.#start('camera');
        });
    }

    /** Replaces a running device by the chosen one. A phone cannot open two cameras at once. @param {Kind} kind */
    restart(kind) {
        return this.#change(async () => {
            if (kind === 'camera' && !this.tracks.camera) return;
            this.#stop(kind);
            await this.#start(kind);
        });
    }

    /** The request does not wait for its turn, because it needs the user's click. @param {boolean} isSharing */
    async shareScreen(isSharing) {
        if (!isSharing) return this.#change(() => this.#fade('screen'));
        try {
            const [track] = (
                await this.#mediaDevices.getDisplayMedia({ video: true })
            ).getVideoTracks();
            this.problem = undefined;
            this.#use('screen', track);
        } catch {
            this.problem = 'screen-denied';
        }
        this.#onChange();
    }

    /** For video that the other side has refused. */
    stopVideo() {
        this.#stop('camera');
        this.#stop('screen');
        this.#onChange();
    }

    close() {
        this.#isClosed = true;
        this.tracks = {};
        for (const track of this.#running) track.stop();
    }

    /** @template T @param {() => Promise<T>} work */
    #change(work) {
        return this.#inTurn(() => {
            this.problem = undefined;
            return work().finally(this.#onChange);
        });
    }

    /** The default device stands in for one that has gone or is busy. @param {Kind} kind */
    async #start(kind) {
        const choice = this.#devices[kind];
        for (const attempt of choice ? [choice, undefined] : [undefined]) {
            try {
                return await this.#request(constraintsFor(kind, attempt));
            } catch (error) {
                const cause = causeOf(error);
                if (!attempt || cause !== 'missing') this.problem = `${kind}-${cause}`;
                if (cause === 'denied') return;
            }
        }
    }

    /** @param {MediaStreamConstraints} constraints */
    async #request(constraints) {
        if (this.#isClosed) return;
        const stream = await this.#mediaDevices.getUserMedia(constraints);
        this.stream ??= stream;
        for (const track of stream.getTracks())
            this.#use(track.kind === 'audio' ? 'microphone' : 'camera', track);
    }

    /** @param {Kind | 'screen'} role @param {MediaStreamTrack} track */
    #use(role, track) {
        // The call can end while the browser is asking for permission.
        if (this.#isClosed) return track.stop();
        this.#stop(role);
        this.#running.add(track);
        this.tracks[role] = track;
        if (role === 'microphone') track.enabled = !this.isMuted;
        track.onended = () => {
            if (this.tracks[role] !== track) return;
            if (role === 'microphone') return void this.restart(role);
            // Another camera could show what the user does not expect.
            if (role === 'camera') this.problem = 'camera-missing';
            this.#stop(role);
            this.#onChange();
        };
    }

    /** @param {'camera' | 'screen'} role */
    async #fade(role) {
        const track = this.tracks[role];
        if (!track) return;
        track.enabled = false;
        await new Promise((resolve) => setTimeout(resolve, BLACK_FRAMES_MS));
        if (this.tracks[role] === track) this.#stop(role);
    }

    /** @param {Kind | 'screen'} role */
    #stop(role) {
        const track = this.tracks[role];
        if (!track) return;
        track.stop();
        this.#running.delete(track);
        delete this.tracks[role];
    }
}
