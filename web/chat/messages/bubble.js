// One message in the history.

import { CallRow } from '../calls/buttons.js';
import { beginReply } from '../composer/intent.js';
import { mayRetry } from '../encryption/consent.js';
import {
    MessageLock,
    UnencryptedMark,
    UnreadableHint,
    UntrustedWarning,
} from '../encryption/signs.js';
import { openGroup } from '../groups/forms.js';
import { hasBlockedNickname } from '../people/blocking.js';
import { SelectionBox } from '../selection/selection.js';
import { useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client } from '../state/session.js';
import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { clockTime, startOfDay } from '../texts/time.js';
import { Avatar, hueOf } from '../ui/avatar.js';
import { classes, Icon, IconButton } from '../ui/basics.js';
import { contextGestures, isTouchScreen } from '../ui/input.js';
import { MenuButton } from '../ui/menu.js';
import { attempt, copyText } from '../ui/toast.js';
import { html, useMemo } from '../vendor/preact.js';
import { isAnswerable, showMessageMenu } from './actions.js';
import { Attachment } from './attachment.js';
import { filesOf, shapeOf } from './media.js';
import { DeliveryState, Preview } from './preview.js';
import { Quotation } from './quotation.js';
import { Reactions } from './reactions.js';
import { deliveryOf } from './readers.js';
import { MessageText } from './text.js';

/** @import { Member, Message, Timeline } from '../../client/api.js' */

/**
 * @typedef {object} SharedProps The same for all bubbles of a chat.
 * @property {Timeline} timeline
 * @property {boolean} isGroup
 * @property {boolean} mayWrite
 * @property {boolean} mayReact
 * @property {Member[]} members
 * @property {(reply: Message) => void} onShowOriginal
 *
 * @typedef {object} BubbleProps
 * @property {Message} message
 * @property {Message} [caption] The next message, if that is the text for this one's file.
 * @property {Message} [original] The message that it replies to, if that is loaded.
 * @property {string} [originalCaption]
 * @property {boolean} isFirst Whether it begins a run of messages by one person.
 * @property {boolean} isExplainedBelow The next message is unreadable for the same reason.
 * @property {boolean} isTabStop The arrow keys lead from this message to the others.
 */

/** @param {BubbleProps & SharedProps} props */
export function Bubble(props) {
    const { message, caption, original, originalCaption, isFirst, isTabStop, isExplainedBelow } =
        props;
    const { timeline, isGroup, mayWrite, mayReact, members, onShowOriginal } = props;
    const { key, isOwn, replyTo, retracted, error } = message;
    const { name, address } = authorOf(message);
    const showsAuthor = isGroup && isFirst && !isOwn;
    const [file] = filesOf(message);
    const isPending = Boolean(message.pendingChange ?? caption?.pendingChange);
    const openMenu = (/** @type {MouseEvent} */ event) => showMessageMenu(event, message, caption);
    const reply = () => beginReply(message);

    /** @param {MouseEvent & {target: Element}} event */
    function tap(event) {
        if (isTouchScreen() && !event.target.closest('a, button, input, video')) openMenu(event);
    }

    const draw = () => html`
        <article
            class=${classes('message', { own: isOwn, first: isFirst })}
            style=${file && shapeOf(file)}
            data-key=${key}
            data-caption=${caption?.key}
        >
            <${SelectionBox} messages=${[message]} timeline=${timeline} />
            ${showsAuthor && html`<${Avatar} address=${address} name=${name} size="small" />`}
            <div class="message-body">
                <div class=${classes('bubble', { 'has-file': file })} onClick=${tap} ...${contextGestures(openMenu)}>
                    <bdi class=${showsAuthor ? 'author' : 'unseen'} style=${hueOf(address ?? name)}>${name}</bdi>
                    <${UnencryptedMark} message=${message} />
                    ${message.isForwarded && html`<${ForwardMark} state=${message.state} />`}
                    ${
                        replyTo &&
                        html`
                        <button class="quote" onClick=${() => onShowOriginal(message)}>
                            <${Quotation} message=${original} caption=${originalCaption} reply=${message} />
                        </button>
                    `
                    }
                    <${Content} ...${{ message, caption, timeline, isExplainedBelow }} />
                    <${Stamp} message=${caption ?? message} members=${members} isPending=${isPending} />
                </div>
                <${UntrustedWarning} parts=${[message, caption]} />
                <${Reactions} message=${message} mayReact=${mayReact} />
                ${caption && html`<${Reactions} message=${caption} mayReact=${mayReact} />`}
                ${error && html`<${Failure} message=${message} isGroup=${isGroup} />`}
            </div>
            ${
                !retracted &&
                html`
                <div class="message-tools">
                    ${
                        mayWrite &&
                        isAnswerable(message, isGroup) &&
                        html`<${IconButton} icon="Reply" label=${texts.reply} tabindex="-1" onClick=${reply} />`
                    }
                    <${MenuButton}
                        icon="Ellipsis"
                        label=${texts.messageOptions}
                        tabindex=${isTabStop ? 0 : -1}
                        onClick=${openMenu}
                    />
                </div>
            `
            }
        </article>
    `;
    return useMemo(draw, [
        message,
        caption,
        original,
        originalCaption,
        file,
        isGroup,
        isFirst,
        isTabStop,
        isExplainedBelow,
        mayWrite,
        mayReact,
        members,
        name,
        // It changes with the time zone.
        startOfDay(message.time),
    ]);
}

