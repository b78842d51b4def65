// Sends a message on to other chats.

import { forwardOptions } from '../encryption/consent.js';
import { hasBlockedNickname } from '../people/blocking.js';
import { PeoplePicker } from '../people/finder.js';
import { obstacleIn } from '../state/members.js';
import { client } from '../state/session.js';
import { isOwnSite } from '../state/settings.js';
import { codeOf, explain, ExplainedError } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { showToast } from '../ui/toast.js';
import { html, useState } from '../vendor/preact.js';
import { filesOf, isViewable } from './media.js';

/** @import { Message } from '../../client/api.js' */
/** @import { Found } from '../people/finder.js' */

/** Texts do not wait for a slow upload, and a caption is a message of its own, so that other apps show the file. */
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

/**
 * Only the copy of a photo or a video loses it. Of a file on another site, the link is sent.
 * @param {NonNullable<Message['file']>} file
 */
const mayKeepLocation = (file) => !isViewable(file) || !isOwnSite(file.url ?? '');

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

/** Reports a failure, because the user is probably in another chat. @param {Promise<unknown>} forward */
async function isStored(forward) {
    try {
        await forward;
        return true;
    } catch (error) {
        // The user has discarded it or logged out, or another tab has taken over. The list shows what is still open.
        if (!['unconfirmed', 'closed'].includes(codeOf(error)))
            showToast(`${texts.notForwarded} ${explain(error)}`);
        return false;
    }
}

/** @param {{messages: Message[], close(): void, onSent?(): void}} props */
function Forward({ messages, close, onSent }) {
    /** Also those of an earlier attempt, which the user has cancelled at a later chat. */
    const [outcomes] = useState(/** @type {Promise<unknown>[]} */ ([]));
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
            const options = { ...SEND_OPTIONS, waitUntilStored: true, ...consent };
            const conversation = client().conversation(address);
            outcomes.push(...messages.map((one) => isStored(conversation.forward(one, options))));
            select(selected.slice(index + 1));
        }
        close();
        onSent?.();
        showToast(texts.forwarding);
        Promise.all(outcomes).then((all) => all.every(Boolean) && showToast(texts.forwarded));
    }

    return html`
        <${Form} action=${texts.send} onSubmit=${send}>
            <${PeoplePicker} selected=${selected} onChange=${select} ...${choice} />
            ${messages.flatMap(filesOf).some(mayKeepLocation) && html`<small>${texts.locationForwarded}</small>`}
        <//>
    `;
}
