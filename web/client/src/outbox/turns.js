// Decides which of a conversation's waiting entries is next. Their order holds, except that a slow upload may let a text pass,
// and that a retraction waits aside until the user's forwards have copied its files.

/** @import { Entry } from './outbox.js' */

/** @param {Entry} entry */
const uploadsAside = (entry) => Boolean(entry.mayBeOvertaken && entry.file && !entry.url);

/**
 * The forwards and retries that have no copy of these files yet, including failed ones.
 * @param {Entry[]} all @param {readonly string[]} urls
 */
export const forwardsOf = (all, urls) =>
    all.filter(({ uri, url = uri }) => uri && url === uri && urls.includes(uri));

/** @param {Entry[]} all @param {readonly string[]} urls */
export const isBeingCopied = (all, urls) => forwardsOf(all, urls).some(({ failure }) => !failure);

/** @param {Entry[]} all @param {string} address */
export function waitingIn(all, address) {
    /** @param {Entry} entry */
    const waitsForCopy = ({ deletes, attempt }) =>
        deletes && !attempt && isBeingCopied(all, deletes);
    return all.filter((entry) => entry.to === address && !entry.failure && !waitsForCopy(entry));
}

/** @param {Entry[]} entries */
export function nextMessage(entries) {
    // An upload that has ended meanwhile must wait for the entry that is on its way.
    const attempted = entries.find((entry) => entry.attempt);
    if (attempted) return attempted;

    const aside = entries.filter(uploadsAside).map(({ id }) => id);
    const position = entries.findIndex(({ id, captionOf }) => !aside.includes(captionOf ?? id));
    const next = entries[position];
    return next && entries.slice(0, position).every((earlier) => mayPass(next, earlier))
        ? next
        : undefined;
}

/** @param {Entry} entry @param {Entry} earlier An upload, or its caption. */
function mayPass(entry, { id, captionOf }) {
    // Nothing arrives before the message that it names.
    if ([entry.replaces, entry.retracts, entry.reactions?.id, entry.reply?.id].includes(id))
        return false;
    // A change has no place of its own in the conversation.
    return Boolean(entry.changes) || (!entry.file && entry.overtakes === (captionOf ?? id));
}

/** @param {Entry[]} entries */
export const nextUpload = (entries) => entries.find(uploadsAside);
