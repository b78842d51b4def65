// Says when there is no connection.

import { useLive } from '../state/live.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';
import { Icon } from './basics.js';

export function ConnectionNotice() {
    const { state } = useLive(client().status);
    return html`
        <div class="connection" role="status">
            ${state === 'offline' && html`
                <div class="note warning">
                    <${Icon} name="WifiOff" />
                    <p>${texts.offline}</p>
                    <button class="link" onClick=${client().reconnect}>${texts.reconnect}</button>
                </div>
            `}
        </div>
    `;
}
