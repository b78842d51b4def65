// The open chat, which a trusted browser's URL names. It is one layer however often it changes, so Back always leads to the list.

import { isAddress } from './address.js';
import { layers } from './layers.js';
import { liveValue } from './live.js';
import { client, isListed, session, summaryOf } from './session.js';

/** @import { Message } from '../../client/api.js' */

const LISTING_TIMEOUT_MS = 5000;

export const route = liveValue(/** @type {{address?: string, around?: Message}} */ ({}));
/** @type {(() => void) | undefined} */
let removeLayer;

/** The next user of a shared computer could read the URLs in the browser's history. */
const hidesAddress = () => session.get()?.isTrusted === false;

/** @param {string} address */
export const isInGroup = (address) =>
    isListed(address) && summaryOf(address).isGroup && !summaryOf(address).left;

/** @param {string} address @param {Message} [around] The message at which the chat opens. */
export function openChat(address, around) {
    route.set({ address, around });
    removeLayer ??= layers.add({ close: closeChat });
    layers.setHash(hidesAddress() ? '' : `#${new URLSearchParams({ chat: address })}`);
}

/** A group that was just joined has no name until the list has it. @param {string} address */
export async function openJoinedGroup(address) {
    let stop = () => {};
    await new Promise((resolve) => {
        if (isInGroup(address)) return resolve(true);
        stop = client().conversations.subscribe(() => isInGroup(address) && resolve(true));
        setTimeout(resolve, LISTING_TIMEOUT_MS);
    });
    stop();
    openChat(address);
}

export function closeChat() {
    if (!removeLayer) return;
    route.set({});
    removeLayer();
    removeLayer = undefined;
    layers.setHash('');
}

function followHistory() {
    if (!layers.followHistory()) return;
    const parameters = new URLSearchParams(location.hash.slice(1));
    const address = parameters.get('chat') ?? parameters.get('room') ?? '';
    // The server's announcements come from its bare domain.
    if (isAddress(address) || /^[\w.-]+$/.test(address)) openChat(address);
    else if (!hidesAddress()) closeChat();
}

export function startRouting() {
    addEventListener('popstate', followHistory);
    navigator.serviceWorker?.addEventListener('message', ({ data }) => openChat(data.jid));
    followHistory();
}
