// The text of a message, with its styling, links and mentions. Nothing in it is read as HTML.

import { findLinks } from '../../client/index.js';
import { isLongText } from '../conversation/folding.js';
import { useUnfolded } from '../conversation/places.js';
import { openGroup } from '../groups/forms.js';
import { isAddress, typedAddress } from '../state/address.js';
import { openChat } from '../state/route.js';
import { texts } from '../texts/texts.js';
import { classes } from '../ui/basics.js';
import { html } from '../vendor/preact.js';
import { actorOf, ME } from './preview.js';
import { parseStyling } from './styling.js';

/** @import { Link, Message } from '../../client/api.js' */
/** @import { Part, Range } from './styling.js' */

const EMOJI_ONLY =
    /^(?:(?:\p{RI}{2}|\p{Extended_Pictographic}(?:\uFE0F|\p{Emoji_Modifier}|\u200D\p{Extended_Pictographic})*) ?){1,3}$/u;
const RIGHT_TO_LEFT = /[\u0590-\u08FF\uFB1D-\uFDFF\uFE70-\uFEFC]/;

/** @param {Link} link @param {string} typed */
function anchor({ url, isPlace }, typed) {
    if (!url.startsWith('xmpp:')) {
        return html`<a href=${url} target="_blank" rel="noopener noreferrer">${isPlace ? `📍 ${texts.place}` : typed}</a>`;
    }
    const address = typedAddress(url);
    if (!isAddress(address)) return typed;

    /** @param {Event} event */
    function follow(event) {
        event.preventDefault();
        if (url.includes('?join')) openGroup(address);
        else openChat(address);
    }
    return html`<a href=${url} onClick=${follow}>${typed}</a>`;
}

/** @param {string} text */
function withLinks(text) {
    const views = [];
    let position = 0;
    for (const link of findLinks(text)) {
        views.push(
            text.slice(position, link.start),
            anchor(link, text.slice(link.start, link.end)),
        );
        position = link.end;
    }
    return [...views, text.slice(position)];
}

/** @param {Message} message @param {Range} range */
function withMentions({ text, mentions }, [position, end]) {
    const views = [];
    for (const mention of mentions) {
        if (mention.start < position || mention.end > end) continue;
        const name = text.slice(mention.start, mention.end);
        views.push(
            withLinks(text.slice(position, mention.start)),
            html`<b class="mention">${name}</b>`,
        );
        position = mention.end;
    }
    return [...views, ...withLinks(text.slice(position, end))];
}

/** @param {Message} message @param {Part[]} parts @returns {unknown[]} */
function draw(message, parts) {
    return parts.flatMap((part) => {
        if (part === '\n') return part;
        if ('tag' in part) return html`<${part.tag}>${draw(message, part.parts)}<//>`;
        return part.isLiteral
            ? message.text.slice(...part.range)
            : withMentions(message, part.range);
    });
}

/** @param {{message: Message}} props */
export function MessageText({ message }) {
    const { text, isUnstyled } = message;
    const [isUnfolded, setUnfolded] = useUnfolded(message);
    const isFolded = !isUnfolded && isLongText(text);
    const start = text.startsWith(ME) ? ME.length : 0;
    const content = isUnstyled
        ? withMentions(message, [start, text.length])
        : draw(message, parseStyling(text, start));
    const look = classes('text', {
        'large-emoji': EMOJI_ONLY.test(text),
        'two-way': RIGHT_TO_LEFT.test(text),
        me: start,
        folded: isFolded,
    });

    /** The button disappears, and the focus stays in its message. @param {{currentTarget: HTMLElement}} event */
    function unfold({ currentTarget }) {
        const menu = currentTarget.closest('article')?.querySelector('[aria-haspopup]');
        if (menu instanceof HTMLElement) menu.focus({ preventScroll: true });
        setUnfolded(true);
    }

    /** Tab can reach a link in the hidden part. @param {{target: Element}} event */
    const reveal = ({ target }) =>
        isFolded && target.matches(':focus-visible') && setUnfolded(true);
    return html`
        <div class=${look} dir="auto" onFocusIn=${reveal}>${start > 0 && html`<b>${actorOf(message)} </b>`}${content}</div>
        ${isFolded && html`<button class="link" onClick=${unfold}>${texts.readMore}</button>`}
    `;
}
