// The order and timing of asynchronous work.

import { isPermanent, logUnexpected } from './errors.js';

/** @import { Connection } from './protocol/connection.js' */

/** Milliseconds before the next attempt. The jitter spreads out the clients of a failed server. @param {number} failures */
export const backoff = (failures) =>
    Math.min(30_000, 500 * 2 ** failures) * (0.5 + Math.random() / 2);

/** Returns a function that runs its callers' work one after the other. */
export function serial() {
    /** @type {Promise<unknown>} */
    let last = Promise.resolve();
    /** @template T @param {() => Promise<T>} work */
    return (work) => {
        const result = last.then(work);
        last = result.catch(() => {});
        return result;
    };
}

/** Background work that needs a connection. Requests for it share a run, and a temporary failure repeats it. */
export class Job {
    #session;
    #work;
    #inTurn = serial();
    #failures = 0;
    /** @type {{connection: Connection, due: number, cancel(): void} | undefined} */
    #planned;

    /**
     * @param {{connection?: Connection}} session
     * @param {(connection: Connection) => Promise<void>} work
     */
    constructor(session, work) {
        this.#session = session;
        this.#work = work;
    }

    /** Does nothing while the client is offline, so the owner calls it again for each connection. */
    schedule(delayMs = 0) {
        const { connection } = this.#session;
        const due = performance.now() + delayMs;
        if (!connection || (this.#planned?.connection === connection && this.#planned.due <= due))
            return;
        this.#planned?.cancel();
        this.#planned = {
            connection,
            due,
            cancel: connection.after(delayMs, () => this.#inTurn(() => this.#run(connection))),
        };
    }

    /** @param {Connection} connection */
    async #run(connection) {
        if (connection.error) return;
        this.#planned = undefined;
        try {
            await this.#work(connection);
            this.#failures = 0;
        } catch (error) {
            logUnexpected(error);
            if (!isPermanent(error)) this.schedule(backoff(this.#failures++));
        }
    }
}
