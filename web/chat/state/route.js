// The open chat. The browser's history has one entry for the list and one for the chat, so Back always leads to the list.

import { isAddress } from './address.js';
import { liveValue } from './live.js';
import { client, summaryOf } from './session.js';

/** @import { Message } from '../../client/api.js' */

const LISTING_TIMEOUT_MS = 5000;

export const route = liveValue(/** @type {{address?: string, around?: Message}} */ ({}));
/** Going back takes a moment, in which the user may open the next chat. */
let isGoingBack = false;

/** @param {string} address @param {Message} [around] The message at which the chat opens. */
export function openChat(address, around) {
    route.set({ address, around });
    if (isGoingBack) return;

    const url = `#${new URLSearchParams({ chat: address })}`;
    if (history.state?.isChat) history.replaceState({ isChat: true }, '', url);
    else history.pushState({ isChat: true }, '', url);
}

/** A group that was just joined has no name until the list has it. @param {string} address */
export async function openJoinedGroup(address) {
    const isListed = () => summaryOf(address).isGroup && !summaryOf(address).left;
    let stop = () => {};
    await new Promise((resolve) => {
        if (isListed()) return resolve(true);
        stop = client().conversations.subscribe(() => isListed() && resolve(true));
        setTimeout(resolve, LISTING_TIMEOUT_MS);
    });
    stop();
    openChat(address);
}

export function closeChat() {
    if (!route.get().address) return;
    route.set({});
    if (!isGoingBack) history.back();
    isGoingBack = true;
}

function finishGoingBack() {
    isGoingBack = false;
    const { address, around } = route.get();
    if (address) openChat(address, around);
}

function followUrl() {
    const parameters = new URLSearchParams(location.hash.slice(1));
    const address = parameters.get('chat') ?? parameters.get('room') ?? '';
    // The server's announcements come from its bare domain.
    if (!isAddress(address) && !/^[\w.-]+$/.test(address)) return route.set({});

    if (!history.state?.isChat) history.replaceState(null, '', location.pathname);
    openChat(address);
}

export function startRouting() {
    addEventListener('popstate', () => (isGoingBack ? finishGoingBack() : followUrl()));
    navigator.serviceWorker?.addEventListener('message', ({ data }) => openChat(data.jid));
    followUrl();
}
