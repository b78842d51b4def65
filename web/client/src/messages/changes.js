// Finds the later edits, retractions and reactions for a stretch of an archive that does not reach its end.

import { ignoreRefusal } from '../errors.js';
import { recordsOf } from './archive.js';

/** @import { MessageRecord } from './record.js' */

/** A message has up to three ids and names up to two, and a query takes 256. The rest is for the ids of edits. */
const MESSAGES_PER_QUERY = 50;
const IDS_MAX = 256;
/** The server reads up to 10,000 rows for each. */
const PAGES_MAX = 5;

/** @param {MessageRecord} record */
const isMessage = (record) => record.kind === 'message';

/** Its own ids, and those of the messages that it edits or quotes. @param {MessageRecord & {kind: 'message'}} record */
const idsOf = ({ ids, target, content }) =>
    [...Object.values(ids), target, content.reply?.id].flatMap((id) => id || []);

/**
 * The result can also have other messages. An archive that lacks this query has no result.
 * @param {import('./archive.js').Archive} archive
 * @param {MessageRecord[]} records
 * @param {string | undefined} last The last row of the stretch.
 */
export async function laterChanges(archive, records, last) {
    const changes = [];
    const remaining = records.filter(isMessage);
    while (remaining.length > 0) {
        const versions = remaining.splice(0, MESSAGES_PER_QUERY);
        for (let pages = 0, after = last; pages < PAGES_MAX; pages++) {
            const ids = new Set(versions.flatMap(idsOf));
            const page = await archive
                .page({ after, max: 250, changesOf: [...ids].slice(0, IDS_MAX) })
                .catch(ignoreRefusal);
            if (!page) return changes;

            const found = recordsOf(page.rows);
            changes.push(...found);
            if (page.isComplete) break;
            versions.push(...found.filter(isMessage));
            after = page.rows.at(-1)?.id;
        }
    }
    return changes;
}
