// Says when there is no connection.

import { useEvent, useLive, useRedraw } from '../state/live.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';
import { Icon } from './basics.js';

export function ConnectionNotice() {
    const { state } = useLive(client().status);
    const redraw = useRedraw();
    useEvent(window, 'offline', redraw);
    useEvent(window, 'online', redraw);
    return html`
        <div class="connection" role="status">
            ${state === 'offline' && html`
                <div class="note warning">
                    <${Icon} name="WifiOff" />
                    <p>${texts.offline}</p>
                    ${navigator.onLine && html`<button class="link" onClick=${client().reconnect}>${texts.reconnect}</button>`}
                </div>
            `}
        </div>
    `;
}
