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

/**
 * An invitation derives the username `bert.olsen` from "Bert Olsen", so the name works too. No username has a space.
 * @param {string} typed
 */
export function asUsername(typed) {
    if (!/\S\s+\S/.test(typed)) return typed.trim();
    const lower = typed.toLowerCase().replace(/ß/g, 'ss').replace(/['’]/g, '').normalize('NFC');
    const plain = lower.normalize('NFD').replace(/[\u0300-\u036f]/g, '');
    return (/^[ -~]*$/.test(plain) ? plain : lower).match(/[\p{L}\p{M}\p{N}]+/gu)?.join('.') ?? '';
}

/** Whether the address belongs to the user's host or one of its services. @param {string} address */
export const isLocal = (address) =>
    `.${domainOf(address)}`.endsWith(`.${domainOf(client().address)}`);

/** Stands in for a missing name. @param {string} address */
export function shortAddress(address) {
    if (address.includes('/')) return address.slice(address.indexOf('/') + 1);
    return isLocal(address) ? address.split('@')[0] : address;
}
