// The user's own profile, and the way out.

import { encryptionItem } from '../encryption/signs.js';
import { encryption, hasKeys, mayLoseMessages } from '../encryption/state.js';
import { PushOffer } from '../notifications/push.js';
import { unblock } from '../people/blocking.js';
import { Person, ProfileCard } from '../people/person.js';
import { domainOf } from '../state/address.js';
import { useLive } from '../state/live.js';
import { loadProfile, profileOf } from '../state/profiles.js';
import { client, session, summaryOf } from '../state/session.js';
import { ExplainedError } from '../texts/errors.js';
import { fill, texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { attempt } from '../ui/toast.js';
import { html } from '../vendor/preact.js';
import { unsentInClassic } from './classic.js';
import { logOut } from './login.js';

/** @import { Profile } from '../../client/api.js' */

export const showOwnProfile = () =>
    showDialog(texts.profile, () => html`<${OwnProfile} />`, 'tall');

export const accountUrl = () =>
    `../account?${new URLSearchParams({ host: domainOf(client().address) })}`;

export async function confirmLogout() {
    const count = (await unsentInClassic()) + client().unsent.get().length;
    const losses = [
        count > 0 && fill(texts.logOutUnsent, { count }),
        mayLoseMessages() && texts.logOutEncrypted,
    ];
    const consequences = [
        losses.filter(Boolean).join(' ') || texts.logOutHint,
        hasKeys() && !mayLoseMessages() && texts.logOutKeys,
    ];
    const { loaded } = encryption.get();
    showDialog(
        texts.logOut,
        (close) => html`
            <${Form} action=${texts.logOut} isDanger onCancel=${close} onSubmit=${logOutIfConnected}>
                <p>${consequences.filter(Boolean).join(' ')}</p>
                ${loaded && mayLoseMessages() && html`<${loaded.SaveHistory} />`}
            <//>
        `,
    );
}

/** Keys that stay on the server make contacts send messages that nobody can read. */
async function logOutIfConnected() {
    if (!hasKeys() || (await isServerAnswering())) await logOut();
    else confirmAction(texts.logOutAnyway, texts.logOutOffline, logOut);
}

async function isServerAnswering() {
    if (!navigator.onLine) return false;
    client().reconnect();
    const [{ status }] = await Promise.allSettled([client().ping()]);
    return status === 'fulfilled';
}

/** Another tab has logged out, and could not warn of what this one has yet to send. @param {Event} event */
export function followLogout(event) {
    const { data } = /** @type {MessageEvent} */ (event);
    if (session.get()?.isTrusted !== false || data !== client().address) return;
    if (client().unsent.get().length > 0) confirmLogout();
    else attempt(client().logout());
}

/** @param {Profile} changes */
async function save(changes) {
    const { address, people } = client();
    await people.setProfile(changes);
    await loadProfile(address);
    if (changes.name && profileOf(address).get().name !== changes.name)
        throw new ExplainedError(texts.nameKept);
}

function OwnProfile() {
    const { address, people } = client();
    const blocked = useLive(people.blocked);
    const devices = encryptionItem();
    return html`
        <${ProfileCard} address=${address} onName=${save} onPicture=${save} />
        <div class="section">
            <${PushOffer} />
            <${ActionRow} icon="KeyRound" label=${texts.account} href=${accountUrl()} target="_blank" />
            ${devices && html`<${ActionRow} icon=${devices.icon} label=${devices.label} onClick=${devices.run} />`}
            <${ActionRow} icon="Languages" label=${texts.classic} href="classic" />
            <${ActionRow} icon="LogOut" label=${texts.logOut} isDanger onClick=${confirmLogout} />
        </div>
        ${
            blocked.length > 0 &&
            html`
            <div class="section">
                <h3>${texts.blockedPeople}</h3>
                ${blocked.map(
                    (person) => html`
                    <div key=${person} class="row">
                        <${Person} address=${person} name=${summaryOf(person).name} />
                        <button class="button" onClick=${() => attempt(unblock(person))}>${texts.unblock}</button>
                    </div>
                `,
                )}
            </div>
        `
        }
        <details class="licences">
            <summary>${texts.licences}</summary>
            <a href="vendor/LICENSES" target="_blank">Preact, Lucide, Emojibase</a>
            <a href="client/vendor/LICENSES" target="_blank">xmpp.js, noble</a>
            <a href="client/vendor/picomemo/LICENSES" target="_blank">picomemo, HACL*</a>
        </details>
    `;
}
