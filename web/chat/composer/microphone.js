// Records sound in a format that every browser and app can play: AAC if this browser can write that, or else WAV.

/** @import { LocalFile } from './attachments.js' */

const AAC = 'audio/mp4;codecs=mp4a.40.2';
/** Enough for speech. A minute takes 1.9 MB. */
const WAV_RATE = 16_000;
const WAV_HEADER_BYTES = 44;

/** Returns 16-bit mono. @param {Blob} recorded */
async function toWav(recorded) {
    const sound = await new OfflineAudioContext(1, 1, WAV_RATE).decodeAudioData(
        await recorded.arrayBuffer(),
    );
    const samples = sound.getChannelData(0);
    const bytes = new Uint8Array(WAV_HEADER_BYTES + samples.length * 2);
    const view = new DataView(bytes.buffer);
    const pair = (/** @type {number} */ first, /** @type {number} */ second) =>
        first + (second << 16);

    const format = ['fmt ', 16, pair(1, 1), WAV_RATE, WAV_RATE * 2, pair(2, 16)];
    const header = ['RIFF', bytes.length - 8, 'WAVE', ...format, 'data', samples.length * 2];
    header.forEach((field, index) => {
        if (typeof field === 'string') bytes.set(new TextEncoder().encode(field), index * 4);
        else view.setUint32(index * 4, field, true);
    });
    samples.forEach((sample, index) => {
        view.setInt16(
            WAV_HEADER_BYTES + index * 2,
            Math.max(-1, Math.min(1, sample)) * 0x7fff,
            true,
        );
    });
    return new Blob([bytes], { type: 'audio/wav' });
}

/** @param {Blob} recorded @param {boolean} isAac @returns {Promise<LocalFile>} */
async function voiceMessage(recorded, isAac) {
    if (isAac)
        return { name: 'voice-message.m4a', blob: recorded.slice(0, recorded.size, 'audio/mp4') };
    try {
        return { name: 'voice-message.wav', blob: await toWav(recorded) };
    } catch {
        // A format that only some can play is better than a lost recording.
        const extension = recorded.type.includes('ogg')
            ? 'ogg'
            : recorded.type.includes('mp4')
              ? 'm4a'
              : 'weba';
        return { name: `voice-message.${extension}`, blob: recorded };
    }
}

/** Both `stop` and `finish` release the microphone. The result is undefined if nothing was recorded. */
export async function record() {
    const isAac = MediaRecorder.isTypeSupported(AAC);
    const stream = await navigator.mediaDevices.getUserMedia({ audio: true });
    const release = () => stream.getTracks().forEach((track) => track.stop());
    /** @type {MediaRecorder} */
    let recorder;
    try {
        recorder = new MediaRecorder(stream, isAac ? { mimeType: AAC } : {});
        recorder.start();
    } catch (error) {
        release();
        throw error;
    }

    /** @type {Blob[]} */
    const parts = [];
    recorder.ondataavailable = ({ data }) => parts.push(data);
    const stopped = new Promise((resolve) => (recorder.onstop = resolve));

    function stop() {
        if (recorder.state !== 'inactive') recorder.stop();
        release();
    }

    async function finish() {
        stop();
        await stopped;
        const recorded = new Blob(parts, { type: parts[0]?.type });
        return recorded.size > 0 ? voiceMessage(recorded, isAac) : undefined;
    }

    return { stop, finish };
}
