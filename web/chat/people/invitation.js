// Links that create an account for somebody new. The dialogs load on demand.

import { liveValue } from '../state/live.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';

export const mayInvite = liveValue(false);

export async function loadInvitationRight() {
    mayInvite.set(await client().people.mayInvite());
}

/** @param {string} [group] The group that the newcomers join. */
export function showInvitation(group) {
    import('./new-invitation.js').then(
        ({ showNewInvitation }) => showNewInvitation(group),
        () => showToast(texts.unreachable),
    );
}
