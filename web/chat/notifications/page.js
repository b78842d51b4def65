// Notifications and the unread count while the page is open. The server sends no push to a connected page.

import { previewOf } from '../messages/preview.js';
import { useEvent, useLive, useLoaded } from '../state/live.js';
import { authorOf, ownMember } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client, session, summaryOf } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { useLayoutEffect } from '../vendor/preact.js';
import { closeNotifications, inTurn, subscribeToPush } from './push.js';

/** @import { Message } from '../../client/api.js' */

/** @param {Message} message */
function mentionsUser({ conversation, mentions, text }) {
    const { address } = client();
    const nickname = ownMember(conversation)?.nickname ?? nameOf(address);
    return (
        text.includes(nickname) ||
        mentions.some((mention) => mention.address === address || mention.nickname === nickname)
    );
}

/** @param {string} title @param {NotificationOptions & {renotify?: boolean}} options */
async function notify(title, options) {
    if (document.hasFocus() || globalThis.Notification?.permission !== 'granted') return;
    // The system keeps notifications after the user of a shared computer has left.
    if (!session.get()?.isTrusted) return;

    await inTurn(async (worker) => {
        await worker.showNotification(title, { icon: 'icon.png', ...options });
        // Safari does not replace a notification by its tag. Chromium can lose the new one if the old one is closed first.
        for (const shown of await worker.getNotifications({ tag: options.tag }))
            if (shown.body !== options.body) shown.close();
    });
}

/** @param {Message} message */
async function notifyOfMessage(message) {
    const { address, name, muted, isGroup, isPublic } = summaryOf(message.conversation);
    // As with push, a public group notifies only for mentions.
    if (muted || (isPublic && !mentionsUser(message))) return;

    const { text } = previewOf(message);
    const body = isGroup ? `${authorOf(message).name}: ${text}` : text;
    await notify(nameOf(address, name), {
        body,
        tag: address,
        renotify: true,
        data: { jid: address, isRoom: isGroup },
    });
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
    useLayoutEffect(
        () => client().onMessage((message) => notifyOfMessage(message).catch(console.warn)),
        [],
    );
    useLayoutEffect(
        () => client().onRetraction((chat) => closeNotifications(chat).catch(console.warn)),
        [],
    );
    useLayoutEffect(watchInvitations, []);
    useLayoutEffect(watchContactRequests, []);
    const { value: permission } = useLoaded(
        () => navigator.permissions.query({ name: 'notifications' }),
        [],
    );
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
    // Ordinary effects wait for a frame, which a background tab does not draw.
    useLayoutEffect(() => {
        document.title = count > 0 ? `(${count > 99 ? '99+' : count}) ${texts.title}` : texts.title;
        navigator.setAppBadge?.(count).catch(console.warn);
        return () => void (document.title = texts.title);
    }, [count]);
}
