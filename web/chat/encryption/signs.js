// How the rest of the page shows that something is encrypted, or cannot be.

import { newestTimeline } from '../conversation/timelines.js';
import { client, summaryOf } from '../state/session.js';
import { serverSettings } from '../state/settings.js';
import { texts } from '../texts/texts.js';
import { Icon, IconButton } from '../ui/basics.js';
import { html } from '../vendor/preact.js';
import { hidesEncrypted, isUndecided, othersEncrypt } from './consent.js';
import {
    encryptedChats,
    encryption,
    encryptionOf,
    isEncrypted,
    useEncryption,
    wasEncrypted,
} from './state.js';

/** @import { Message } from '../../client/api.js' */

/** Only a group that announces its members shows that. @param {Message} message */
function isBeforeJoining({ conversation, time }) {
    if (!summaryOf(conversation).isGroup) return false;
    const { messages } = newestTimeline(conversation).get();
    const next = messages.find((one) => one.event?.address === client().address && one.time > time);
    return next?.event?.type === 'joined';
}

/** Why this browser cannot read a message, and what helps. @param {Message} message */
function whyUnreadable(message) {
    const { obstacle, hasFailed } = encryption.get();
    if (obstacle === 'off')
        return serverSettings.omemo ? texts.unreadableClassic : texts.unreadableOff;
    if (obstacle)
        return obstacle === 'untrusted' ? texts.unreadableUntrusted : texts.unreadableUnavailable;
    if (!message.encryption) return texts.unreadable;
    if (hasFailed) return texts.unreadableUnavailable;
    if (message.encryption.problem === 'failed') return texts.unreadableFailed;
    if (isBeforeJoining(message)) return texts.unreadableBeforeJoining;
    const reason = message.encryption.isEarlier ? texts.unreadableEarlier : texts.unreadableLeftOut;
    return summaryOf(message.conversation).isGroup
        ? `${reason} ${texts.unreadableInGroup}`
        : reason;
}

/** Whether the next bubble has the same explanation. @param {Message} message @param {Message | undefined} next */
export const isExplainedBy = (message, next) =>
    [message, next].every((one) => one?.unsupported === 'encrypted') &&
    whyUnreadable(message) === whyUnreadable(next ?? message);

/** @param {{message: Message}} props */
export function UnreadableHint({ message }) {
    const { loaded, obstacle } = useEncryption();
    const mayGet =
        !obstacle &&
        message.encryption?.problem === 'not-for-this-device' &&
        !isBeforeJoining(message);
    return html`
        <small>${whyUnreadable(message)}</small>
        ${loaded && mayGet && html`<button class="link" onClick=${loaded.showGetHistory}>${texts.getHistory}</button>`}
    `;
}

/** The server could have written such a message. @param {{message: Message}} props */
export function UnencryptedMark({ message }) {
    useEncryption();
    const { conversation, retracted, unsupported } = message;
    if (message.encryption || retracted || unsupported || !isEncrypted(conversation)) return null;
    return html`<small class="unencrypted"><${Icon} name="CircleAlert" />${texts.unencryptedMessage}</small>`;
}

/** For the list of chats. */
export function EncryptionNote() {
    const { hasFailed, loaded, obstacle } = useEncryption();
    if (hasFailed)
        return html`<div class="note warning encryption-failure" role="status"><p>${texts.encryptionFailed}</p></div>`;
    return loaded && !obstacle && html`<${loaded.BackupNote} />`;
}

/** @param {{message: Message}} props */
export function MessageLock({ message }) {
    if (
        !message.encryption ||
        message.encryption.problem ||
        message.unsupported ||
        message.retracted
    )
        return null;
    return html`<${Icon} name="Lock" label=${texts.endToEnd} />`;
}

/** @param {{parts: (Message | undefined)[]}} props A message and its caption. */
export function UntrustedWarning({ parts }) {
    const isUntrusted = parts.some(
        (part) => part?.encryption?.problem === 'untrusted' && !part.retracted,
    );
    return isUntrusted && html`<p class="failure">${texts.untrustedMessage}</p>`;
}

/** It stands in the message field of an encrypted chat. @param {{address: string}} props */
export function LockButton({ address }) {
    const { loaded } = useEncryption();
    const show = () => loaded?.showEncryption(address);
    return (
        isEncrypted(address) &&
        html`<${IconButton} icon="Lock" look="lock" label=${texts.endToEnd} onClick=${show} />`
    );
}

/** What the user should know before writing. @param {{address: string, messages: readonly Message[]}} props */
export function ComposerNotes({ address, messages }) {
    const { loaded, obstacle } = useEncryption();
    if (loaded && isEncrypted(address))
        return html`<${loaded.DeviceNotices} address=${address} /><${loaded.MissingKeys} key=${address} address=${address} messages=${messages} />`;
    const isExpected =
        (!obstacle && encryptionOf(address)) ||
        othersEncrypt(address, messages) ||
        hidesEncrypted(address);
    return isExpected && html`<small class="composer-hint">${texts.notEncrypted}</small>`;
}

/**
 * Opens the devices of a chat's people, or without an address those of the user.
 * @param {string} [address]
 * @returns {import('../ui/menu.js').MenuItem}
 */
export function encryptionItem(address) {
    const { loaded, obstacle } = encryption.get();
    const { isPublic = false, left = false } = address ? summaryOf(address) : {};
    if (
        !loaded ||
        obstacle ||
        left ||
        address?.includes('/') ||
        (address && isPublic && !isEncrypted(address))
    )
        return false;
    return { icon: 'Lock', label: texts.encryption, run: () => loaded.showEncryption(address) };
}

/** Whether the words of a search must stay in this browser, even if that has no keys. @param {string} address */
export const searchesHere = (address) =>
    Boolean(encryptionOf(address)) ||
    wasEncrypted(address) ||
    isUndecided(address) ||
    hidesEncrypted(address) ||
    othersEncrypt(address, newestTimeline(address).get().messages);

/** @param {{address?: string}} props Without an address, the search covers all chats. */
export function SearchNote({ address }) {
    useEncryption();
    if (address)
        return (
            searchesHere(address) && html`<small class="search-note">${texts.searchedHere}</small>`
        );
    return (
        encryptedChats().get().length > 0 &&
        html`<small class="search-note">${texts.notSearched}</small>`
    );
}

/** The administrators have only the encrypted form. @param {{message: Message}} props */
export function ReportChoice({ message }) {
    if (message.unsupported === 'encrypted') return html`<small>${texts.reportUnreadable}</small>`;
    if (!message.encryption) return null;
    return html`
        <label class="choice">
            <input type="checkbox" name="includesText" />
            <span class="row-text">${texts.reportText}<small>${texts.reportTextHint}</small></span>
        </label>
    `;
}
