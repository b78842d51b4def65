// Creates this device's keys, and keeps them on the server until it withdraws them.

import { isEqual, Value } from '../src/live.js';
import { eventOf } from '../src/protocol/items.js';
import { serial } from '../src/tasks.js';
import { randomBelow, toBase64 } from './bytes.js';
import { DEVICE_LIST, writeBundle } from './directory.js';
import { withClaim } from './exchanges.js';
import { LAST_LISTED, LISTED_MAX } from './people.js';
import { bundleOf } from './picomemo.js';
import { fingerprintOf } from './trust.js';
import { deleteUsage } from './usage.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { OwnKeys } from './vault.js' */

const DAY_MS = 86_400_000;
/** picomemo keeps the previous signed prekey until the next rotation. */
const ROTATION_MS = 30 * DAY_MS;
/** A sender's outbox can hold a first message for some time. */
const USED_PRE_KEY_MS = 14 * DAY_MS;
const USED_PRE_KEYS_MAX = 500;
/** Changes within this time share a publication. */
const BURST_MS = 200;
const IDS_PER_LOGIN = 256;
/** With more devices in use than a list may have, they would otherwise overtake each other without end. */
const MOVE_INTERVAL_MS = 60_000;

/**
 * The device ids that belong to a login. The server removes them when it revokes that login, whose id ends the resource.
 * @param {Connection} connection
 */
function idsOf({ fullAddress }) {
    const login = /\/([\da-f]{8})[\da-f]{8}$/.exec(fullAddress)?.[1];
    const prefix = (login ? parseInt(login, 16) >>> 9 : randomBelow(2 ** 23)) || 1;
    return Array.from(
        { length: IDS_PER_LOGIN },
        (_, generation) => prefix * IDS_PER_LOGIN + generation,
    );
}

export class OwnDevice {
    published = new Value(/** @type {{id: number, fingerprint: string} | undefined} */ (undefined));
    #base;
    #job;
    #inTurn = serial();
    /** @type {Connection | undefined} */
    #checkedOn;
    /** Keys that another tab's logout has deleted must not be replaced. */
    #hasHadKeys = false;
    #movedAt = -Infinity;

    /** @param {import('./cipher.js').Base} base */
    constructor(base) {
        const { session, tools, isOff } = base;
        this.#base = base;
        this.#job = new tools.Job(session, async (connection) => {
            try {
                await (isOff
                    ? this.#withdraw(connection)
                    : this.#inTurn(() => this.#publish(connection)));
            } catch (error) {
                const isExpected =
                    connection.error || session.isLoggingOut || base.vault.keys.get()?.isWithdrawn;
                const isTemporary = error instanceof tools.ChatError && error.isTemporary;
                if (!isExpected && !isTemporary) base.report(error);
                throw error;
            }
        });
        session.online.on(() => this.#job.schedule());
        // Another device can overwrite the list with an older one.
        session.stanzas.on((stanza) => {
            if (session.isFromAccount(stanza) && eventOf(stanza, DEVICE_LIST))
                this.#job.schedule(BURST_MS);
        });
    }

    async open() {
        const { vault, session, isOff } = this.#base;
        const keys = vault.keys.get();
        // A client without encryption has logged out.
        if (keys && keys.login !== session.storage.device.get()?.id) await vault.clear();
        else if (keys?.isWithdrawn && !isOff)
            await this.#change(() => ({ isWithdrawn: undefined }));
    }

    /** Resolves once others can answer this device. @param {Connection} connection */
    ready(connection) {
        const { keys } = this.#base.vault;
        return this.#inTurn(
            async () => (this.#checkedOn === connection && keys.get()) || this.#publish(connection),
        );
    }

    /**
     * Needs the lock. Takes a prekey out of the bundle, and records who has used it.
     * @param {OwnKeys} keys
     * @param {number} id
     * @param {import('./exchanges.js').Claim} claim
     */
    async retirePreKey(keys, id, claim) {
        const { picomemo, vault, session } = this.#base;
        const replaced = picomemo.replacePreKey(keys.store, id);
        /** @type {OwnKeys['usedPreKeys']} */
        const added = replaced ? [{ id, pair: replaced.pair, time: session.clock.now() }] : [];
        const usedPreKeys = [...keys.usedPreKeys, ...added]
            .map((used) =>
                used.id === id ? { ...used, claims: withClaim(used.claims, claim) } : used,
            )
            .slice(-USED_PRE_KEYS_MAX);
        if (isEqual(usedPreKeys, keys.usedPreKeys)) return;
        await vault.keys.update(() => ({
            ...keys,
            store: replaced?.store ?? keys.store,
            usedPreKeys,
        }));
        if (replaced) this.#job.schedule(BURST_MS);
    }

