// Decides who gets no read markers and typing notifications. They come from the session's full address, which answers pings, so
// their recipient could tell from then on when the user is online.

import { client, summaryOf } from '../state/session.js';
import { loadedMessages } from './timelines.js';

/** Whether a chat is with a non-contact to whom the user is not known to have written. @param {string} address */
export function isStranger(address) {
    const contacts = client().people.contacts.get();
    if (summaryOf(address).isGroup || contacts.some((one) => one.address === address)) return false;
    return !loadedMessages(address).some(({ isOwn }) => isOwn);
}
