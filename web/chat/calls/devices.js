// Chooses and remembers the microphone, the camera and the speaker.

import { liveValue, useEvent, useLive, useLoaded } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { html, useState } from '../vendor/preact.js';

/** @import { Calls, Devices } from '../../client/calls.js' */
/** @typedef {Devices & {speaker?: string}} Choices */

const STORED = 'eiderCallDevices';
const KINDS = /** @type {const} */ ([
    ['microphone', 'audioinput'],
    ['camera', 'videoinput'],
    ['speaker', 'audiooutput'],
]);

/** @returns {Choices} */
function readChoices() {
    try {
        return { ...JSON.parse(localStorage.getItem(STORED) ?? '{}') };
    } catch {
        return {};
    }
}

export const chosenDevices = liveValue(readChoices());

/** @param {Calls} calls @param {Choices} choice */
function choose(calls, choice) {
    chosenDevices.set({ ...chosenDevices.get(), ...choice });
    localStorage.setItem(STORED, JSON.stringify(chosenDevices.get()));
    return calls.setDevices(choice);
}

/** This is not remembered, so that a phone's next call starts with the usual camera. @param {Calls} calls */
export async function flipCamera(calls) {
    const isRear = calls.current.get()?.localVideo?.getSettings().facingMode === 'environment';
    const stop = calls.current.subscribe((call) => {
        if (call && call.state !== 'ended') return;
        stop();
        calls.setDevices({ camera: chosenDevices.get().camera });
    });
    await calls.setDevices({ camera: isRear ? 'user' : 'environment' });
}

/** @param {Calls} calls */
export function showDevices(calls) {
    showDialog(texts.callDevices, () => html`<${DeviceChoices} calls=${calls} />`);
}

/** @param {{calls: Calls}} props */
function DeviceChoices({ calls }) {
    const choices = useLive(chosenDevices);
    const [changes, setChanges] = useState(0);
    useEvent(navigator.mediaDevices, 'devicechange', () => setChanges(changes + 1));
    const { value: devices = [] } = useLoaded(
        () => navigator.mediaDevices.enumerateDevices(),
        [changes],
    );

    /** A device has neither an id nor a name before the user has allowed its kind. @param {typeof KINDS[number]} kind */
    function field([name, kind]) {
        const listed = devices.filter(
            (one) => one.kind === kind && one.deviceId && one.deviceId !== 'default',
        );
        if (
            listed.length === 0 ||
            (name === 'speaker' && !('setSinkId' in HTMLMediaElement.prototype))
        )
            return null;
        const change = (/** @type {{target: HTMLSelectElement}} */ { target }) =>
            choose(calls, { [name]: target.value });
        return html`
            <label class="field">
                ${texts[name]}
                <select onChange=${change}>
                    <option value="">${texts.defaultDevice}</option>
                    ${listed.map(({ deviceId, label }) => html`<option value=${deviceId} selected=${deviceId === choices[name]}>${label || texts[name]}</option>`)}
                </select>
            </label>
        `;
    }

    return html`<div class="form">${KINDS.map(field)}</div>`;
}
