// The entry point `eider-client/omemo`: OMEMO 0.3 (XEP-0384). omemo.d.ts describes it.

import { Signal, Value } from '../src/live.js';
import { bare, normalise } from '../src/protocol/address.js';
import { toBase64 } from './bytes.js';
import { assemble } from './cipher.js';
import { OMEMO } from './envelope.js';
import { download } from './files.js';
import { bundleOf } from './picomemo.js';
import { choose, describeDevice, deviceOf, isWaiting, labelOf, verificationOf } from './trust.js';
import { readUsage } from './usage.js';

/** @import * as api from '../omemo.js' */
/** @typedef {Awaited<ReturnType<typeof assemble>>} Assembled */

const CHOICES = ['trusted', 'verified', 'distrusted'];

/** @type {typeof api.omemo} */
export function omemo({ isOff = false, asksUser = false } = {}) {
    return new Omemo({ isOff, asksUser });
}

/** @implements {api.Omemo} */
class Omemo {
    protocol = OMEMO;
    device = new Value(/** @type {ReturnType<api.Omemo['device']['get']>} */ (undefined));
    conversations = new Value(/** @type {api.EncryptedConversation[]} */ ([]));
    notices = new Value(/** @type {api.DeviceNotice[]} */ ([]));
    problem = new Value(/** @type {ReturnType<api.Omemo['problem']['get']>} */ (undefined));
    incomingHistory = new Value(/** @type {api.HistoryTransfer | undefined} */ (undefined));
    waitingHistory = new Value(
        /** @type {ReturnType<api.Omemo['waitingHistory']['get']>} */ (undefined),
    );
    backup = new Value(/** @type {api.BackupState | undefined} */ (undefined));
    #options;
    /** @type {Signal<string>} */
    #devicesChanged = new Signal();
    onDevicesChanged = this.#devicesChanged.on;
    #isAttached = false;
    /** @type {(parts: Promise<Assembled>) => void} */
    #provide = () => {};
    /** Calls wait for the client to open its store. @type {Promise<Assembled>} */
    #parts = new Promise((resolve) => (this.#provide = resolve));

    /** @param {Required<api.OmemoOptions>} options */
    constructor(options) {
        this.#options = options;
    }

