// Brings this device's store and a backup to the same content. A key leaves the queue only when it has been read back.
//
// New keys are appended as small, *loose* batches. When there are many, a device appends their content again as ordinary batches,
// and removes those that it has read. Ordinary batches stay, so the last one is an anchor from which any device can read on.
// If the server has lost the newest batches that this device has seen, or the queue has overflowed, both are compared in full.
// The loss of an earlier batch goes unnoticed, so each batch repeats the decisions that keep a device out.

import { decisionsOf, digestOf, merge } from './decisions.js';

/** @import { Decision } from './decisions.js' */
/** @import { BackupNode, Batch, Content } from './backup-node.js' */

/**
 * @typedef {object} Place How far this device has read the backup.
 * @property {string} [last] The id of the last batch.
 * @property {string} [anchor] That of the last batch that is not loose.
 * @property {number} looseCount The batches after the anchor.
 * @property {string[]} loose The names of their keys, and the digests of their decisions.
 * @property {string[]} decisions The digests of this device's decisions that the backup has.
 * @property {number} [comparisons] The queue's number at the start of the last comparison that was completed.
 */

const LOOSE_BATCHES_MAX = 100;
const LOOSE_NAMES_MAX = 1000;
/** Of each kind of decision. A server cannot withhold one of these without all that follows it. */
const REPEATED_MAX = 20;
/** @type {Place} */
const START = { looseCount: 0, loose: [], decisions: [] };

/** @param {Batch[]} batches @returns {Content} */
function contentOf(batches) {
    const keys = new Map(batches.flatMap(({ content }) => content?.keys ?? []));
    const decisions = batches.flatMap(({ content }) => content?.decisions ?? []);
    const distinct = new Map(decisions.map((decision) => [digestOf(decision), decision]));
    return { keys: [...keys], decisions: [...distinct.values()] };
}

/** @param {Content} content */
const namesOf = ({ keys, decisions }) => [
    ...keys.map(([name]) => name),
    ...decisions.map(digestOf),
];

/** @param {Content} content @param {Set<string>} names @returns {Content} */
const without = ({ keys, decisions }, names) => ({
    keys: keys.filter(([name]) => !names.has(name)),
    decisions: decisions.filter((decision) => !names.has(digestOf(decision))),
});

/** The newest distrusts and verifications, the most important first. @param {Decision[]} decisions */
function repeatedOf(decisions) {
    /** @param {Decision} decision */
    const timeOf = ({ device, verification }) => Number((device ?? verification)?.time);
    const newest = [...decisions].sort((one, other) => timeOf(other) - timeOf(one));
    return [
        newest.filter(({ device }) => device?.choice === 'distrusted'),
        newest.filter(({ verification }) => verification),
        newest.filter(({ device }) => device?.choice === 'verified'),
    ].flatMap((kind) => kind.slice(0, REPEATED_MAX));
}

/** @param {Place} place @param {Batch[]} batches @returns {Place} */
function advance(place, batches) {
    const start = batches.map(({ isLoose }) => isLoose).lastIndexOf(false) + 1;
    const before = start > 0 ? { ...START, anchor: batches[start - 1].id } : place;
    const loose = batches.slice(start);
    return {
        ...place,
        last: batches.at(-1)?.id ?? place.last,
        anchor: before.anchor,
        looseCount: before.looseCount + loose.length,
        loose: [...new Set([...before.loose, ...namesOf(contentOf(loose))])],
    };
}

export class BackupSync {
    /** The batches that could not be decrypted. */
    damaged = 0;
    #base;
    #history;
    #node;

    /** @param {import('./cipher.js').Base} base @param {import('./history.js').History} history @param {BackupNode} node */
    constructor(base, history, node) {
        this.#base = base;
        this.#history = history;
        this.#node = node;
    }

