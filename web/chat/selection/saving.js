// Saves selected messages. Several files become one archive, because browsers allow only one download for a click.

import { filesOf } from '../messages/media.js';
import { actorOf, previewOf } from '../messages/preview.js';
import { fetchFile, saveBlob, saveFile } from '../messages/saving.js';
import { nameOf } from '../state/profiles.js';
import { summaryOf } from '../state/session.js';
import { ExplainedError } from '../texts/errors.js';
import { fill, sizeText, texts } from '../texts/texts.js';
import { timeFormat } from '../texts/time.js';
import { zip, ZIP_BYTES_MAX } from './zip.js';

/** @import { Selected } from './keys.js' */

const STAMP = timeFormat({ dateStyle: 'short', timeStyle: 'short' });

/** A file appears by its name, because its link can have a key. @param {Selected[]} selected */
export function transcriptOf(selected) {
    const lines = selected.map(({ message, caption }) => {
        const names = filesOf(message).map(({ name }) => name);
        const parts = names.length
            ? [...names, message.text, caption?.text]
            : [previewOf(message).text];
        return `[${STAMP.format(message.time)}] ${actorOf(message)}: ${parts.filter(Boolean).join(' – ')}`;
    });
    return lines.join('\n');
}

/** It saves what it can, and then reports the files that are missing. @param {Selected[]} selected */
export async function saveSelected(selected) {
    const { conversation, time } = selected[selected.length - 1].message;
    const title = nameOf(conversation, summaryOf(conversation).name);
    const files = selected.flatMap(({ message }) =>
        filesOf(message).map((file) => ({ file, time: message.time })),
    );
    const hasText = selected.some(
        ({ message, caption }) => caption || message.text || filesOf(message).length === 0,
    );
    const transcript = new Blob([`${transcriptOf(selected)}\n`]);
    if (files.length === 0) return saveBlob(transcript, `${title}.txt`);
    if (files.length === 1 && files[0].file.url && !hasText) return saveFile(files[0].file);

    const entries = hasText ? [{ name: `${texts.messages}.txt`, time, blob: transcript }] : [];
    const missing = [];
    let bytes = 0;
    for (const { file, time: sent } of files) {
        const blob = file.url && (await fetchFile(file).catch(console.warn));
        if (blob) entries.push({ name: file.name, time: sent, blob });
        else missing.push(file.name);
        bytes += blob ? blob.size : 0;
        if (bytes > ZIP_BYTES_MAX)
            throw new ExplainedError(fill(texts.tooMuchToSave, { size: sizeText(ZIP_BYTES_MAX) }));
    }

    if (entries.length > 0) saveBlob(await zip(entries), `${title}.zip`);
    if (missing.length > 0)
        throw new ExplainedError(fill(texts.notSaved, { count: missing.length, name: missing[0] }));
}
