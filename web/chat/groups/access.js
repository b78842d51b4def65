// Lets an owner decide whether people need an invitation to join a group.

import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { confirmAction } from '../ui/dialog.js';
import { html } from '../vendor/preact.js';

/** @param {{group: string, isPublic: boolean}} props */
export function AccessRow({ group, isPublic }) {
    const [label, hint] = isPublic
        ? [texts.makePrivate, texts.makePrivateHint]
        : [texts.makePublic, texts.makePublicHint];
    const ask = () => confirmAction(label, hint, () => client().groups.setPublic(group, !isPublic));
    return html`<${ActionRow} icon=${isPublic ? 'Lock' : 'Users'} label=${label} onClick=${ask} />`;
}
