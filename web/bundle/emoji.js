// Writes the emoji picker's data for each of the page's languages to the current directory.
// A file has a list for each tab. An entry is the emoji, its name, its search words, and its five skin tones if it has any.
/// <reference path="../client/src/stores/node-fs.d.ts" />

import { readFile, writeFile } from 'node:fs/promises';

/** @typedef {{emoji: string, label: string, version: number, group?: number, order: number, tags?: string[]}} Emoji */
/** @typedef {Emoji & {skins?: (Emoji & {tone: number | number[]})[]}} EmojiWithSkins */

const LANGUAGES = ['en', 'de', 'es', 'fr', 'zh'];
/** Emojibase's groups, without that of the components. */
const GROUPS = [0, 1, 3, 4, 6, 5, 7, 8, 9];
/** The oldest supported systems show later emoji as boxes. */
const VERSION_MAX = 15;

/** Keyboards omit this variation selector, and only equal reactions are counted together. @param {Emoji} entry */
const characters = ({ emoji }) => emoji.replace(/^(\p{Emoji_Presentation})\uFE0F$/u, '$1');

/** @param {EmojiWithSkins} entry */
function row(entry) {
    const words = (entry.tags ?? []).filter((tag) => !entry.label.includes(tag));
    const skins = (entry.skins ?? []).filter(
        ({ tone, version }) => typeof tone === 'number' && version <= VERSION_MAX,
    );
    return JSON.stringify([
        characters(entry),
        entry.label,
        words.join(' '),
        ...skins.map(characters),
    ]);
}

for (const language of LANGUAGES) {
    /** @type {EmojiWithSkins[]} */
    const all = JSON.parse(
        await readFile(`node_modules/emojibase-data/${language}/data.json`, 'utf8'),
    );
    const supported = all
        .filter(({ version }) => version <= VERSION_MAX)
        .sort((one, other) => one.order - other.order);
    const tabs = GROUPS.map((tab) => supported.filter(({ group }) => group === tab).map(row));
    await writeFile(`emoji-${language}.json`, `[${tabs.map((rows) => `[${rows}]`).join(',\n')}]\n`);
}
