// The service worker, which shows push notifications while the page is closed. It caches nothing.

/**
 * @typedef {{url: string, focus(): Promise<unknown>, postMessage(message: unknown): void}} OpenPage
 * @typedef {{type: string, tag: string, body: string, title?: string, chat?: string, chat_type?: string, badge?: number}} Payload
 * @typedef {{data: {json(): Payload}, notification: Notification, waitUntil(work: Promise<unknown>): void}} WorkerEvent
 * @typedef {object} Scope
 * @property {ServiceWorkerRegistration} registration
 * @property {{matchAll(options: object): Promise<OpenPage[]>, openWindow(url: string): Promise<unknown>}} clients
 * @property {(name: string, listener: (event: WorkerEvent) => void) => void} addEventListener
 */

const worker = /** @type {Scope} */ (/** @type {unknown} */ (self));

/** @param {Payload} payload */
async function show({ type, tag, title, body, chat, chat_type, badge }) {
    const silent = type === 'edit' || type === 'retraction';
    // An invitation comes from a room that the user has not joined yet.
    const data =
        chat && type !== 'invitation' ? { jid: chat, isRoom: chat_type === 'groupchat' } : null;
    const options = { body, tag, silent, renotify: !silent, icon: 'icon.png', data };
    await worker.registration.showNotification(title ?? location.hostname, options);
    // Safari does not replace a notification by its tag, and those of an open page have another tag.
    // Chromium can lose the new one if the old one is closed first.
    for (const shown of await worker.registration.getNotifications().catch(() => [])) {
        if (shown.tag === tag ? shown.body !== body : data && shown.data?.jid === chat)
            shown.close();
    }
    if (badge !== undefined) await navigator.setAppBadge?.(badge);
}

/** A notification must be shown before the next push can close it. */
let turn = Promise.resolve();

worker.addEventListener('push', (event) => {
    const payload = event.data.json();
    turn = turn.then(() => show(payload)).catch(console.warn);
    event.waitUntil(turn);
});

/** @param {{jid: string, isRoom: boolean} | null} chat */
async function openPage(chat) {
    const { scope } = worker.registration;
    const pages = await worker.clients.matchAll({ includeUncontrolled: true });
    const page = pages.find(({ url }) => [scope, `${scope}classic`].includes(url.split(/[?#]/)[0]));
    if (!page) {
        const route = chat
            ? `#${new URLSearchParams({ [chat.isRoom ? 'room' : 'chat']: chat.jid })}`
            : '';
        return worker.clients.openWindow(scope + route);
    }
    if (chat) page.postMessage(chat);
    return page.focus();
}

worker.addEventListener('notificationclick', (event) => {
    event.notification.close();
    event.waitUntil(openPage(event.notification.data));
});