    /** @type {import('../src/cipher.js').Extension['attach']} */
    async attach(parts, tools) {
        if (this.#isAttached)
            throw new tools.ChatError('invalid', 'Each client needs its own omemo().');
        this.#isAttached = true;
        this.#provide(assemble(parts, tools, this.#options));
        const { own, vault, cipher, problem, history, people, backup } = await this.#parts;
        people.listChanged.on((person) => this.#devicesChanged.emit(person));
        const publish = () => {
            this.device.set(own.published.get());
            this.problem.set(problem.get());
            this.incomingHistory.set(history.incoming.get());
            this.waitingHistory.set(history.waiting.get());
            this.backup.set(backup.state.get());
            this.notices.set(vault.notices.get());
            this.conversations.set(
                vault.conversations.get().map(({ address, leftOut }) => ({
                    address,
                    isEncrypted: cipher.isEncrypted(address),
                    leftOut,
                })),
            );
        };
        for (const { subscribe } of [
            own.published,
            vault.notices,
            vault.conversations,
            problem,
            history.incoming,
            history.waiting,
            backup.state,
        ])
            subscribe(publish);
        publish();
        return cipher;
    }

    /** @param {string} conversation @param {boolean} isEncrypted */
    async setEncrypted(conversation, isEncrypted) {
        const { conversations, tools } = await this.#parts;
        if (typeof isEncrypted !== 'boolean')
            throw new tools.ChatError('invalid', 'isEncrypted must be true or false.');
        if (isEncrypted && this.#options.isOff)
            throw new tools.ChatError('cannot-encrypt', 'Encryption is turned off.');
        await conversations.choose(normalise(conversation), isEncrypted);
    }

    /** @param {string} conversation */
    async withoutKeys(conversation) {
        return (await this.missingKeys(conversation)).map(({ address }) => address);
    }

    /** @param {string} conversation */
    async missingKeys(conversation) {
        return (await this.checkKeys(conversation)).missing;
    }

    /** @param {string} conversation */
    async checkKeys(conversation) {
        const { sender, session } = await this.#parts;
        return sender.checkKeys(await session.connected(), normalise(conversation));
    }

    /** @param {string} group @param {readonly string[]} people */
    async leaveOut(group, people) {
        const { conversations } = await this.#parts;
        const leftOut = people.map(normalise);
        await conversations.change(normalise(group), () => ({ leftOut }));
    }

    /** @param {string} given */
    async devices(given) {
        const { own, people, session, vault } = await this.#parts;
        const address = bare(normalise(given));
        const connection = await session.connected();
        const published = await people.lookUp(connection, await own.ready(connection), address, {
            readsAll: true,
        });
        const { person } = await vault.locked(() => people.learn(published));
        // A device that was never listed has sent a message, or is known only from the backup.
        const others = person.devices.filter(
            (device) =>
                published.listed.includes(device.id) ||
                (!device.published && device.sessions.length > 0),
        );
        if (address !== session.account) return others.map(describeDevice);

        const records = await readUsage(connection);
        const described = others.map((device) => {
            const { name, used = 0 } = records.get(device.id) ?? {};
            const lastUsed = Math.max(used, device.heardAt ?? 0) || undefined;
            return {
                ...describeDevice(device),
                name: name ?? device.app,
                lastUsed,
                takesHistory: Boolean(name),
            };
        });
        const self = own.published.get();
        if (!self) return described;
        const usage = { name: records.get(self.id)?.name, lastUsed: session.clock.now() };
        return [
            { ...self, ...usage, trust: /** @type {const} */ ('verified'), isThisDevice: true },
            ...described,
        ];
    }

    /** @type {api.Omemo['sendHistory']} */
    async sendHistory(device) {
        const { session, history, emptyMessages, catchUp } = await this.#parts;
        const connection = await session.connected();
        await catchUp.attempted(connection);
        await history.send(connection, emptyMessages, device);
    }

    async exportHistory() {
        const { session, history, catchUp, tools } = await this.#parts;
        if (session.connection)
            await catchUp.attempted(session.connection).catch(tools.logUnexpected);
        return history.export();
    }

    /** @param {Blob} file */
    async importHistory(file) {
        const { session, history, own, vault } = await this.#parts;
        if (!vault.keys.get()) await own.ready(await session.connected());
        return history.import(file);
    }

    async newRecoveryCode() {
        return (await this.#parts).backup.newCode();
    }

    /** @param {string} code */
    async restoreBackup(code) {
        const { session, backup } = await this.#parts;
        return backup.restore(await session.connected(), code);
    }

    async saveBackup() {
        const { session, backup } = await this.#parts;
        await backup.save(await session.connected());
    }

    async deleteBackup() {
        const { session, backup } = await this.#parts;
        await backup.delete(await session.connected());
    }

    /** @type {api.Omemo['setTrust']} */
    async setTrust(given, { id, fingerprint }, trust) {
        const { people, session, tools, vault } = await this.#parts;
        const address = bare(normalise(given));
        if (!CHOICES.includes(trust))
            throw new tools.ChatError('invalid', `The trust must be one of ${CHOICES.join(', ')}.`);
        await vault.locked(async (keys) => {
            const person = await people.get(address);
            const device = deviceOf(person, id);
            const hasWaited = device && isWaiting(device);
            const isFirst = !verificationOf(person);
            const decision = { fingerprint, choice: trust, now: session.clock.now() };
            if (!device || !choose(person, device, decision)) {
                throw new tools.ChatError(
                    'invalid',
                    'The person has no device with this id and fingerprint.',
                );
            }
            // The user's other devices learn of the verification from the backup, and must go on trusting this one.
            if (isFirst && address === session.account)
                person.verification?.known.push(
                    labelOf({ id: keys.id, identity: toBase64(bundleOf(keys.store).identity) }),
                );
            await vault.people.set(address, person);
            await vault.choices.update((count) => count + 1);
            if (hasWaited && trust !== 'distrusted' && device.heardAt)
                await vault.revision.update((revision) => revision + 1);
        });
    }

    /** @param {string} given */
    async dismiss(given) {
        const { session, vault } = await this.#parts;
        const address = bare(normalise(given));
        session.assertRunning();
        await vault.notices.update((notices) => notices.filter(({ person }) => person !== address));
    }

    /** @param {string} url @param {api.DownloadOptions} options */
    async download(url, { signal, onProgress } = {}) {
        const { session, tools } = await this.#parts;
        return download(url, {
            rewrite: session.options.rewriteUploadUrl,
            signal,
            onProgress,
        }).catch((error) => {
            throw new tools.ChatError(
                'download-failed',
                `The file cannot be downloaded or decrypted. ${error.message}`,
            );
        });
    }
}
