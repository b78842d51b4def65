// Checks the file that an app passes to `send`.

import { invalid } from '../errors.js';
import { infoOf, isWebUrl, NUMBERS } from '../messages/files.js';

/**
 * Returns the fields for the outbox, and the bytes that it must store.
 * @param {import('../../api.js').Content} content
 * @returns {Pick<import('./outbox.js').Payload, 'file' | 'uri' | 'url'> & {blob?: Blob}}
 */
export function checkAttachment({ file, attachment }) {
    if (file && attachment)
        throw invalid('A message can have a file or an attachment, but not both.');
    const given = file ? { name: file.name, blob: file } : attachment;
    if (!given) return {};

    const { name, blob, uri, url } = given;
    if (!name || typeof name !== 'string') throw invalid('The file must have a name.');
    if ([blob, uri, url].filter(Boolean).length !== 1)
        throw invalid('An attachment needs one of blob, uri and url.');
    if (blob && typeof blob.arrayBuffer !== 'function') {
        throw invalid(
            'The file must be a File or a Blob. In React Native, send an attachment with a uri.',
        );
    }
    if (blob?.size === 0) throw invalid('The file is empty.');
    if (uri && typeof uri !== 'string') throw invalid('The uri must be a string.');
    if (url && (typeof url !== 'string' || !isWebUrl(url)))
        throw invalid('The url must start with https:// or http://.');

    const info = infoOf({
        ...given,
        type: given.type || blob?.type,
        size: blob?.size ?? given.size,
    });
    for (const field of NUMBERS) {
        const value = info[field] ?? 0;
        if (!Number.isSafeInteger(value) || value < 0)
            throw invalid(`The file's ${field} must be a whole number.`);
    }
    return { file: info, blob, uri, url };
}
