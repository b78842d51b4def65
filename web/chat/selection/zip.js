// Writes a ZIP archive without compression, which photos and videos do not need.

import { downloadZip } from '../vendor/zip.js';

/** @typedef {{name: string, time: number, blob: Blob}} Entry */

/** The browser holds the whole archive, and some programs cannot read a larger one. */
export const ZIP_BYTES_MAX = 2_000_000_000;
const NAME_CHARACTERS = 60;

/** A sender chooses the name, so it must neither leave the archive's directory nor replace another file. @param {string} name @param {Set<string>} taken */
function safeName(name, taken) {
    const plain = name.replace(/[\p{Cc}"*/:<>?\\|]/gu, '_').replace(/^[. ]+|[. ]+$/g, '') || '_';
    const ending = plain.match(/\.[^.]{1,10}$/)?.[0] ?? '';
    const stem = [...plain.slice(0, plain.length - ending.length)]
        .slice(0, NAME_CHARACTERS)
        .join('');
    for (let count = 1; ; count++) {
        const candidate = stem + (count > 1 ? ` (${count})` : '') + ending;
        if (taken.has(candidate.toLowerCase())) continue;
        taken.add(candidate.toLowerCase());
        return candidate;
    }
}

/** @param {Entry[]} entries Together at most `ZIP_BYTES_MAX`. */
export function zip(entries) {
    const taken = new Set();
    const files = entries.map(({ name, time, blob }) => ({
        name: safeName(name, taken),
        lastModified: time,
        input: blob,
    }));
    return downloadZip(files).blob();
}
