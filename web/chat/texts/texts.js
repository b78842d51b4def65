// The texts in the user's language. English is built in, and each other language is a file with the same keys.

import { ENGLISH } from './english.js';

const LANGUAGES = ['en', 'de', 'es', 'fr', 'zh'];

export const LOCALE =
    navigator.languages.find(
        (tag) => LANGUAGES.includes(tag.split('-')[0]) && !tag.includes('@'),
    ) ?? 'en';
export const LANGUAGE = LOCALE.split('-')[0];
export const texts = { ...ENGLISH };

export async function loadLanguage() {
    if (LANGUAGE === 'en') return;
    try {
        const response = await fetch(`texts/${LANGUAGE}.json`);
        Object.assign(texts, await response.json());
        document.documentElement.lang = LANGUAGE;
        document.title = texts.title;
    } catch (error) {
        console.warn('The page stays in English.', error);
    }
}

/** Replaces placeholders such as `{name}`. @param {string} text @param {Record<string, string | number>} values */
export const fill = (text, values) => text.replace(/\{(\w+)\}/g, (_, key) => String(values[key]));

/** A size as the server shows it: in binary units, unless it is round only in a decimal one. @param {number} bytes */
export function sizeText(bytes) {
    const thousands = Math.min(Math.floor(Math.log10(bytes) / 3), 4);
    const decimal = 1000 ** thousands;
    if (thousands > 1 && bytes % (decimal / 100) === 0 && bytes % 2 ** 20) {
        return `${(bytes / decimal).toLocaleString(LOCALE)}\u00a0${'MGT'[thousands - 2]}B`;
    }
    const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
    const power = Math.min(Math.floor(Math.log2(Math.max(bytes, 1)) / 10), units.length - 1);
    const size = bytes / 1024 ** power;
    const number = size.toLocaleString(LOCALE, { maximumFractionDigits: size < 100 ? 1 : 0 });
    return `${number}\u00a0${units[power]}`;
}
