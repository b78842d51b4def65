// Creates and joins groups, and adds people to them.

import { newestTimeline } from '../conversation/timelines.js';
import { PeoplePicker } from '../people/finder.js';
import { isLocal, typedAddress } from '../state/address.js';
import { useLive } from '../state/live.js';
import { loadMembers, membersOf, ownMember, rightsOf } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { openChat, openJoinedGroup } from '../state/route.js';
import { client, summaryOf } from '../state/session.js';
import { codeOf } from '../texts/errors.js';
import { fill, texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { Field, Form, NameField } from '../ui/form.js';
import { showToast } from '../ui/toast.js';
import { html, useState } from '../vendor/preact.js';

/** @import { Found } from '../people/finder.js' */
/** @import { Explanations } from '../texts/errors.js' */

/** @type {Explanations} */
const JOIN_ERRORS = {
    invalid: 'noSuchGroup',
    'item-not-found': 'noSuchGroup',
    conflict: 'nameTaken',
    'not-authorized': 'needsPassword',
};

export const showNewGroup = () => showDialog(texts.newGroup, () => html`<${NewGroup} />`, 'tall');

export const showJoinGroup = () => showDialog(texts.joinGroup, () => html`<${JoinGroup} />`);

/** Follows a link or an invitation. The user is asked before joining. @param {string} group */
export function openGroup(group) {
    const { isGroup, left } = summaryOf(group);
    if (isGroup && !left) openChat(group);
    else showDialog(texts.joinGroup, () => html`<${JoinGroup} group=${group} />`);
}

/** @param {string} group */
export function showAddMembers(group) {
    showDialog(
        texts.addMembers,
        (close) => html`<${AddMembers} group=${group} close=${close} />`,
        'tall',
    );
}

/** @param {string} group */
export function showNameInGroup(group) {
    showDialog(
        texts.nameInGroup,
        (close) => html`<${NameInGroup} group=${group} close=${close} />`,
    );
}

/** Tells a member of a group that has become public what she is called there. @param {{group: string}} props */
export function NeutralNameNote({ group }) {
    const name = useLive(rightsOf(group))?.neutralNickname;
    if (!name) return null;
    return html`
        <div class="note">
            <p>${fill(texts.neutralName, { name })}</p>
            <button class="link" onClick=${() => showNameInGroup(group)}>${texts.chooseName}</button>
        </div>
    `;
}

/** @param {{group: string, close(): void}} props */
function NameInGroup({ group, close }) {
    const chosen = !rightsOf(group).get()?.neutralNickname && ownMember(group)?.nickname;

    /** @param {Record<string, string>} values */
    async function save({ name }) {
        await client().groups.join(group, { nickname: name.trim() });
        await loadMembers(group);
        close();
    }

    return html`
        <${Form} action=${texts.save} errors=${JOIN_ERRORS} onSubmit=${save}>
            <${NameField} label=${texts.publicName} defaultValue=${chosen || nameOf(client().address)} />
        <//>
    `;
}

function NewGroup() {
    const [selected, select] = useState(/** @type {Found[]} */ ([]));

    /** @param {Record<string, string>} values */
    async function create({ name }) {
        const members = selected.map(({ address }) => address);
        await openJoinedGroup(await client().groups.create({ name: name.trim(), members }));
    }

    return html`
        <${Form} action=${texts.createGroup} onSubmit=${create}>
            <${NameField} label=${texts.groupName} />
            <${PeoplePicker} offersTeams selected=${selected} onChange=${select} />
        <//>
    `;
}

/** @param {{group?: string}} props */
function JoinGroup({ group }) {
    const [needsPassword, setNeedsPassword] = useState(false);

    /** @param {Record<string, string>} values */
    async function join({ address, nickname, password }) {
        try {
            await client().groups.join(typedAddress(address), {
                nickname: nickname.trim(),
                password,
            });
        } catch (error) {
            if (codeOf(error) === 'not-authorized') setNeedsPassword(true);
            throw error;
        }
        await openJoinedGroup(typedAddress(address));
    }

    return html`
        <${Form} action=${texts.join} errors=${JOIN_ERRORS} onSubmit=${join}>
            <${Field}
                label=${texts.groupAddress}
                name="address"
                defaultValue=${group}
                inputmode="email"
                autocapitalize="none"
                autocomplete="off"
                autofocus
            />
            <${NameField} label=${texts.nameInGroup} name="nickname" defaultValue=${nameOf(client().address)} />
            ${needsPassword && html`<${Field} label=${texts.password} name="password" type="password" autocomplete="off" />`}
        <//>
    `;
}

/** @param {{group: string, close(): void}} props */
function AddMembers({ group, close }) {
    const [selected, select] = useState(/** @type {Found[]} */ ([]));
    const members = useLive(membersOf(group)).map(({ address }) => address);
    // Somebody who has left may share no other group with the user, and the search would then not find them.
    const departed = useLive(newestTimeline(group)).messages.flatMap(
        ({ event }) => event?.address ?? [],
    );
    const suggested = isLocal(group) ? [...new Set(departed)].map((address) => ({ address })) : [];

    async function add() {
        await Promise.all(selected.map(({ address }) => client().groups.invite(group, address)));
        await loadMembers(group);
        close();
        if (selected.length > 0) showToast(texts.invited);
    }

    return html`
        <${Form} action=${texts.add} onSubmit=${add}>
            <${PeoplePicker} offersTeams selected=${selected} onChange=${select} suggested=${suggested} excluded=${members} />
        <//>
    `;
}
