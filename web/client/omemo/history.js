// Carries message keys to another device of the user, as a file or by an upload. Sessions and identity keys never move.

import { Value } from '../src/live.js';
import { fromUtf8, utf8 } from '../src/platform.js';
import * as ns from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';
import { fromBase64, toBase64 } from './bytes.js';
import { decryptText, encryptText } from './envelope.js';
import { download, encryptFile } from './files.js';
import {
    deviceOf,
    fingerprintOf,
    isAccepted,
    isTrusted,
    isWaiting,
    untrustedIdentities,
} from './trust.js';

/** @import { HistoryTransfer } from '../omemo.js' */
/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Content } from './backup-node.js' */
/** @import { Bytes } from './bytes.js' */

/**
 * @typedef {{id: number, identity: string}} Source The user's device that has sent a history.
 * @typedef {{name: string, link?: string, from?: Source}} Transfer Version 0.6 stored only a trusted one, without its source.
 */

const FORMAT = 'eider-message-keys-1';
export const FILE_BYTES_MAX = 200_000_000;
const BASE64 = /^[\w+/=]{1,64}$/;
/** Finished transfers are remembered, because the archive repeats their messages. */
const TRANSFERS_MAX = 20;
const DOWNLOAD_ATTEMPTS = 5;
/** The other device deletes the upload, but may never return. */
const UPLOAD_LIFETIME_MS = 30 * 86_400_000;

/** @param {unknown} text */
const isShortBase64 = (text) => typeof text === 'string' && BASE64.test(text);

/** A sender can encrypt a key of any length, and version 0.6 has exported those too. @param {Content['keys'][number]} entry */
const isWellFormed = ([name, found]) =>
    [name, found?.key, found?.identity ?? name].every(isShortBase64);

/** @param {string} account @param {Content} content */
export const writeHistory = (account, { keys, decisions }) =>
    utf8(
        JSON.stringify({
            format: FORMAT,
            account,
            keys: Object.fromEntries(keys),
            ...(decisions.length > 0 && { decisions }),
        }),
    );

/**
 * Only a backup proves who has written it, so only there do the decisions count.
 * @param {string} text
 * @param {string} account
 * @returns {Content | undefined}
 */
export function readHistory(text, account) {
    try {
        const file = JSON.parse(text);
        if (file.format !== FORMAT || file.account !== account) return undefined;
        const entries = Object.entries(file.keys);
        /** @type {Content['keys']} */
        const keys = entries
            .filter(isWellFormed)
            .map(([name, { key, identity, isUntrusted }]) => [
                name,
                { key, identity, isUntrusted: isUntrusted ? true : undefined },
            ]);
        if (entries.length > 0 && keys.length === 0) return undefined;
        return { keys, decisions: file.decisions ?? [] };
    } catch {
        return undefined;
    }
}

export class History {
    incoming = new Value(/** @type {HistoryTransfer | undefined} */ (undefined));
    waiting = new Value(/** @type {{id: number, fingerprint: string} | undefined} */ (undefined));
    #base;
    #job;
    #failures = 0;

