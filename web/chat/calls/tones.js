// The ringtone, and the tone that the caller hears meanwhile. They are computed, so they need no files.

import { useLayoutEffect } from '../vendor/preact.js';

const SAMPLE_RATE = 22_050;

/** Each note is a start and a length in seconds, and a frequency. */
const TONES = {
    ringing: {
        seconds: 3,
        volume: 0.3,
        notes: [0, 0.7].flatMap((start) =>
            [659, 831, 988].map((hertz, index) => [start + index * 0.15, 0.3, hertz]),
        ),
    },
    calling: { seconds: 4, volume: 0.08, notes: [[0, 1, 425]] },
};

/** @param {AudioContext} context @param {keyof typeof TONES} name */
function play(context, name) {
    const { seconds, volume, notes } = TONES[name];
    const buffer = context.createBuffer(1, seconds * SAMPLE_RATE, SAMPLE_RATE);
    const samples = buffer.getChannelData(0);
    for (const [start, length, hertz] of notes) {
        for (let index = 0; index < length * SAMPLE_RATE; index++) {
            const time = index / SAMPLE_RATE;
            // A note that starts or ends at once would click.
            const envelope = Math.min(1, time * 100, (length - time) * 8);
            samples[Math.round(start * SAMPLE_RATE) + index] +=
                volume * envelope * Math.sin(2 * Math.PI * hertz * time);
        }
    }
    const source = new AudioBufferSourceNode(context, { buffer, loop: true });
    source.connect(context.destination);
    source.start();
}

/**
 * Only one of a browser's tabs plays it. A tab in which the user has not clicked may not play sound, and leaves it to another.
 * @param {keyof typeof TONES | undefined} name
 */
export function useTone(name) {
    useLayoutEffect(() => {
        if (!name) return;
        const context = new AudioContext();
        const ending = new AbortController();
        const { signal } = ending;
        const playToEnd = async () => {
            if (signal.aborted) return;
            play(context, name);
            await new Promise((resolve) => signal.addEventListener('abort', resolve));
        };
        context
            .resume()
            .then(() => navigator.locks.request('eider-call-tone', { signal }, playToEnd))
            .catch(() => {});
        return () => {
            ending.abort();
            context.close();
        };
    }, [name]);
}
