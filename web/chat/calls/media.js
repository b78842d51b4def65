// Plays the tracks of a call.

import { useLive } from '../state/live.js';
import { html, useLayoutEffect, useRef } from '../vendor/preact.js';
import { chosenDevices } from './devices.js';

/** @param {MediaStreamTrack | undefined} track */
function usePlayer(track) {
    const element = useRef(/** @type {HTMLMediaElement | null} */ (null));
    useLayoutEffect(() => {
        const player = element.current;
        if (!player || !track) return;
        player.srcObject = new MediaStream([track]);
        return () => void (player.srcObject = null);
    }, [track]);
    return element;
}

/** @param {{track?: MediaStreamTrack}} props */
export function Sound({ track }) {
    const element = usePlayer(track);
    const { speaker = '' } = useLive(chosenDevices);
    // The default remains if the chosen speaker has gone.
    useLayoutEffect(() => void element.current?.setSinkId?.(speaker).catch(() => {}), [speaker]);
    return html`<audio ref=${element} autoplay></audio>`;
}

/** @param {{track: MediaStreamTrack, look: string, label: string}} props */
export function Picture({ track, look, label }) {
    return html`<video ref=${usePlayer(track)} class="call-video ${look}" aria-label=${label} autoplay playsinline muted></video>`;
}
