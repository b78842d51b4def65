// The store for Node.js: one file for each key, which is replaced by renaming.
/// <reference path="./node-fs.d.ts" />

import { mkdir, open, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { platform } from 'node:os';
import { serial } from '../tasks.js';

/** @type {typeof import('../../node.js').fileStore} */
export function fileStore(directory) {
    const inTurn = serial();
    /** @param {string} key */
    const pathOf = (key) => `${directory}/${encodeURIComponent(key)}`;
    /** @param {string} key */
    const get = (key) =>
        readFile(pathOf(key)).catch((error) =>
            error.code === 'ENOENT' ? undefined : Promise.reject(error),
        );
    return {
        get,
        update: (key, change) =>
            inTurn(async () => {
                const value = change(await get(key));
                await mkdir(directory, { recursive: true, mode: 0o700 });
                if (value) {
                    await writeFile(`${pathOf(key)}.new`, value, { mode: 0o600, flush: true });
                    await rename(`${pathOf(key)}.new`, pathOf(key));
                } else {
                    await rm(pathOf(key), { force: true });
                }

                // Windows cannot flush a directory.
                if (platform() === 'win32') return;
                const handle = await open(directory);
                await handle.sync().finally(() => handle.close());
            }),
    };
}
