// Subscribes to Web Push, shows notifications while the page is open, and lets the user mute a chat.

import { addToSidebar, onConnected, openChat, request } from './common.js';
import { preview } from './media.js';
import { texts } from './texts.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {import('./common.js').Chat} Chat
 */

const PUSH = 'urn:xmpp:push:0';
const EIDER_PUSH = 'urn:eider:push:0';

/** The registration fails if the browser does not trust the certificate. */
const worker = navigator.serviceWorker?.register('worker.js').then(
    () => navigator.serviceWorker.ready,
    () => undefined,
);

/** The name of this browser's registration. */
function node() {
    localStorage.eiderPushNode ??= crypto.randomUUID();
    return String(localStorage.eiderPushNode);
}

/**
 * Registers this browser for the current session. Returns whether the server has accepted that.
 * @param {Converse} converse
 * @param {PushManager} manager
 * @param {string} applicationServerKey
 */
async function subscribe(converse, manager, applicationServerKey) {
    const options = { userVisibleOnly: true, applicationServerKey };
    const subscription = await manager
        .subscribe(options)
        .catch(async (/** @type {Error} */ error) => {
            // The existing subscription is for another key.
            if (error.name !== 'InvalidStateError') throw error;
            await (await manager.getSubscription())?.unsubscribe();
            return manager.subscribe(options);
        });
    const [{ endpoint, keys }, { stx }] = [subscription.toJSON(), converse.env];
    const fields = Object.entries({ service: 'webpush', endpoint, ...keys });
    return Boolean(
        await request(
            converse,
            'set',
            stx`
        <enable xmlns="${PUSH}" jid="${converse.session.get('domain')}" node="${node()}">
            <x xmlns="jabber:x:data" type="submit">
                ${fields.map(([name, value]) => stx`<field var="${name}"><value>${value}</value></field>`)}
            </x>
        </enable>`,
        ),
    );
}

/** @param {Converse} converse */
export function webPush(converse) {
    const {
        api,
        env: { html, render, stx },
    } = converse;
    const element = Object.assign(document.createElement('div'), { className: 'push-offer' });

    /** Subscribes if that is allowed, and returns what the sidebar is to show. */
    async function offer() {
        // A public computer must not show messages after its user has left.
        if (!converse.state.config.get('trusted')) return '';
        const key = (await request(converse, 'get', stx`<vapid xmlns="${EIDER_PUSH}"/>`))
            ?.textContent;
        const manager = (await worker)?.pushManager;
        // Safari on iOS offers push only to pages on the home screen.
        if (!manager)
            return 'standalone' in navigator && !navigator.standalone
                ? html`<p>${texts.install}</p>`
                : '';
        if (Notification.permission === 'denied') return '';
        if (Notification.permission === 'default') {
            const ask = () => Notification.requestPermission().then(update);
            return html`<button class="btn btn-primary" @click=${ask}>${texts.notify}</button>`;
        }
        if (!key) return html`<p>${texts.noPush}</p>`;
        return (await subscribe(converse, manager, key).catch(() => false))
            ? ''
            : html`<p>${texts.notifyFailed}</p>`;
    }

    /** @returns {Promise<void>} */
    const update = async () => void render(await offer(), element);
    addToSidebar(converse, element);
    onConnected(converse, update);
    // Converse asks for the permission too.
    navigator.permissions?.query({ name: 'notifications' }).then(
        (status) => status.addEventListener('change', update),
        () => {},
    );
    navigator.serviceWorker?.addEventListener('message', ({ data }) => openChat(converse, data));
    // If no page was open, the worker names the notification's chat in the URL.
    const clicked = new URLSearchParams(location.hash.slice(1));
    const jid = clicked.get('room') ?? clicked.get('chat');
    if (jid) {
        history.replaceState(null, '', location.pathname);
        api.waitUntil('bookmarksInitialized').then(() =>
            openChat(converse, { jid, isRoom: clicked.has('room') }),
        );
    }
    api.listen.on('beforeLogout', async () => {
        await request(
            converse,
            'set',
            stx`<disable xmlns="${PUSH}" jid="${converse.session.get('domain')}" node="${node()}"/>`,
        );
        await (
            await worker
        )?.pushManager
            ?.getSubscription()
            .then((subscription) => subscription?.unsubscribe())
            .catch(() => {});
    });
}

/**
 * The server sends no push to a connected page, and Converse's own notifications do not work on phones.
 * @param {Converse} converse
 */
export function pageNotifications(converse) {
    const {
        api,
        env: { stx },
        state,
    } = converse;
    const fetchMuted = async () => {
        const reply = await request(converse, 'get', stx`<mute xmlns="${EIDER_PUSH}"/>`);
        return [...(reply?.querySelectorAll('chat') ?? [])].map((chat) => chat.getAttribute('jid'));
    };
    /** @type {Promise<unknown[]>} */
    let muted = Promise.resolve([]);
    onConnected(converse, () => (muted = fetchMuted()));

    api.listen.on(
        'getHeadingButtons',
        async (/** @type {Element & {model: Chat}} */ view, /** @type {object[]} */ buttons) => {
            const jid = view.model.get('jid');
            const isMuted = (await muted).includes(jid);
            const handler = async (/** @type {Event} */ event) => {
                event.preventDefault();
                const unmute = stx`<mute xmlns="${EIDER_PUSH}" jid="${jid}" seconds="0"/>`;
                await request(
                    converse,
                    'set',
                    isMuted ? unmute : stx`<mute xmlns="${EIDER_PUSH}" jid="${jid}"/>`,
                );
                muted = fetchMuted();
                /** @type {(Element & {requestUpdate(): void}) | null} */
                const heading = view.querySelector('.chat-head');
                heading?.requestUpdate();
            };
            const text = isMuted ? texts.unmute : texts.mute;
            const look = {
                a_class: 'toggle-mute',
                icon_class: 'fa-bell',
                i18n_text: text,
                i18n_title: text,
            };
            return [{ name: 'mute', handler, ...look }, ...buttons];
        },
    );
    // As with push, a public room notifies only for mentions.
    api.listen.on(
        'shouldNotifyOfGroupMessage',
        (/** @type {{from_muc: string, body?: string}} */ message) => {
            const room = state.chatboxes.get(message.from_muc);
            return (
                room?.features?.get('membersonly') ||
                message.body?.includes(room?.get('nick') ?? '')
            );
        },
    );
    api.listen.on(
        'messageNotification',
        async (/** @type {import('./common.js').Received} */ { attrs, chatbox }) => {
            const [jid, text, isRoom] = [
                chatbox?.get('jid'),
                attrs.plaintext ?? attrs.body,
                attrs.type === 'groupchat',
            ];
            if (!chatbox || !text || document.hasFocus() || attrs.is_delayed) return;
            if (globalThis.Notification?.permission !== 'granted' || (await muted).includes(jid))
                return;
            const body = isRoom ? `${attrs.nick}: ${preview(text)}` : preview(text);
            const options = {
                body,
                tag: jid,
                renotify: true,
                icon: 'icon.png',
                data: { jid, isRoom },
            };
            await (await worker)?.showNotification(chatbox.getDisplayName(), options);
        },
    );
}
