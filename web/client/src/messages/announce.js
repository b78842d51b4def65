// Reports others' new messages and their edits to the app: `chat.onMessage` and `chat.onEdit`.

import { isEqual, Signal } from '../live.js';
import * as ns from '../protocol/ns.js';
import { fold } from './fold.js';
import { OWN } from './record.js';

/** @import { Chat, Message } from '../../api.js' */
/** @import { MessageRecord } from './record.js' */

const ORIGINALS_MAX = 100;

/** @param {import('./feed.js').Feed} feed @returns {Pick<Chat, 'onMessage' | 'onEdit'>} */
export function announceMessages(feed) {
    /** @type {Signal<Message>} */
    const announced = new Signal();
    /** @type {Signal<{message: Message, previous: Message}>} */
    const edited = new Signal();
    /** The newest messages, so that a later part can be reported under the key of its original. @type {MessageRecord[]} */
    let originals = [];
    /** @type {MessageRecord[]} */
    let edits = [];

    feed.arrived.on(({ record, stanza, isDelayed }) => {
        if (record.kind !== 'message' || record.author === OWN || record.isStep) return;
        /** @param {Message} message */
        const announce = (message) =>
            announced.emit(isDelayed ? { ...message, isDelayed } : message);
        const { text, file, sources } = record.content;
        if (!record.target && !sources) {
            originals = [...originals, record].slice(-ORIGINALS_MAX);
            // A file that is only announced is reported with its URL.
            if (text || !file || file.url) announce(fold([record])[0]);
            return;
        }

        // The edit that completes a streamed answer asks for a notification.
        if (sources || stanza?.getChild('alert', ns.EIDER_NOTIFY)) {
            const { message } = changeBy(record, originals);
            if (message) announce(message);
        } else {
            const { message, previous } = changeBy(record, [...originals, ...edits], true);
            if (message && previous) edited.emit({ message, previous });
        }
        if (record.target) edits = [...edits, record].slice(-ORIGINALS_MAX);
    });
    return {
        onMessage: announced.on,
        onEdit: (listener) => edited.on(({ message, previous }) => listener(message, previous)),
    };
}

/**
 * @param {MessageRecord} record
 * @param {MessageRecord[]} earlier
 * @param {boolean} [hasOlder]
 * @returns {{message?: Message, previous?: Message}}
 */
function changeBy(record, earlier, hasOlder) {
    const versions = earlier.filter(({ conversation }) => conversation === record.conversation);
    const before = fold(versions, { hasOlder });
    const after = fold([...versions, record], { hasOlder });
    const position = after.findIndex((message, index) => !isEqual(message, before[index]));
    return { message: after[position], previous: before[position] };
}
