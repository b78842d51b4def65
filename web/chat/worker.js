// The service worker, which shows push notifications while the page is closed. It caches nothing.

/**
 * @typedef {{url: string, focus(): Promise<unknown>, postMessage(message: unknown): void}} OpenPage
 * @typedef {{type: string, tag: string, body: string, title?: string, chat?: string, chat_type?: string, badge?: number,
 *     call_id?: string}} Payload
 * @typedef {{tag: string, body: string, timestamp?: number}} Shown
 * @typedef {{data: {json(): Payload} & Shown, action?: string, notification: Notification, waitUntil(work: Promise<unknown>): void}} WorkerEvent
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
/** Safari ignores `close()` until a notification is 30 seconds old. */
const CLOSE_ATTEMPTS = 35;
const CLOSE_INTERVAL_MS = 1000;

/** @param {Shown} wanted */
async function findShown({ tag, body, timestamp }) {
    /** @type {(Notification & Shown)[]} */
    const all = await worker.registration.getNotifications({ tag });
    return all.filter((one) => one.body === body && one.timestamp === timestamp);
}

/** Closes it again for as long as it is shown. In Chromium, a blind repetition would close its successor. @param {Notification} closed */
async function ensureClosed(closed) {
    for (let attempt = 0; attempt < CLOSE_ATTEMPTS; attempt++) {
        await new Promise((resolve) => setTimeout(resolve, CLOSE_INTERVAL_MS));
        if ((await findShown(closed)).length === 0) return;
        closed.close();
    }
}

/** The button "Answer", unless the page has no calls. */
async function callActions() {
    const settings = await Promise.race([
        fetch('server.json').then((response) => response.json()),
        new Promise((resolve) => setTimeout(resolve, SETTINGS_TIMEOUT_MS)),
    ]).catch(() => undefined);
    const title = ANSWER[navigator.language.split('-')[0]] ?? ANSWER.en;
    return settings?.calls ? [{ action: 'answer', title }] : [];
}

/** Returns the notifications that it has closed. @param {Payload} payload */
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
    const outdated = (await worker.registration.getNotifications().catch(() => [])).filter(
        (shown) => (shown.tag === tag ? shown.body !== body : data && shown.data?.jid === chat),
    );
    for (const shown of outdated) shown.close();
    // An open page closes it if the call is not ringing there.
    if (call) new BroadcastChannel('eider-pushed-calls').postMessage(call);
    if (badge !== undefined) await navigator.setAppBadge?.(badge).catch(console.warn);
    return outdated;
}

/** A notification must be shown before the next push can close it. */
let turn = Promise.resolve(/** @type {Notification[] | void} */ (undefined));

worker.addEventListener('push', (event) => {
    const payload = event.data.json();
    turn = turn.then(() => show(payload)).catch(console.warn);
    event.waitUntil(turn.then((closed) => Promise.all((closed ?? []).map(ensureClosed))));
});

// A page reports each notification that it has closed, because the page may be gone before the browser obeys.
worker.addEventListener('message', (event) => {
    event.waitUntil(findShown(event.data).then((closed) => Promise.all(closed.map(ensureClosed))));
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
