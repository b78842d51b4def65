// Lets somebody who already has an account use an invitation link.

import { until } from '../../client/src/live.js';
import '../app.js';
import { isAddress, typedAddress } from '../state/address.js';
import { useName } from '../state/profiles.js';
import { isInGroup, openChat, openJoinedGroup } from '../state/route.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @typedef {{uri: string, group: string}} Invitation Without a group, `group` is empty. */

const TIMEOUT_MS = 15_000;

/** Anybody can make up such a link, so nothing happens before the user agrees. @param {Invitation} invitation */
export function showReceivedInvitation(invitation) {
    const inviter = typedAddress(invitation.uri);
    if (!isAddress(inviter)) return;
    if (inviter === client().address) return showToast(texts.ownInvitation);
    showDialog(
        texts.acceptInvitation,
        (close) => html`<${Question} inviter=${inviter} invitation=${invitation} close=${close} />`,
    );
}

/** A removed member still has her bookmark, so she returns without an invitation to answer. @param {string} group */
const isAdmitted = (group) =>
    isInGroup(group) ||
    client()
        .groups.invitations.get()
        .some((invitation) => invitation.group === group);

/** The server invites in the background, and not at all if the link was used up meanwhile. @param {string} group */
async function awaitAdmission(group) {
    const { groups, conversations } = client();
    await until(() => isAdmitted(group), [groups.invitations, conversations], TIMEOUT_MS);
    return isAdmitted(group);
}

/** @param {string} group */
async function isMember(group) {
    const { groups, isListCurrent } = client();
    // The stored list can be from before the user was added or removed.
    await until(isListCurrent.get, [isListCurrent], TIMEOUT_MS);
    // A removed member's bookmark counts until the group has refused her session. This request waits for that.
    if (isInGroup(group)) await groups.rights(group).catch(console.warn);
    return isInGroup(group);
}

/** @param {Invitation} invitation */
async function accept({ uri, group }) {
    const { people, groups } = client();
    // A member would only take one of the link's uses away.
    if (group && (await isMember(group))) return openChat(group);

    const inviter = await people.acceptInvitation(uri);
    if (group && (await awaitAdmission(group))) {
        await groups.join(group);
        return openJoinedGroup(group);
    }
    openChat(inviter);
    if (group) showToast(texts.notAdmitted);
}

/** @param {{inviter: string, invitation: Invitation, close(): void}} props */
function Question({ inviter, invitation, close }) {
    const name = useName(inviter);
    const question = invitation.group ? texts.acceptGroupHint : texts.acceptHint;
    return html`
        <${Form} action=${texts.accept} onCancel=${close} onSubmit=${() => accept(invitation)}>
            <p>${fill(question, { name, address: inviter })}</p>
        <//>
    `;
}
