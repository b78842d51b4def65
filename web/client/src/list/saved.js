// Keeps the last conversation list in the store, so that it shows at once and offline. Each entry has its version, so any mixture
// of older and newer entries is safe, and tabs need not agree.

import { logUnexpected } from '../errors.js';
import { LIST_PARTS } from '../storage.js';

/** @import { ConversationSummary } from '../../api.js' */
/** @import { Entry } from './inbox.js' */

/** Changes within this time share a write. */
const SAVE_MS = 3000;

/** A change rewrites only its part. @param {string} address */
const partOf = (address) =>
    [...address].reduce((sum, character) => sum + character.charCodeAt(0), 0) % LIST_PARTS;

export class SavedList {
    /** The groups and private messages in groups that the server's list lacks, as they were last shown. @type {ConversationSummary[]} */
    others = [];
    #session;
    /** @type {Map<string, Entry>[]} */
    #parts = Array.from({ length: LIST_PARTS }, () => new Map());
    /** @type {Set<number>} */
    #unsaved = new Set();
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    #timer;

    /** @param {import('../session.js').Session} session */
    constructor(session) {
        this.#session = session;
        session.savers.push(() => this.#save());
    }

    /** A list that cannot be read counts as empty, because the server has it too. */
    async load() {
        const { opened, storage } = this.#session;
        const parts = await opened
            .then(() => Promise.all(storage.list.map((part) => part.load())))
            .catch(() => []);
        for (const [number, part] of parts.entries()) this.#parts[number] = new Map(part?.entries);
        this.others = parts[0]?.others ?? [];
        return new Map(this.#parts.flatMap((part) => [...part]));
    }

    /** @param {string} address @param {Entry | undefined} entry */
    set(address, entry) {
        const number = partOf(address);
        if (entry) this.#parts[number].set(address, entry);
        else this.#parts[number].delete(address);
        this.#note(number);
    }

    /** @param {ConversationSummary[]} others */
    setOthers(others) {
        if (
            others.length === this.others.length &&
            others.every((summary, index) => summary === this.others[index])
        )
            return;
        // Until its address is published, only this device knows of a conversation of private messages.
        const isUrgent = others.some(
            ({ address, isGroup }) =>
                !isGroup && !this.others.some((old) => old.address === address),
        );
        this.others = others;
        this.#note(0);
        if (isUrgent) this.#save();
    }

    /** @param {number} number */
    #note(number) {
        if (this.#session.isStopped) return;
        this.#unsaved.add(number);
        this.#timer ??= setTimeout(() => this.#save(), SAVE_MS);
    }

    async #save() {
        clearTimeout(this.#timer);
        this.#timer = undefined;
        const { storage, isLoggingOut } = this.#session;
        const numbers = [...this.#unsaved];
        this.#unsaved.clear();
        if (isLoggingOut || !storage.device.get()) return;

        const writes = numbers.map((number) => {
            const part = {
                entries: [...this.#parts[number]],
                others: number === 0 ? this.others : undefined,
            };
            return storage.list[number].replace(part);
        });
        await Promise.all(writes).catch(logUnexpected);
    }
}
