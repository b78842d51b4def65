// Records a voice message.

import { useLoaded } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { IconButton } from '../ui/basics.js';
import { showToast } from '../ui/toast.js';
import { html, useLayoutEffect, useMemo, useRef, useState } from '../vendor/preact.js';

/** Those that most apps can play come first. */
const FORMATS = [
    { mimeType: 'audio/mp4;codecs=mp4a.40.2', extension: 'm4a' },
    { mimeType: 'audio/ogg;codecs=opus', extension: 'ogg' },
    { mimeType: 'audio/mp4', extension: 'm4a' },
    { mimeType: 'audio/webm', extension: 'weba' },
];

/** Returns the function that ends the recording and releases the microphone. */
async function record() {
    const format = FORMATS.find(({ mimeType }) => MediaRecorder.isTypeSupported(mimeType));
    if (!format) throw new Error('This browser records no known audio format.');
    const stream = await navigator.mediaDevices.getUserMedia({ audio: true });
    const recorder = new MediaRecorder(stream, { mimeType: format.mimeType });
    /** @type {Promise<Blob>} */
    const recorded = new Promise((resolve) => (recorder.ondataavailable = ({ data }) => resolve(data)));
    recorder.start();

    return async () => {
        recorder.stop();
        for (const track of stream.getTracks()) track.stop();
        return new File([await recorded], `voice-message.${format.extension}`, { type: format.mimeType.split(';')[0] });
    };
}

/** @param {{onSend(file: File): void, onClose(): void}} props */
export function Recorder({ onSend, onClose }) {
    const recording = useMemo(record, []);
    const { value: finish, error } = useLoaded(() => recording, []);
    const [seconds, setSeconds] = useState(0);
    const element = useRef(/** @type {HTMLElement | null} */ (null));

    useLayoutEffect(() => () => void recording.then((stop) => stop(), console.warn), []);
    useLayoutEffect(() => {
        if (!error) return;
        showToast(texts.noMicrophone);
        onClose();
    }, [error]);
    useLayoutEffect(() => {
        if (!finish) return;
        element.current?.querySelectorAll('button')[1].focus();
        const timer = setInterval(() => setSeconds((count) => count + 1), 1000);
        return () => clearInterval(timer);
    }, [finish]);

    async function send() {
        onClose();
        const file = await finish?.();
        if (file?.size) onSend(file);
    }

    return html`
        <div ref=${element} class="composer-row">
            <div class="composer-box">
                <${IconButton} icon="Trash2" label=${texts.discard} onClick=${onClose} />
                <p class="recording" role="timer">
                    ${finish ? `${texts.recording} ${minutesAndSeconds(seconds)}` : texts.loading}
                </p>
            </div>
            <${IconButton} icon="SendHorizontal" label=${texts.send} look="primary" disabled=${!finish} onClick=${send} />
        </div>
    `;
}