    /** @param {import('./cipher.js').Base} base */
    constructor(base) {
        const { session, tools } = base;
        this.#base = base;
        this.#job = new tools.Job(session, (connection) =>
            session.storage.lock('omemo-history', () => this.#fetchAll(connection)),
        );
        session.online.on(() => this.#job.schedule());
        base.vault.choices.subscribe(() => this.#job.schedule());
    }

    /**
     * The message keys as another device gets them.
     * @param {string[]} [names] Without them, all.
     * @returns {Promise<Content['keys']>}
     */
    async entries(names) {
        const { vault } = this.#base;
        // The other device has not met the senders, and would take each for trusted.
        const people = await vault.people.entries();
        const untrusted = new Set(people.flatMap(([, person]) => untrustedIdentities(person)));
        const stored = await vault.messageKeys.entries(names);
        return stored.filter(isWellFormed).map(([name, { key, identity, isUntrusted }]) => [
            name,
            {
                key,
                identity,
                isUntrusted: isUntrusted || untrusted.has(identity ?? '') || undefined,
            },
        ]);
    }

    async export() {
        const file = writeHistory(this.#base.session.account, {
            keys: await this.entries(),
            decisions: [],
        });
        return new Blob([file], { type: 'application/json' });
    }

    /** Returns the number of keys that were new. @param {Blob} file */
    async import(file) {
        const { vault, session, tools } = this.#base;
        const text =
            file.size <= FILE_BYTES_MAX ? fromUtf8(new Uint8Array(await file.arrayBuffer())) : '';
        const content = readHistory(text, session.account);
        if (!content)
            throw new tools.ChatError(
                'invalid',
                `This is not a file with the message keys of ${session.account}.`,
            );

        const count = await vault.locked(async () => {
            await vault.queueForBackup();
            return vault.importMessageKeys(content.keys);
        });
        await vault.revision.update((revision) => revision + 1);
        return count;
    }

    /**
     * The link travels beside an empty message, because the user's apps would show a payload as a message that they cannot read.
     * @param {Connection} connection
     * @param {import('./empty-messages.js').EmptyMessages} emptyMessages
     * @param {{id: number, fingerprint: string}} recipient
     */
    async send(connection, emptyMessages, { id, fingerprint }) {
        const { session, tools, vault } = this.#base;
        /** @param {import('./trust.js').KnownDevice} device */
        const isDue = (device) =>
            device.id === id &&
            device.choice === 'verified' &&
            fingerprintOf(device.identity) === fingerprint;
        const device = deviceOf((await vault.people.get(session.account)) ?? { devices: [] }, id);
        if (!device || !isDue(device))
            throw new tools.ChatError(
                'invalid',
                "Only one of the user's own devices that she has verified gets her history.",
            );

        const file = await encryptFile(await this.export());
        const expiresAt = session.clock.now() + UPLOAD_LIFETIME_MS;
        const link = file.link(await tools.putFile(session, connection, { ...file, expiresAt }));
        const { key, iv, payload } = await encryptText(link);
        const element = xml('history', { xmlns: ns.EIDER_CLIENT }, toBase64(payload));
        if (
            await emptyMessages.send(connection, session.account, {
                isDue,
                content: { key, iv, element },
            })
        )
            return connection.acknowledged();

        await tools.deleteFiles(session, connection, [link]);
        throw new tools.ChatError('missing-keys', 'The device no longer has these keys.');
    }

    /**
     * Stores the link in an empty message from one of the user's devices, if it has one.
     * @param {Element} stanza
     * @param {{name: string, key: Bytes, iv: Bytes, from: Source}} message
     */
    async receive(stanza, { name, key, iv, from }) {
        const { transfers } = this.#base.vault;
        const payload = fromBase64(stanza.getChildText('history', ns.EIDER_CLIENT));
        const link = payload.length > 0 && (await decryptText(key, { iv, payload }));
        if (!link) return;
        await transfers.update((all) =>
            all.some((one) => one.name === name)
                ? all
                : [...all, { name, link, from }].slice(-TRANSFERS_MAX),
        );
        this.#job.schedule();
    }

    /**
     * A history can hold forged keys, under anybody's identity.
     * @param {Source | undefined} source
     * @returns {Promise<'take' | 'ask' | 'refuse'>}
     */
    async #judge(source) {
        const { vault, session, asksUser } = this.#base;
        if (!source) return 'take';
        const own = await vault.people.get(session.account);
        const device = own && deviceOf(own, source.id);
        if (isAccepted(device, source.identity)) return 'take';
        if (device?.identity !== source.identity) return 'refuse';
        if (!isTrusted(device, source.identity)) return isWaiting(device) ? 'ask' : 'refuse';
        return asksUser ? 'ask' : 'take';
    }

    /** @param {Connection} connection */
    async #fetchAll(connection) {
        const { vault, session, tools } = this.#base;
        /** @type {Source | undefined} */
        let waiting;
        for (const { name, link, from } of await vault.transfers.load()) {
            if (!link) continue;
            const verdict = await this.#judge(from);
            if (verdict === 'ask') waiting = from;
            if (verdict !== 'take') continue;

            if (this.waiting.get()?.id === from?.id) this.waiting.set(undefined);
            this.incoming.set({ state: 'receiving' });
            const outcome = await this.#fetch(connection, link);
            await tools.deleteFiles(session, connection, [link]);
            if (connection.error) throw connection.error;
            await vault.locked(() =>
                vault.transfers.update((all) =>
                    all.map((one) => (one.name === name ? { name } : one)),
                ),
            );
            this.#failures = 0;
            this.incoming.set(outcome);
        }

        this.waiting.set(
            waiting && { id: waiting.id, fingerprint: fingerprintOf(waiting.identity) },
        );
    }

    /**
     * It rejects if another attempt should follow.
     * @param {Connection} connection
     * @param {string} link
     * @returns {Promise<HistoryTransfer>}
     */
    async #fetch(connection, link) {
        const { session, tools } = this.#base;
        try {
            await this.import(await download(link, { rewrite: session.options.rewriteUploadUrl }));
            return { state: 'received' };
        } catch (error) {
            if (connection.error) throw connection.error;
            if (++this.#failures < DOWNLOAD_ATTEMPTS)
                throw new tools.ChatError('download-failed', `${error}`, true);
            return { state: 'failed' };
        }
    }
}
