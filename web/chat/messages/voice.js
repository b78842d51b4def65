// The controls of a voice message. Its own element only reads the length, and playback.js plays it.

import { useLive } from '../state/live.js';
import { LOCALE, texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { IconButton } from '../ui/basics.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { playback, seek, speed, SPEEDS, stopPlayback, togglePlayback } from './playback.js';

/** @param {import('./playback.js').Track & {onError?(): void}} props */
export function VoicePlayer({ onError, ...track }) {
    const [length, setLength] = useState(0);
    const current = useLive(playback);
    const { paused = true, seconds = 0 } = current?.track.url === track.url ? current : {};
    const rate = useLive(speed);
    const rateText = `${rate.toLocaleString(LOCALE)}×`;
    const changeSpeed = () => speed.set(SPEEDS[SPEEDS.indexOf(rate) + 1] ?? 1);
    useLayoutEffect(
        () => () => {
            if (!track.origin && playback.get()?.track.url === track.url) stopPlayback();
        },
        [track.url],
    );

    /** Some recordings do not state their length. @param {{target: HTMLAudioElement}} event */
    const readLength = ({ target }) =>
        setLength(Number.isFinite(target.duration) ? target.duration : 0);
    /** @param {{target: HTMLInputElement}} event */
    const move = ({ target }) => seek(track, target.valueAsNumber);

    return html`
        <div class="voice" role="group" aria-label=${texts.voice}>
            <audio src=${track.url} preload="metadata" onDurationChange=${readLength} onError=${onError}></audio>
            <${IconButton}
                icon=${paused ? 'Play' : 'Pause'}
                label=${paused ? texts.play : texts.pause}
                look="primary"
                onClick=${() => togglePlayback(track)}
            />
            <input type="range" aria-label=${texts.position} max=${Math.max(length, seconds)} step="any" value=${seconds} onInput=${move} />
            <small>${minutesAndSeconds(seconds || length)}</small>
            <button class="chip" aria-label="${texts.speed} ${rateText}" title=${texts.speed} onClick=${changeSpeed}>
                ${rateText}
            </button>
        </div>
    `;
}
