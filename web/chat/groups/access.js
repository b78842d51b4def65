// Lets an owner decide whether people need an invitation to join a group, and whether members read its earlier messages.

import { useLoaded } from '../state/live.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { confirmAction } from '../ui/dialog.js';
import { html, useState } from '../vendor/preact.js';

/** @param {{group: string, isPublic: boolean}} props */
export function AccessRow({ group, isPublic }) {
    const [label, hint] = isPublic
        ? [texts.makePrivate, texts.makePrivateHint]
        : [texts.makePublic, texts.makePublicHint];
    const ask = () => confirmAction(label, hint, () => client().groups.setPublic(group, !isPublic));
    return html`<${ActionRow} icon=${isPublic ? 'Lock' : 'Users'} label=${label} onClick=${ask} />`;
}

/** @param {{group: string}} props */
export function HistoryRow({ group }) {
    const [changes, setChanges] = useState(0);
    const { value: isHidden } = useLoaded(
        () => client().groups.isHistoryHidden(group),
        [group, changes],
    );
    if (isHidden === undefined) return null;

    const [label, hint] = isHidden
        ? [texts.showHistory, texts.showHistoryHint]
        : [texts.hideHistory, texts.hideHistoryHint];
    async function change() {
        await client().groups.setHistoryHidden(group, !isHidden);
        setChanges(changes + 1);
    }
    const ask = () => confirmAction(label, hint, change);
    return html`<${ActionRow} icon=${isHidden ? 'Eye' : 'EyeOff'} label=${label} onClick=${ask} />`;
}
