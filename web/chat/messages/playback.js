// The page's one player. It is outside the chats, so a voice message goes on while the user looks at another chat.

import { useSource } from '../encryption/files.js';
import { liveValue, useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { openChat, route } from '../state/route.js';
import { texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { IconButton } from '../ui/basics.js';
import { html, useLayoutEffect } from '../vendor/preact.js';
import { fileLabel } from './preview.js';

/** @import { Message, Timeline } from '../../client/api.js' */

/**
 * @typedef {object} Track
 * @property {string} url What the element loads. For an encrypted file, that is a copy.
 * @property {{message: Message, file: NonNullable<Message['file']>, timeline: Timeline}} [origin] An unsent recording has none.
 */

export const SPEEDS = [1, 1.5, 2];
export const speed = liveValue(1);
export const playback = liveValue(
    /** @type {{track: Track, paused: boolean, seconds: number} | undefined} */ (undefined),
);
/** @type {{current: HTMLAudioElement | null}} */
const element = { current: null };

/** Safari plays only during the click, so this does not wait for the next render. @param {Track} track */
function select(track) {
    const audio = element.current;
    if (audio && playback.get()?.track.url !== track.url) {
        audio.src = track.url;
        playback.set({ track, paused: true, seconds: 0 });
    }
    return audio;
}

/** @param {Track} track */
export function togglePlayback(track) {
    const audio = select(track);
    if (audio?.paused) audio.play().catch(console.warn);
    else audio?.pause();
}

/** @param {Track} track @param {number} seconds */
export function seek(track, seconds) {
    const audio = select(track);
    if (audio) audio.currentTime = seconds;
    publish();
}

export function stopPlayback() {
    playback.set(undefined);
    element.current?.removeAttribute('src');
    element.current?.load();
}

function publish() {
    const [audio, track] = [element.current, playback.get()?.track];
    if (audio && track) playback.set({ track, paused: audio.paused, seconds: audio.currentTime });
}

export function Player() {
    const origin = useLive(playback)?.track.origin;
    const rate = useLive(speed);
    // A decrypted copy is freed with its last user.
    useSource(origin?.file.url);
    useLayoutEffect(() => stopPlayback, []);
    useLayoutEffect(() => {
        if (element.current)
            element.current.playbackRate = element.current.defaultPlaybackRate = rate;
    }, [rate]);
    useLayoutEffect(
        () =>
            origin?.timeline.subscribe(({ messages }) => {
                if (messages.find(({ key }) => key === origin.message.key)?.retracted)
                    stopPlayback();
            }),
        [origin],
    );

    const events = {
        onPlay: publish,
        onPause: publish,
        onTimeUpdate: publish,
        onEnded: stopPlayback,
        onError: stopPlayback,
    };
    return html`<audio ref=${element} class="player" ...${events}></audio>`;
}

/** The controls for a message of another chat. */
export function PlaybackBar() {
    const { track, paused, seconds = 0 } = useLive(playback) ?? {};
    const { address } = useLive(route);
    if (!track?.origin || track.origin.message.conversation === address) return null;

    const { message, file } = track.origin;
    return html`
        <div class="playback" role="group" aria-label=${texts.nowPlaying}>
            <${IconButton} icon=${paused ? 'Play' : 'Pause'} label=${paused ? texts.play : texts.pause} onClick=${() => togglePlayback(track)} />
            <button class="row-text" onClick=${() => openChat(message.conversation)}>
                <bdi class="name">${authorOf(message).name}</bdi>
                <span class="detail">${fileLabel(file)} · ${minutesAndSeconds(seconds)}</span>
            </button>
            <${IconButton} icon="X" label=${texts.stopPlaying} onClick=${stopPlayback} />
        </div>
    `;
}
