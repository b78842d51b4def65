// Strangers get no read markers, typing notifications or requests for keys, which would show them that the user is online.

import { client } from '../state/session.js';
import { loadedMessages } from './timelines.js';

/** The library decides, but it has not searched the older messages that the page has loaded. @param {string} address */
export const isStranger = (address) =>
    client().people.isStranger(address) && !loadedMessages(address).some(({ isOwn }) => isOwn);
