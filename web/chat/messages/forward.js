// Sends a message on to other chats.

import { forwardOptions } from '../encryption/consent.js';
import { hasBlockedNickname } from '../people/blocking.js';
import { PeoplePicker } from '../people/finder.js';
import { obstacleIn } from '../state/members.js';
import { client } from '../state/session.js';
import { ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { showToast } from '../ui/toast.js';
import { html, useState } from '../vendor/preact.js';

/** @import { Message } from '../../client/api.js' */
/** @import { Found } from '../people/finder.js' */

/** Texts do not wait for an upload, and a caption is a message of its own, so that other apps show the file. */
export const SEND_OPTIONS = { mayBeOvertaken: true, separateCaption: true };

/** @param {Message} message */
export function isForwardable(message) {
    const { retracted, unsupported, invitesTo, file, text } = message;
    return (
        !retracted &&
        !unsupported &&
        !invitesTo &&
        !message.acceptsInvitation &&
        !hasBlockedNickname(message) &&
        Boolean(file ? file.url : text)
    );
}

/** @param {Message} first @param {Message} [caption] It can be encrypted although its file is not. */
export function showForward(first, caption = first) {
    const message = {
        ...first,
        text: caption.text,
        encryption: first.encryption ?? caption.encryption,
    };
    showDialog(
        texts.forward,
        (close) => html`<${Forward} message=${message} close=${close} />`,
        'tall',
    );
}

/** @param {{message: Message, close(): void}} props */
function Forward({ message, close }) {
    const [selected, select] = useState(/** @type {Found[]} */ ([]));
    const chats = client()
        .conversations.get()
        ?.filter(({ address }) => !obstacleIn(address) && address.includes('@'));
    const choice = {
        suggested: chats,
        excluded: client().people.blocked.get(),
        label: texts.chats,
    };

    async function send() {
        if (selected.length === 0) throw new ExplainedError(texts.chooseChat);
        for (const [index, { address }] of selected.entries()) {
            const consent = await forwardOptions(message, address);
            if (!consent) return;
            await client()
                .conversation(address)
                .forward(message, { ...SEND_OPTIONS, ...consent });
            // After an error, the next attempt must not repeat these.
            select(selected.slice(index + 1));
        }
        close();
        showToast(texts.forwarded);
    }

    return html`
        <${Form} action=${texts.send} onSubmit=${send}>
            <${PeoplePicker} selected=${selected} onChange=${select} ...${choice} />
            ${message.file && html`<small>${texts.locationForwarded}</small>`}
        <//>
    `;
}
