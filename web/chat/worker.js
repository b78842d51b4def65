// The service worker, which shows push notifications while the page is closed. It caches nothing.

/**
 * @typedef {{url: string, focus(): Promise<unknown>, postMessage(message: unknown): void}} OpenPage
 * @typedef {{type: string, tag: string, body: string, title?: string, chat?: string, chat_type?: string, badge?: number,
 *     call_id?: string}} Payload
 * @typedef {{data: {json(): Payload}, action?: string, notification: Notification, waitUntil(work: Promise<unknown>): void}} WorkerEvent
 * @typedef {object} Scope
 * @property {ServiceWorkerRegistration} registration
 * @property {{matchAll(options: object): Promise<OpenPage[]>, openWindow(url: string): Promise<OpenPage | null>}} clients
 * @property {(name: string, listener: (event: WorkerEvent) => void) => void} addEventListener
 */

const worker = /** @type {Scope} */ (/** @type {unknown} */ (self));

/** These only replace an earlier notification. */
const QUIET_TYPES = ['edit', 'retraction', 'answered_call', 'declined_call'];
/** @type {Record<string, string>} */
const ANSWER = { en: 'Answer', de: 'Annehmen', es: 'Contestar', fr: 'Répondre', zh: '接听' };
const SETTINGS_TIMEOUT_MS = 2000;

/** The button "Answer", unless the page has no calls. */
async function callActions() {
    const settings = await Promise.race([
        fetch('server.json').then((response) => response.json()),
        new Promise((resolve) => setTimeout(resolve, SETTINGS_TIMEOUT_MS)),
    ]).catch(() => undefined);
    const title = ANSWER[navigator.language.split('-')[0]] ?? ANSWER.en;
    return settings?.calls ? [{ action: 'answer', title }] : [];
}

/** @param {Payload} payload */
async function show({ type, tag, title, body, chat, chat_type, badge, call_id }) {
    const silent = QUIET_TYPES.includes(type);
    const call = type === 'call' ? call_id : undefined;
    // An invitation comes from a room that the user has not joined yet.
    const data =
        chat && type !== 'invitation'
            ? { jid: chat, isRoom: chat_type === 'groupchat', call }
            : null;
    const actions = call ? await callActions() : [];
    const options = { body, tag, silent, renotify: !silent, icon: 'icon.png', data, actions };
    await worker.registration.showNotification(title ?? location.hostname, options);
    // Safari does not replace a notification by its tag, and those of an open page have another tag.
    // Chromium can lose the new one if the old one is closed first.
    for (const shown of await worker.registration.getNotifications().catch(() => [])) {
        if (shown.tag === tag ? shown.body !== body : data && shown.data?.jid === chat)
            shown.close();
    }
    // An open page closes it if the call is not ringing there.
    if (call) new BroadcastChannel('eider-pushed-calls').postMessage(call);
    if (badge !== undefined) await navigator.setAppBadge?.(badge);
}

/** A notification must be shown before the next push can close it. */
let turn = Promise.resolve();

worker.addEventListener('push', (event) => {
    const payload = event.data.json();
    turn = turn.then(() => show(payload)).catch(console.warn);
    event.waitUntil(turn);
});

/** @param {{jid: string, isRoom: boolean, answers?: string} | null} chat */
async function openPage(chat) {
    const { scope } = worker.registration;
    const pages = await worker.clients.matchAll({ includeUncontrolled: true });
    const page = pages.find(({ url }) => [scope, `${scope}classic`].includes(url.split(/[?#]/)[0]));
    if (!page) {
        const route = chat
            ? `#${new URLSearchParams({ [chat.isRoom ? 'room' : 'chat']: chat.jid })}`
            : '';
        const opened = await worker.clients.openWindow(scope + route);
        return chat?.answers && opened?.postMessage(chat);
    }
    if (chat) page.postMessage(chat);
    return page.focus();
}

worker.addEventListener('notificationclick', (event) => {
    event.notification.close();
    const { data } = event.notification;
    event.waitUntil(openPage(event.action === 'answer' ? { ...data, answers: data.call } : data));
});
