// The pane with the search field and the list of chats.

import { accountUrl, confirmLogout, showOwnProfile } from '../account/profile.js';
import { EncryptionNote } from '../encryption/signs.js';
import { showNewGroup } from '../groups/forms.js';
import { PlaybackBar } from '../messages/playback.js';
import { PushOffer } from '../notifications/push.js';
import { hasSound, toggleSound } from '../notifications/sound.js';
import { PeopleList } from '../people/finder.js';
import { mayInvite, showInvitation } from '../people/invitation.js';
import { STATES } from '../messages/preview.js';
import { useLayer } from '../state/layers.js';
import { useLive } from '../state/live.js';
import { useName } from '../state/profiles.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { Avatar } from '../ui/avatar.js';
import { ActionRow, IconButton, Placeholder } from '../ui/basics.js';
import { ConnectionNotice } from '../ui/connection.js';
import { SearchField } from '../ui/form.js';
import { arrowKeys } from '../ui/input.js';
import { MenuButton, showMenu } from '../ui/menu.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { ChatList } from './chat-list.js';
import { FirstSteps, showNewChat } from './new-chat.js';
import { Requests } from './requests.js';
import { SearchResults } from './search.js';

/** @import { ConversationSummary } from '../../client/api.js' */

/** Below this number of chats, the list also offers the contacts to whom the user has not written. */
const FEW_CHATS = 8;
const SUGGESTIONS_MAX = 20;
const moveFocus = arrowKeys('input, button.row');

/** @param {MouseEvent} event */
function showMainMenu(event) {
    showMenu(event, texts.menu, [
        { icon: 'Users', label: texts.newGroup, run: showNewGroup },
        mayInvite.get() && { icon: 'UserPlus', label: texts.invite, run: showInvitation },
        { icon: 'Smile', label: texts.profile, run: showOwnProfile },
        {
            icon: hasSound() ? 'BellOff' : 'Bell',
            label: hasSound() ? texts.soundOff : texts.soundOn,
            run: toggleSound,
        },
        {
            icon: 'KeyRound',
            label: texts.account,
            run: () => open(accountUrl(), '_blank', 'noopener'),
        },
        { icon: 'LogOut', label: texts.logOut, isDanger: true, run: confirmLogout },
    ]);
}

export function Sidebar() {
    const [query, setQuery] = useState('');
    const { address } = client();
    useLayer(query !== '', () => setQuery(''));
    return html`
        <section class="sidebar" aria-label=${texts.chats} onKeyDown=${moveFocus}>
            <div class="bar">
                <button class="icon-button" aria-label=${texts.profile} title=${texts.profile} onClick=${showOwnProfile}>
                    <${Avatar} address=${address} name=${useName(address)} size="small" />
                </button>
                <h2>${texts.chats}</h2>
                <${IconButton} icon="SquarePen" label=${texts.newChat} onClick=${showNewChat} />
                <${MenuButton} label=${texts.menu} onClick=${showMainMenu} />
            </div>
            <${SearchField} label=${texts.search} value=${query} onChange=${setQuery} />
            <${ConnectionNotice} />
            <${PlaybackBar} />
            <${EncryptionNote} />
            <div class="sidebar-content">
                ${
                    query.trim()
                        ? html`<${SearchResults} query=${query.trim()} onOpen=${() => setQuery('')} />`
                        : html`<${Chats} />`
                }
            </div>
            <${PushOffer} isDismissible />
        </section>
    `;
}

function Chats() {
    const [showsArchive, setShowsArchive] = useState(false);
    const conversations = useLive(client().conversations);
    const invitations = useLive(client().groups.invitations);
    const archived = conversations?.filter((summary) => summary.archived) ?? [];
    useLayoutEffect(() => setShowsArchive(false), [archived.length === 0]);
    useLayer(showsArchive, () => setShowsArchive(false));
    if (!conversations) return html`<${Skeleton} />`;

    if (showsArchive) {
        return html`
            <${ActionRow} icon="ArrowLeft" label=${texts.allChats} onClick=${() => setShowsArchive(false)} />
            <h3>${texts.archived}</h3>
            <${ChatList} chats=${archived} label=${texts.archived} />
        `;
    }
    const states = archived.flatMap(({ unsentState }) => unsentState ?? []);
    const unsent = states.find((state) => state !== 'queued') ?? states[0];
    const invitedTo = invitations.map(({ group }) => group);
    const chats = conversations.filter(
        (summary) => !summary.archived && !(summary.left && invitedTo.includes(summary.address)),
    );
    return html`
        ${
            archived.length > 0 &&
            html`
            <${ActionRow}
                icon="Archive"
                label="${texts.archived} (${archived.length})${unsent ? ` · ${texts[STATES[unsent].label]}` : ''}"
                onClick=${() => setShowsArchive(true)}
            />
        `
        }
        <${Requests} />
        <${ChatList} chats=${chats} />
        ${conversations.length < FEW_CHATS && html`<${Suggestions} conversations=${conversations} />`}
    `;
}

/** @param {{conversations: readonly ConversationSummary[]}} props */
function Suggestions({ conversations }) {
    const contacts = useLive(client().people.contacts);
    if (contacts.length + conversations.length === 0) {
        return html`<${Placeholder} icon="MessageCircle" text=${texts.noChats}><${FirstSteps} /><//>`;
    }
    const others = contacts.filter(
        (contact) => !conversations.some(({ address }) => address === contact.address),
    );
    return html`<${PeopleList} people=${others.slice(0, SUGGESTIONS_MAX)} />`;
}

function Skeleton() {
    return html`
        <div class="skeleton" role="progressbar" aria-label=${texts.loading}>
            ${Array.from(
                { length: 6 },
                () => html`
                    <div class="row">
                        <span class="avatar"></span>
                        <span class="row-text"></span>
                    </div>
                `,
            )}
        </div>
    `;
}
