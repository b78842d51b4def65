// Deletes the files of retracted messages. Failed requests are repeated apart from the outbox, so that no message waits for them.
// A file stays while a forward lacks its copy, so that the user can still retry one that has failed.

import { offline } from '../errors.js';
import { derive } from '../live.js';
import { backoff, Job } from '../tasks.js';
import { forwardsOf } from './turns.js';
import { deleteFiles } from './upload.js';

/** @import { Connection } from '../protocol/connection.js' */

/** @typedef {{url: string, conversation: string}} Deletion */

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
        const kept = derive(session.storage.outbox, (entries) =>
            entries.flatMap(({ uri }) => (uri && this.#isKept(uri) ? uri : [])),
        );
        kept.subscribe(() => this.#waiting.get().length > 0 && this.#job.schedule());
    }

    /** @param {string} url */
    #isKept(url) {
        return forwardsOf(this.#session.storage.outbox.get(), [url]).length > 0;
    }

    /** A logout drops the forwards and these requests, so this is the last attempt. */
    async finish() {
        const { connection } = this.#session;
        if (connection) await this.#attempt(connection, this.#waiting.get());
    }

    /** Makes the first attempt. @param {Connection} connection @param {string} conversation @param {string[]} urls */
    async start(connection, conversation, urls) {
        const deletions = urls.map((url) => ({ url, conversation }));
        const kept = deletions.filter(({ url }) => this.#isKept(url));
        const due = deletions.filter((one) => !kept.includes(one));
        const left = [...kept, ...(await this.#attempt(connection, due))];
        if (left.length === 0) return;
        await this.#waiting.update((all) => [...all, ...left].slice(-WAITING_MAX));
        this.#job.schedule(backoff(0));
    }

    /** @param {Connection} connection */
    async #repeat(connection) {
        const due = (await this.#waiting.load()).filter(({ url }) => !this.#isKept(url));
        const left = await this.#attempt(connection, due);
        const done = due.filter((one) => !left.includes(one)).map(({ url }) => url);
        await this.#waiting.update((all) => all.filter(({ url }) => !done.includes(url)));
        if (left.length > 0) throw offline();
    }

    /** Returns those that have failed temporarily. @param {Connection} connection @param {Deletion[]} deletions */
    async #attempt(connection, deletions) {
        const urls = deletions.map(({ url }) => url);
        const left = await deleteFiles(this.#session, connection, urls);
        return deletions.filter(({ url }) => left.includes(url));
    }
}