    async update() {
        const { vault } = this.#base;
        const { comparisons } = await vault.backupQueue.load();
        const stored = await vault.backupPlace.load();
        let place = stored && (await this.#readOn(stored));
        // The queue comes first, so a full backup is noticed without reading all of it.
        if (place && (await this.#appendQueued(place))) place = await this.#readOn(place);
        if (place?.comparisons !== comparisons) place = await this.#compare(comparisons);
        if (!place) throw this.#changed();

        if (place.looseCount >= LOOSE_BATCHES_MAX || place.loose.length >= LOOSE_NAMES_MAX) {
            await this.#mergeLoose(place);
            if (!(await this.#readOn(place))) throw this.#changed();
        }
    }

    /** Takes the whole backup into the store. */
    async load() {
        const batches = await this.#node.read();
        if (!batches) throw this.#changed();
        this.damaged = batches.filter(({ content }) => !content).length;
        const content = contentOf(batches);
        await this.#take(content);
        return { batches, content };
    }

    /**
     * Writes this device's whole store to a new backup, and checks that the server has it.
     * @param {() => Promise<unknown>} refresh Adds what other devices have saved meanwhile to the store.
     */
    async fill(refresh) {
        const written = new Set(await this.#appendMissing(new Set()));
        await refresh();
        for (const name of await this.#appendMissing(written)) written.add(name);
        const found = new Set(namesOf(contentOf((await this.#node.read()) ?? [])));
        if (![...written].every((name) => found.has(name))) throw this.#changed();
    }

    #changed() {
        return new this.#base.tools.ChatError(
            'conflict',
            'The backup has changed meanwhile.',
            true,
        );
    }

    async #ownDecisions() {
        const people = await this.#base.vault.people.entries();
        return people.flatMap(([address, person]) => decisionsOf(address, person));
    }

    /** @param {Content} content @param {{isLoose?: boolean}} options */
    async #append(content, { isLoose } = {}) {
        const repeated = repeatedOf(await this.#ownDecisions());
        await this.#node.append(content, { isLoose, repeated });
    }

    /** Publishing creates a node again that another device has just deleted. No key may stay there under the old code. */
    async #checkHead() {
        if (await this.#node.hasHead()) return;
        const own = (await this.#node.read())?.filter(({ content }) => content) ?? [];
        if (own.length > 0) await this.#node.remove(own.map(({ id }) => id));
        throw this.#changed();
    }

    /** Returns the names that it has appended. @param {Set<string>} saved */
    async #appendMissing(saved) {
        const missing = await this.#missing(saved);
        await this.#append(missing);
        return namesOf(missing);
    }

    /** @param {Set<string>} saved */
    #missing(saved) {
        return this.#base.vault.locked(async () =>
            without(
                { keys: await this.#history.entries(), decisions: await this.#ownDecisions() },
                saved,
            ),
        );
    }

    /** Returns whether there was anything. @param {Place} place */
    async #appendQueued(place) {
        const { vault } = this.#base;
        const content = await vault.locked(async () => {
            const { names } = await vault.backupQueue.load();
            const keys = await this.#history.entries(names);
            // A crash can leave a name without its key.
            await vault.backupQueue.update((queue) => ({
                ...queue,
                names: keys.map(([name]) => name),
            }));
            return without(
                { keys, decisions: await this.#ownDecisions() },
                new Set(place.decisions),
            );
        });
        if (namesOf(content).length === 0) return false;
        await this.#append(content, { isLoose: true });
        await this.#checkHead();
        return true;
    }

    /** @param {number} comparisons */
    async #compare(comparisons) {
        const { vault } = this.#base;
        const { batches, content } = await this.load();
        await this.#checkHead();
        const place = await this.#settle(advance(START, batches), content);
        const missing = await this.#missing(new Set(namesOf(content)));
        // If they do not fit, the next attempt begins with some of them.
        const names = missing.keys.slice(-LOOSE_NAMES_MAX).map(([name]) => name);
        await vault.locked(() =>
            vault.backupQueue.update((queue) =>
                queue.names.length > 0 ? queue : { ...queue, names },
            ),
        );
        await this.#append(missing);
        await this.#checkHead();
        return this.#readOn({ ...place, comparisons });
    }

    /** Nothing if the server has lost something. @param {Place} place @returns {Promise<Place | undefined>} */
    async #readOn(place) {
        const following = await this.#node.read(place.last);
        const batches = following ?? (await this.#node.read(place.anchor));
        const content = contentOf(batches ?? []);
        const names = new Set(namesOf(content));
        if (!batches || !(following || place.loose.every((name) => names.has(name)))) {
            const { vault } = this.#base;
            await vault.locked(() => vault.backupPlace.clear());
            return undefined;
        }

        await this.#take(content);
        const from = following ? place : { ...place, last: place.anchor, looseCount: 0, loose: [] };
        return this.#settle(advance(from, batches), content);
    }

    /** @param {Content} content */
    async #take({ keys, decisions }) {
        const { vault } = this.#base;
        if (keys.length + decisions.length === 0) return;
        await vault.locked(async () => {
            let hasDecided = false;
            for (const address of new Set(decisions.map(({ person }) => person))) {
                const person = (await vault.people.get(address)) ?? { devices: [] };
                const before = JSON.stringify(person);
                merge(
                    person,
                    decisions.filter((decision) => decision.person === address),
                );
                if (JSON.stringify(person) === before) continue;
                await vault.people.set(address, person);
                hasDecided = true;
            }
            if (hasDecided) await vault.choices.update((count) => count + 1);
            const count = await vault.importMessageKeys(keys);
            if (hasDecided || count > 0) await vault.revision.update((revision) => revision + 1);
        });
    }

    /** Records that the backup has this content. @param {Place} read @param {Content} content */
    #settle(read, content) {
        const { vault } = this.#base;
        const saved = new Set([...read.decisions, ...namesOf(content)]);
        return vault.locked(async () => {
            const own = (await this.#ownDecisions()).map(digestOf);
            const place = { ...read, decisions: own.filter((digest) => saved.has(digest)) };
            await vault.backupPlace.update(() => place);
            await vault.backupQueue.update((queue) => ({
                ...queue,
                names: queue.names.filter((name) => !saved.has(name)),
            }));
            return place;
        });
    }

    /** @param {Place} place */
    async #mergeLoose({ anchor }) {
        const batches = (await this.#node.read(anchor)) ?? [];
        const loose = batches.filter(({ isLoose, content }) => isLoose && content);
        if (loose.length === 0) return;
        await this.#append(contentOf(loose));
        await this.#checkHead();
        await this.#node.remove(loose.map(({ id }) => id));
    }
}
