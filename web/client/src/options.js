// Checks the options for a connection.

import { invalid } from './errors.js';
import { checkPlatform } from './platform.js';
import { bare, normalise } from './protocol/address.js';

/** React Native cannot parse URLs. In Android's emulator, 10.0.2.2 is the loopback address of the developer's machine. */
const LOOPBACK_URL = /^ws:\/\/(localhost|127(\.\d+){3}|\[::1\]|10\.0\.2\.2)(:\d+)?([/?]|$)/i;

/** @param {import('../api.js').Options} options */
export function checkOptions(options) {
    checkPlatform(options.WebSocket);
    const isSecure = /^wss:\/\/[^\s/]/i.test(options.url);
    if (!isSecure && !LOOPBACK_URL.test(options.url))
        throw invalid('The URL must start with wss://.');
    const address = bare(normalise(options.address));
    if (!address.includes('@')) throw invalid('The address must have the form user@domain.');
    if (![undefined, 'contacts', 'anybody'].includes(options.autoJoin))
        throw invalid('autoJoin must be "contacts" or "anybody".');
    if (options.encryption && !options.store) {
        throw invalid(
            'Encryption needs a store that keeps its keys. Pass indexedDbStore() or fileStore() as the option store, ' +
                'or memoryStore() if the keys and the encrypted history may end with this client.',
        );
    }
    return { ...options, address };
}
