// Decides whether this page has calls, and loads them when somebody calls. index.js and its imports load on demand.

import { liveValue, useLive } from '../state/live.js';
import { client, session, summaryOf } from '../state/session.js';
import { serverSettings, settingsLoaded } from '../state/settings.js';
import { texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @import { Calls } from '../../client/calls.js' */

const loaded = liveValue(/** @type {{calls: Calls, View: unknown} | undefined} */ (undefined));

/** The call whose notification the user has answered, and when. A URL must not do that, because anybody can send one. */
export const answeredByNotification = liveValue({ id: '', peer: '', time: 0 });
navigator.serviceWorker?.addEventListener('message', ({ data }) =>
    answeredByNotification.set({ id: data.answers, peer: data.jid, time: Date.now() }),
);

/** It is set whenever a call rings, or is about to open the microphone. */
export const callBegins = liveValue(/** @type {void} */ (undefined));

export const hasCalls = () =>
    Boolean(serverSettings.calls && globalThis.RTCPeerConnection && navigator.mediaDevices);

/** @param {string} address */
export const mayCall = (address) =>
    hasCalls() &&
    /^[^/]+@[^/]+$/.test(address) &&
    address !== client().address &&
    !summaryOf(address).isGroup &&
    !client().people.blocked.get().includes(address);

async function load() {
    const { createCalls, CallView } = await import('./index.js').catch((error) => {
        showToast(texts.callsNotLoaded);
        throw error;
    });
    const calls = createCalls();
    calls.current.subscribe((call) => {
        if (['ringing', 'answering', 'preparing'].includes(call?.state ?? '')) callBegins.set();
    });
    loaded.set({ calls, View: CallView });
    return calls;
}

/** The value for the library's option `calls`. */
export async function prepareCalls() {
    loaded.set(undefined);
    await settingsLoaded;
    return hasCalls() ? load : undefined;
}

/** @param {string} address @param {boolean} video */
export async function startCall(address, video) {
    const calls = await client().calls().catch(console.warn);
    await calls
        ?.start(address, { video })
        .catch(({ code }) => showToast(code === 'busy' ? texts.alreadyInCall : texts.unreachable));
}

/** It is outside the chat, so that a call survives the opening of another one. */
export function CurrentCall() {
    const current = useLive(loaded);
    return (
        current &&
        session.get() &&
        html`<${current.View} key=${current.calls} calls=${current.calls} />`
    );
}
