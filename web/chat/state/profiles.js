// The names and pictures of people and groups.

import { shortAddress } from './address.js';
import { liveValue, useLive } from './live.js';
import { client, perAddress } from './session.js';

/** @import { Profile } from '../../client/api.js' */

export const profileOf = perAddress(() =>
    liveValue(/** @type {Profile & {url?: string, isLoaded?: boolean}} */ ({})),
);

/** The library caches profiles, so this is cheap to repeat. @param {string} address */
export async function loadProfile(address) {
    const shown = profileOf(address);
    const loaded = await client().people.profile(address).catch(shown.get);
    const { name, picture, url, isLoaded } = shown.get();
    if (isLoaded && loaded.name === name && loaded.picture === picture) return;

    shown.set({
        ...loaded,
        isLoaded: true,
        url: loaded.picture && URL.createObjectURL(loaded.picture),
    });
    if (url) URL.revokeObjectURL(url);
}

/** The current name of somebody who has written in a group. Her nickname there keeps the name with which she has joined. */
export const senderNameOf = perAddress(() => liveValue(''));

/** @param {string[]} addresses */
export async function loadSenderNames(addresses) {
    const names = await client().people.names(addresses);
    for (const address of addresses) senderNameOf(address).set(names.get(address) ?? '');
}

/** @param {string} address */
export function contactOf(address) {
    const contacts = client().people.contacts.get();
    return contacts.find((contact) => contact.address === address);
}

/** @param {string} address @param {string} [known] A name that came with the address. */
export function nameOf(address, known) {
    return (
        known || contactOf(address)?.name || profileOf(address).get().name || shortAddress(address)
    );
}

/** @param {string} address @param {string} [known] */
export function useName(address, known) {
    useLive(profileOf(address));
    return nameOf(address, known);
}

/** @param {string} address */
export function refreshProfile(address) {
    if (profileOf(address).get().isLoaded) loadProfile(address);
}
