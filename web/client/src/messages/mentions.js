// Mentions (XEP-0372). The stanza counts the code points of its whole body, and the API the UTF-16 units of the text.

import { xml } from '../../vendor/xmpp.js';
import { resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Mention } from '../../api.js' */

const MENTIONS_MAX = 100;
/** Thai, Lao, Burmese, Khmer, Japanese and Chinese have no spaces between words. */
const UNSPACED = /[\u0e00-\u0eff\u1000-\u109f\u1780-\u17ff\u3040-\u30ff\u3400-\u9fff]/;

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

/** Those whose names are still in an edited text. @param {import('../../api.js').Message} message @param {string} edited */
export function keepMentions({ text, mentions }, edited) {
    let end = 0;
    return mentions.flatMap((mention) => {
        const name = text.slice(mention.start, mention.end);
        const start = edited.indexOf(name, end);
        if (start < 0) return [];
        end = start + name.length;
        return { ...mention, start, end };
    });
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
        hasWord(text.toLowerCase(), nickname.toLowerCase())
    );
}

/** @param {string} text @param {string} word */
function hasWord(text, word) {
    /** Older versions of Hermes lack `\p{L}`. @param {string} inner @param {string} outer */
    const continues = (inner, outer) =>
        (/\d/.test(outer) ||
            outer !== outer.toUpperCase() ||
            /[\u05d0-\u0dff\uac00-\ud7a3]/.test(outer)) &&
        !UNSPACED.test(inner);
    for (let start = text.indexOf(word); start >= 0; start = text.indexOf(word, start + 1)) {
        const [before, after] = [text.charAt(start - 1), text.charAt(start + word.length)];
        if (!continues(word[0], before) && !continues(word[word.length - 1], after)) return true;
    }
    return false;
}

function personIn(uri = '') {
    try {
        const address = decodeURIComponent(/^xmpp:([^?#]*)/.exec(uri)?.[1] ?? '');
        return address && (resourceOf(address) ? { nickname: resourceOf(address) } : { address });
    } catch {
        return undefined;
    }
}
