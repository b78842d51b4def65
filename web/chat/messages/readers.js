// Who has read the user's message in a group.

import { Person } from '../people/person.js';
import { isLocal } from '../state/address.js';
import { isSelf, nameInGroup } from '../state/members.js';
import { fill, texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { html } from '../vendor/preact.js';

/** @import { Member, Message } from '../../client/api.js' */

/**
 * A group's message has two ticks once somebody has read it, and blue ones once everybody has.
 * @param {Message} message
 * @param {Member[]} members It is empty until they are known.
 * @returns {{state: Message['state'], detail?: string}}
 */
export function deliveryOf({ state, readBy }, members) {
    if (!readBy || state !== 'sent') return { state };
    /** @param {Member} member */
    const hasRead = ({ address, nickname }) =>
        readBy.some((reader) =>
            reader.address ? reader.address === address : reader.nickname === nickname,
        );
    if (members.length > 0 && members.every((member) => isSelf(member) || hasRead(member)))
        return { state: 'read' };
    return { state: 'delivered', detail: fill(texts.readByCount, { count: readBy.length }) };
}

/** @param {Message} message */
export function showReaders({ conversation, readBy = [] }) {
    const rows = readBy.map(
        ({ address, nickname }) => html`
        <li class="row">
            <${Person}
                address=${isLocal(conversation) ? address : undefined}
                name=${nickname && nameInGroup(conversation, nickname)}
            />
        </li>
    `,
    );
    showDialog(texts.readers, () => html`<ul>${rows}</ul>`);
}