    /**
     * The archive has a message from this device that its store does not know, so the store is a backup. Others would take the
     * next messages of its sessions for duplicates.
     * @param {number} time The message's.
     */
    async noteRestore(time) {
        const { vault, session } = this.#base;
        const { createdAt = Infinity, restoredAt = createdAt } = vault.keys.get() ?? {};
        if (time > restoredAt) await this.#change(() => ({ restoredAt: session.clock.now() }));
    }

    /** Only for a time at which no archive has a message that this device has not seen. */
    async deleteOldKeys() {
        const { picomemo, session, vault } = this.#base;
        const now = session.clock.now();
        /** @param {OwnKeys} keys */
        const isDue = ({ rotatedAt }) => now - rotatedAt > ROTATION_MS;
        /** @param {{time: number}} preKey */
        const isRecent = ({ time }) => now - time < USED_PRE_KEY_MS;
        const known = vault.keys.get();
        if (!known || !picomemo.isLoaded || (!isDue(known) && known.usedPreKeys.every(isRecent)))
            return;

        await this.#change((keys) => ({
            usedPreKeys: keys.usedPreKeys.filter(isRecent),
            ...(isDue(keys) && { store: picomemo.rotateSignedPreKey(keys.store), rotatedAt: now }),
        }));
        this.#job.schedule();
    }

    async withdraw() {
        await this.#withdraw(await this.#base.session.connected());
    }

    /** @param {Connection} connection */
    #withdraw(connection) {
        return this.#inTurn(async () => {
            const keys = await this.#base.vault.keys.load();
            if (!keys) return;
            if (!keys.isWithdrawn) await this.#change(() => ({ isWithdrawn: true }));
            await this.#remove(connection, keys.id);
        });
    }

    /** @param {Connection} connection @param {number} id */
    async #remove(connection, id) {
        const { directory, tools } = this.#base;
        this.published.set(undefined);
        await directory.removeDevices(connection, [id]);
        await deleteUsage(connection, id).catch(tools.ignoreRefusal);
    }

    /** @param {(keys: OwnKeys) => Partial<OwnKeys>} changes */
    #change(changes) {
        const { vault } = this.#base;
        return vault.locked((keys) => vault.keys.update(() => ({ ...keys, ...changes(keys) })));
    }

    /** @param {Connection} connection */
    async #publish(connection) {
        const { directory, session, vault, tools, isOff } = this.#base;
        this.#base.assertLoaded();
        const mayCreate = !this.#hasHadKeys && !session.isLoggingOut && !isOff;
        const keys =
            (await vault.keys.load()) ?? (mayCreate ? await this.#create(connection) : null);
        this.#hasHadKeys = true;
        if (!keys || keys.isWithdrawn || isOff)
            throw new tools.ChatError('cannot-encrypt', 'This device has withdrawn its keys.');

        const bundle = bundleOf(keys.store);
        const found = await directory.bundle(connection, session.account, keys.id);
        if (!found || `${writeBundle(found)}` !== `${writeBundle(bundle)}`)
            await directory.setBundle(connection, keys.id, bundle);

        await this.#list(connection, keys.id);

        // Another tab can have changed or withdrawn the keys meanwhile.
        const current = await vault.keys.load();
        if (!current || current.isWithdrawn) {
            await this.#remove(connection, keys.id);
            return keys;
        }
        if (current.store !== keys.store) this.#job.schedule();
        this.#checkedOn = connection;
        this.#base.report(undefined);
        this.published.set({ id: keys.id, fingerprint: fingerprintOf(toBase64(bundle.identity)) });
        return current;
    }

    /** @param {Connection} connection @param {number} ownId */
    async #list(connection, ownId) {
        const { directory, session } = this.#base;
        const listed = await directory.devices(connection, session.account);
        const ownIds = idsOf(connection);
        // This login has had those, and has lost their keys.
        const lost = listed.filter((id) => id !== ownId && ownIds.includes(id));
        // Only the end of a long list is sure to get messages.
        const mayMove = performance.now() - this.#movedAt > MOVE_INTERVAL_MS;
        const moves =
            mayMove && listed.length > LISTED_MAX && listed.slice(0, -LAST_LISTED).includes(ownId);
        if (moves) this.#movedAt = performance.now();

        if (moves || lost.length > 0 || !listed.includes(ownId)) {
            const others = listed.filter((id) => id !== ownId && !lost.includes(id));
            await directory.setDevices(connection, [...others, ownId]);
        }
        for (const id of lost) await directory.deleteBundle(connection, id);
    }

    /** New keys never get a listed id, for which others would report a changed key. @param {Connection} connection */
    async #create(connection) {
        const { directory, picomemo, session, vault } = this.#base;
        const listed = await directory.devices(connection, session.account);
        const ids = idsOf(connection);
        const free = ids.filter((id) => !listed.includes(id));
        return vault.create(() => ({
            login: session.storage.device.get()?.id ?? '',
            id: free[randomBelow(free.length)] ?? ids[0],
            store: picomemo.createStore(),
            usedPreKeys: [],
            createdAt: session.clock.now(),
            rotatedAt: session.clock.now(),
        }));
    }
}
