// The dialog in which the user compares fingerprints, chooses which devices to trust, and turns a chat's encryption on or off.

import { accountUrl } from '../account/profile.js';
import { useLive, useLoaded } from '../state/live.js';
import { membersOf } from '../state/members.js';
import { client } from '../state/session.js';
import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { ActionRow, Spinner } from '../ui/basics.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { attempt } from '../ui/toast.js';
import { html, useState } from '../vendor/preact.js';
import { DistrustAdvice, setTrust, showBackup } from './backup.js';
import { DeviceRow } from './device-row.js';
import { showGetHistory } from './history.js';
import { checkKeys } from './missing-keys.js';
import { keys, nameIn, peopleIn } from './people.js';
import { isEncrypted, useEncryption } from './state.js';

/** @import { Choice, Device } from '../../client/omemo.js' */

/** In a larger group, a person's devices load on request. */
const OPEN_PEOPLE_MAX = 4;

/** @param {string} [chat] Without it, the dialog has the user's own devices. @param {string} [person] Only this one's. */
export const showEncryption = (chat, person) =>
    showDialog(texts.encryption, () => html`<${Overview} chat=${chat} only=${person} />`, 'drawer');

/** @param {{chat?: string, only?: string}} props */
function Overview({ chat, only }) {
    const own = client().address;
    useEncryption();
    useLive(membersOf(chat ?? own));
    const people = only ? [only] : peopleIn(chat ?? own);
    return html`
        <div class="encryption-text">
            ${chat && html`<p>${isEncrypted(chat) ? texts.chatEncrypted : texts.chatUnencrypted}</p>`}
            <small>${texts.newBrowserHint}</small>
            <small>${texts.compareHint}</small>
        </div>
        ${chat && !only && html`<div class="section"><${Switch} chat=${chat} /></div>`}
        ${people.map(
            (person) => html`
            <${PersonDevices} key=${person} chat=${chat} person=${person} startsOpen=${people.length <= OPEN_PEOPLE_MAX} />
        `,
        )}
        <div class="section">
            <${ActionRow} icon="Shield" label=${texts.recoveryCode} onClick=${showBackup} />
            <${ActionRow} icon="Download" label=${texts.getHistory} onClick=${showGetHistory} />
            <${ActionRow} icon="KeyRound" label=${texts.removeOldKeys} href=${accountUrl()} target="_blank" />
        </div>
    `;
}

/** @param {{chat: string}} props */
function Switch({ chat }) {
    const turnOn = () =>
        showDialog(
            texts.turnOn,
            (close) => html`
                <${Form} action=${texts.turnOn} onCancel=${close} onSubmit=${() => keys().setEncrypted(chat, true).then(close)}>
                    <p>${texts.turnOnHint}</p>
                <//>
            `,
        );
    const turnOff = () =>
        confirmAction(texts.turnOff, texts.turnOffHint, () => keys().setEncrypted(chat, false));
    if (isEncrypted(chat))
        return html`<${ActionRow} icon="Ban" label=${texts.turnOff} isDanger onClick=${turnOff} />`;
    return html`<${ActionRow} icon="Lock" label=${texts.turnOn} onClick=${turnOn} />`;
}

/** @param {{chat?: string, person: string, startsOpen: boolean}} props */
function PersonDevices({ chat, person, startsOpen }) {
    const [isOpen, setOpen] = useState(startsOpen);
    const name = chat && person !== client().address ? nameIn(chat, person) : texts.yourDevices;
    const toggle = (/** @type {{target: HTMLDetailsElement}} */ { target }) => setOpen(target.open);
    return html`
        <details class="section devices" open=${isOpen} onToggle=${toggle}>
            <summary><bdi>${name}</bdi> <small>${person}</small></summary>
            ${isOpen && html`<${DeviceList} chat=${chat} person=${person} name=${name} />`}
        </details>
    `;
}

/** @param {{chat?: string, person: string, name: string}} props */
function DeviceList({ chat, person, name }) {
    const [choices, setChoices] = useState(0);
    const { state } = useLive(client().status);
    const { value: devices, error } = useLoaded(
        () => keys().devices(person),
        [choices, state, useLive(keys().device)?.id],
    );

    const reload = () => setChoices((count) => count + 1);

    /** @param {Device} device @param {Choice} trust */
    async function choose(device, trust) {
        await attempt(setTrust(person, device, trust));
        reload();
        if (chat && isEncrypted(chat)) await checkKeys(chat);
    }

    if (error) return html`<p class="problem" role="alert">${explain(error)}</p>`;
    if (!devices) return html`<${Spinner} />`;
    if (devices.length === 0) return html`<p>${texts.noKeys}</p>`;
    return html`
        <ul aria-label=${name}>
            ${devices.map(
                (device) => html`
                <${DeviceRow} key=${device.id} device=${device} onChoose=${choose} onVerified=${reload} />
            `,
            )}
        </ul>
        <${DistrustAdvice} person=${person} devices=${devices} />
    `;
}
