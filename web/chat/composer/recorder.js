// The composer while it records. A recording that is neither sent nor discarded waits with the chat's attachments.

import { callBegins } from '../calls/state.js';
import { useLoaded } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { IconButton } from '../ui/basics.js';
import { showToast } from '../ui/toast.js';
import { html, useLayoutEffect, useMemo, useRef, useState } from '../vendor/preact.js';
import { addToTray, changeTray } from './attachments.js';
import { record } from './microphone.js';

const SECONDS_MAX = 900;

/** @param {{address: string, onSend(): void, onClose(): void}} props */
export function Recorder({ address, onSend, onClose }) {
    const starting = useMemo(record, []);
    const { value: recording, error } = useLoaded(() => starting, []);
    const [seconds, setSeconds] = useState(0);
    const element = useRef(/** @type {HTMLElement | null} */ (null));
    const outcome = useRef(/** @type {'keep' | 'send' | 'discard'} */ ('keep'));

    /** @param {Awaited<typeof starting>} started */
    async function end({ stop, finish }) {
        if (outcome.current === 'discard') return stop();
        changeTray(address, ({ preparations }) => ({ preparations: preparations + 1 }));
        const file = await finish();
        changeTray(address, ({ preparations }) => ({ preparations: preparations - 1 }));
        if (file) addToTray(address, file);
        if (file && outcome.current === 'send') onSend();
    }

    /** @param {typeof outcome.current} chosen */
    const closeTo = (chosen) => () => {
        outcome.current = chosen;
        onClose();
    };

    useLayoutEffect(() => () => void starting.then(end, console.warn), []);
    // The recording would run on behind the call's screen, even while the user is muted there.
    useLayoutEffect(() => callBegins.subscribe(onClose), []);
    useLayoutEffect(() => {
        if (error) showToast(texts.noMicrophone);
        if (error || seconds >= SECONDS_MAX) onClose();
    }, [error, seconds]);
    useLayoutEffect(() => {
        if (!recording) return;
        element.current?.querySelectorAll('button')[2].focus();
        const start = Date.now();
        const timer = setInterval(() => setSeconds(Math.round((Date.now() - start) / 1000)), 1000);
        return () => clearInterval(timer);
    }, [recording]);

    const disabled = !recording;
    return html`
        <div ref=${element} class="composer-row">
            <div class="composer-box">
                <${IconButton} icon="Trash2" label=${texts.discard} onClick=${closeTo('discard')} />
                <p class="recording" role="timer">
                    ${recording ? `${texts.recording} ${minutesAndSeconds(seconds)}` : texts.loading}
                </p>
                <${IconButton} icon="Square" label=${texts.stopRecording} disabled=${disabled} onClick=${closeTo('keep')} />
            </div>
            <${IconButton}
                icon="SendHorizontal"
                label=${texts.send}
                look="primary"
                disabled=${disabled}
                onClick=${closeTo('send')}
            />
        </div>
    `;
}