/** @param {{message: Message, caption?: Message, timeline: Timeline, isExplainedBelow: boolean}} props */
function Content({ message, caption, timeline, isExplainedBelow }) {
    const { retracted, unsupported, invitesTo, file, text } = message;
    useLive(client().people.blocked);
    if (message.call) return html`<${CallRow} message=${message} call=${message.call} />`;
    const invitation =
        invitesTo &&
        html`<p><button class="link" onClick=${() => openGroup(invitesTo)}>${texts.openGroup}</button></p>`;
    if (
        retracted ||
        unsupported ||
        message.acceptsInvitation ||
        hasBlockedNickname(message) ||
        !(file || text)
    ) {
        const hint = unsupported === 'call' ? texts.callHint : retracted?.reason;
        return html`
            <span class="notice">
                <${Preview} message=${message} />
                ${hint && html`<small>${hint}</small>`}
                ${unsupported === 'encrypted' && !isExplainedBelow && html`<${UnreadableHint} message=${message} />`}
            </span>
            ${invitation}
        `;
    }
    return html`
        ${filesOf(message).map((one) => html`<${Attachment} file=${one} message=${message} timeline=${timeline} />`)}
        ${[message, caption].map((part) => part?.text && html`<${MessageText} message=${part} />`)}
        ${invitation}
    `;
}

/** @param {{state: Message['state']}} props */
function ForwardMark({ state }) {
    if (state === 'failed' || state === 'unconfirmed') return null;
    const label = state === 'queued' ? texts.forwarding : texts.forwarded;
    return html`<small class="forwarded"><${Icon} name="Forward" />${label}</small>`;
}

/** @param {{message: Message, members: Member[], isPending: boolean}} props */
function Stamp({ message, members, isPending }) {
    const { isEdited, isOwn, retracted, time } = message;
    const delivery = isPending
        ? { state: 'queued' }
        : isOwn && !retracted && deliveryOf(message, members);
    return html`
        <span class="stamp">
            ${isEdited && !retracted && html`<span>${texts.edited}</span>`}
            <${MessageLock} message=${message} />
            <time>${clockTime(time)}</time>
            ${delivery && html`<${DeliveryState} ...${delivery} />`}
        </span>
    `;
}

/** @param {{message: Message, isGroup: boolean}} props */
function Failure({ message, isGroup }) {
    const { state, error, failedEdit, retracted } = message;
    const conversation = client().conversation(message.conversation);
    /** @type {Partial<Record<Message['state'], string>>} */
    const outcomes = { failed: texts.notSent, unconfirmed: texts.unconfirmed };
    const isTooOld = isGroup && failedEdit && !outcomes[state] && error?.code === 'not-allowed';
    const isFinal = isTooOld || error?.isFileGone;
    const outcome = isTooOld && !retracted ? texts.originalRemains : texts.changeFailed;
    const retry = async () => (await mayRetry(message)) && conversation.retry(message);
    return html`
        <div class="failure" role="alert">
            <p>
                <b>${outcomes[state] ?? outcome}</b>
                <br />
                ${isTooOld ? texts.tooOldToEdit : explain(error)}
            </p>
            ${
                failedEdit &&
                html`
                <blockquote dir="auto">${failedEdit}</blockquote>
                <button class="link" onClick=${() => copyText(failedEdit)}>${texts.copy}</button>
            `
            }
            ${!isFinal && html`<button class="link" onClick=${() => attempt(retry())}>${texts.retry}</button>`}
            <button class="link" onClick=${() => attempt(conversation.discard(message))}>${texts.discard}</button>
        </div>
    `;
}
