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

const MARKS = 'urn:eider:omemo-conversations:0';
const MARK_FRESH_MS = 5000;
/** Whether the user has turned encryption on in another browser. See client/omemo/marks.js. */
const markOf = perAddress(
    () => /** @type {{isSet?: boolean, staleAt?: number, request?: Promise<unknown>}} */ ({}),
);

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

/** Whether her mark, the messages before she joined, or deleted ones show encryption. @param {string} address */
export const hidesEncrypted = (address) =>
    markOf(address).isSet || newestTimeline(address).get().hiddenHistory === 'encrypted';

/** Whether this browser cannot encrypt, and the user has not yet agreed to that in the chat. @param {string} address */
function lacksConsent(address) {
    const { obstacle } = encryption.get();
    return Boolean(obstacle) && obstacle !== 'off' && !allowedIn(address).messages;
}

/**
 * Returns the request, while there is one. Only a browser that encrypts is notified of marks, so the others call this while the
 * user types, and her message rarely waits.
 * @param {string} address
 */
export function refreshMark(address) {
    const mark = markOf(address);
    const isOnline = client().status.get().state === 'online';
    if (!lacksConsent(address) || !isOnline) return undefined;
    if (mark.request || performance.now() < (mark.staleAt ?? 0)) return mark.request;

    const item = { name: 'item', attrs: { id: address } };
    const children = [{ name: 'items', attrs: { node: MARKS }, children: [item] }];
    const attrs = { xmlns: 'http://jabber.org/protocol/pubsub' };
    /** @param {boolean} isSet */
    const note = (isSet) =>
        Object.assign(mark, { isSet, staleAt: performance.now() + MARK_FRESH_MS });
    return (mark.request = client()
        .request('get', { name: 'pubsub', attrs, children })
        .then(
            (result) => note(/"since":/.test(JSON.stringify(result))),
            (error) => error.isTemporary || note(false),
        )
        .finally(() => (mark.request = undefined)));
}

/** The library's option for a message about which `askBeforeSending` has nothing left to ask. @param {string} address */
export const consentIn = (address) => ({
    mayBeUnencrypted: encryption.get().obstacle === 'off' || allowedIn(address).messages,
});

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

/** The chats whose history or mark a message is waiting for. @type {Set<string>} */
const waiting = new Set();

/** @param {string} address @param {readonly Message[]} messages @param {unknown[]} signs */
async function askAfter(address, messages, signs) {
    // A second press of Enter would send the same text again.
    if (waiting.has(address)) return false;
    waiting.add(address);
    await Promise.all(signs);
    waiting.delete(address);
    return askAboutFallback(address, messages) ?? true;
}

/** @param {string} address @param {readonly Message[]} loaded */
function askAboutFallback(address, loaded) {
    // Those that are loaded can be from long ago, for example around a search result.
    const messages = needsHistory(address) ? newestTimeline(address).get().messages : loaded;
    const isKnown = wouldFallBack(address, messages);
    const isWithheld =
        newestTimeline(address).get().hiddenHistory === 'unknown' ||
        markOf(address).isSet === undefined;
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
    const history = needsHistory(address) && isHistoryComing(address) && historyLoaded(address);
    const signs = [history, refreshMark(address)];
    return signs.some(Boolean)
        ? askAfter(address, messages, signs)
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
    await refreshMark(message.conversation);
    if (!isEncrypted(message.conversation) && !wouldFallBack(message.conversation, [message]))
        return consentIn(message.conversation);
    allowed.reactions ||= await askUnencrypted(texts.reactionsUnencrypted);
    return allowed.reactions ? { mayBeUnencrypted: true } : undefined;
}

/** The options for `forward`, unless the user declines. @param {Message} message @param {string} address */
export async function forwardOptions(message, address) {
    const { loaded } = encryption.get();
    if (isEncrypted(address) && client().status.get().state === 'online')
        await loaded?.checkKeys(address);
    if (!(await (askBeforeSending(address, []) ?? true))) return undefined;
    if (!message.encryption || isEncrypted(address)) return consentIn(address);
    const isAllowed = await askUnencrypted(
        fill(texts.forwardUnencrypted, { name: chatName(address) }),
    );
    return isAllowed ? { mayBeUnencrypted: true } : undefined;
}
