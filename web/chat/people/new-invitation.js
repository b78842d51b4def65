// Creates an invitation link, and shows it with its QR code.

import { accountUrl } from '../account/profile.js';
import '../app.js';
import { isLocal } from '../state/address.js';
import { useLoaded } from '../state/live.js';
import { nameOf } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { fill, LOCALE, texts } from '../texts/texts.js';
import { Icon } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { Field, Form } from '../ui/form.js';
import { copyText } from '../ui/toast.js';
import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';

/** @import { InvitationLimits } from '../../client/api.js' */

/** Each costs a request for its members. */
const GROUPS_MAX = 30;
/** Besides the longest time that the server allows. */
const HOUR_CHOICES = [30 * 24, 7 * 24, 24, 1];

/** @param {string} [group] The group that the newcomers join. */
export function showNewInvitation(group) {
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

/** @param {number} hours */
function durationText(hours) {
    const [unit, count] = hours % 24 === 0 ? ['day', hours / 24] : ['hour', hours];
    return count.toLocaleString(LOCALE, { style: 'unit', unit, unitDisplay: 'long' });
}

/** @param {{limits: InvitationLimits}} props */
function LimitFields({ limits: { people, hours } }) {
    const choices = hours && [hours, ...HOUR_CHOICES.filter((choice) => choice < hours)];
    return html`
        ${
            people > 1 &&
            html`
            <${Field}
                label=${fill(texts.numberOfPeople, { count: people })}
                name="people"
                type="number"
                min="1"
                max=${people}
                defaultValue="1"
            />
        `
        }
        ${
            choices &&
            html`
            <label class="field">
                ${texts.validFor}
                <select name="hours">
                    ${choices.map((choice) => html`<option value=${choice}>${durationText(choice)}</option>`)}
                </select>
            </label>
        `
        }
    `;
}

/** Links count against the user's limit, so none is created before the user asks. @param {{group?: string}} props */
function Invitation({ group = '' }) {
    const [link, setLink] = useState(
        /** @type {{url: string, people: number} | undefined} */ (undefined),
    );
    const [chosen, choose] = useState(group);
    const { value: groups = group ? [summaryOf(group)] : [] } = useLoaded(
        () => groupsToInviteTo(group),
        [],
    );
    const { value: limits } = useLoaded(() => client().people.invitationLimits(), []);
    if (link) return html`<${InvitationLink} ...${link} isForGroup=${Boolean(chosen)} />`;

    /** @param {Record<string, string>} values */
    async function create(values) {
        const people = Number(values.people ?? 1);
        const hours = Number(values.hours) || undefined;
        const url = await client().people.invitationLink({
            group: chosen || undefined,
            people,
            hours,
        });
        setLink({ url, people });
    }

    const errors = { 'not-allowed': 'inviteFailed', 'resource-constraint': 'inviteFailed' };
    return html`
        <${Form} action=${texts.createLink} errors=${errors} onSubmit=${create}>
            <p>${chosen ? texts.groupLinkHint : texts.inviteHint}</p>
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
            ${chosen && limits && html`<${LimitFields} limits=${limits} />`}
        <//>
    `;
}

/** @param {{url: string, people: number, isForGroup: boolean}} props */
function InvitationLink({ url, people, isForGroup }) {
    const code = `../invite/${url.split('/').at(-1)}/qr`;
    const copyButton = useRef(/** @type {HTMLElement | null} */ (null));
    useLayoutEffect(() => copyButton.current?.focus(), []);
    const forOne = isForGroup ? texts.sendGroupLinkToOne : texts.sendLink;
    const share = () => navigator.share({ url }).catch(console.warn);
    return html`
        <div class="form">
            <p>${people > 1 ? fill(texts.sendGroupLink, { count: people }) : forOne}</p>
            <img class="qr-code" src=${code} alt=${texts.qrCode} />
            <p class="invitation">${url}</p>
            <a class="link" href=${accountUrl()} target="_blank">${texts.revokeLink}</a>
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
