// Says when there is no connection.

import { liveValue, useLive } from '../state/live.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';
import { Icon } from './basics.js';

const isInDoubt = liveValue(false);

/** Believes the browser that it is offline, until the server answers. One on the same computer needs no network. */
export function doubtConnection() {
    const settle = () => isInDoubt.set(false);
    isInDoubt.set(true);
    client().reconnect();
    client().ping().then(settle, settle);
}

export function useIsOffline() {
    const { state } = useLive(client().status);
    return useLive(isInDoubt) || state === 'offline';
}

export function ConnectionNotice() {
    const isOffline = useIsOffline();
    return html`
        <div class="connection" role="status">
            ${
                isOffline &&
                html`
                <div class="note warning">
                    <${Icon} name="WifiOff" />
                    <p>${texts.offline}</p>
                    <button class="link" onClick=${client().reconnect}>${texts.reconnect}</button>
                </div>
            `
            }
        </div>
    `;
}
