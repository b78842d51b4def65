// The line in a group's history for somebody who has joined or left.

import { isLocal } from '../state/address.js';
import { useLoaded } from '../state/live.js';
import { memberName, membersOf } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';

/** @import { Message } from '../../client/api.js' */

/** @param {{message: Message}} props */
export function EventLine({ message: { key, conversation, event } }) {
    const { type = 'joined', address = '' } = event ?? {};
    const member = membersOf(conversation)
        .get()
        .find((one) => one.address === address);
    const { value: names } = useLoaded(
        async () => (address ? client().people.names([address]) : undefined),
        [address],
    );
    // A remote group can claim any address, and must not borrow a contact's name with it.
    const name = isLocal(conversation)
        ? nameOf(address, names?.get(address) ?? (member && memberName(member)))
        : address;
    const line = {
        joined: texts.memberJoined,
        left: texts.memberLeft,
        removed: texts.memberRemoved,
    }[type];
    return html`<p class="day event" data-key=${key}>${fill(line, { name: name || texts.somebody })}</p>`;
}
