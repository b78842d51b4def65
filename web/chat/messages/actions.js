// The menu of a message.

import { authorOf, isModerator, ownMember } from '../state/members.js';
import { openChat } from '../state/route.js';
import { client, summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { showMenu } from '../ui/menu.js';
import { copyText, showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';
import { QuickReactions, showReactions } from './reactions.js';

/** @import { Message } from '../../client/api.js' */
/** @import { MenuItem } from '../ui/menu.js' */

/** @typedef {{kind: 'reply' | 'edit', message: Message}} Intent What the composer's text is for, if not a new message. */

/** @param {Message} message */
export function isEditable({ isOwn, retracted, unsupported, state, file, text }) {
    return isOwn && !retracted && !unsupported && state !== 'failed' && (!file || Boolean(file.url && text));
}

/** Whether a reply or a reaction can refer to it. @param {Message} message @param {boolean} isGroup */
export function isAnswerable({ retracted, state, ids }, isGroup) {
    return !retracted && state !== 'failed' && Boolean(isGroup ? ids.stanza : (ids.origin ?? ids.id));
}

/** @param {Message} message */
function showReport(message) {
    showDialog(texts.report, (close) => {
        /** @param {{reason: 'spam' | 'abuse'}} values */
        async function report({ reason }) {
            await client().people.report(message, reason);
            close();
            showToast(texts.reported);
        }
        return html`
            <${Form} action=${texts.report} isDanger onCancel=${close} onSubmit=${report}>
                <p>${texts.reportQuestion}</p>
                <label class="choice">
                    <input type="radio" name="reason" value="abuse" defaultChecked />
                    ${texts.abuse}
                </label>
                <label class="choice">
                    <input type="radio" name="reason" value="spam" />
                    ${texts.spam}
                </label>
            <//>
        `;
    });
}

/** @param {MouseEvent} event @param {Message} message @param {(intent: Intent) => void} onIntent */
export function showMessageMenu(event, message, onIntent) {
    const { conversation, isOwn, text, retracted } = message;
    if (retracted) return;
    const { isGroup, left } = summaryOf(conversation);
    const mayAnswer = !left && isAnswerable(message, isGroup);
    const author = authorOf(message).address ?? '';
    const remove = () => (isOwn ? client().conversation(conversation).retract(message) : client().groups.moderate(message));

    /** @type {MenuItem[]} */
    const items = [
        mayAnswer && { icon: 'Reply', label: texts.reply, run: () => onIntent({ kind: 'reply', message }) },
        message.reactions.length > 0 && { icon: 'Smile', label: texts.reactions, run: () => showReactions(message) },
        text !== '' && { icon: 'Copy', label: texts.copy, run: () => copyText(text) },
        !left && isEditable(message) && { icon: 'Pencil', label: texts.edit, run: () => onIntent({ kind: 'edit', message }) },
        isGroup && !isOwn && author !== '' && { icon: 'MessageCircle', label: texts.writePrivately, run: () => openChat(author) },
        (isOwn || isModerator(ownMember(conversation))) && {
            icon: 'Trash2',
            label: texts.delete,
            isDanger: true,
            run: () => confirmAction(texts.deleteForAll, texts.deleteHint, remove),
        },
        !isOwn && { icon: 'Flag', label: texts.report, isDanger: true, run: () => showReport(message) },
    ];
    showMenu(
        event,
        texts.messageOptions,
        items,
        (close) =>
            mayAnswer &&
            html`<${QuickReactions} message=${message} close=${close} />`,
    );
}
