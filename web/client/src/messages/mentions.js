// Mentions (XEP-0372). The stanza counts the code points of its whole body, and the API the UTF-16 units of the text.

import { xml } from '../../vendor/xmpp.js';
import { resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { LETTER } from './words.js';

/** @import { Mention } from '../../api.js' */
/** @typedef {{start: number, end: number}} Range */

const MENTIONS_MAX = 100;
/** Thai, Lao, Burmese, Khmer, Japanese and Chinese have no spaces between words. Korean has them. */
const UNSPACED = /[\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u3040-\u30ff\u3400-\u9fff]/;
/** The variation selector of an emoji is a combining mark, too. */
const IN_WORD = `(?!${UNSPACED.source}|[\ufe00-\ufe0f])${LETTER}`;
const JOINED_BEFORE = new RegExp(`${IN_WORD}[-_.@]?$`, 'u');
/** Korean attaches titles and particles to a name. */
const JOINED_AFTER = new RegExp(`^(?:[-_.@]|(?![\uac00-\ud7a3]))${IN_WORD}`, 'u');
const QUOTED_LINE = /^>.*/gm;
/** From where a URL could have a name as a whole word. */
const URL_PATH = new RegExp(`(:(?=//)|\\.[a-z]{2,}(?=/))(?:(?!${UNSPACED.source})\\S)*`, 'g');

/** @param {import('../outbox/outbox.js').Entry} entry @param {string} quotation It precedes the text in the body. */
export function writeMentions({ to, text = '', mentions = [] }, quotation) {
    /** @param {number} index */
    const offset = (index) => [...(quotation + text.slice(0, index))].length;
    return mentions.map(({ address, nickname, start, end }) => {
        const uri = `xmpp:${encodeURI(address ?? `${to}/${nickname}`).replace(/[?#]/g, encodeURIComponent)}`;
        return xml('reference', {
            xmlns: ns.REFERENCE,
            type: 'mention',
            uri,
            begin: offset(start),
            end: offset(end),
        });
    });
}

/**
 * @param {import('../../vendor/xmpp.js').Element} stanza
 * @param {string} body
 * @param {string} text The body without its quotation and URL.
 * @param {number} skipped The length of that quotation.
 */
export function readMentions(stanza, body, text, skipped) {
    const references = stanza.getChildren('reference', ns.REFERENCE).slice(0, MENTIONS_MAX);
    const characters = references.length ? [...body] : [];
    /** @param {string | undefined} offset */
    const indexAt = (offset) => characters.slice(0, Number(offset)).join('').length - skipped;

    /** @type {Mention[]} */
    const mentions = [];
    for (const { attrs } of references.sort(
        (one, other) => Number(one.attrs.begin) - Number(other.attrs.begin),
    )) {
        const person = attrs.type === 'mention' && personIn(attrs.uri);
        const start = indexAt(attrs.begin);
        const end = indexAt(attrs.end);
        const fits = start >= (mentions.at(-1)?.end ?? 0) && start < end && end <= text.length;
        if (person && fits) mentions.push({ ...person, start, end });
    }
    return mentions;
}

/**
 * Those whose names are still in an edited text.
 * @param {{text: string, mentions: readonly Mention[]}} original
 * @param {string} edited
 */
export function keepMentions({ text, mentions }, edited) {
    if (edited === text) return [...mentions];
    /** @type {Mention[]} */
    const kept = [];
    // "Anna" must not take the place of "Anna Berg".
    for (const mention of [...mentions].sort((one, other) => lengthOf(other) - lengthOf(one))) {
        const name = text.slice(mention.start, mention.end);
        const wasWord = isWord(text, mention);
        const place = placesOf(name, edited).find(
            (one) => isFree(one, kept) && (!wasWord || isWord(edited, one)),
        );
        if (place) kept.push({ ...mention, ...place });
    }
    return kept.sort(byStart);
}

/** @param {Range} range */
const lengthOf = ({ start, end }) => end - start;

/** @param {Range} one @param {Range} other */
export const byStart = (one, other) => one.start - other.start;

/** @param {Range} range @param {readonly Range[]} taken */
export const isFree = ({ start, end }, taken) =>
    taken.every((other) => other.end <= start || other.start >= end);

/** @param {string} name @param {string} text */
export function placesOf(name, text) {
    /** @type {Range[]} */
    const places = [];
    if (!name) return places;
    for (let start = text.indexOf(name); start >= 0; start = text.indexOf(name, start + 1))
        places.push({ start, end: start + name.length });
    return places;
}

/** Whether a name stands alone, unlike "Anna" in "Annabel" or "Anna-Lena". @param {string} text @param {Range} range */
export function isWord(text, { start, end }) {
    const before = text.slice(Math.max(0, start - 3), start);
    return (
        (UNSPACED.test(text[start]) || !JOINED_BEFORE.test(before)) &&
        (UNSPACED.test(text[end - 1]) || !JOINED_AFTER.test(text.slice(end, end + 3)))
    );
}

/**
 * Whether a group's message names the user or answers her, as the server decides it for the list and for push.
 * @param {import('../../api.js').Message} message
 * @param {string} account
 * @param {import('../groups/group.js').Group | undefined} group
 */
export function mentionsUser(
    { isOwn, text, mentions, replyTo },
    account,
    group,
    nickname = group?.nickname ?? group?.bookmark?.getChildText('nick'),
) {
    if (isOwn || !group) return false;
    if (replyTo?.author === account || mentions.some(({ address }) => address === account))
        return true;
    if (!nickname) return false;
    return (
        replyTo?.author === `${group.address}/${nickname}` ||
        mentions.some((mention) => mention.nickname === nickname) ||
        hasNickname(text, mentions, nickname)
    );
}

/**
 * References count by their target, and quotations and links not at all. tests/cases/mentions.json checks this and the server.
 * @param {string} text
 * @param {readonly Mention[]} mentions
 * @param {string} nickname
 */
function hasNickname(text, mentions, nickname) {
    const plain = mentions
        .reduceRight((rest, { start, end }) => `${rest.slice(0, start)} ${rest.slice(end)}`, text)
        .toLowerCase()
        .replace(QUOTED_LINE, '')
        .replace(URL_PATH, '$1 ');
    return placesOf(nickname.toLowerCase(), plain).some((place) => isWord(plain, place));
}

function personIn(uri = '') {
    try {
        const address = decodeURIComponent(/^xmpp:([^?#]*)/.exec(uri)?.[1] ?? '');
        return address && (resourceOf(address) ? { nickname: resourceOf(address) } : { address });
    } catch {
        return undefined;
    }
}
