// The parts of an address: `user@domain/resource`.

import { invalid } from '../errors.js';

/** @param {string} address */
export const bare = (address) => address.split('/')[0];

/** @param {string} address */
export const userOf = (address) => address.split('@')[0];

/** @param {string} address */
export const domainOf = (address) => bare(address).replace(/.*@/, '');

/** @param {string} address */
export const resourceOf = (address) => address.slice(bare(address).length + 1) || undefined;

/** Converts an address from the app to the form in which the server sends it back. @param {string} address */
export function normalise(address) {
    if (!/^([^\s"&'/:<>@]+@)?[^\s"&'/<>@]+(\/.+)?$/.test(address))
        throw invalid(`"${address}" is not an address.`);
    return (
        bare(address).normalize('NFKC').toLowerCase().replace(/\.$/, '') +
        address.slice(bare(address).length)
    );
}
