// Asks before anything leaves an encrypted chat in the clear.

import { newestTimeline } from '../conversation/timelines.js';
import { isEvent } from '../conversation/unread.js';
import { nameOf } from '../state/profiles.js';
import { client, perAddress, summaryOf } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { showDialog } from '../ui/dialog.js';
import { Form } from '../ui/form.js';
import { html, useLayoutEffect } from '../vendor/preact.js';
import { encryption, isEncrypted, wasEncrypted } from './state.js';

/** @import { Message } from '../../client/api.js' */
/** @import { View } from '../vendor/preact.js' */

/** What the user has allowed in a chat, until the page is closed. */
const allowedIn = perAddress(() => ({ messages: false, reactions: false }));

/** @param {{onGone(): void, children: unknown}} props */
function Question({ onGone, children }) {
    useLayoutEffect(() => onGone, []);
    return children;
}

/**
 * Resolves with false if the dialog goes away without an agreement.
 * @param {string} title
 * @param {(answers: {agree(): void, close(): void}) => View} body
 * @returns {Promise<boolean>}
 */
export function ask(title, body) {
    return new Promise((resolve) => {
        showDialog(title, (close) => {
            const agree = () => {
                resolve(true);
                close();
            };
            return html`<${Question} onGone=${() => resolve(false)}>${body({ agree, close })}<//>`;
        });
    });
}

/** @param {string} reason */
const askUnencrypted = (reason) =>
    ask(
        texts.sendUnencrypted,
        ({ agree, close }) => html`
            <${Form} action=${texts.sendUnencrypted} isDanger onCancel=${close} onSubmit=${async () => agree()}>
                <p>${reason}</p>
            <//>
        `,
    );

/** @param {string} address */
export const chatName = (address) => nameOf(address, summaryOf(address).name);

/** Calls and invitations are sent in the clear in every chat. @param {Message} message */
const isNeverEncrypted = (message) =>
    isEvent(message) || message.unsupported === 'call' || Boolean(message.invitesTo);

/**
 * Whether somebody's newest message is encrypted. A browser that never had keys has no other sign of an encrypted chat.
 * @param {string} address
 * @param {readonly Message[]} messages
 */
export function othersEncrypt(address, messages) {
    const { latest } = summaryOf(address);
    const written = [...messages, ...(latest ? [latest] : [])].filter(
        (message) => !isNeverEncrypted(message) && !message.retracted,
    );
    const newest = new Map(written.map((message) => [message.isOwn || message.nickname, message]));
    // The stored list can have a preview that an earlier visit has decrypted.
    return [...newest.values()].some(
        (message) => message.unsupported === 'encrypted' || message.encryption,
    );
}

/** @param {string} address @param {readonly Message[]} messages */
function wouldFallBack(address, messages) {
    const { obstacle } = encryption.get();
    if (!obstacle || obstacle === 'off' || allowedIn(address).messages) return false;
    return wasEncrypted(address) || othersEncrypt(address, messages);
}

/**
 * The user's answer, if a new message needs one. Otherwise there is nothing to wait for, so that typing can go on.
 * @param {string} address
 * @param {readonly Message[]} messages Those that are loaded.
 */
export function askBeforeSending(address, messages) {
    if (isEncrypted(address)) return encryption.get().loaded?.askAboutMissingKeys(address, true);
    if (!wouldFallBack(address, messages)) return undefined;
    const answer = askUnencrypted(fill(texts.cannotEncryptHere, { name: chatName(address) }));
    return answer.then((isAllowed) => (allowedIn(address).messages = isAllowed));
}

/** A queued message stays encrypted, so turning encryption off would not help it. @param {Message} message */
export async function mayRetry({ conversation, error }) {
    if (error?.code !== 'missing-keys') return true;
    const { loaded } = encryption.get();
    await loaded?.checkKeys(conversation);
    return loaded?.askAboutMissingKeys(conversation, false) ?? true;
}

/** The options for `setReactions`, unless the user declines. @param {Message} message */
export async function reactionOptions(message) {
    const allowed = allowedIn(message.conversation);
    if (!isEncrypted(message.conversation) && !wouldFallBack(message.conversation, [message]))
        return {};
    allowed.reactions ||= await askUnencrypted(texts.reactionsUnencrypted);
    return allowed.reactions ? { mayBeUnencrypted: true } : undefined;
}

/**
 * The messages of a chat that may not be open, if its entry in the list does not show whether it is encrypted.
 * @param {string} address
 * @returns {Promise<readonly Message[]>}
 */
async function messagesBehindEntry(address) {
    const { latest } = summaryOf(address);
    const { obstacle } = encryption.get();
    if (!obstacle || obstacle === 'off' || !latest || !isNeverEncrypted(latest)) return [];

    const timeline = newestTimeline(address);
    while (timeline.get().isLoading) {
        let unsubscribe = () => {};
        await new Promise(
            (resolve) => (unsubscribe = timeline.subscribe(() => resolve(undefined))),
        );
        unsubscribe();
    }
    return timeline.get().messages;
}

/** The options for `forward`, unless the user declines. @param {Message} message @param {string} address */
export async function forwardOptions(message, address) {
    const { loaded } = encryption.get();
    if (isEncrypted(address) && client().status.get().state === 'online')
        await loaded?.checkKeys(address);
    const known = await messagesBehindEntry(address);
    if (!(await (askBeforeSending(address, known) ?? true))) return undefined;
    if (!message.encryption || isEncrypted(address)) return {};
    const isAllowed = await askUnencrypted(
        fill(texts.forwardUnencrypted, { name: chatName(address) }),
    );
    return isAllowed ? { mayBeUnencrypted: true } : undefined;
}
