// Places the records that no archive has among those that have a position in one.

/** @import { MessageRecord } from './record.js' */

/**
 * Keeps the order within each list.
 * @param {MessageRecord[]} archived
 * @param {MessageRecord[]} others
 */
export function interleave(archived, others) {
    if (others.length === 0) return archived;
    /** @type {Map<string | undefined, number>} */
    const positions = new Map();
    // A live record also stays behind its row for a moment, and the first copy counts.
    for (const [position, { ids }] of archived.entries()) {
        if (ids.stanza && !positions.has(ids.stanza)) positions.set(ids.stanza, position);
    }

    const merged = [];
    let next = 0;
    for (const record of others) {
        const follows = positions.get(record.gap?.follows);
        const end = follows === undefined ? positions.get(record.gap?.precedes) : follows + 1;
        // If neither neighbour is known, only the server's time remains.
        while (
            next < (end ?? archived.length) &&
            (end !== undefined || archived[next].time <= record.time)
        ) {
            merged.push(archived[next++]);
        }
        merged.push(record);
    }
    return merged.concat(archived.slice(next));
}
