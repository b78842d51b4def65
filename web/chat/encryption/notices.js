// Tells the user that somebody in an encrypted chat has a new device, or that a device's key has changed.

import { useLive } from '../state/live.js';
import { membersOf } from '../state/members.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { classes, IconButton } from '../ui/basics.js';
import { attempt } from '../ui/toast.js';
import { html } from '../vendor/preact.js';
import { showEncryption } from './devices.js';
import { HistoryOffer } from './history.js';
import { keys, nameIn, peopleIn } from './people.js';

/**
 * One at a time, so that they do not cover the chat. A changed key comes first, and then the user's own device.
 * @param {{address: string}} props
 */
export function DeviceNotices({ address }) {
    useLive(membersOf(address));
    const people = peopleIn(address);
    const notices = useLive(keys().notices).filter(({ person }) => people.includes(person));
    const newestOwn = notices.filter(({ person }) => person === client().address).at(-1);
    const notice = notices.find(({ type }) => type === 'changed-key') ?? newestOwn ?? notices.at(0);
    if (!notice) return null;

    const { person, type, device } = notice;
    const isOwn = person === client().address;
    const isChanged = type === 'changed-key';
    const own = isChanged ? texts.ownChangedKey : texts.ownNewDevice;
    const others = fill(isChanged ? texts.changedKey : texts.newDevice, {
        name: nameIn(address, person),
    });
    return html`
        <div class=${classes('note', { warning: isChanged })} role="status">
            <div class="device-notice">
                <p>${isOwn ? own : others}</p>
                ${isOwn && !isChanged && html`<${HistoryOffer} key=${device} id=${device} />`}
                <button class="link" onClick=${() => showEncryption(address, person)}>${texts.showDevices}</button>
            </div>
            <${IconButton} icon="X" label=${texts.close} onClick=${() => attempt(keys().dismiss(person))} />
        </div>
    `;
}
