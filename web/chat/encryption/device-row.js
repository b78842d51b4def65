// One device, with its fingerprint and the user's choices about it.

import { fill, texts } from '../texts/texts.js';
import { dayName } from '../texts/time.js';
import { classes } from '../ui/basics.js';
import { html } from '../vendor/preact.js';
import { confirmSendHistory } from './history.js';

/** @import { Choice, Device, Trust } from '../../client/omemo.js' */

/** @type {Record<Trust, keyof typeof texts>} */
const TRUST_LABELS = {
    trusted: 'keyTrusted',
    verified: 'keyVerified',
    distrusted: 'keyDistrusted',
    changed: 'keyChanged',
};

/** @param {{device: Device, onChoose(device: Device, trust: Choice): void, onVerified?(): void}} props */
export function DeviceRow({ device, onChoose, onVerified }) {
    const { fingerprint, trust, isWaiting, isThisDevice, name, lastUsed, takesHistory } = device;
    const sendHistory = () => confirmSendHistory(device, onVerified);
    const isRefused = trust === 'distrusted' || trust === 'changed';
    /** @param {string} label @param {Choice} choice */
    const button = (label, choice) =>
        html`<button class="link" onClick=${() => onChoose(device, choice)}>${label}</button>`;
    return html`
        <li>
            ${
                'name' in device &&
                html`
                <div class="device-name">
                    <bdi>${name ?? texts.otherApp}</bdi>
                    ${lastUsed && !isThisDevice && html`<small>${fill(texts.lastUsed, { day: dayName(lastUsed) })}</small>`}
                </div>
            `
            }
            <code>${fingerprint}</code>
            <div class="device-trust">
                <span class=${classes('chip', { warning: isRefused })}>
                    ${isThisDevice ? texts.thisBrowser : texts[isWaiting ? 'keyWaiting' : TRUST_LABELS[trust]]}
                </span>
                ${
                    !isThisDevice &&
                    html`
                    ${trust !== 'verified' && button(texts.verifyKey, 'verified')}
                    ${trust === 'distrusted' && button(texts.trustKey, 'trusted')}
                    ${(isWaiting || trust === 'changed') && button(texts.refuseKey, 'distrusted')}
                    ${!isRefused && button(texts.distrustKey, 'distrusted')}
                    ${takesHistory && (!isRefused || isWaiting) && html`<button class="link" onClick=${sendHistory}>${texts.sendHistory}</button>`}
                `
                }
            </div>
        </li>
    `;
}
