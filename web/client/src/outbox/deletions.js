// Deletes the files of retracted messages. Failed requests are repeated apart from the outbox, so that no message waits for them.

import { offline } from '../errors.js';
import { backoff, Job } from '../tasks.js';
import { deleteFiles } from './upload.js';

/** @import { Connection } from '../protocol/connection.js' */

const WAITING_MAX = 1000;

export class Deletions {
    #session;
    #waiting;
    #job;

    /** @param {import('../session.js').Session} session */
    constructor(session) {
        this.#session = session;
        this.#waiting = session.storage.deletions;
        this.#job = new Job(session, (connection) => this.#repeat(connection));
        session.online.on(() => {
            if (this.#waiting.get().length > 0) this.#job.schedule();
        });
    }

    /** Makes the first attempt. @param {Connection} connection @param {string[]} urls */
    async start(connection, urls) {
        const left = await deleteFiles(this.#session, connection, urls);
        if (left.length === 0) return;
        await this.#waiting.update((all) => [...all, ...left].slice(-WAITING_MAX));
        this.#job.schedule(backoff(0));
    }

    /** @param {Connection} connection */
    async #repeat(connection) {
        const urls = await this.#waiting.load();
        const left = await deleteFiles(this.#session, connection, urls);
        await this.#waiting.update((all) =>
            all.filter((url) => left.includes(url) || !urls.includes(url)),
        );
        if (left.length > 0) throw offline();
    }
}
