// The lines in a group's history for somebody who was added or has left, and for a new name.

import { useUnfolded } from '../conversation/places.js';
import { isLocal } from '../state/address.js';
import { useLoaded } from '../state/live.js';
import { memberName, membersOf } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { Icon } from '../ui/basics.js';
import { html } from '../vendor/preact.js';

/** @import { Message } from '../../client/api.js' */
/** @import { Row } from '../conversation/folding.js' */

/** @param {{message: Row}} props */
export function EventLine({ message }) {
    const { key, run, renamedTo } = message;
    if (run) return html`<${EventRun} message=${message} run=${run} />`;
    const text =
        renamedTo === undefined
            ? html`<${MemberChange} message=${message} />`
            : fill(texts.groupRenamed, { name: renamedTo });
    return html`<p class="day event" data-key=${key}>${text}</p>`;
}

/** @param {{message: Message, run: readonly Message[]}} props */
function EventRun({ message, run }) {
    const [isOpen, setOpen] = useUnfolded(message);
    const isAddition = run.every(({ event }) => event?.type === 'joined');
    return html`
        <div class="day event" data-key=${message.key}>
            <button aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
                ${fill(isAddition ? texts.membersJoined : texts.memberChanges, { count: run.length })}
                <${Icon} name="ChevronDown" />
            </button>
            ${isOpen && run.map((one) => html`<p key=${one.key}><${MemberChange} message=${one} /></p>`)}
        </div>
    `;
}

/** @param {{message: Message}} props */
function MemberChange({ message: { conversation, event } }) {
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
    return fill(line, { name: name || texts.somebody });
}
