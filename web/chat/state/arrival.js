// What the user has brought to the page: an invitation link, or another app's share. Both wait until she is logged in.

import { texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';

/** It is read before the routing replaces the fragment. */
let parameters = new URLSearchParams(location.hash.slice(1));

function registerShareWorker() {
    navigator.serviceWorker?.register('share-worker.js', { scope: 'share' }).catch(console.warn);
}

/** Only an installed page is offered by other apps. */
export function acceptShares() {
    const isInstalled = matchMedia('(display-mode: standalone)').matches;
    if (isInstalled || parameters.has('share')) registerShareWorker();
    else addEventListener('appinstalled', registerShareWorker);
}

export async function handleArrival() {
    const uri = parameters.get('invitation');
    const group = parameters.get('group') ?? '';
    const isShare = parameters.has('share');
    parameters = new URLSearchParams();

    // A share also waits if the page could not be loaded when it arrived.
    const hasShare = isShare || (await globalThis.caches?.has('share').catch(() => false));
    try {
        if (uri)
            (await import('../people/received-invitation.js')).showReceivedInvitation({
                uri,
                group,
            });
        else if (hasShare)
            await (await import('../composer/received-share.js')).showReceivedShare();
    } catch {
        showToast(texts.unreachable);
    }
}
