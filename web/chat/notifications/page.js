// Notifications and the unread count while the page is open. The server sends no push to a connected page.

import { hasCalls } from '../calls/state.js';
import { previewOf, reactionText } from '../messages/preview.js';
import { useEvent, useLive, useLoaded } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { route } from '../state/route.js';
import { client, session, summaryOf } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';
import { useLayoutEffect } from '../vendor/preact.js';
import { closeNotifications, closeShown, inTurn, subscribeToPush } from './push.js';
import { mutedMentions, NewReactions, signalFor } from './rules.js';
import { playSound, prepareSound } from './sound.js';

/** @import { ConversationSummary, Message } from '../../client/api.js' */

/** The system keeps notifications after the user of a shared computer has left. */
const mayNotify = () =>
    globalThis.Notification?.permission === 'granted' && Boolean(session.get()?.isTrusted);

/** @param {ServiceWorkerRegistration} worker @param {string} title @param {NotificationOptions} options */
async function show(worker, title, options) {
    await worker.showNotification(title, { icon: 'icon.png', ...options });
    // Safari does not replace a notification by its tag. Chromium can lose the new one if the old one is closed first.
    for (const shown of await worker.getNotifications({ tag: options.tag }))
        if (shown.body !== options.body) closeShown(worker, shown);
}

/** @param {string} title @param {NotificationOptions & {renotify?: boolean}} options */
export async function notify(title, options) {
    if (!document.hasFocus() && mayNotify()) await inTurn((worker) => show(worker, title, options));
}

/**
 * Returns the signal that it has given.
 * @param {ConversationSummary} summary
 * @param {boolean} isMention
 * @param {string} body
 * @param {string} [key] The message that the notification shows.
 */
function signal(summary, isMention, body, key) {
    const { address, name, isGroup } = summary;
    const kind = signalFor(summary, isMention, {
        hasFocus: document.hasFocus(),
        isChatOpen: route.get().address === address,
        mayNotify: mayNotify(),
    });
    const data = { jid: address, isRoom: isGroup, key };
    const options = { body, tag: address, renotify: true, data };
    if (kind === 'sound') playSound();
    if (kind === 'notification') notify(nameOf(address, name), options).catch(console.warn);
    return kind;
}

/** @param {Message} message */
const mentionsUser = (message) => client().conversation(message.conversation).mentionsUser(message);

/** @param {Message} message */
function bodyOf(message) {
    const { text } = previewOf(message);
    return summaryOf(message.conversation).isGroup ? `${authorOf(message).name}: ${text}` : text;
}

/** @param {Message} message */
function notifyOfMessage(message) {
    // A call rings instead, and has notifications of its own.
    if (message.call && hasCalls()) return;
    signal(summaryOf(message.conversation), mentionsUser(message), bodyOf(message), message.key);
}

/** An edit corrects its notification silently. It alerts only if it brings the first reason to. @param {Message} message @param {Message} previous */
function notifyOfEdit(message, previous) {
    const { address, mentionsOnly, unread } = summaryOf(message.conversation);
    const isWanted = !mentionsOnly || mentionsUser(message);
    if (mentionsOnly && isWanted && !mentionsUser(previous) && unread > 0)
        return notifyOfMessage(message);

    inTurn(async (worker) => {
        const all = await worker.getNotifications({ tag: address });
        const shown = all.find(({ data }) => data?.key === message.key);
        if (!shown) return;
        const options = { body: bodyOf(message), tag: address, data: shown.data, silent: true };
        if (isWanted) await show(worker, shown.title, options);
        else closeShown(worker, shown);
    }).catch(console.warn);
}

function watchReactions() {
    const { conversations, isListCurrent } = client();
    const reactions = new NewReactions();
    function check() {
        if (!isListCurrent.get()) return;
        for (const summary of reactions.find(conversations.get() ?? [])) {
            // A reaction must not replace the notification of an unread message.
            if (summary.unread > 0 && !document.hasFocus()) continue;
            const text = reactionText(summary);
            if (signal(summary, false, text) === 'sound') showToast(text);
        }
    }

    check();
    const stops = [conversations.subscribe(check), isListCurrent.subscribe(check)];
    return () => stops.forEach((stop) => stop());
}

function watchInvitations() {
    const { invitations } = client().groups;
    let known = invitations.get();
    return invitations.subscribe((current) => {
        for (const { group, name, from } of current) {
            // The group's name arrives later, and replaces the first notification silently.
            if (known.some((other) => other.group === group && other.name === name)) continue;
            const body = fill(texts.invitedBy, { name: nameOf(from) });
            const silent = known.some((other) => other.group === group);
            notify(name ?? texts.group, { body, tag: group, silent }).catch(console.warn);
        }
        known = current;
    });
}

function watchContactRequests() {
    const { requests } = client().people;
    // The server repeats an unanswered request on each connection.
    const known = new Set(requests.get());
    return requests.subscribe((current) => {
        for (const address of current.filter((one) => !known.has(one))) {
            known.add(address);
            const body = fill(texts.wantsContact, { address });
            notify(nameOf(address), { body, tag: `request ${address}` }).catch(console.warn);
        }
    });
}

export function useNotifications() {
    useLayoutEffect(() => client().onMessage(notifyOfMessage), []);
    useLayoutEffect(() => client().onEdit(notifyOfEdit), []);
    useLayoutEffect(
        () => client().onRetraction((chat) => closeNotifications(chat).catch(console.warn)),
        [],
    );
    useLayoutEffect(watchReactions, []);
    useLayoutEffect(watchInvitations, []);
    useLayoutEffect(watchContactRequests, []);
    const { value: permission } = useLoaded(
        () => navigator.permissions.query({ name: 'notifications' }),
        [],
    );
    useEvent(window, 'click', prepareSound);
    useEvent(window, 'keypress', prepareSound);
    useEvent(permission, 'change', () => subscribeToPush().catch(console.warn));
}

export function useUnreadBadge() {
    const conversations = useLive(client().conversations) ?? [];
    const unanswered =
        useLive(client().groups.invitations).length + useLive(client().people.requests).length;
    const count = conversations.reduce(
        (sum, { muted, unread }) => sum + (muted ? 0 : unread),
        unanswered,
    );
    const inTitle = count + mutedMentions(conversations);
    // Ordinary effects wait for a frame, which a background tab does not draw.
    useLayoutEffect(() => {
        document.title =
            inTitle > 0 ? `(${inTitle > 99 ? '99+' : inTitle}) ${texts.title}` : texts.title;
        navigator.setAppBadge?.(count).catch(console.warn);
        return () => void (document.title = texts.title);
    }, [count, inTitle]);
}
