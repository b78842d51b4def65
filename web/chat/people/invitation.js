// Links that create an account for somebody new.

import { isLocal } from '../state/address.js';
import { liveValue, useLoaded } from '../state/live.js';
import { nameOf } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { Icon } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { copyText } from '../ui/toast.js';
import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** Each costs a request for its members. */
const GROUPS_MAX = 30;

export const mayInvite = liveValue(false);

export async function loadInvitationRight() {
    mayInvite.set(await client().people.mayInvite());
}

/** @param {string} [group] The group that the newcomer joins. */
export function showInvitation(group) {
    showDialog(texts.invite, () => html`<${Invitation} group=${group} />`);
}

/** @param {string} preferred */
async function groupsToInviteTo(preferred) {
    const { conversations, groups } = client();
    const local =
        conversations
            .get()
            ?.filter(({ address, isGroup, left }) => isGroup && !left && isLocal(address)) ?? [];
    const recent = local.slice(0, GROUPS_MAX).map(({ address }) => address);
    const rights = await Promise.all(
        recent.map((address) => groups.rights(address).catch(console.warn)),
    );
    return local.filter(({ address }, index) => address === preferred || rights[index]?.mayInvite);
}

/** Links count against the user's limit, so none is created before the user asks. @param {{group?: string}} props */
function Invitation({ group = '' }) {
    const [link, setLink] = useState('');
    const [chosen, choose] = useState(group);
    const { value: groups = group ? [summaryOf(group)] : [] } = useLoaded(
        () => groupsToInviteTo(group),
        [],
    );
    if (link) return html`<${InvitationLink} url=${link} />`;

    const create = async () =>
        setLink(await client().people.invitationLink({ group: chosen || undefined }));
    return html`
        <${Form} action=${texts.createLink} errors=${{ 'not-allowed': 'inviteFailed' }} onSubmit=${create}>
            <p>${texts.inviteHint}</p>
            ${
                groups.length > 0 &&
                html`
                <label class="field">
                    ${texts.alsoAddTo}
                    <select
                        value=${chosen}
                        onChange=${(/** @type {{target: HTMLSelectElement}} */ { target }) => choose(target.value)}
                    >
                        <option value="">${texts.noGroup}</option>
                        ${groups.map(({ address, name }) => html`<option value=${address}>${nameOf(address, name)}</option>`)}
                    </select>
                </label>
            `
            }
        <//>
    `;
}

/** @param {{url: string}} props */
function InvitationLink({ url }) {
    const copyButton = useRef(/** @type {HTMLElement | null} */ (null));
    useLayoutEffect(() => copyButton.current?.focus(), []);
    const share = () => navigator.share({ url }).catch(console.warn);
    return html`
        <div class="form">
            <p>${texts.sendLink}</p>
            <p class="invitation">${url}</p>
            <div class="buttons">
                ${
                    'share' in navigator &&
                    html`
                    <button class="button" onClick=${share}>
                        <${Icon} name="Share2" />
                        ${texts.share}
                    </button>
                `
                }
                <button ref=${copyButton} class="button primary" onClick=${() => copyText(url)}>
                    <${Icon} name="Copy" />
                    ${texts.copyLink}
                </button>
            </div>
        </div>
    `;
}
