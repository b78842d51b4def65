// Addresses, as users type and read them.

import { client } from './session.js';

/** @param {string} text */
export const isAddress = (text) => /^[^\s"&'/:<>@]+@[^\s"&'/<>@]+(\/.+)?$/.test(text);

/** @param {string} address */
export const domainOf = (address) => address.split('/')[0].replace(/.*@/, '');

/** Also accepts a link such as `xmpp:club@example.org?join`. @param {string} text */
export function typedAddress(text) {
    const address = text.trim().replace(/^xmpp:|\?.*$/g, '');
    try {
        return (text.startsWith('xmpp:') ? decodeURIComponent(address) : address).toLowerCase();
    } catch {
        return address.toLowerCase();
    }
}

/** Whether the address belongs to the user's host or one of its services. @param {string} address */
export const isLocal = (address) => `.${domainOf(address)}`.endsWith(`.${domainOf(client().address)}`);

/** Stands in for a missing name. @param {string} address */
export function shortAddress(address) {
    if (address.includes('/')) return address.slice(address.indexOf('/') + 1);
    return isLocal(address) ? address.split('@')[0] : address;
}
