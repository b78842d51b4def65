// A mark tells the user's other devices since when she wants a conversation encrypted. Only her account can read the node.
// There is no mark for "off", so the server cannot turn encryption off.

import { eventOf, publishPrivate, pubsub, readPrivate } from '../src/protocol/items.js';
import { EIDER_OMEMO_MARKS as MARKS } from '../src/protocol/ns.js';
import { xml } from '../vendor/xmpp.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */

/** @param {Element | undefined} item */
const sinceOf = (item) => Number(item?.getChild('encrypted', MARKS)?.attrs.since) || undefined;

/** @param {Connection} connection @param {string} address */
export const readMark = async (connection, address) =>
    sinceOf(await readPrivate(connection, MARKS, address));

/** @param {Connection} connection @param {string} id @param {number} since */
export const writeMark = (connection, id, since) =>
    publishPrivate(
        connection,
        MARKS,
        xml('item', { id }, xml('encrypted', { xmlns: MARKS, since })),
    );

/** @param {Connection} connection @param {string} id */
export const deleteMark = (connection, id) =>
    connection.request('set', pubsub(xml('retract', { node: MARKS }, xml('item', { id }))));

/** The marks in a notification. A removed one has no `since`. The caller checks the sender. @param {Element} stanza */
export const marksOf = (stanza) =>
    (eventOf(stanza, MARKS)?.getChildElements() ?? []).map((item) => ({
        address: item.attrs.id ?? '',
        since: sinceOf(item),
    }));
