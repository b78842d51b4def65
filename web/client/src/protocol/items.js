// Reads and publishes the items of pubsub nodes (XEP-0060).

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import * as ns from './ns.js';
import { form } from './xml.js';

/** @import { Child, Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from './connection.js' */

/** @param {Child[]} children */
export const pubsub = (...children) => xml('pubsub', { xmlns: ns.PUBSUB }, children);

/**
 * The `<items/>` of a notification. The caller checks its sender.
 * @param {Element} stanza
 * @param {string} node
 */
export function eventOf(stanza, node) {
    const items = stanza.getChild('event', ns.EVENT)?.getChild('items');
    return items?.attrs.node === node && stanza.attrs.type !== 'error' ? items : undefined;
}

/** @param {Promise<Element | undefined>} request */
export async function itemsOf(request) {
    return (await request.catch(ignoreRefusal))?.getChild('items')?.getChildren('item') ?? [];
}

/** @param {Connection} connection @param {string} node @param {string} id */
export async function readPrivate(connection, node, id) {
    const items = await itemsOf(
        connection.request('get', pubsub(xml('items', { node }, xml('item', { id })))),
    );
    return items.find(({ attrs }) => attrs.id === id);
}

/**
 * Publishes an item that only the user's own devices can read (XEP-0223).
 * @param {Connection} connection
 * @param {string} node
 * @param {Element} item
 */
export async function publishPrivate(connection, node, item) {
    const options = form({
        FORM_TYPE: `${ns.PUBSUB}#publish-options`,
        'pubsub#persist_items': 'true',
        'pubsub#max_items': 'max',
        'pubsub#send_last_published_item': 'never',
        'pubsub#access_model': 'whitelist',
    });
    await connection.request(
        'set',
        pubsub(xml('publish', { node }, item), xml('publish-options', {}, options)),
    );
}
