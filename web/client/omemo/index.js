// The entry point `eider-client/omemo`: OMEMO 0.3 (XEP-0384). omemo.d.ts describes it.

import { Value } from '../src/live.js';
import { bare, normalise } from '../src/protocol/address.js';
import { assemble } from './cipher.js';
import { OMEMO } from './envelope.js';
import { download } from './files.js';
import { choose, describeDevice, deviceOf } from './trust.js';

/** @import * as api from '../omemo.js' */
/** @typedef {Awaited<ReturnType<typeof assemble>>} Assembled */

const CHOICES = ['trusted', 'verified', 'distrusted'];

/** @type {typeof api.omemo} */
export function omemo({ isOff = false } = {}) {
    return new Omemo(isOff);
}

/** @implements {api.Omemo} */
class Omemo {
    protocol = OMEMO;
    device = new Value(/** @type {ReturnType<api.Omemo['device']['get']>} */ (undefined));
    conversations = new Value(/** @type {api.EncryptedConversation[]} */ ([]));
    notices = new Value(/** @type {api.DeviceNotice[]} */ ([]));
    #isOff;
    #isAttached = false;
    /** @type {(parts: Promise<Assembled>) => void} */
    #provide = () => {};
    /** Calls wait for the client to open its store. @type {Promise<Assembled>} */
    #parts = new Promise((resolve) => (this.#provide = resolve));

    /** @param {boolean} isOff */
    constructor(isOff) {
        this.#isOff = isOff;
    }

    /** @type {import('../src/cipher.js').Extension['attach']} */
    async attach(parts, tools) {
        if (this.#isAttached)
            throw new tools.ChatError('invalid', 'Each client needs its own omemo().');
        this.#isAttached = true;
        this.#provide(assemble(parts, tools, this.#isOff));
        const { own, vault, cipher } = await this.#parts;
        const publish = () => {
            this.device.set(own.published.get());
            this.notices.set(vault.notices.get());
            this.conversations.set(
                vault.conversations.get().map(({ address, leftOut }) => ({
                    address,
                    isEncrypted: cipher.isEncrypted(address),
                    leftOut,
                })),
            );
        };
        for (const { subscribe } of [own.published, vault.notices, vault.conversations])
            subscribe(publish);
        publish();
        return cipher;
    }

    /** @param {string} conversation @param {boolean} isEncrypted */
    async setEncrypted(conversation, isEncrypted) {
        const { conversations, session, tools } = await this.#parts;
        if (typeof isEncrypted !== 'boolean')
            throw new tools.ChatError('invalid', 'isEncrypted must be true or false.');
        if (isEncrypted && this.#isOff)
            throw new tools.ChatError('cannot-encrypt', 'Encryption is turned off.');
        await conversations.change(normalise(conversation), () => ({
            isEncrypted,
            offAt: session.clock.now(),
        }));
    }

    /** @param {string} conversation */
    async withoutKeys(conversation) {
        const { sender, session } = await this.#parts;
        return sender.withoutKeys(await session.connected(), normalise(conversation));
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
        // A device that was never listed has sent a message.
        const others = person.devices.filter(
            (device) => published.listed.includes(device.id) || !device.published,
        );
        const self = address === session.account && own.published.get();
        /** @type {api.Device[]} */
        const first = self ? [{ ...self, trust: 'verified', isThisDevice: true }] : [];
        return [...first, ...others.map(describeDevice)];
    }

    /** @type {api.Omemo['setTrust']} */
    async setTrust(given, { id, fingerprint }, trust) {
        const { people, tools, vault } = await this.#parts;
        const address = bare(normalise(given));
        if (!CHOICES.includes(trust))
            throw new tools.ChatError('invalid', `The trust must be one of ${CHOICES.join(', ')}.`);
        await vault.locked(async () => {
            const person = await people.get(address);
            const device = deviceOf(person, id);
            if (!device || !choose(device, fingerprint, trust)) {
                throw new tools.ChatError(
                    'invalid',
                    'The person has no device with this id and fingerprint.',
                );
            }
            await vault.people.set(address, person);
        });
    }

    /** @param {string} given */
    async dismiss(given) {
        const { session, vault } = await this.#parts;
        const address = bare(normalise(given));
        session.assertRunning();
        await vault.notices.update((notices) => notices.filter(({ person }) => person !== address));
    }

    /** @param {string} url @param {{signal?: AbortSignal}} options */
    async download(url, { signal } = {}) {
        const { session, tools } = await this.#parts;
        return download(url, { rewrite: session.options.rewriteUploadUrl, signal }).catch(
            (error) => {
                throw new tools.ChatError(
                    'download-failed',
                    `The file cannot be downloaded or decrypted. ${error.message}`,
                );
            },
        );
    }
}
