// Reads and changes the stored people, and compares them with what their servers publish.

import { Signal } from '../src/live.js';
import { eventOf } from '../src/protocol/items.js';
import { DEVICE_LIST } from './directory.js';
import { sendingSession, startSession } from './sessions.js';
import { deviceOf, mayReceive, meet, noteReturn } from './trust.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { RatchetSession } from './sessions.js' */
/** @import { Change, Person } from './trust.js' */
/** @import { OwnKeys } from './vault.js' */

/**
 * @typedef {object} Published
 * @property {string} address
 * @property {number[]} listed Without this device.
 * @property {Map<number, RatchetSession>} started From the valid bundles that were read. They are not stored yet.
 * @property {boolean} isUnreachable Whether the person's server has left a request unanswered.
 */

export const LISTED_MAX = 50;
/** The end of a long list always gets messages, because a device that is new or only reads has not written. */
export const LAST_LISTED = LISTED_MAX / 2;
const NOTICES_MAX = 100;
const LIST_REUSE_MS = 60_000;
const REUSED_LISTS_MAX = 5000;

/**
 * Of too long a list, the last ones, and of the others those that have written most recently.
 * @param {number[]} ids
 * @param {Person} person
 */
export function limitList(ids, person) {
    /** @param {number} id */
    const heardAt = (id) => deviceOf(person, id)?.heardAt ?? 0;
    if (ids.length <= LISTED_MAX) return ids;
    const earlier = ids.slice(0, -LAST_LISTED).sort((one, other) => heardAt(one) - heardAt(other));
    return [...earlier, ...ids.slice(-LAST_LISTED)].slice(-LISTED_MAX);
}

export class People {
    /** The address of a person whose server has reported a new device list. @type {Signal<string>} */
    listChanged = new Signal();
    #base;
    /** By address, the lists that were read on this connection. @type {Map<string, {ids: number[], time: number}>} */
    #lists = new Map();

    /** @param {import('./cipher.js').Base} base */
    constructor(base) {
        const { session } = base;
        this.#base = base;
        session.online.on(() => this.#lists.clear());
        session.stanzas.on((stanza) => {
            if (!eventOf(stanza, DEVICE_LIST)) return;
            const address = stanza.attrs.from ?? session.account;
            this.forgetList(address);
            this.listChanged.emit(address);
        });
    }

    /** The next look-up reads the list again. @param {string} address */
    forgetList(address) {
        this.#lists.delete(address);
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
     * @param {{readsAll?: boolean, keepsList?: boolean}} options `keepsList` reuses a list that was read just now.
     * @returns {Promise<Published>}
     */
    async lookUp(connection, keys, address, { readsAll, keepsList } = {}) {
        const { directory, picomemo, session } = this.#base;
        const person = await this.get(address);
        const ids = await this.#readList(connection, address, person, keepsList);
        const others = (ids ?? person.listed ?? []).filter(
            (id) => address !== session.account || id !== keys.id,
        );
        const listed = limitList(others, person);

        let isUnreachable = !ids;
        /** @type {Published['started']} */
        const started = new Map();
        const reads = listed.map(async (id) => {
            const device = deviceOf(person, id);
            const isReady =
                device && mayReceive(device) && sendingSession(keys, device, session.clock.now());
            if (isReady && !readsAll) return;
            const request = directory.bundle(connection, address, id);
            const isRefresh = Boolean(device?.sessions.length);
            const answer = await this.#base.remoteServers.ask(connection, address, request, {
                isRefresh,
            });
            isUnreachable ||= !answer;
            const fresh =
                answer?.value && startSession(picomemo, keys, answer.value, session.clock.now());
            if (fresh) started.set(id, fresh);
        });
        await Promise.all(reads);
        return { address, listed, started, isUnreachable };
    }

    /**
     * Needs the lock. Stores what `lookUp` has found, and returns the listed devices that have keys, and those of them that
     * may get messages.
     * @param {Published} published
     */
    async learn({ address, listed, started }) {
        const person = await this.get(address);
        const before = JSON.stringify(person);
        person.listed = listed;
        if (listed.length > 0 || address === this.#base.session.account) person.initial ??= listed;

        const changes = person.devices
            .filter(({ id }) => listed.includes(id))
            .flatMap((device) => noteReturn(person, device) ?? []);
        for (const [id, { identity }] of started) {
            const { device, change } = meet(person, id, identity, this.#base.session.clock.now());
            if (device) device.published = identity;
            if (change) changes.push(change);
        }
        await this.announce(address, changes);
        if (JSON.stringify(person) !== before) await this.#base.vault.people.set(address, person);

        const reachable = person.devices.filter(
            (device) =>
                listed.includes(device.id) &&
                (started.has(device.id) ||
                    device.sessions.some(({ identity }) => identity === device.identity)),
        );
        return { person, reachable, recipients: reachable.filter(mayReceive) };
    }

    /**
     * There is no result if the person's server does not answer.
     * @param {Connection} connection
     * @param {string} address
     * @param {Person} person
     * @param {boolean} [mayReuse]
     */
    async #readList(connection, address, person, mayReuse) {
        const { directory, session } = this.#base;
        const time = session.clock.now();
        const known = this.#lists.get(address);
        if (mayReuse && known?.ids.length && Math.abs(time - known.time) < LIST_REUSE_MS)
            return known.ids;

        // An event during the request removes this entry.
        const entry = { ids: /** @type {number[]} */ ([]), time };
        if (this.#lists.size >= REUSED_LISTS_MAX) this.#lists.clear();
        this.#lists.set(address, entry);
        const request = directory.devices(connection, address);
        const isRefresh = Boolean(person.listed?.length);
        const answer = await this.#base.remoteServers.ask(connection, address, request, {
            isRefresh,
        });
        entry.ids = answer?.value ?? [];
        return answer?.value;
    }
}
