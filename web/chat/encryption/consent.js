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

/** Calls, invitations and what is left of a deleted message are in the clear in every chat. @param {Message} message */
const isNeverEncrypted = (message) =>
    isEvent(message) ||
    message.unsupported === 'call' ||
    Boolean(message.invitesTo || message.retracted);

/**
 * Whether somebody's newest message is encrypted. A browser that never had keys has no other sign of an encrypted chat.
 * @param {string} address
 * @param {readonly Message[]} messages
 */
export function othersEncrypt(address, messages) {
    const { latest } = summaryOf(address);
    const written = [...messages, ...(latest ? [latest] : [])].filter(
        (message) => !isNeverEncrypted(message),
    );
    const newest = new Map(written.map((message) => [message.isOwn || message.nickname, message]));
    // The stored list can have a preview that an earlier visit has decrypted.
    return [...newest.values()].some(
        (message) => message.unsupported === 'encrypted' || message.encryption,
    );
}

/** Whether the messages before she joined, or those that she has deleted, are encrypted. @param {string} address */
export const hidesEncrypted = (address) =>
    newestTimeline(address).get().hiddenHistory === 'encrypted';

/** Whether this browser cannot encrypt, and the user has not yet agreed to that in the chat. @param {string} address */
function lacksConsent(address) {
    const { obstacle } = encryption.get();
    return Boolean(obstacle) && obstacle !== 'off' && !allowedIn(address).messages;
}

/** @param {string} address @param {readonly Message[]} messages */
const wouldFallBack = (address, messages) =>
    lacksConsent(address) &&
    (wasEncrypted(address) || othersEncrypt(address, messages) || hidesEncrypted(address));

/** Whether the chat's entry in the list cannot show whether it is encrypted. @param {string} address */
function needsHistory(address) {
    const { latest } = summaryOf(address);
    return !latest || isNeverEncrypted(latest);
}

/** Whether the history cannot show that either, because it has not been loaded far enough. @param {string} address */
export function isUndecided(address) {
    if (!needsHistory(address)) return false;
    const { messages, isLoading, hasOlder, error } = newestTimeline(address).get();
    return Boolean(isLoading || hasOlder || error) && messages.every(isNeverEncrypted);
}

/** @param {string} address */
const isHistoryComing = (address) =>
    newestTimeline(address).get().isLoading && client().status.get().state === 'online';

/** @param {string} address @returns {Promise<void>} */
const historyLoaded = (address) =>
    new Promise((resolve) => {
        const subscriptions = [newestTimeline(address), client().status].map((source) =>
            source.subscribe(() => {
                if (isHistoryComing(address)) return;
                for (const unsubscribe of subscriptions) unsubscribe();
                resolve();
            }),
        );
    });

/** The chats whose history a message is waiting for. @type {Set<string>} */
const waiting = new Set();

/** @param {string} address @param {readonly Message[]} messages */
async function askWithHistory(address, messages) {
    // A second press of Enter would send the same text again.
    if (waiting.has(address)) return false;
    waiting.add(address);
    await historyLoaded(address);
    waiting.delete(address);
    return askAboutFallback(address, messages) ?? true;
}

/** @param {string} address @param {readonly Message[]} loaded */
function askAboutFallback(address, loaded) {
    // Those that are loaded can be from long ago, for example around a search result.
    const messages = needsHistory(address) ? newestTimeline(address).get().messages : loaded;
    const isKnown = wouldFallBack(address, messages);
    const isWithheld = newestTimeline(address).get().hiddenHistory === 'unknown';
    if (!isKnown && !isWithheld && !isUndecided(address)) return undefined;

    const reason = isKnown ? texts.cannotEncryptHere : texts.mayBeEncrypted;
    const answer = askUnencrypted(fill(reason, { name: chatName(address) }));
    return answer.then((isAllowed) => (allowedIn(address).messages = isAllowed));
}

/**
 * The user's answer, if a new message needs one. Otherwise there is nothing to wait for, so that typing can go on.
 * @param {string} address
 * @param {readonly Message[]} messages Those that are loaded.
 */
export function askBeforeSending(address, messages) {
    if (isEncrypted(address)) return encryption.get().loaded?.askAboutMissingKeys(address, true);
    if (!lacksConsent(address)) return undefined;
    return needsHistory(address) && isHistoryComing(address)
        ? askWithHistory(address, messages)
        : askAboutFallback(address, messages);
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

/** The options for `forward`, unless the user declines. @param {Message} message @param {string} address */
export async function forwardOptions(message, address) {
    const { loaded } = encryption.get();
    if (isEncrypted(address) && client().status.get().state === 'online')
        await loaded?.checkKeys(address);
    if (!(await (askBeforeSending(address, []) ?? true))) return undefined;
    if (!message.encryption || isEncrypted(address)) return {};
    const isAllowed = await askUnencrypted(
        fill(texts.forwardUnencrypted, { name: chatName(address) }),
    );
    return isAllowed ? { mayBeUnencrypted: true } : undefined;
}
