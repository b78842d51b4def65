// Finds the entries in which a copy of the list differs from the server's. The server puts them into 256 buckets. A version has
// two hexadecimal digits for the bucket, and twelve for a hash of the entry.

import { xml } from '../../vendor/xmpp.js';
import * as ns from '../protocol/ns.js';

/** @param {string} version */
const bucketOf = (version) => version.slice(0, 2);

/** @param {Iterable<string>} versions */
function sumsOf(versions) {
    /** @type {Map<string, number>} */
    const sums = new Map();
    for (const version of versions) {
        sums.set(
            bucketOf(version),
            ((sums.get(bucketOf(version)) ?? 0) + parseInt(version.slice(2), 16)) % 2 ** 48,
        );
    }
    return [...sums].map(([bucket, sum]) => bucket + sum.toString(16).padStart(12, '0')).join(' ');
}

/**
 * @param {import('../protocol/connection.js').Connection} connection
 * @param {Map<string, string>} known Versions by address.
 */
export async function compare(connection, known) {
    const sums = sumsOf(known.values());
    const buckets = new Set();
    /** @type {Map<string, string | undefined>} */
    const current = new Map();
    let isComplete = true;
    /** @type {string | undefined} */
    let start;
    do {
        const result = await connection.request(
            'get',
            xml('compare', { xmlns: ns.CONVERSATIONS, groups: 'all', start }, sums),
        );
        for (const bucket of result?.getChildren('bucket') ?? []) {
            buckets.add(bucket.attrs.id);
            for (const { attrs } of bucket.getChildren('item'))
                current.set(attrs.jid ?? '', attrs.version);
        }
        isComplete &&= result?.attrs.complete !== 'false';
        start = result?.attrs.next;
    } while (start);

    return {
        changed: [...current.keys()].filter(
            (address) => current.get(address) !== known.get(address),
        ),
        removed: [...known].flatMap(([address, version]) =>
            buckets.has(bucketOf(version)) && !current.has(address) ? address : [],
        ),
        isComplete,
    };
}
