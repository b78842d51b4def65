// The ways to begin: find a person, start or join a group, or invite somebody.

import { showJoinGroup, showNewGroup } from '../groups/forms.js';
import { NobodyFound, PeopleList, usePeople } from '../people/finder.js';
import { mayInvite, showInvitation } from '../people/invitation.js';
import { useLive } from '../state/live.js';
import { openChat } from '../state/route.js';
import { texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { SearchField } from '../ui/form.js';
import { isTouchScreen } from '../ui/input.js';
import { html, useState } from '../vendor/preact.js';

export const showNewChat = () => showDialog(texts.newChat, () => html`<${NewChat} />`, 'tall');

function NewChat() {
    const [query, setQuery] = useState('');
    const { found, isLoading } = usePeople(query.trim());
    const offersLink = useLive(mayInvite);
    return html`
        <${SearchField} label=${texts.nameOrUsername} value=${query} onChange=${setQuery} autofocus=${!isTouchScreen()} />
        <div class="picker">
            ${
                !query &&
                html`
                <${ActionRow} icon="Users" label=${texts.newGroup} onClick=${showNewGroup} />
                <${ActionRow} icon="AtSign" label=${texts.joinGroup} onClick=${showJoinGroup} />
                ${offersLink && html`<${ActionRow} icon="UserPlus" label=${texts.invite} onClick=${() => showInvitation()} />`}
            `
            }
            <${PeopleList} people=${found} />
            ${
                query &&
                found.length === 0 &&
                html`<${NobodyFound} query=${query} isLoading=${isLoading} onTry=${openChat} />`
            }
        </div>
    `;
}

export function FirstSteps() {
    return html`
        <div class="first-steps">
            <${ActionRow} icon="Search" label=${texts.findPerson} onClick=${showNewChat} />
            <${ActionRow} icon="Users" label=${texts.newGroup} onClick=${showNewGroup} />
            ${
                useLive(mayInvite) &&
                html`<${ActionRow} icon="UserPlus" label=${texts.invite} onClick=${() => showInvitation()} />`
            }
        </div>
    `;
}
