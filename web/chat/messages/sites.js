// The other sites from which the gallery and the viewer may load a chat's files. Loading one tells its site about the user.

import { liveValue, useLive } from '../state/live.js';
import { perAddress } from '../state/session.js';
import { isOwnSite } from '../state/settings.js';

const allowedIn = perAddress(() => liveValue(/** @type {string[]} */ ([])));

/** @param {string} url */
export function siteOf(url) {
    try {
        return new URL(url.replace(/^aesgcm:/i, 'https:')).host;
    } catch {
        return url;
    }
}

/** The user's permission lasts until the page is closed. @param {string} conversation @param {string} url */
export function useSite(conversation, url) {
    const allowed = allowedIn(conversation);
    const site = siteOf(url);
    return {
        site,
        isAllowed: useLive(allowed).includes(site) || isOwnSite(url),
        allow: () => allowed.set([...new Set([...allowed.get(), site])]),
    };
}
