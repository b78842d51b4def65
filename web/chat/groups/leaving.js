// Leaves or deletes a group. Its last owner chooses the next one.

import { useLive, useLoaded } from '../state/live.js';
import {
    distinctionsIn,
    isModerator,
    isSelf,
    loadMembers,
    memberName,
    membersOf,
    rightsOf,
} from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { closeChat, route } from '../state/route.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { html } from '../vendor/preact.js';

/** @import { ConversationSummary, Member } from '../../client/api.js' */

/** @param {string} group */
const closeIfOpen = (group) => route.get().address === group && closeChat();

/** @param {ConversationSummary} summary */
export function confirmLeave(summary) {
    showDialog(texts.leaveGroup, (close) => html`<${Leave} summary=${summary} close=${close} />`);
}

/** @param {ConversationSummary} summary */
export function confirmDeleteGroup({ address, name }) {
    confirmAction(
        texts.deleteGroup,
        fill(texts.deleteGroupHint, { name: nameOf(address, name) }),
        async () => {
            await client().groups.delete(address);
            closeIfOpen(address);
        },
    );
}

/** @param {{summary: ConversationSummary, close(): void}} props */
function Leave({ summary, close }) {
    const { address, name, isPublic } = summary;
    useLoaded(() => loadMembers(address), []);
    const isLastOwner = useLive(rightsOf(address))?.isLastOwner;
    const others = useLive(membersOf(address)).filter((member) => !isSelf(member));
    const successors = others.filter(
        ({ assignableRoles }) => isLastOwner && assignableRoles.includes('owner'),
    );
    successors.sort((one, other) => Number(isModerator(other)) - Number(isModerator(one)));
    const distinctionOf = distinctionsIn(address);
    /** @param {Member} member */
    const label = (member) =>
        distinctionOf(member) ? `${memberName(member)} (${member.address})` : memberName(member);

    /** @param {Record<string, string>} values */
    async function leave({ successor }) {
        if (successor) await client().groups.setRole(address, successor, 'owner');
        await client().groups.leave(address);
        close();
        closeIfOpen(address);
    }

    if (isLastOwner && others.length === 0 && !isPublic) {
        const remove = () =>
            client()
                .groups.delete(address)
                .then(close)
                .then(() => closeIfOpen(address));
        return html`
            <${Form} action=${texts.deleteGroup} isDanger onCancel=${close} onSubmit=${remove}>
                <p>${texts.onlyMember} ${fill(texts.deleteGroupHint, { name: nameOf(address, name) })}</p>
            <//>
        `;
    }
    return html`
        <${Form} action=${texts.leaveGroup} isDanger onCancel=${close} onSubmit=${leave}>
            <p>${fill(texts.leaveHint, { name: nameOf(address, name) })} ${!isPublic && texts.leavePrivateHint}</p>
            ${
                successors.length > 0 &&
                html`
                <label class="field">
                    ${texts.nextOwner}
                    <select name="successor">
                        ${successors.map((member) => html`<option value=${member.address}>${label(member)}</option>`)}
                    </select>
                </label>
            `
            }
        <//>
    `;
}
