// Reads and changes the stored people, and compares them with what their servers publish.

import { domainOf } from '../src/protocol/address.js';
import { sendingSession, startSession } from './sessions.js';
import { deviceOf, mayReceive, meet } from './trust.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { RatchetSession } from './sessions.js' */
/** @import { Change, Person } from './trust.js' */
/** @import { OwnKeys } from './vault.js' */

/**
 * @typedef {object} Published
 * @property {string} address
 * @property {number[]} listed Without this device.
 * @property {Map<number, RatchetSession>} started From the valid bundles that were read. They are not stored yet.
 */

const LISTED_MAX = 50;
const NOTICES_MAX = 100;
/** A server that is down must not hold up a whole group. */
const REMOTE_WAIT_MS = 15_000;

export class People {
    #base;

    /** @param {import('./cipher.js').Base} base */
    constructor(base) {
        this.#base = base;
    }

    /** @param {string} address @returns {Promise<Person>} */
    async get(address) {
        return (await this.#base.vault.people.get(address)) ?? { devices: [] };
    }

    /**
     * Needs the lock. The notices come first, because a stored device causes none.
     * @param {string} address
     * @param {Change[]} changes
     */
    async announce(address, changes) {
        if (changes.length === 0) return;
        const { vault, session } = this.#base;
        const added = changes.map((change) => ({
            ...change,
            person: address,
            time: session.clock.now(),
        }));
        await vault.notices.update((notices) => {
            const kept = notices.filter(
                (old) =>
                    !added.some(
                        ({ person, device }) => person === old.person && device === old.device,
                    ),
            );
            return [...kept, ...added].slice(-NOTICES_MAX);
        });
    }

    /**
     * Reads a person's device list, and the bundles of the devices that lack a usable session.
     * @param {Connection} connection
     * @param {OwnKeys} keys
     * @param {string} address
     * @param {{readsAll?: boolean, keepsList?: boolean}} options `keepsList` prefers the stored list.
     * @returns {Promise<Published>}
     */
    async lookUp(connection, keys, address, { readsAll, keepsList } = {}) {
        const { directory, picomemo, session } = this.#base;
        const person = await this.get(address);
        const stored = keepsList && person.listed?.length ? person.listed : undefined;
        const ids =
            stored ??
            (await this.#ask(connection, address, directory.devices(connection, address))) ??
            person.listed ??
            [];
        const listed = ids
            .filter((id) => address !== session.account || id !== keys.id)
            .slice(-LISTED_MAX);

        /** @type {Published['started']} */
        const started = new Map();
        const reads = listed.map(async (id) => {
            const device = deviceOf(person, id);
            const isReady =
                device && mayReceive(device) && sendingSession(device, session.clock.now());
            if (isReady && !readsAll) return;
            const bundle = await this.#ask(
                connection,
                address,
                directory.bundle(connection, address, id),
            );
            const fresh = bundle && startSession(picomemo, keys, bundle, session.clock.now());
            if (fresh) started.set(id, fresh);
        });
        await Promise.all(reads);
        return { address, listed, started };
    }

    /**
     * Needs the lock. Stores what `lookUp` has found, and returns the listed devices that may get messages.
     * @param {Published} published
     */
    async learn({ address, listed, started }) {
        const person = await this.get(address);
        const before = JSON.stringify(person);
        person.listed = listed;
        if (listed.length > 0 || address === this.#base.session.account) person.initial ??= listed;

        const changes = [];
        for (const [id, { identity }] of started) {
            const { device, change } = meet(person, id, identity);
            if (device) device.published = identity;
            if (change) changes.push(change);
        }
        await this.announce(address, changes);
        if (JSON.stringify(person) !== before) await this.#base.vault.people.set(address, person);

        const recipients = person.devices.filter(
            (device) =>
                listed.includes(device.id) &&
                mayReceive(device) &&
                (started.has(device.id) ||
                    device.sessions.some(({ identity }) => identity === device.identity)),
        );
        return { person, recipients };
    }

    /**
     * There is no result if another server cannot be reached.
     * @template T
     * @param {Connection} connection
     * @param {string} address
     * @param {Promise<T>} request
     * @returns {Promise<T | undefined>}
     */
    #ask(connection, address, request) {
        if (domainOf(address) === domainOf(connection.account)) return request;
        return new Promise((resolve, reject) => {
            const cancel = connection.after(REMOTE_WAIT_MS, () => resolve(undefined));
            request
                .then(resolve, () =>
                    connection.error ? reject(connection.error) : resolve(undefined),
                )
                .finally(cancel);
        });
    }
}
