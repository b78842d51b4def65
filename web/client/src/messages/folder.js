// Folds a long timeline again after a small change. Records affect each other only through the ids that they share, so the
// others keep their result.

import { foldEach, keyOf, withReadState } from './fold.js';

/** @import { MessageRecord } from './record.js' */
/** @typedef {{record: MessageRecord, folded?: import('./fold.js').Folded}} Slot */

/** Every id by which `foldEach` can connect a record with another. @param {MessageRecord} record */
function linksOf(record) {
    const { id, origin, stanza } = record.ids;
    const links = [id, origin, stanza || keyOf(record)];
    if ('target' in record) links.push(record.target);
    if (record.kind === 'message') {
        const { reply, captionOf, sources, call } = record.content;
        links.push(reply?.id, captionOf, sources?.id, call?.id);
    }
    if (record.kind === 'tombstone') links.push(record.retraction);
    return new Set(links.flatMap((link) => link || []));
}

export class Folder {
    /** @type {Slot[]} */
    #slots = [];
    /** @type {Map<string, Slot[]>} */
    #byLink = new Map();
    #hasOlder = false;

    /**
     * Returns what `fold` would.
     * @param {readonly MessageRecord[]} records
     * @param {{hasOlder: boolean}} options
     */
    fold(records, { hasOlder }) {
        const affected = this.#connectedWith(this.#replace(records));
        const stale =
            hasOlder === this.#hasOlder
                ? this.#slots.filter((slot) => affected.has(slot))
                : this.#slots;
        this.#hasOlder = hasOlder;

        const results = foldEach(
            stale.map((slot) => slot.record),
            hasOlder,
        );
        for (const slot of stale) {
            slot.folded = results.get(slot.record);
            // The same record can be in the list twice.
            results.delete(slot.record);
        }
        return withReadState(
            this.#slots.map((slot) => slot.folded).filter((folded) => folded !== undefined),
        );
    }

    /** Returns the slots that were removed or added. @param {readonly MessageRecord[]} records */
    #replace(records) {
        const old = this.#slots;
        const shared = Math.min(old.length, records.length);
        let head = 0;
        while (head < shared && old[head].record === records[head]) head++;
        let tail = 0;
        while (head + tail < shared && old.at(-1 - tail)?.record === records.at(-1 - tail)) tail++;

        const removed = old.slice(head, old.length - tail);
        const added = records
            .slice(head, records.length - tail)
            .map((record) => ({ record, folded: undefined }));
        this.#slots = old.slice(0, head).concat(added, old.slice(old.length - tail));
        for (const slot of removed) this.#unlink(slot);
        for (const slot of added) this.#link(slot);
        return removed.concat(added);
    }

    /** @param {Slot} slot */
    #link(slot) {
        for (const link of linksOf(slot.record)) {
            const slots = this.#byLink.get(link);
            if (slots) slots.push(slot);
            else this.#byLink.set(link, [slot]);
        }
    }

    /** @param {Slot} slot */
    #unlink(slot) {
        for (const link of linksOf(slot.record)) {
            const slots = this.#byLink.get(link) ?? [];
            slots.splice(slots.indexOf(slot), 1);
            if (slots.length === 0) this.#byLink.delete(link);
        }
    }

    /** @param {Slot[]} changed */
    #connectedWith(changed) {
        const connected = new Set(changed);
        const followed = new Set();
        for (const slot of connected) {
            for (const link of linksOf(slot.record)) {
                if (!followed.has(link))
                    this.#byLink.get(link)?.forEach((other) => connected.add(other));
                followed.add(link);
            }
        }
        return connected;
    }
}
