// The menu of a message.

import { beginEdit, beginReply } from '../composer/intent.js';
import { ReportChoice } from '../encryption/signs.js';
import { hasBlockedNickname } from '../people/blocking.js';
import { startSelection } from '../selection/selection.js';
import { authorOf, mayReactIn, obstacleIn, rightsOf } from '../state/members.js';
import { openChat } from '../state/route.js';
import { client, summaryOf } from '../state/session.js';
import { mayKeepDeleted, mayKeepGroup } from '../state/settings.js';
import { texts } from '../texts/texts.js';
import { confirmAction, showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { showMenu } from '../ui/menu.js';
import { copyText, showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';
import { isForwardable, showForward } from './forward.js';
import { filesOf } from './media.js';
import { QuickReactions, showReactions } from './reactions.js';
import { showReaders } from './readers.js';
import { copyPhoto, mayCopyPhoto, saveFile } from './saving.js';

/** @import { Message } from '../../client/api.js' */
/** @import { MenuItem } from '../ui/menu.js' */

/** @param {Message} message */
export function isEditable(message) {
    const { conversation, isOwn, retracted, unsupported, state, file, moreFiles, text } = message;
    return (
        isOwn &&
        !retracted &&
        !unsupported &&
        !moreFiles &&
        state !== 'failed' &&
        (!file || Boolean(file.url && text)) &&
        !client().conversation(conversation).isPrivate(message)
    );
}

/** Whether a reply or a reaction can refer to it. @param {Message} message @param {boolean} isGroup */
export function isAnswerable({ retracted, state, ids }, isGroup) {
    return (
        !retracted && state !== 'failed' && Boolean(isGroup ? ids.stanza : (ids.origin ?? ids.id))
    );
}

/** @param {Message} message */
function showReport(message) {
    showDialog(texts.report, (close) => {
        /** @param {{reason: 'spam' | 'abuse', includesText?: string}} values */
        async function report({ reason, includesText }) {
            await client().people.report(message, reason, { includesText: Boolean(includesText) });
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
                <${ReportChoice} message=${message} />
            <//>
        `;
    });
}

/** @param {Message} message */
export const mayDelete = ({ conversation, isOwn }) =>
    !summaryOf(conversation).left && Boolean(isOwn || rightsOf(conversation).get()?.mayModerate);

/** @param {Message[]} parts Messages and their captions. */
export async function deleteMessages(parts) {
    for (const part of parts) {
        await (part.isOwn
            ? client().conversation(part.conversation).retract(part)
            : client().groups.moderate(part));
    }
}

/** @param {Message[]} parts A message, and the caption in its bubble. @param {string} [note] It precedes the usual hint. */
export function confirmDeletion(parts, note = parts[0].captionOf && texts.deleteCaptionHint) {
    const [message] = parts;
    const hint = note ? `${note} ${texts.deleteHint}` : texts.deleteHint;
    confirmAction(texts.deleteForAll, deletionHint(hint, message), () => deleteMessages(parts));
}

/**
 * @param {MouseEvent} event
 * @param {Message} message
 * @param {Message} [caption] It is shown in the same bubble.
 * @param {{file: NonNullable<Message['file']>, hasReactions: boolean}} [viewed] Set in the gallery and the viewer.
 */
export function showMessageMenu(event, message, caption, viewed) {
    const { conversation, isOwn, retracted } = message;
    if (retracted) return;
    const { isGroup } = summaryOf(conversation);
    const { file = filesOf(message)[0], hasReactions = true } = viewed ?? {};
    const parts = caption ? [message, caption] : [message];
    const written = caption ?? message;
    const text = hasBlockedNickname(message) ? '' : written.text;
    const reactions = hasReactions ? parts.flatMap((part) => part.reactions) : [];
    const author = authorOf(message).address ?? '';
    const mayWrite = !obstacleIn(conversation);
    const mayAnswer = mayWrite && isAnswerable(message, isGroup);

    /** @type {MenuItem[]} */
    const items = [
        mayAnswer && { icon: 'Reply', label: texts.reply, run: () => beginReply(message) },
        isForwardable(message) && {
            icon: 'Forward',
            label: texts.forward,
            run: () => showForward([{ message, caption }]),
        },
        viewed
            ? {
                  icon: 'Search',
                  label: texts.showInChat,
                  run: () => openChat(conversation, { ...message }),
              }
            : { icon: 'Check', label: texts.select, run: () => startSelection(message) },
        reactions.length > 0 && {
            icon: 'Smile',
            label: texts.reactions,
            run: () => showReactions(conversation, reactions),
        },
        isOwn &&
            Boolean(message.readBy) && {
                icon: 'CheckCheck',
                label: texts.readers,
                run: () => showReaders(message),
            },
        text !== '' && { icon: 'Copy', label: texts.copy, run: () => copyText(text) },
        mayCopyPhoto(file) && { icon: 'Image', label: texts.copyPhoto, run: () => copyPhoto(file) },
        Boolean(file?.url) && {
            icon: 'Download',
            label: texts.download,
            run: () => saveFile(file),
        },
        mayWrite &&
            isEditable(written) && {
                icon: 'Pencil',
                label: texts.edit,
                run: () => beginEdit(written),
            },
        isGroup &&
            !isOwn &&
            author !== '' && {
                icon: 'MessageCircle',
                label: texts.writePrivately,
                run: () => openChat(author),
            },
        mayDelete(message) && {
            icon: 'Trash2',
            label: texts.delete,
            isDanger: true,
            run: () => confirmDeletion(parts),
        },
        !isOwn && {
            icon: 'Flag',
            label: texts.report,
            isDanger: true,
            run: () => showReport(written),
        },
    ];
    showMenu(
        event,
        texts.messageOptions,
        items,
        (close) =>
            mayReactIn(conversation) &&
            isAnswerable(message, isGroup) &&
            hasReactions &&
            html`<${QuickReactions} message=${message} close=${close} />`,
    );
}

/** Adds to `hint` who may keep the text. @param {string} hint @param {Message} message */
export function deletionHint(hint, { conversation }) {
    const isKept = summaryOf(conversation).isGroup
        ? mayKeepGroup(conversation)
        : mayKeepDeleted([client().address, conversation]);
    const forAll = `${hint} ${texts.keptByApps}`;
    return isKept ? `${forAll} ${texts.keptForAdmins}` : forAll;
}
