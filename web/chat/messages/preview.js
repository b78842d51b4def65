// The short form of a message, for the list, quotations and notifications.

import { previewOfCall, useRingingEnd } from '../calls/buttons.js';
import { hasBlockedNickname } from '../people/blocking.js';
import { useLive } from '../state/live.js';
import { authorOf, nameInGroup } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { Icon } from '../ui/basics.js';
import { html } from '../vendor/preact.js';
import { mediaOf } from './media.js';

/** @import { ConversationSummary, FileInfo, Message } from '../../client/api.js' */
/** @import { IconName } from '../ui/basics.js' */

/** XEP-0245 */
export const ME = '/me ';

/** @type {Record<Message['state'], {icon: IconName, label: keyof typeof texts}>} */
export const STATES = {
    queued: { icon: 'Clock', label: 'waiting' },
    sent: { icon: 'Check', label: 'sent' },
    delivered: { icon: 'CheckCheck', label: 'delivered' },
    read: { icon: 'CheckCheck', label: 'read' },
    failed: { icon: 'CircleAlert', label: 'notSent' },
    unconfirmed: { icon: 'CircleAlert', label: 'unconfirmed' },
};

/** The name of who acts in a message that starts with `/me`. @param {Message} message */
export const actorOf = (message) =>
    message.isOwn ? nameOf(client().address) : authorOf(message).name;

/** @param {FileInfo} file */
export function fileLabel(file) {
    const kind = mediaOf(file)?.kind;
    return kind && kind !== 'audio' ? texts[kind] : file.name;
}

/** @param {Message} message @returns {{icon?: IconName, text: string}} */
export function previewOf(message) {
    const { retracted, unsupported, invitesTo, file } = message;
    const text = message.text.startsWith(ME)
        ? `${actorOf(message)} ${message.text.slice(ME.length)}`
        : message.text;
    if (message.pendingChange === 'retraction') return { icon: 'Ban', text: texts.deleting };
    if (retracted)
        return {
            icon: 'Ban',
            text: retracted.by === 'moderator' ? texts.removedByAdmin : texts.deleted,
        };
    if (hasBlockedNickname(message)) return { icon: 'Ban', text: texts.youBlocked };
    if (message.call) return previewOfCall(message, message.call);
    if (unsupported)
        return { icon: unsupported === 'call' ? 'Phone' : 'Lock', text: texts[unsupported] };
    if (message.acceptsInvitation) return { icon: 'UserPlus', text: texts.invitationAccepted };
    if (invitesTo) return { icon: 'Users', text: texts.groupInvitation };
    if (!file) return text ? { text } : { icon: 'Info', text: texts.unknownContent };
    return { icon: mediaOf(file)?.icon ?? 'FileText', text: text || fileLabel(file) };
}

/** @param {{message: Message}} props */
export function Preview({ message }) {
    useLive(client().people.blocked);
    useRingingEnd(message);
    const { icon, text } = previewOf(message);
    return html`
        ${icon && html`<${Icon} name=${icon} />`}
        <bdi>${text.slice(0, 300)}</bdi>
    `;
}

/** @param {{state: Message['state'], detail?: string}} props */
export function DeliveryState({ state, detail }) {
    const { icon, label } = STATES[state];
    return html`<span class="state ${state}"><${Icon} name=${icon} label=${detail ?? texts[label]} /></span>`;
}

/** @param {readonly string[]} names @param {{address: string, isGroup: boolean}} chat */
export function typingText(names, { address, isGroup }) {
    if (!isGroup) return texts.typing;
    return names.length > 1
        ? texts.severalTyping
        : fill(texts.nameTyping, { name: nameInGroup(address, names[0]) });
}

/** @param {ConversationSummary} summary */
export function reactionText({ address, name, reaction }) {
    const { nickname, emojis = [] } = reaction ?? {};
    const author = nickname ? nameInGroup(address, nickname) : nameOf(address, name);
    return fill(texts.reacted, { name: author, emoji: emojis.join('') });
}
