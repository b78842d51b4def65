// The one kind of error that the library throws.

import * as ns from './protocol/ns.js';

/** @import { Element } from '../vendor/xmpp.js' */

export class ChatError extends Error {
    /** @param {string} code */
    constructor(code, message = code, isTemporary = false) {
        super(message);
        this.name = 'ChatError';
        this.code = code;
        this.isTemporary = isTemporary;
        /** @type {import('../api.js').Reason['quota']} */
        this.quota = undefined;
        /** @type {boolean | undefined} */
        this.isFileGone = undefined;
    }
}

const TEXT_CHARACTERS = 1000;
/** These say nothing about the request itself, whichever type the server gives them. */
const OUTAGES = [
    'resource-constraint',
    'internal-server-error',
    'remote-server-timeout',
    'temporary-auth-failure',
];

/** Reads a stanza error, a stream error or a SASL failure. @param {Element | undefined} element */
export function errorOf(element) {
    // XEP-0363 §6 adds this to `not-acceptable`.
    const limit = element?.getChild('file-too-large', ns.UPLOAD);
    if (limit) {
        const bytes = Number(limit.getChildText('max-file-size'));
        return new ChatError(
            'too-large',
            bytes ? `The server accepts files of up to ${bytes} bytes.` : 'The file is too large.',
        );
    }

    const usage = element?.getChild('quota', ns.EIDER_UPLOAD);
    if (usage) {
        const error = new ChatError('upload-failed', 'The upload quota is full.');
        error.quota = { used: Number(usage.attrs.used), max: Number(usage.attrs.max) };
        return error;
    }

    const code =
        element
            ?.getChildElements()
            .find((child) => !child.is('text'))
            ?.getName() ?? 'undefined-condition';
    const text = element?.getChildText('text')?.slice(0, TEXT_CHARACTERS);
    return new ChatError(
        code,
        text || code,
        element?.attrs.type === 'wait' || OUTAGES.includes(code),
    );
}

/** @param {unknown} error @returns {import('../api.js').Reason} */
export function reasonOf(error) {
    if (!(error instanceof ChatError)) return { code: 'unexpected', message: `${error}` };
    const { code, message, quota, isFileGone } = error;
    return { code, message, ...(quota && { quota }), ...(isFileGone && { isFileGone }) };
}

/** @param {unknown} error */
export const isPermanent = (error) => error instanceof ChatError && !error.isTemporary;

/**
 * For the `catch` of a request that the server may refuse or lack.
 * @param {unknown} error
 * @returns {undefined}
 */
export function ignoreRefusal(error) {
    if (!isPermanent(error)) throw error;
}

/** For the `catch` of background work, in which only a failed request is expected. @param {unknown} error */
export function logUnexpected(error) {
    if (!(error instanceof ChatError)) console.error(error);
}

/**
 * For the `catch` of one of many independent steps, which only the end of the connection stops.
 * @param {{error?: ChatError}} connection
 * @returns {(error: unknown) => void}
 */
export const skipFailure = (connection) => (error) => {
    if (connection.error) throw connection.error;
    logUnexpected(error);
};

/**
 * For the `catch` of a request to one of the user's groups, whose server will probably return.
 * @param {unknown} error
 * @returns {never}
 */
export function expectReturn(error) {
    if (error instanceof ChatError && error.code === 'remote-server-not-found')
        error.isTemporary = true;
    throw error;
}

export const offline = (message = 'The server cannot be reached.') =>
    new ChatError('offline', message, true);

/** @param {string} message */
export const invalid = (message) => new ChatError('invalid', message);
