// The details of a group: its name, picture and members, and what moderators can do with them.

import { GalleryRow } from '../messages/open-gallery.js';
import { mayInvite, showInvitation } from '../people/invitation.js';
import { Person, ProfileCard } from '../people/person.js';
import { isLocal } from '../state/address.js';
import { useLive, useLoaded } from '../state/live.js';
import {
    isModerator,
    isSelf,
    loadMembers,
    memberName,
    membersOf,
    rightsOf,
} from '../state/members.js';
import { loadProfile } from '../state/profiles.js';
import { openChat } from '../state/route.js';
import { client, summaryOf } from '../state/session.js';
import { explain } from '../texts/errors.js';
import { fill, texts } from '../texts/texts.js';
import { ActionRow, Icon, Spinner } from '../ui/basics.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { MenuButton, showMenu } from '../ui/menu.js';
import { copyText } from '../ui/toast.js';
import { html } from '../vendor/preact.js';
import { AccessRow, ChannelRow, HistoryRow } from './access.js';
import { showAddMembers, showNameInGroup } from './forms.js';
import { confirmDeleteGroup, confirmLeave } from './leaving.js';

/** @import { Member, MemberRights, Profile, Role } from '../../client/api.js' */
/** @import { MenuItem } from '../ui/menu.js' */

/** @param {string} group */
export const showGroupInfo = (group) =>
    showDialog(texts.groupInfo, () => html`<${Details} group=${group} />`, 'drawer');

/** @param {string} group @param {Member & MemberRights} member @returns {MenuItem[]} */
function memberActions(group, member) {
    const { groups } = client();
    const { address = '', nickname = '', isMuted, assignableRoles, mayBeMuted } = member;
    const name = memberName(member);
    const refresh = () => loadMembers(group);
    const may = (/** @type {Role} */ role) => assignableRoles.includes(role);
    const setRole = (/** @type {Role} */ role) => () =>
        groups.setRole(group, address, role).then(refresh);
    // Without a ban, anybody can enter a public group again.
    const removed = summaryOf(group).isPublic ? 'banned' : 'none';
    return [
        {
            icon: 'MessageCircle',
            label: texts.sendMessage,
            run: () => openChat(address || `${group}/${nickname}`),
        },
        may('admin') && { icon: 'Shield', label: texts.makeAdmin, run: setRole('admin') },
        may('member') &&
            isModerator(member) && {
                icon: 'Shield',
                label: texts.dismissAdmin,
                run: setRole('member'),
            },
        may('owner') && {
            icon: 'Crown',
            label: texts.makeOwner,
            run: () =>
                confirmAction(
                    texts.makeOwner,
                    fill(texts.makeOwnerHint, { name }),
                    setRole('owner'),
                ),
        },
        mayBeMuted && {
            icon: isMuted ? 'Mic' : 'MicOff',
            label: isMuted ? texts.allowWriting : texts.muteMember,
            run: () => groups.setMuted(group, member, !isMuted).then(refresh),
        },
        may(removed) && {
            icon: 'UserMinus',
            label: texts.removeMember,
            isDanger: true,
            run: () =>
                confirmAction(
                    texts.removeMember,
                    fill(texts.removeMemberHint, { name }),
                    setRole(removed),
                ),
        },
    ];
}

/** @param {{group: string, member: Member & MemberRights}} props */
function MemberRow({ group, member }) {
    const name = memberName(member);
    const label = fill(texts.optionsFor, { name });
    const openMenu = (/** @type {MouseEvent} */ event) =>
        showMenu(event, label, memberActions(group, member));
    return html`
        <li class="row">
            <${Person} address=${member.address} name=${name} detail=${isSelf(member) ? texts.you : member.address} />
            ${member.isMuted && html`<${Icon} name="MicOff" label=${texts.muted} />`}
            ${isModerator(member) && html`<span class="chip">${member.role === 'owner' ? texts.owner : texts.admin}</span>`}
            ${!isSelf(member) && html`<${MenuButton} label=${label} onClick=${openMenu} />`}
        </li>
    `;
}

