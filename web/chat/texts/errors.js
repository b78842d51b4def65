// Explains the library's errors in everyday words.

import { fill, sizeText, texts } from './texts.js';

/** @import { Reason } from '../../client/api.js' */

/** @typedef {Record<string, keyof typeof texts>} Explanations */

/** @type {Explanations} */
const GENERAL = {
    offline: 'unreachable',
    timeout: 'unreachable',
    forbidden: 'notAllowed',
    'not-allowed': 'notAllowed',
    'not-acceptable': 'notAllowed',
    'not-authorized': 'notAllowed',
    'policy-violation': 'notAllowed',
    'registration-required': 'membersOnly',
    'item-not-found': 'noSuchAddress',
    'service-unavailable': 'noSuchAddress',
    'remote-server-not-found': 'noSuchAddress',
    'remote-server-timeout': 'noSuchAddress',
    'resource-constraint': 'limitReached',
    'last-owner': 'lastOwner',
    'too-large': 'tooLarge',
    'upload-failed': 'uploadFailed',
    'download-failed': 'downloadFailed',
    'cannot-remove-location': 'cannotRemoveLocation',
    'missing-keys': 'somebodyWithoutKeys',
    'cannot-encrypt': 'cannotEncrypt',
    unconfirmed: 'mayHaveArrived',
    unsupported: 'notOffered',
    'feature-not-implemented': 'notOffered',
};

/** An error whose message is already meant for the user. */
export class ExplainedError extends Error {}

/** @param {unknown} error */
export const codeOf = (error) => String(/** @type {Reason | undefined} */ (error)?.code);

/** @param {unknown} error @param {Explanations} [specific] What some codes mean for this action. */
export function explain(error, specific) {
    if (error instanceof ExplainedError) return error.message;
    const { quota, isFileGone } = /** @type {Partial<Reason>} */ (error ?? {});
    if (isFileGone) return texts.fileGone;
    if (quota)
        return fill(texts.quotaFull, { used: sizeText(quota.used), size: sizeText(quota.max) });
    return texts[specific?.[codeOf(error)] ?? GENERAL[codeOf(error)]] ?? texts.failed;
}
