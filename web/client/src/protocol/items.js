// Reads and publishes the items of pubsub nodes (XEP-0060).

import { xml } from '../../vendor/xmpp.js';
import { ignoreRefusal } from '../errors.js';
import * as ns from './ns.js';
import { form } from './xml.js';

/** @import { Child, Element } from '../../vendor/xmpp.js' */
/** @import { Connection } from './connection.js' */

/** @param {Child[]} children */
export const pubsub = (...children) => xml('pubsub', { xmlns: ns.PUBSUB }, children);

/** @param {Element} action */
export const asOwner = (action) => xml('pubsub', { xmlns: `${ns.PUBSUB}#owner` }, action);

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
 * Publishes an item to one of the account's nodes, which gets these settings. They are a precondition (§7.1.5), so a node that
 * another app has created with other settings must be configured first.
 * @param {Connection} connection
 * @param {string} node
 * @param {Element} item
 * @param {Record<string, string>} settings
 */
export async function publishWith(connection, node, item, settings) {
    /** @param {string} type */
    const formOf = (type) => form({ FORM_TYPE: `${ns.PUBSUB}#${type}`, ...settings });
    const options = xml('publish-options', {}, formOf('publish-options'));
    const request = pubsub(xml('publish', { node }, item), options);
    await connection.request('set', request).catch(async (error) => {
        if (error.code !== 'conflict') throw error;
        await connection.request('set', asOwner(xml('configure', { node }, formOf('node_config'))));
        await connection.request('set', request);
    });
}

/**
 * Publishes an item that only the user's own devices can read (XEP-0223).
 * @param {Connection} connection
 * @param {string} node
 * @param {Element} item
 */
export const publishPrivate = (connection, node, item) =>
    publishWith(connection, node, item, {
        'pubsub#persist_items': 'true',
        'pubsub#max_items': 'max',
        'pubsub#send_last_published_item': 'never',
        'pubsub#access_model': 'whitelist',
    });
