// What the server tells the page about itself.

import { isLocal } from './address.js';

/**
 * `encryption` is this page's, and `omemo` that of the classic client.
 * @type {{domain: string | null, registration: boolean, sign_in: string | null, uploads: string[], encryption?: boolean,
 *     omemo?: unknown, calls?: boolean, keeps_deleted?: boolean, any_keeps_deleted?: boolean,
 *     keeps_remote_groups?: boolean}}
 */
export const serverSettings = {
    domain: location.hostname,
    registration: false,
    sign_in: null,
    uploads: [],
};

export const SOCKET_URL = new URL('../ws', location.href).href.replace(/^http/, 'ws');

async function loadSettings() {
    try {
        const response = await fetch('server.json');
        Object.assign(serverSettings, await response.json());
    } catch (error) {
        console.warn('The page runs with default settings.', error);
    }
}

export const settingsLoaded = loadSettings();

/** Whether administrators may keep a deleted text in the archive of one of these accounts. @param {string[]} addresses */
export function mayKeepDeleted(addresses) {
    const { domain, keeps_deleted: isKeptHere, any_keeps_deleted: isKeptAnywhere } = serverSettings;
    return addresses.some((one) => (one.endsWith(`@${domain}`) ? isKeptHere : isKeptAnywhere));
}

/** Whether administrators may keep a deleted text of this group. @param {string} group */
export const mayKeepGroup = (group) => serverSettings.keeps_remote_groups && !isLocal(group);

/** Whether a file can be loaded without telling another site about the user. @param {string} url */
export function isOwnSite(url) {
    const stored = url.replace(/^aesgcm:/i, 'https:');
    return [location.origin, ...serverSettings.uploads].some((origin) =>
        stored.startsWith(`${origin}/`),
    );
}
