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
import { html, useMemo, useState } from '../vendor/preact.js';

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

/** @param {import('../selection/keys.js').Selected[]} chosen @param {() => void} [onSent] */
export function showForward(chosen, onSent) {
    // A caption can be encrypted although its file is not.
    const messages = chosen.map(({ message, caption = message }) => ({
        ...message,
        text: caption.text,
        encryption: message.encryption ?? caption.encryption,
    }));
    showDialog(
        texts.forward,
        (close) => html`<${Forward} messages=${messages} close=${close} onSent=${onSent} />`,
        'tall',
    );
}

/** @param {{messages: Message[], close(): void, onSent?(): void}} props */
function Forward({ messages, close, onSent }) {
    /** By chat, how many it has got. After an error, the next attempt must not repeat those. */
    const sent = useMemo(() => /** @type {Map<string, number>} */ (new Map()), []);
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
            const encrypted = messages.find(({ encryption }) => encryption);
            const consent = await forwardOptions(encrypted ?? messages[0], address);
            if (!consent) return;
            // Several messages keep their order.
            const options = { ...SEND_OPTIONS, mayBeOvertaken: messages.length === 1, ...consent };
            for (const message of messages.slice(sent.get(address))) {
                await client().conversation(address).forward(message, options);
                sent.set(address, (sent.get(address) ?? 0) + 1);
            }
            select(selected.slice(index + 1));
        }
        close();
        onSent?.();
        showToast(texts.forwarded);
    }

    return html`
        <${Form} action=${texts.send} onSubmit=${send}>
            <${PeoplePicker} selected=${selected} onChange=${select} ...${choice} />
            ${messages.some(({ file }) => file) && html`<small>${texts.locationForwarded}</small>`}
        <//>
    `;
}
