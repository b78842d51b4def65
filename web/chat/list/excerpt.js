// Finds the place in a search result that has matched.

import { simplify, wordsOf } from '../../client/src/messages/words.js';

/** The most characters of a message that are shown before the match. */
const LEAD = 18;

/** Shortens the text before a match, if possible to whole words. @param {string} before */
export function leadOf(before) {
    const characters = [...before];
    if (characters.length <= LEAD) return before;
    const end = characters.slice(-LEAD).join('');
    return `…${end.replace(/^\S*\s(?=\S)/, '')}`;
}

/**
 * The part of a text that is the first word of a query, whatever their case and accents. The start of a word is preferred.
 * @param {string} text
 * @param {string} query
 * @returns {{start: number, end: number} | undefined}
 */
export function matchIn(text, query) {
    const [word] = wordsOf(query);
    if (!word) return undefined;

    let plain = '';
    /** For each code unit of `plain`, where its character starts in the text. */
    const starts = [];
    // The last two are the voicing marks of half-width kana.
    for (const { 0: character, index } of text.matchAll(/.[\p{M}\uff9e\uff9f]*/gsu)) {
        plain += simplify(character);
        while (starts.length < plain.length) starts.push(index);
    }

    const found = [...plain.matchAll(new RegExp(word, 'g'))].map(({ index }) => index);
    const at = found.find((index) => !/[\p{L}\p{N}]/u.test(plain[index - 1] ?? '')) ?? found[0];
    if (at === undefined) return undefined;
    const last = starts[at + word.length - 1];
    return { start: starts[at], end: starts.find((start) => start > last) ?? text.length };
}
