// An app's own JSON in a message or a group (XEP-0335).

import { invalid } from '../errors.js';
import * as ns from '../protocol/ns.js';

/** @import { Data } from '../../api.js' */

/** Comparing and storing a value are recursive. */
const DEPTH_MAX = 32;

/** @param {any} value @returns {boolean} */
const isShallow = (value, depth = 0) =>
    !value ||
    typeof value !== 'object' ||
    (depth < DEPTH_MAX && Object.values(value).every((part) => isShallow(part, depth + 1)));

/** @param {any} value */
const isData = (value) =>
    value && typeof value === 'object' && !Array.isArray(value) && isShallow(value);

/** @param {import('../../vendor/xmpp.js').Element | undefined} parent @returns {Data | undefined} */
export function readData(parent) {
    const text = parent?.getChildText('json', ns.JSON_DATA);
    try {
        const data = text && JSON.parse(text);
        return isData(data) ? data : undefined;
    } catch {
        return undefined;
    }
}

/**
 * The outbox stores data as one of the app's elements.
 * @param {Pick<import('../../api.js').Content, 'data' | 'elements'>} content
 */
export function elementsOf({ data, elements }) {
    if (data === undefined) return elements;
    if (!isData(data))
        throw invalid(`The data must be an object, nested at most ${DEPTH_MAX} deep.`);
    const json = { name: 'json', attrs: { xmlns: ns.JSON_DATA }, children: [JSON.stringify(data)] };
    return [...(elements ?? []), json];
}
