// Notifications and the unread count while the page is open. The server sends no push to a connected page.

import { previewOf } from '../messages/preview.js';
import { useEvent, useLive, useLoaded } from '../state/live.js';
import { authorOf, ownMember } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client, session, summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { useLayoutEffect } from '../vendor/preact.js';
import { subscribeToPush, workerReady } from './push.js';

/** @import { Message } from '../../client/api.js' */

/** @param {Message} message */
function mentionsUser({ conversation, mentions, text }) {
    const { address } = client();
    const nickname = ownMember(conversation)?.nickname ?? nameOf(address);
    return text.includes(nickname) || mentions.some((mention) => mention.address === address || mention.nickname === nickname);
}

/** @param {Message} message */
async function notify(message) {
    const { address, name, muted, isGroup, isPublic } = summaryOf(message.conversation);
    if (muted || document.hasFocus() || globalThis.Notification?.permission !== 'granted') return;
    // As with push, a public group notifies only for mentions.
    if (isPublic && !mentionsUser(message)) return;

    // The system keeps notifications after the user of a shared computer has left.
    if (!session.get()?.isTrusted) return;

    const { text } = previewOf(message);
    const body = isGroup ? `${authorOf(message).name}: ${text}` : text;
    const options = { body, tag: address, renotify: true, icon: 'icon.png', data: { jid: address, isRoom: isGroup } };
    await (await workerReady)?.showNotification(nameOf(address, name), options);
}

export function useNotifications() {
    useLayoutEffect(() => client().onMessage((message) => notify(message).catch(console.warn)), []);
    const { value: permission } = useLoaded(() => navigator.permissions.query({ name: 'notifications' }), []);
    useEvent(permission, 'change', () => subscribeToPush().catch(console.warn));
}

export function useUnreadBadge() {
    const conversations = useLive(client().conversations) ?? [];
    const count = conversations.reduce((sum, { muted, unread }) => sum + (muted ? 0 : unread), 0);
    // Ordinary effects wait for a frame, which a background tab does not draw.
    useLayoutEffect(() => {
        document.title = count > 0 ? `(${count > 99 ? '99+' : count}) ${texts.title}` : texts.title;
        navigator.setAppBadge?.(count).catch(console.warn);
        return () => void (document.title = texts.title);
    }, [count]);
}
