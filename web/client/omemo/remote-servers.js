// Limits how long a message waits for other servers. One that is silent costs one short wait, and then none until it answers.

import { domainOf } from '../src/protocol/address.js';

/** @import { Connection } from '../src/protocol/connection.js' */

/** For a request whose earlier result is stored. */
const REFRESH_WAIT_MS = 1500;
const WAIT_MS = 10_000;
const DOMAINS_MAX = 1000;

export class RemoteServers {
    /** By domain. A `slow` server has last answered after a refresh would have given up. @type {Map<string, 'silent' | 'slow'>} */
    #states = new Map();

    /**
     * There is no result if another server cannot be reached in time.
     * @template T
     * @param {Connection} connection
     * @param {string} address
     * @param {Promise<T>} request
     * @param {{isRefresh: boolean}} options
     * @returns {Promise<{value: T} | undefined>}
     */
    ask(connection, address, request, { isRefresh }) {
        const domain = domainOf(address);
        if (domain === domainOf(connection.account)) return request.then((value) => ({ value }));

        const state = this.#states.get(domain);
        const startedAt = performance.now();
        return new Promise((resolve, reject) => {
            const giveUp = () => {
                this.#setState(domain, 'silent');
                resolve(undefined);
            };
            const waitMs = isRefresh && state !== 'slow' ? REFRESH_WAIT_MS : WAIT_MS;
            const cancel = connection.after(waitMs, giveUp);
            if (state === 'silent') resolve(undefined);
            request
                .then(
                    (value) => {
                        const isSlow = performance.now() - startedAt > REFRESH_WAIT_MS;
                        this.#setState(domain, isSlow ? 'slow' : undefined);
                        resolve({ value });
                    },
                    () => (connection.error ? reject(connection.error) : resolve(undefined)),
                )
                .finally(cancel);
        });
    }

    /** @param {string} domain @param {'silent' | 'slow' | undefined} state */
    #setState(domain, state) {
        this.#states.delete(domain);
        if (this.#states.size >= DOMAINS_MAX) this.#states.clear();
        if (state) this.#states.set(domain, state);
    }
}
