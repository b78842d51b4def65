// The server's time (XEP-0202). A live message has no timestamp, and the device's clock can be minutes wrong.

import { xml } from '../vendor/xmpp.js';
import { ignoreRefusal, logUnexpected } from './errors.js';
import { domainOf } from './protocol/address.js';
import * as ns from './protocol/ns.js';

/** The server states whole seconds. */
const PRECISION_MS = 1000;

export class Clock {
    #device;
    /** @type {number | undefined} */
    #offsetMs;

    /** @param {import('./storage.js').AccountStorage} storage */
    constructor(storage) {
        this.#device = storage.device;
    }

    /** Milliseconds since 1970. */
    now = () => Date.now() + (this.#offsetMs ?? this.#device.get()?.clockOffsetMs ?? 0);

    /** @param {import('./protocol/connection.js').Connection} connection */
    async synchronise(connection) {
        const sent = Date.now();
        const request = xml('time', { xmlns: ns.TIME });
        const answer = await connection
            .request('get', request, domainOf(connection.account))
            .catch(ignoreRefusal);
        const time = Date.parse(answer?.getChildText('utc') ?? '');
        if (!time) return;

        // A clock that agrees with the answer is probably more exact than that.
        const [least, most] = [time - Date.now(), time + PRECISION_MS - sent];
        const stored = this.#device.get()?.clockOffsetMs ?? 0;
        const clockOffsetMs =
            [0, stored].find((one) => least <= one && one <= most) ??
            Math.round((least + most) / 2);
        this.#offsetMs = clockOffsetMs;
        if (clockOffsetMs !== stored)
            this.#device
                .update((device) => device && { ...device, clockOffsetMs })
                .catch(logUnexpected);
    }
}
