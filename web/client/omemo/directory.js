// The device lists and bundles in people's PEP services (XEP-0384 0.3 §4.2 to §4.4).

import { asOwner, publishWith, pubsub } from '../src/protocol/items.js';
import { xml } from '../vendor/xmpp.js';
import { fromBase64, toBase64 } from './bytes.js';
import { OMEMO, readId } from './envelope.js';
import { isPublicKey } from './protobuf.js';

/** @import { Connection } from '../src/protocol/connection.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Bundle, PreKey } from './picomemo.js' */

export const DEVICE_LIST = `${OMEMO}.devicelist`;
const SIGNATURE_BYTES = 64;
const PRE_KEYS_MAX = 200;

/** @param {number} id */
const bundleNode = (id) => `${OMEMO}.bundles:${id}`;

/** @param {Element | undefined} element @param {string} attribute @returns {PreKey | undefined} */
function readPreKey(element, attribute) {
    const id = readId(element?.attrs[attribute]);
    const key = fromBase64(element?.text());
    return id !== undefined && isPublicKey(key) ? { id, key } : undefined;
}

/** Its signature is not checked yet. @param {Element | undefined} element @returns {Bundle | undefined} */
function readBundle(element) {
    const identity = fromBase64(element?.getChildText('identityKey'));
    const signature = fromBase64(element?.getChildText('signedPreKeySignature'));
    const signedPreKey = readPreKey(element?.getChild('signedPreKeyPublic'), 'signedPreKeyId');
    const listed =
        element?.getChild('prekeys')?.getChildren('preKeyPublic').slice(0, PRE_KEYS_MAX) ?? [];
    const preKeys = listed.flatMap((preKey) => readPreKey(preKey, 'preKeyId') ?? []);
    const isValid =
        isPublicKey(identity) && signature.length === SIGNATURE_BYTES && preKeys.length > 0;
    return isValid && signedPreKey ? { identity, signature, signedPreKey, preKeys } : undefined;
}

/** @param {Bundle} bundle */
export function writeBundle({ identity, signature, signedPreKey, preKeys }) {
    const listed = preKeys.map(({ id, key }) =>
        xml('preKeyPublic', { preKeyId: id }, toBase64(key)),
    );
    return xml(
        'bundle',
        { xmlns: OMEMO },
        xml('signedPreKeyPublic', { signedPreKeyId: signedPreKey.id }, toBase64(signedPreKey.key)),
        xml('signedPreKeySignature', {}, toBase64(signature)),
        xml('identityKey', {}, toBase64(identity)),
        xml('prekeys', {}, listed),
    );
}

export class Directory {
    #tools;

    /** @param {import('../src/cipher.js').Tools} tools */
    constructor(tools) {
        this.#tools = tools;
    }

    /** @param {Connection} connection @param {string} address */
    async devices(connection, address) {
        const list = await this.#read(connection, address, DEVICE_LIST, 'list');
        return [
            ...new Set(list?.getChildren('device').flatMap(({ attrs }) => readId(attrs.id) || [])),
        ];
    }

    /** @param {Connection} connection @param {string} address @param {number} id */
    async bundle(connection, address, id) {
        return readBundle(await this.#read(connection, address, bundleNode(id), 'bundle'));
    }

    /** @param {Connection} connection @param {number[]} ids */
    setDevices(connection, ids) {
        const devices = ids.map((id) => xml('device', { id }));
        return this.#publish(connection, DEVICE_LIST, xml('list', { xmlns: OMEMO }, devices));
    }

    /** @param {Connection} connection @param {number} id @param {Bundle} bundle */
    setBundle(connection, id, bundle) {
        return this.#publish(connection, bundleNode(id), writeBundle(bundle));
    }

    /**
     * The list changes last, because its event makes a device that is in use publish both again.
     * @param {Connection} connection
     * @param {number[]} ids
     */
    async removeDevices(connection, ids) {
        for (const id of ids) await this.deleteBundle(connection, id);
        const listed = await this.devices(connection, connection.account);
        const others = listed.filter((id) => !ids.includes(id));
        if (others.length < listed.length) await this.setDevices(connection, others);
    }

    /** @param {Connection} connection @param {number} id */
    async deleteBundle(connection, id) {
        await connection
            .request('set', asOwner(xml('delete', { node: bundleNode(id) })))
            .catch(this.#tools.ignoreRefusal);
    }

    /** @param {Connection} connection @param {string} address @param {string} node @param {string} name */
    async #read(connection, address, node, name) {
        const { expectReturn, ignoreRefusal } = this.#tools;
        const request = pubsub(xml('items', { node, max_items: 1 }));
        const result = await connection
            .request('get', request, address)
            .catch(expectReturn)
            .catch(ignoreRefusal);
        return result?.getChild('items')?.getChild('item')?.getChild(name, OMEMO);
    }

    /**
     * The members of a group need not be contacts, so everybody may read it.
     * @param {Connection} connection
     * @param {string} node
     * @param {Element} payload
     */
    async #publish(connection, node, payload) {
        const item = xml('item', { id: 'current' }, payload);
        await publishWith(connection, node, item, { 'pubsub#access_model': 'open' });
    }
}
