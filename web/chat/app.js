// Chooses between the login and the messenger, and lays out the messenger's two panes.

import { LoginPage } from './account/login-page.js';
import { logouts } from './account/login.js';
import { followLogout } from './account/profile.js';
import { CurrentCall } from './calls/state.js';
import { ChatPane } from './conversation/pane.js';
import { FirstSteps } from './list/new-chat.js';
import { Sidebar } from './list/sidebar.js';
import { Player } from './messages/playback.js';
import { useNotifications, useUnreadBadge } from './notifications/page.js';
import { subscribeToPush } from './notifications/push.js';
import { loadInvitationRight } from './people/invitation.js';
import { handleArrival } from './state/arrival.js';
import { useEvent, useLive } from './state/live.js';
import { refreshProfile } from './state/profiles.js';
import { route } from './state/route.js';
import { client, session, summaryOf, useWhenOnline } from './state/session.js';
import { texts } from './texts/texts.js';
import { useRedrawAtMidnight } from './texts/time.js';
import { classes, Placeholder, Spinner } from './ui/basics.js';
import { doubtConnection } from './ui/connection.js';
import { closeLayerOnEscape } from './ui/input.js';
import { Overlays } from './ui/overlays.js';
import { html, useErrorBoundary, useLayoutEffect, useRef } from './vendor/preact.js';

export function App() {
    const current = useLive(session);
    const [crash] = useErrorBoundary((error) => reportError(error));
    if (crash) {
        return html`
            <main class="login">
                <h1 class="unseen">${texts.title}</h1>
                <${Placeholder} icon="CircleAlert" text=${texts.failed}>
                    <button class="button primary" onClick=${() => location.reload()}>${texts.retry}</button>
                <//>
            </main>
        `;
    }
    return html`
        <${current ? Messenger : LoginPage} key=${current} />
        <${Overlays} />
    `;
}

function Messenger() {
    const { address, around } = useLive(route);
    useLive(client().conversations);
    useLayoutEffect(() => client().people.onProfile(refreshProfile), []);
    useLayoutEffect(() => void handleArrival(), []);
    useRedrawAtMidnight();
    useNotifications();
    useUnreadBadge();
    useWhenOnline(loadInvitationRight);
    useWhenOnline(subscribeToPush);
    useEvent(logouts, 'message', followLogout);
    useEvent(window, 'keydown', closeLayerOnEscape);
    useEvent(window, 'online', client().reconnect);
    useEvent(window, 'offline', doubtConnection);
    useEvent(document, 'visibilitychange', () => document.hidden || client().reconnect());

    // A chat waits for the server's unread count. Without a connection, it can still show its draft and waiting messages.
    const isReady = useRef(false);
    const isListCurrent = useLive(client().isListCurrent);
    if (useLive(client().status).state === 'offline' || isListCurrent) isReady.current = true;
    const summary = isReady.current && address && summaryOf(address);
    return html`
        <${CurrentCall} />
        <main class=${classes('messenger', { 'has-chat': summary })}>
            <h1 class="unseen">${texts.title}</h1>
            <${Sidebar} />
            ${summary ? html`<${ChatPane} key=${address} summary=${summary} around=${around} />` : html`<${Welcome} />`}
            <${Player} />
        </main>
    `;
}

function Welcome() {
    const { address } = useLive(route);
    if (!useLive(client().conversations) || address)
        return html`<div class="welcome"><${Spinner} /></div>`;
    return html`
        <div class="welcome">
            <img src="icon.svg" alt="" width="88" height="88" />
            <h2>${texts.welcome}</h2>
            <p>${texts.welcomeHint}</p>
            <${FirstSteps} />
            <small>${texts.privacy}</small>
        </div>
    `;
}
