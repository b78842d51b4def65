// Finds links as people type them. Only `https:`, `http:`, `mailto:` and `xmpp:` can result.

/** @typedef {{start: number, end: number, url: string, isPlace?: boolean}} Link */

/** Quotation marks, and the punctuation of Chinese and Japanese, end a link. */
const REST = String.raw`[^\s<>"“”„«»‹›\p{Cf}\u3000-\u303f\uff00-\uff20]`;
const LETTER = String.raw`[\p{Script=Latin}\d_-]`;
const DOMAIN = String.raw`(?:${LETTER}{1,63}\.){1,6}(?<ending>[a-z]{2,24})(?!${LETTER}|://)`;
const CANDIDATE = new RegExp(
    [
        String.raw`(?<scheme>https?://|xmpp:|mailto:)${REST}+`,
        String.raw`geo:(?<latitude>-?[\d.]+),(?<longitude>-?[\d.]+)${REST}*`,
        String.raw`(?<user>[\p{Script=Latin}\w.+-]{1,64}@)?${DOMAIN}(?::\d+)?(?<path>/${REST}*)?`,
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

/** @param {string} text @returns {Link[]} */
export function findLinks(text) {
    /** @type {Link[]} */
    const links = [];
    for (const { 0: candidate, index: start, groups = {} } of text.matchAll(CANDIDATE)) {
        const { scheme, latitude, longitude, user, ending, path } = groups;
        if (!scheme && !latitude && !ending) continue;

        const typed = trimmed(candidate);
        const end = start + typed.length;
        const add = (/** @type {string} */ url) =>
            links.push({ start, end, url, isPlace: Boolean(latitude) });
        if (scheme) {
            if (typed.length > scheme.length)
                add(scheme.toLowerCase() + typed.slice(scheme.length));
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
