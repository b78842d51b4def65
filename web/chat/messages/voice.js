// Plays a voice message.

import { liveValue, useLive, useRedraw } from '../state/live.js';
import { LOCALE, texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { IconButton } from '../ui/basics.js';
import { html, useLayoutEffect, useRef } from '../vendor/preact.js';

const SPEEDS = [1, 1.5, 2];
/** All players share it. */
const speed = liveValue(1);
/** @type {HTMLAudioElement | undefined} */
let lastPlayed;

/** @param {{url: string, onError?(): void}} props */
export function VoicePlayer({ url, onError }) {
    const element = useRef(/** @type {HTMLAudioElement | null} */ (null));
    const redraw = useRedraw();
    const { paused = true, currentTime = 0, duration = 0 } = element.current ?? {};
    // Some recordings do not state their length.
    const length = Number.isFinite(duration) ? duration : 0;
    const rate = useLive(speed);
    const rateText = `${rate.toLocaleString(LOCALE)}×`;
    const changeSpeed = () => speed.set(SPEEDS[SPEEDS.indexOf(rate) + 1] ?? 1);
    useLayoutEffect(() => {
        if (element.current)
            element.current.playbackRate = element.current.defaultPlaybackRate = rate;
    }, [rate]);

    function toggle() {
        lastPlayed?.pause();
        if (!paused || !element.current) return;
        lastPlayed = element.current;
        lastPlayed.play().catch(console.warn);
    }

    /** @param {{target: HTMLInputElement}} event */
    function seek({ target }) {
        if (element.current) element.current.currentTime = target.valueAsNumber;
    }

    const events = {
        onPlay: redraw,
        onPause: redraw,
        onTimeUpdate: redraw,
        onDurationChange: redraw,
        onError,
    };
    return html`
        <div class="voice" role="group" aria-label=${texts.voice}>
            <audio ref=${element} src=${url} preload="metadata" ...${events}></audio>
            <${IconButton}
                icon=${paused ? 'Play' : 'Pause'}
                label=${paused ? texts.play : texts.pause}
                look="primary"
                onClick=${toggle}
            />
            <input type="range" aria-label=${texts.position} max=${length} step="any" value=${currentTime} onInput=${seek} />
            <small>${minutesAndSeconds(currentTime || length)}</small>
            <button class="chip" aria-label="${texts.speed} ${rateText}" title=${texts.speed} onClick=${changeSpeed}>
                ${rateText}
            </button>
        </div>
    `;
}
