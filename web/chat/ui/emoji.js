// The emoji picker. It lists ranges of Unicode, so it needs no data file.

import { texts } from '../texts/texts.js';
import { html, useState } from '../vendor/preact.js';
import { arrowKeys } from './input.js';
import { pointOf } from './menu.js';
import { showOverlay } from './overlays.js';

const COLUMNS = 8;
const CATEGORIES = /** @type {const} */ ([
    { name: 'smileys', sign: '😀', ranges: '😀-😷 🙁-🙄 🤐-🤗 🤠-🤥 🤧-🤯 🥰-🥶 🥺 😸-🙀 🙈-🙊 👻 💀 💩' },
    { name: 'gestures', sign: '👍', ranges: '👆-👐 🙏 🙌 💪 ✊-✍ 🤘-🤟 👀 🙅-🙇 🙋 🤦 🤷 👦-👸 💃 🎅' },
    { name: 'nature', sign: '🐻', ranges: '🐭-🐾 🐀-🐬 🦁-🦔 🌱-🌵 🌷-🍄 ☀-☃ ❄ 🌈 🌊 🌙' },
    { name: 'food', sign: '🍎', ranges: '🍅-🍿 🥐-🥨 🌭-🌯 ☕ 🥂' },
    { name: 'activities', sign: '🎉', ranges: '🎀-🎓 🧧 ⚽ 🎠-🏊 📷 📚 📱 💻' },
    { name: 'travel', sign: '🚗', ranges: '🚀-🚨 🚲 ✈ ⛵ 🏔-🏰 🌍' },
    { name: 'symbols', sign: '❤️', ranges: '❤ 🧡 💋-💟 💡-💨 💯 🔥 ✨ ⭐ ✅ ❌ ❓ ❗ ⚠ ⏰ 🔑' },
]);
const moveFocus = arrowKeys('button', { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -COLUMNS, ArrowDown: COLUMNS });

/** @param {string} range */
function expand(range) {
    const [first, last = first] = range.split('-').map((emoji) => emoji.codePointAt(0) ?? 0);
    const characters = Array.from({ length: last - first + 1 }, (_, offset) => String.fromCodePoint(first + offset));
    return characters.map((character) => (/\p{Emoji_Presentation}/u.test(character) ? character : `${character}\uFE0F`));
}

/** @param {{onPick(emoji: string): void}} props */
function EmojiPicker({ onPick }) {
    const [selected, select] = useState(0);
    const emojis = CATEGORIES[selected].ranges.split(' ').flatMap(expand);
    return html`
        <div class="emoji-tabs">
            ${CATEGORIES.map(({ name, sign }, index) => html`
                <button aria-label=${texts[name]} aria-pressed=${index === selected} onClick=${() => select(index)}>
                    ${sign}
                </button>
            `)}
        </div>
        <div key=${selected} class="emoji-grid" onKeyDown=${moveFocus}>
            ${emojis.map((emoji) => html`<button onClick=${() => onPick(emoji)}>${emoji}</button>`)}
        </div>
    `;
}

/** @param {MouseEvent} event @param {(emoji: string) => void} onPick */
export function pickEmoji(event, onPick) {
    showOverlay({
        label: texts.emoji,
        look: 'popup',
        at: pointOf(event),
        content(close) {
            const pick = (/** @type {string} */ emoji) => {
                close();
                onPick(emoji);
            };
            return html`<${EmojiPicker} onPick=${pick} />`;
        },
    });
}
