// Data forms, encodings, and the checks that keep an app's input from ending the stream.

import { xml } from '../../vendor/xmpp.js';
import { invalid } from '../errors.js';
import { fromBinary } from '../platform.js';
import * as ns from './ns.js';

/** @import { XmlElement } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

const FORBIDDEN_CHARACTERS = /[^\t\n\r\x20-\uD7FF\uE000-\uFFFD\u{10000}-\u{10FFFF}]/gu;
const NAME = /^[A-Za-z_][\w.-]*$/;
const DEPTH_MAX = 16;

/** Characters that XML forbids become spaces. Text that was pasted from an office program has them. @param {Element} element */
export const serialise = (element) => String(element).replace(FORBIDDEN_CHARACTERS, ' ');

/** @param {string | undefined} value */
export const isTrue = (value) => value === 'true' || value === '1';

/** @param {string} text */
export const fromBase64 = (text) => fromBinary(atob(text));

/** The value of a field in an element's forms. @param {Element | undefined} parent @param {string} name */
export function fieldOf(parent, name) {
    const fields = parent?.getChildren('x', ns.FORMS).flatMap((one) => one.getChildren('field'));
    return fields?.find(({ attrs }) => attrs.var === name)?.getChildText('value');
}

/** @param {string | string[]} values */
const valuesOf = (values) => [values].flat().map((value) => xml('value', {}, value));

/** XEP-0004. Fields without a value are left out. @param {Record<string, string | string[] | undefined>} fields */
export function form(fields) {
    return xml(
        'x',
        { xmlns: ns.FORMS, type: 'submit' },
        Object.entries(fields).map(
            ([name, value]) => value !== undefined && xml('field', { var: name }, valuesOf(value)),
        ),
    );
}

/** @param {XmlElement} element @returns {Element} */
export function fromPlain({ name, attrs = {}, children = [] }, depth = 0) {
    const names = [name, ...Object.keys(attrs).filter((key) => key !== 'xml:lang')];
    if (!names.every((one) => NAME.test(one)))
        throw invalid(`<${name}> has an invalid name or attribute name.`);
    if (depth === 0 && !attrs.xmlns) throw invalid(`<${name}> needs an xmlns attribute.`);
    if (depth > DEPTH_MAX) throw invalid(`Elements can be nested ${DEPTH_MAX} deep.`);
    return xml(
        name,
        { ...attrs },
        children.map((child) => (typeof child === 'string' ? child : fromPlain(child, depth + 1))),
    );
}

/** @param {Element} element @returns {XmlElement} */
export function toPlain({ name, attrs, children }) {
    return {
        name,
        attrs,
        children: children.map((child) => (typeof child === 'string' ? child : toPlain(child))),
    };
}
