// The details of a person.

import { GalleryRow } from '../messages/open-gallery.js';
import { useLive } from '../state/live.js';
import { nameOf } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { attempt, copyText } from '../ui/toast.js';
import { html } from '../vendor/preact.js';
import { unblock } from './blocking.js';
import { ProfileCard } from './person.js';

/** @import { Profile } from '../../client/api.js' */

/** @param {string} address */
export const showContactInfo = (address) =>
    showDialog(texts.contactInfo, () => html`<${Details} address=${address} />`, 'drawer');

/** @param {string} address */
export function confirmBlock(address) {
    confirmAction(texts.block, fill(texts.blockHint, { name: nameOf(address) }), () =>
        client().people.block(address),
    );
}

/** @param {{address: string}} props */
function Details({ address }) {
    const { people } = client();
    const contact = useLive(people.contacts).find((one) => one.address === address);
    const isBlocked = useLive(people.blocked).includes(address);
    const rename = (/** @type {Profile} */ { name }) => people.add(address, name);
    const add = () => attempt(people.add(address), texts.requestSent);
    const remove = () =>
        confirmAction(texts.removeContact, texts.removeContactHint, () => people.remove(address));
    return html`
        <${ProfileCard} address=${address} name=${contact?.name || summaryOf(address).name} onName=${contact && rename} />
        <div class="section">
            <${GalleryRow} address=${address} />
            <${ActionRow} icon="Copy" label=${texts.copyAddress} onClick=${() => copyText(address)} />
            ${
                contact
                    ? html`<${ActionRow} icon="UserMinus" label=${texts.removeContact} onClick=${remove} />`
                    : html`<${ActionRow} icon="UserPlus" label=${texts.addContact} onClick=${add} />`
            }
            ${
                isBlocked
                    ? html`<${ActionRow} icon="Ban" label=${texts.unblock} onClick=${() => attempt(unblock(address))} />`
                    : html`<${ActionRow} icon="Ban" label=${texts.block} isDanger onClick=${() => confirmBlock(address)} />`
            }
        </div>
    `;
}
