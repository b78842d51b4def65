// The text of a message. Web addresses become links and mentions stand out, but nothing is read as markup.

import { classes } from '../ui/basics.js';
import { html } from '../vendor/preact.js';

/** @import { Message } from '../../client/api.js' */

const LINK = /(https?:\/\/[^\s<>"\p{Cf}\u3000-\u303f\uff00-\uff20]+)/u;
const EMOJI_ONLY = /^(?:\p{Extended_Pictographic}(?:\uFE0F|\p{Emoji_Modifier}|\u200D\p{Extended_Pictographic})* ?){1,3}$/u;

/** The punctuation of the sentence is not part of the link. @param {string} candidate */
function link(candidate) {
    const punctuation = candidate.includes('(') ? ".,;:!?'" : ".,;:!?')";
    let end = candidate.length;
    while (punctuation.includes(candidate[end - 1])) end--;
    const url = candidate.slice(0, end);
    return html`
        <a href=${url} target="_blank" rel="noopener noreferrer">${url}</a>
        ${candidate.slice(end)}
    `;
}

/** @param {string} text */
const withLinks = (text) => text.split(LINK).map((part, index) => (index % 2 ? link(part) : part));

/** @param {{message: Message}} props */
export function MessageText({ message: { text, mentions } }) {
    const parts = [];
    let position = 0;
    for (const { start, end } of mentions) {
        parts.push(
            withLinks(text.slice(position, start)),
            html`<b class="mention">${text.slice(start, end)}</b>`,
        );
        position = end;
    }
    parts.push(withLinks(text.slice(position)));
    return html`<span class=${classes('text', { 'large-emoji': EMOJI_ONLY.test(text) })} dir="auto">${parts}</span>`;
}
