// Invitations to groups and contact requests, as entries to accept or decline.

import { Person } from '../people/person.js';
import { useLive } from '../state/live.js';
import { useName } from '../state/profiles.js';
import { openChat, openJoinedGroup } from '../state/route.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { attempt } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

export function Requests() {
    const { groups, people } = client();
    const invitations = useLive(groups.invitations);
    const requests = useLive(people.requests);
    if (invitations.length + requests.length === 0) return null;

    return html`
        <ul aria-label=${texts.requests}>
            ${invitations.map((invitation) => html`<${GroupInvitation} key=${invitation.group} ...${invitation} />`)}
            ${requests.map(
                (address) => html`
                <li key=${address} class="request">
                    <div class="row"><${Person} address=${address} detail=${fill(texts.wantsContact, { address })} /></div>
                    <${Answers}
                        accept=${() => people.add(address).then(() => openChat(address))}
                        decline=${() => people.remove(address)}
                    />
                </li>
            `,
            )}
        </ul>
    `;
}

/** @param {{group: string, name?: string, from: string}} props */
function GroupInvitation({ group, name = texts.group, from }) {
    const { groups } = client();
    const detail = fill(texts.invitedBy, { name: useName(from) });
    return html`
        <li class="request">
            <div class="row"><${Person} name=${name} detail=${detail} isGroup /></div>
            <${Answers}
                accept=${() => groups.join(group).then(() => openJoinedGroup(group))}
                decline=${() => groups.leave(group)}
            />
        </li>
    `;
}

/** @param {{accept(): Promise<void>, decline(): Promise<void>}} props */
function Answers({ accept, decline }) {
    return html`
        <div class="buttons">
            <button class="button" onClick=${() => attempt(decline())}>${texts.decline}</button>
            <button class="button primary" onClick=${() => attempt(accept())}>${texts.accept}</button>
        </div>
    `;
}
