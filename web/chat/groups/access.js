// Lets an owner decide whether people need an invitation to join a group, who writes, and whether members read earlier messages.

import { useLoaded } from '../state/live.js';
import { loadMembers } from '../state/members.js';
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

/** @param {{group: string, isChannel: boolean}} props */
export function ChannelRow({ group, isChannel }) {
    const [label, hint] = isChannel
        ? [texts.endChannel, texts.endChannelHint]
        : [texts.makeChannel, texts.makeChannelHint];
    async function change() {
        await client().groups.setChannel(group, !isChannel);
        await loadMembers(group);
    }
    const ask = () => confirmAction(label, hint, change);
    return html`<${ActionRow} icon=${isChannel ? 'Mic' : 'MicOff'} label=${label} onClick=${ask} />`;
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
