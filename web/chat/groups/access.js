// Lets an owner decide whether people need an invitation to join a group.

import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { ActionRow } from '../ui/basics.js';
import { confirmAction } from '../ui/dialog.js';
import { html } from '../vendor/preact.js';

const MUC = 'http://jabber.org/protocol/muc';

/** @param {string} name @param {string} value */
const field = (name, value) => ({ name: 'field', attrs: { var: name }, children: [{ name: 'value', children: [value] }] });

/** @param {string} group @param {boolean} isPublic */
function setPublic(group, isPublic) {
    const fields = [field('FORM_TYPE', `${MUC}#roomconfig`), field('muc#roomconfig_membersonly', isPublic ? '0' : '1')];
    const form = { name: 'x', attrs: { xmlns: 'jabber:x:data', type: 'submit' }, children: fields };
    return client().request('set', { name: 'query', attrs: { xmlns: `${MUC}#owner` }, children: [form] }, group);
}

/** @param {{group: string, isPublic: boolean}} props */
export function AccessRow({ group, isPublic }) {
    const [label, hint] = isPublic ? [texts.makePrivate, texts.makePrivateHint] : [texts.makePublic, texts.makePublicHint];
    const ask = () => confirmAction(label, hint, () => setPublic(group, !isPublic));
    return html`<${ActionRow} icon=${isPublic ? 'Lock' : 'Users'} label=${label} onClick=${ask} />`;
}
