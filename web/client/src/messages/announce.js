// Reports others' new messages to the app: `chat.onMessage`.

import { isEqual, Signal } from '../live.js';
import * as ns from '../protocol/ns.js';
import { fold } from './fold.js';
import { OWN } from './record.js';

/** @import { MessageRecord } from './record.js' */

const ORIGINALS_MAX = 100;

/** @param {import('./feed.js').Feed} feed */
export function announceMessages(feed) {
    /** @type {Signal<import('../../api.js').Message>} */
    const announced = new Signal();
    /** The newest messages, so that a later part can be reported under the key of its original. @type {MessageRecord[]} */
    let originals = [];

    feed.arrived.on(({ record, stanza, isDelayed }) => {
        if (record.kind !== 'message' || record.author === OWN || record.isStep) return;
        /** @param {import('../../api.js').Message} message */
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
        if (!sources && !stanza?.getChild('alert', ns.EIDER_NOTIFY)) return;
        const versions = originals.filter(
            ({ conversation }) => conversation === record.conversation,
        );
        const before = fold(versions);
        const messages = fold([...versions, record]);
        const changed = messages.find((message, position) => !isEqual(message, before[position]));
        if (changed) announce(changed);
    });
    return announced.on;
}
