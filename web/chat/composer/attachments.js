// The files that the user has chosen for each chat. They stay until they are sent, or the page is closed.

import { liveValue, useLive } from '../state/live.js';
import { perAddress } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';
import { withoutMetadata } from './photos.js';

export const attachmentsOf = perAddress(() => liveValue(/** @type {File[]} */ ([])));
const preparationsOf = perAddress(() => liveValue(0));

/** @param {File} file */
async function prepare(file) {
    try {
        return await withoutMetadata(file);
    } catch {
        showToast(fill(texts.locationKept, { name: file.name }));
        return file;
    }
}

/** @param {string} address */
export function useAttachments(address) {
    const files = attachmentsOf(address);
    const preparations = preparationsOf(address);
    const append = (/** @type {File} */ file) => files.set([...files.get(), file]);

    /** One at a time, because a decoded photo takes much memory. @param {File[]} added */
    async function attach(added) {
        preparations.set(preparations.get() + 1);
        for (const file of added) append(await prepare(file));
        preparations.set(preparations.get() - 1);
    }

    return { files: useLive(files), isPreparing: useLive(preparations) > 0, setFiles: files.set, append, attach };
}