/** @param {{group: string}} props */
export function WaysToAdd({ group }) {
    const mayAdd = useLive(rightsOf(group))?.mayInvite;
    const link = useLive(mayInvite)
        ? html`<${ActionRow} icon="Link" label=${texts.inviteByLink} onClick=${() => showInvitation(group)} />`
        : html`<small class="search-note">${texts.noLinks}</small>`;
    return html`
        ${mayAdd && html`<${ActionRow} icon="UserPlus" label=${texts.addMembers} onClick=${() => showAddMembers(group)} />`}
        ${mayAdd && isLocal(group) && link}
    `;
}

/** @param {{group: string}} props */
function Members({ group }) {
    const members = useLive(membersOf(group));
    const rights = useLive(rightsOf(group));
    const mayHideSome = rights?.isForEverybody || (rights?.isAnonymous && !rights.mayModerate);
    const isComplete = !mayHideSome && members.length > 0;
    const { error, isLoading } = useLoaded(() => loadMembers(group), [group]);
    return html`
        <div class="section">
            <h3>${texts.members}${isComplete && ` (${members.length})`}</h3>
            <${WaysToAdd} group=${group} />
            ${error && html`<p class="problem" role="alert">${explain(error)}</p>`}
            ${isLoading && members.length === 0 && html`<${Spinner} />`}
            <ul aria-label=${texts.members}>
                ${members.map(
                    (member) =>
                        html`<${MemberRow} key=${member.address ?? member.nickname} group=${group} member=${member} />`,
                )}
            </ul>
        </div>
    `;
}

/** @param {{group: string}} props */
function Details({ group }) {
    useLive(client().conversations);
    const summary = summaryOf(group);
    const rights = useLive(rightsOf(group));
    const mayEdit = rights?.mayEdit && !summary.left;
    const mayConfigure = mayEdit && !rights?.isForEverybody;
    const kind = summary.isPublic ? texts.publicGroup : texts.privateGroup;
    const remove = () => confirmDeleteGroup(summary);

    /** @param {Profile} changes */
    async function save(changes) {
        await client().groups.setProfile(group, changes);
        await loadProfile(group);
    }

    return html`
        <${ProfileCard} address=${group} name=${summary.name} isGroup onName=${mayEdit && save} onPicture=${mayEdit && save} />
        ${
            !summary.left &&
            html`
            ${!isLocal(group) && html`<small class="search-note">${texts.remoteGroup} ${summary.isPublic ? texts.remotePublic : texts.remotePrivate}</small>`}
            <div class="section"><${GalleryRow} address=${group} /></div>
            <${Members} group=${group} />
            <div class="section">
                <h3>${rights?.isForEverybody ? texts.channelForEverybody : kind}</h3>
                ${mayConfigure && (summary.isPublic || isLocal(group)) && html`<${AccessRow} group=${group} isPublic=${summary.isPublic} />`}
                ${mayConfigure && isLocal(group) && html`<${ChannelRow} group=${group} isChannel=${rights?.isChannel} />`}
                ${mayConfigure && !summary.isPublic && isLocal(group) && html`<${HistoryRow} group=${group} />`}
                ${rights?.isAnonymous && html`<${ActionRow} icon="Pencil" label=${texts.nameInGroup} onClick=${() => showNameInGroup(group)} />`}
                <${ActionRow} icon="Copy" label=${texts.copyAddress} onClick=${() => copyText(group)} />
                <${ActionRow} icon="LogOut" label=${texts.leaveGroup} isDanger onClick=${() => confirmLeave(summary)} />
                ${
                    rights?.mayDelete &&
                    html`
                    <${ActionRow} icon="Trash2" label=${texts.deleteGroup} isDanger onClick=${remove} />
                `
                }
            </div>
        `
        }
    `;
}
