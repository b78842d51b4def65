// Checks the options for a connection.

import { invalid } from './errors.js';
import { bare, normalise } from './protocol/address.js';

/** @param {import('../api.js').Options} options */
export function checkOptions(options) {
    const { protocol, hostname } = new URL(options.url);
    const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname);
    if (protocol !== 'wss:' && !(protocol === 'ws:' && isLoopback)) throw invalid('The URL must start with wss://.');
    if (!options.WebSocket && !globalThis.WebSocket) throw invalid('Pass the option WebSocket, for example from the package ws.');
    const address = bare(normalise(options.address));
    if (!address.includes('@')) throw invalid('The address must have the form user@domain.');
    return { ...options, address };
}
