// Finds links as people type them. Only `https:`, `http:`, `mailto:` and `xmpp:` can result.

import { UNSPACED } from './words.js';

/** @import { Link } from '../../api.js' */

// Older versions of Hermes lack named groups and Unicode's properties.
const INVISIBLE = String.raw`\xad\u061c\u180e\u200b-\u200f\u202a-\u202e\u2060-\u206f`;
/** Quotation marks, and the punctuation of Chinese and Japanese, end a link. */
const STOP = String.raw`[\s<>"“”„«»‹›${INVISIBLE}\u3000-\u303f\uff00-\uff20]`;
const UNBROKEN = `(?:(?!${STOP}).)`;
/** The sentence goes on in `/docを見て`. Such a script belongs to a link only after a delimiter, as in `/wiki/東京2020大会`. */
const REST = `(?:[/=#_:+-](?=${UNSPACED.source})${UNBROKEN}+|(?!${UNSPACED.source})${UNBROKEN})`;
const LETTER = String.raw`[\w\xc0-\xd6\xd8-\xf6\xf8-\u024f\u1e00-\u1eff-]`;
const DOMAIN = String.raw`(?:${LETTER}{1,63}\.){1,6}([a-z]{2,24})(?!${LETTER}|://)`;
const CANDIDATE = new RegExp(
    [
        String.raw`(https?:(?=//)|xmpp:|mailto:)(?:(?://www\.)?${UNSPACED.source}${UNBROKEN}*|${REST}+)`,
        String.raw`geo:(-?[\d.]+),(-?[\d.]+)${REST}*`,
        String.raw`((?:${LETTER}|[.+]){1,64}@)?${DOMAIN}(?::\d+)?((?=/)${REST}+)?`,
        // This skips the rest of a word, in which no link can begin.
        `${LETTER}+`,
    ].join('|'),
    'giu',
);
/** Without a scheme, `www.` or a path, only these count, so that `photo.zip` and a missing space make no link. */
const COMMON_ENDING =
    /^(com|org|net|edu|gov|info|io|app|dev|eu|at|au|be|br|ca|ch|cn|de|dk|es|fr|it|jp|mx|nl|se|tv|tw|uk)$/;
/** @type {Record<string, string | undefined>} */
const OPENING = { ')': '(', ']': '[', '}': '{' };

/** The punctuation of the sentence is not part of the link. @param {string} candidate */
function trimmed(candidate) {
    const count = (/** @type {string} */ character) => candidate.split(character).length;
    const surplus = Object.fromEntries(
        Object.keys(OPENING).map((one) => [one, count(one) - count(OPENING[one] ?? '')]),
    );
    let end = candidate.length;
    while (".,;:!?'’…،؛؟".includes(candidate[end - 1]) || surplus[candidate[end - 1]]-- > 0) end--;
    return candidate.slice(0, end);
}

/** @type {typeof import('../../api.js').findLinks} */
export function findLinks(text) {
    /** @type {Link[]} */
    const links = [];
    for (const match of text.matchAll(CANDIDATE)) {
        const [candidate, scheme, latitude, longitude, user, ending, path] = match;
        const start = match.index;
        if (!scheme && !latitude && !ending) continue;

        const typed = trimmed(candidate);
        const end = start + typed.length;
        const add = (/** @type {string} */ url) =>
            links.push({ start, end, url, isPlace: Boolean(latitude) });
        if (scheme) {
            const rest = typed.slice(scheme.length);
            if (/[^/]/.test(rest)) add(scheme.toLowerCase() + rest);
        } else if (latitude) {
            add(`https://www.openstreetmap.org/?mlat=${latitude}&mlon=${longitude}&zoom=16`);
        } else if (!/[/@\\.]/.test(text.charAt(start - 1)) || text.endsWith('..', start)) {
            if (user) add(`mailto:${typed}`);
            else if (/^www\./i.test(typed) || (path ? /^[a-z]+$/ : COMMON_ENDING).test(ending))
                add(`https://${typed}`);
        }
    }
    return links;
}
