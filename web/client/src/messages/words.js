// How text is compared in searches and filters. The server has the same rules, and tests/cases/words.json checks both.

/** Accents, the vowel signs of Hebrew and Arabic, invisible characters, and skin tones. */
const IGNORED =
    /[\u0300-\u036f\u0591-\u05bd\u05bf\u05c1\u05c2\u05c4\u05c5\u05c7\u064b-\u065f\u0670\ufe00-\ufe0f]|[\xad\u0640\u200c]|\u200d|\ud83c[\udffb-\udfff]/g;
/** @type {Record<string, string>} */
const VARIANTS = {
    ß: 'ss',
    ı: 'i',
    ø: 'o',
    ł: 'l',
    đ: 'd',
    æ: 'ae',
    œ: 'oe',
    ς: 'σ',
    '’': "'",
    '\u0629': '\u0647',
    '\u0649': '\u064a',
    '\u06cc': '\u064a',
    '\u06a9': '\u0643',
};
const VARIANT = new RegExp(`[${Object.keys(VARIANTS).join('')}]`, 'g');
const ARABIC_DIGIT = /[\u0660-\u0669\u06f0-\u06f9]/g;

/** Older versions of Hermes lack Unicode's properties. @param {string} exact @param {string} approximate */
function characterClass(exact, approximate) {
    try {
        return new RegExp(`[${exact}]`, 'u').source;
    } catch {
        return `[${approximate}]`;
    }
}

/** The source of an expression for a letter, a digit or a combining mark. It needs the flag `u`. */
export const LETTER = characterClass(
    '\\p{L}\\p{N}\\p{M}',
    '0-9A-Za-z\xc0-\u1fff\u3040-\ud7ff\u{20000}-\u{3ffff}',
);
const EMOJI = characterClass('\\p{Extended_Pictographic}', '\u2600-\u27bf\u{1f300}-\u{1faff}');
const MARK = characterClass('\\p{M}', '\u0300-\u036f');
/** Normalising sorts a run of marks, in quadratic time. No real text has more than 30 (UAX #15). */
const MANY_MARKS = new RegExp(`(${MARK}{30})${MARK}+`, 'gu');
/** Arabic ligatures that would each become a whole phrase. */
const PHRASES = /[\ufdfa\ufdfb]/g;
const FLAG = '[\u{1f1e6}-\u{1f1ff}]{2}';
const WORD = new RegExp(`${LETTER}+|${FLAG}|${EMOJI}`, 'gu');

/** Thai, Lao, Tibetan, Burmese, Khmer, Chinese and Japanese have no spaces, and Korean attaches its particles. */
export const UNSPACED =
    /[\u0e00-\u109f\u1100-\u11ff\u1780-\u17ff\u2e80-\ua4cf\ua960-\ua97f\uac00-\ud7ff\uf900-\ufaff\u{20000}-\u{3ffff}]/u;
/** Hebrew and Arabic attach articles and prepositions to the start of a word. */
const PREFIXED = /[\u0590-\u06ff]/;

/** Removes what people do not type alike: case, accents, width, and the variants of a letter. @param {string} text */
export const simplify = (text) =>
    text
        .replace(PHRASES, '')
        .replace(MANY_MARKS, '$1')
        .normalize('NFKD')
        .toLowerCase()
        .replace(IGNORED, '')
        .replace(VARIANT, (letter) => VARIANTS[letter])
        .replace(ARABIC_DIGIT, (digit) => `${digit.charCodeAt(0) % 16}`)
        .normalize('NFC');

/** The simplified words of a text. Each emoji is one. @param {string} text @returns {string[]} */
export const wordsOf = (text) => simplify(text).match(WORD) ?? [];

/**
 * The search in messages: each word of the query must begin a word of the text.
 * @param {string} text
 * @param {string} query
 * @param {boolean} [findsMiddles] Any part of a word suffices.
 */
export function matchesText(text, query, findsMiddles) {
    const terms = wordsOf(query);
    const words = wordsOf(text);
    /** @param {string} term */
    const isFound = (term) =>
        findsMiddles || UNSPACED.test(term) || PREFIXED.test(term)
            ? words.some((word) => word.includes(term))
            : words.some((word) => word.split(UNSPACED).some((part) => part.startsWith(term)));
    return terms.length > 0 && terms.every(isFound);
}

/** The filter of a list, in which any part of a name matches. @param {string} name @param {string} query */
export function matchesName(name, query) {
    const simple = simplify(name);
    return simplify(query)
        .split(/\s+/)
        .every((part) => simple.includes(part));
}
