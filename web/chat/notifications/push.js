// Subscribes a trusted browser to Web Push, and offers notifications to the user.

import { liveValue, useLive, useRedraw } from '../state/live.js';
import { client, session } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { Icon, IconButton } from '../ui/basics.js';
import { attempt } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

const DISMISSED = 'eiderDismissedOffer';

/** The registration fails if the browser does not trust the certificate. */
const workerReady = navigator.serviceWorker?.register('worker.js').then(
    () => navigator.serviceWorker.ready,
    () => undefined,
);

let turn = Promise.resolve();

/**
 * A notification must be shown before a retraction can close it.
 * @param {(worker: ServiceWorkerRegistration) => Promise<void>} work
 */
export function inTurn(work) {
    const done = turn
        .then(() => workerReady)
        .then((worker) => worker?.getNotifications && work(worker));
    turn = done.catch(() => {});
    return done;
}

/** The key of the text that says what notifications still need. */
const obstacle = liveValue(/** @type {keyof typeof texts | undefined} */ (undefined));

export async function subscribeToPush() {
    // A public computer must not show messages after its user has left.
    obstacle.set(session.get()?.isTrusted ? await subscribe() : undefined);
}

async function subscribe() {
    const { push } = client();
    const worker = await workerReady;
    if ('serviceWorker' in navigator && !worker) return 'notifyUntrusted';
    const manager = worker?.pushManager;
    // Safari on iOS offers push only to pages on the home screen.
    if (!manager)
        return 'standalone' in navigator && !navigator.standalone ? 'install' : 'notifyFailed';
    if (Notification.permission === 'denied') return 'notifyDenied';
    if (Notification.permission === 'default') return 'notify';

    const key = await push.key().catch((error) => (error.isTemporary ? Promise.reject(error) : ''));
    if (!key) return 'noPush';
    try {
        await push.enable((await subscriptionFor(manager, key)).toJSON());
    } catch {
        return 'notifyFailed';
    }
    await removeClassicRegistration();
}

/** @param {PushManager} manager @param {string} applicationServerKey */
function subscriptionFor(manager, applicationServerKey) {
    const options = { userVisibleOnly: true, applicationServerKey };
    return manager.subscribe(options).catch(async (error) => {
        // The existing subscription is for another key.
        if (error.name !== 'InvalidStateError') throw error;
        await (await manager.getSubscription())?.unsubscribe();
        return manager.subscribe(options);
    });
}

/** Both clients have the same subscription, so each message would be pushed twice. */
async function removeClassicRegistration() {
    const node = localStorage.getItem('eiderPushNode');
    if (!node) return;
    await client().push.disable(node);
    localStorage.removeItem('eiderPushNode');
}

/**
 * Safari can ignore this, so the worker follows it up.
 * @param {ServiceWorkerRegistration} worker
 * @param {Notification & {timestamp?: number}} shown
 */
export function closeShown(worker, shown) {
    shown.close();
    worker.active?.postMessage({ tag: shown.tag, body: shown.body, timestamp: shown.timestamp });
}

/** @param {string} [chat] Without it, all notifications are closed. */
export function closeNotifications(chat) {
    return inTurn(async (worker) => {
        for (const shown of await worker.getNotifications())
            if (!chat || shown.data?.jid === chat) closeShown(worker, shown);
    });
}

export async function unsubscribeFromPush() {
    const subscription = await (await workerReady)?.pushManager?.getSubscription();
    await Promise.all([subscription?.unsubscribe(), closeNotifications()]);
}

/** @param {{isDismissible?: boolean}} props */
export function PushOffer({ isDismissible }) {
    const key = useLive(obstacle);
    const redraw = useRedraw();
    const isUnwanted = key === 'notifyDenied' || key === localStorage.getItem(DISMISSED);
    if (!key || (isDismissible && isUnwanted)) return null;

    // The installed page has a storage of its own, and asks for the login again.
    const advice = fill(texts[key], { name: client().address.split('@')[0] });
    const ask = () => attempt(Notification.requestPermission().then(subscribeToPush));
    const dismiss = () => {
        localStorage.setItem(DISMISSED, key);
        redraw();
    };
    return html`
        <div class="note">
            <${Icon} name="Bell" />
            <p>
                ${key === 'notify' ? html`<button class="link" onClick=${ask}>${texts.notify}</button>` : advice}
            </p>
            ${isDismissible && html`<${IconButton} icon="X" label=${texts.dismiss} onClick=${dismiss} />`}
        </div>
    `;
}
