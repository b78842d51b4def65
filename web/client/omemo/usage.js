// Records the name and the last use of each of the user's devices in a node that only her account can read, and removes the
// abandoned ones. A device of this library writes its own record. An app has none, so the others record its signs of life.

import { itemsOf, publishPrivate, pubsub } from '../src/protocol/items.js';
import { utf8 } from '../src/platform.js';
import { sha256 } from '../vendor/hashes.js';
import { xml } from '../vendor/xmpp.js';
import { toBase64 } from './bytes.js';
import { writeBundle } from './directory.js';
import { readId } from './envelope.js';
import { LISTED_MAX } from './people.js';
import { deviceOf } from './trust.js';

/** @import { Connection } from '../src/protocol/connection.js' */

/**
 * @typedef {object} UsageRecord Times are in milliseconds since 1970.
 * @property {string} [name] Only in a record that the device has written itself.
 * @property {number} [used] Its last known use.
 * @property {number} [found] When another device first saw it in the list.
 * @property {string} [bundle] A hash of an app's bundle, which changes when the app reads a key exchange.
 * @property {number} [probed] When the first key exchange since its last use was sent to an app.
 */

const NODE = 'urn:eider:omemo-devices:0';
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const PROBE_AFTER_MS = 30 * DAY_MS;
/** An app gets this long to read a probe, too. */
const ABANDONED_MS = 90 * DAY_MS;
const NAME_CHARACTERS = 100;

/** @param {Connection} connection @returns {Promise<Map<number, UsageRecord>>} */
export async function readUsage(connection) {
    const items = await itemsOf(connection.request('get', pubsub(xml('items', { node: NODE }))));
    return new Map(
        items.map((item) => {
            const { name, bundle, ...times } = item.getChild('device', NODE)?.attrs ?? {};
            const [used, found, probed] = [times.used, times.found, times.probed].map(
                (text) => Number(text) || undefined,
            );
            return [
                readId(item.attrs.id) ?? 0,
                { name: name?.slice(0, NAME_CHARACTERS), bundle, used, found, probed },
            ];
        }),
    );
}

/** @param {Connection} connection @param {number} id @param {UsageRecord} record */
const writeUsage = (connection, id, record) =>
    publishPrivate(
        connection,
        NODE,
        xml('item', { id }, xml('device', { xmlns: NODE, ...record })),
    );

/** @param {Connection} connection @param {number} id */
export const deleteUsage = (connection, id) =>
    connection.request('set', pubsub(xml('retract', { node: NODE }, xml('item', { id }))));

export class Usage {
    #base;
    #people;
    #own;
    #emptyMessages;
    #reviewedAt = -Infinity;

    /**
     * @param {import('./cipher.js').Base} base
     * @param {import('./cipher.js').Shared} shared
     * @param {import('./empty-messages.js').EmptyMessages} emptyMessages
     * @param {import('./catch-up.js').CatchUp} catchUp
     */
    constructor(base, { people, own }, emptyMessages, catchUp) {
        const { session, tools } = base;
        this.#base = base;
        this.#people = people;
        this.#own = own;
        this.#emptyMessages = emptyMessages;
        if (base.isOff) return;

        const job = new tools.Job(session, async (connection) => {
            job.schedule(HOUR_MS);
            await this.#recordOwnUse(connection);
            if (session.clock.now() - this.#reviewedAt < DAY_MS) return;
            // The archives have the other devices' latest messages.
            await catchUp.attempted(connection);
            await this.#review(connection);
            this.#reviewedAt = session.clock.now();
        });
        session.online.on(() => job.schedule());
    }

    /** @param {Connection} connection */
    async #recordOwnUse(connection) {
        const { options, clock } = this.#base.session;
        const { id } = await this.#own.ready(connection);
        const { software = 'eider-client', name: device } = options.device ?? {};
        const name = [software, device].filter(Boolean).join(', ');
        await writeUsage(connection, id, { name, used: clock.now() });
    }

    /** @param {Connection} connection */
    async #review(connection) {
        const { directory, session, vault, tools } = this.#base;
        const keys = await this.#own.ready(connection);
        // After this, each later device of the user causes a notice.
        const published = await this.#people.lookUp(connection, keys, session.account);
        const { person } = await vault.locked(() => this.#people.learn(published));

        const records = await readUsage(connection);
        const listed = await directory.devices(connection, session.account);
        const abandoned = [];
        for (const id of listed.filter((one) => one !== keys.id).slice(0, 4 * LISTED_MAX)) {
            const record = records.get(id) ?? {};
            // A device can be in use without renewing its record, for example after a return to version 0.5.
            const heardAt = deviceOf(person, id)?.heardAt ?? 0;
            const isAbandoned = record.name
                ? session.clock.now() - Math.max(record.used ?? 0, heardAt) > ABANDONED_MS
                : await this.#watchApp(connection, id, record, heardAt);
            if (isAbandoned) abandoned.push(id);
        }
        if (abandoned.length > 0) await directory.removeDevices(connection, abandoned);

        const unlisted = [...records.keys()].filter((id) => id !== keys.id && !listed.includes(id));
        for (const id of [...abandoned, ...unlisted])
            await deleteUsage(connection, id).catch(tools.ignoreRefusal);
    }

    /**
     * Returns whether it is abandoned. An app that only reads sends nothing, so silence alone proves nothing.
     * @param {Connection} connection
     * @param {number} id
     * @param {UsageRecord} record
     * @param {number} heardAt
     */
    async #watchApp(connection, id, record, heardAt) {
        const { directory, session } = this.#base;
        const now = session.clock.now();
        const published = await directory.bundle(connection, session.account, id);
        const bundle = published
            ? toBase64(sha256(utf8(`${writeBundle(published)}`)).subarray(0, 12))
            : 'none';
        const { found = now, used = 0, probed } = record;
        const usedNow = Math.max(
            used,
            heardAt,
            record.bundle && record.bundle !== bundle ? now : 0,
        );
        if (!record.found || usedNow > used) {
            // A device of this library writes its record just after it has joined the list.
            if (!(await readUsage(connection)).get(id)?.name)
                await writeUsage(connection, id, { found, bundle, used: usedNow || undefined });
            return false;
        }
        if (probed) return now - probed > ABANDONED_MS;
        if (now - Math.max(found, used) < PROBE_AFTER_MS) return false;

        const isSent = await this.#emptyMessages.send(connection, session.account, {
            isDue: (device) => device.id === id,
            startsSession: true,
        });
        // A device that the user does not trust cannot be probed, and stays.
        if (isSent || !published) await writeUsage(connection, id, { ...record, probed: now });
        return false;
    }
}
