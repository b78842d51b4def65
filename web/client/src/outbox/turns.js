// Decides which of a conversation's waiting entries is next. Their order holds, except that an upload may let others pass.

/** @import { Entry } from './outbox.js' */

/** @param {Entry} entry */
const uploadsAside = (entry) => Boolean(entry.mayBeOvertaken && entry.file && !entry.url);

/** @param {Entry[]} entries */
export function nextMessage(entries) {
    // An upload that has ended meanwhile must wait for the entry that is on its way.
    const attempted = entries.find((entry) => entry.attempt);
    if (attempted) return attempted;

    const aside = entries.filter(uploadsAside).map(({ id }) => id);
    const position = entries.findIndex(({ id, captionOf }) => !aside.includes(captionOf ?? id));
    const next = entries[position];
    if (position <= 0) return next;
    // Files keep their order, and nothing arrives before the message that it names.
    const named = [next.replaces, next.retracts, next.reactions?.id, next.reply?.id];
    const isNewFile = next.file && !next.replaces;
    return isNewFile || entries.slice(0, position).some(({ id }) => named.includes(id))
        ? undefined
        : next;
}

/** @param {Entry[]} entries */
export const nextUpload = (entries) => entries.find(uploadsAside);
