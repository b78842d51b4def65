// Adds to the list what each conversation still has in the outbox. This is never part of the stored list.

import { reuse, Value } from '../live.js';

/** @import { ConversationSummary } from '../../api.js' */
/** @import { Entry } from '../outbox/outbox.js' */

/** @param {Value<ConversationSummary[] | undefined>} summaries @param {Value<Entry[]>} outbox */
export function withUnsent(summaries, outbox) {
    const shown = new Value(summaries.get());

    function publish() {
        const listed = summaries.get();
        const entries = outbox.get();
        if (!listed || entries.length === 0) return shown.set(listed);
        const marked = listed.map((summary) => mark(summary, entries));
        shown.set(reuse(shown.get() ?? [], marked, ({ address }) => address));
    }

    summaries.subscribe(publish);
    outbox.subscribe(publish);
    return shown;
}

/** @param {ConversationSummary} summary @param {Entry[]} all @returns {ConversationSummary} */
function mark(summary, all) {
    const entries = all.filter(({ to }) => to === summary.address);
    if (entries.length === 0) return summary;
    const unsentState = entries.find(({ failure }) => failure)?.failure?.state ?? 'queued';

    const { latest } = summary;
    const changes = entries.filter((entry) => entry.changes === latest?.key && !entry.failure);
    if (!latest || changes.length === 0) return { ...summary, unsentState };
    const lesser = changes.some(({ reactions }) => reactions) ? 'reactions' : 'edit';
    const pendingChange = changes.some(({ retracts }) => retracts) ? 'retraction' : lesser;
    return { ...summary, unsentState, latest: { ...latest, pendingChange } };
}
