// The sound for a message in another chat. It is computed, so there is no file to load.

const SILENT = 'eiderSilent';
/** A burst of messages makes one sound. */
const PAUSE_MS = 2000;
/** Each note's frequency, and its start in seconds. */
const NOTES = [
    [660, 0],
    [990, 0.09],
];
const NOTE_SECONDS = 0.25;

/** @type {AudioContext | undefined} */
let context;
let playedAt = -Infinity;

export const hasSound = () => localStorage.getItem(SILENT) === null;

export function toggleSound() {
    if (hasSound()) localStorage.setItem(SILENT, 'true');
    else localStorage.removeItem(SILENT);
    prepareSound();
    playSound();
}

/** Browsers allow sound only in a context that a click or a key has started. */
export function prepareSound() {
    if (context || !hasSound() || !globalThis.AudioContext) return;
    context = new AudioContext();
    context.resume().then(rest, console.warn);
}

/** A running context would keep the device's audio awake. */
function rest() {
    if (performance.now() - playedAt >= PAUSE_MS / 2) context?.suspend().catch(console.warn);
}

export function playSound() {
    if (!context || !hasSound() || performance.now() - playedAt < PAUSE_MS) return;
    playedAt = performance.now();
    context.resume().catch(console.warn);
    for (const [frequency, delay] of NOTES) {
        const start = context.currentTime + delay;
        const tone = new OscillatorNode(context, { frequency });
        const volume = new GainNode(context);
        volume.gain.setValueAtTime(0.12, start);
        volume.gain.exponentialRampToValueAtTime(0.001, start + NOTE_SECONDS);
        tone.connect(volume).connect(context.destination);
        tone.start(start);
        tone.stop(start + NOTE_SECONDS);
    }
    setTimeout(rest, PAUSE_MS);
}
