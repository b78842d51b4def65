// The emoji picker. Its data is loaded when it first opens.

import { matchesName } from '../../client/src/messages/words.js';
import { useEvent, useLoaded } from '../state/live.js';
import { session } from '../state/session.js';
import { fill, LANGUAGE, texts } from '../texts/texts.js';
import { html, useMemo, useRef, useState } from '../vendor/preact.js';
import { Placeholder, Spinner } from './basics.js';
import { SearchField } from './form.js';
import { arrowKeys, isTouchScreen } from './input.js';
import { pointOf } from './menu.js';
import { showOverlay } from './overlays.js';

/** @typedef {[emoji: string, name: string, words: string, ...tones: string[]]} Entry See web/bundle/emoji.js. */

const COLUMNS = 8;
const RECENT_MAX = 32;
const RESULTS_MAX = 160;
const STORAGE_KEY = 'eiderEmoji';
/** After the recent ones, in the order of the data. */
const TABS = /** @type {const} */ ([
    ['recent', '🕘'],
    ['smileys', '😀'],
    ['gestures', '👍'],
    ['nature', '🐻'],
    ['food', '🍎'],
    ['activities', '⚽'],
    ['travel', '🚗'],
    ['objects', '💡'],
    ['symbols', '🔣'],
    ['flags', '🏁'],
]);
const TONES = ['✋', '✋🏻', '✋🏼', '✋🏽', '✋🏾', '✋🏿'];
const moveFocus = arrowKeys('button', {
    ArrowLeft: -1,
    ArrowRight: 1,
    ArrowUp: -COLUMNS,
    ArrowDown: COLUMNS,
});

/** @type {Entry[][] | undefined} */
let catalogue;
/** `recent` has the emoji without their skin tones. @type {{recent: string[], tone: number} | undefined} */
let habits;
session.subscribe(() => (habits = undefined));

async function loadCatalogue() {
    return (catalogue ??= /** @type {Entry[][]} */ (
        await (await fetch(`vendor/emoji-${LANGUAGE}.json`)).json()
    ));
}

function currentHabits() {
    const stored = () =>
        session.get()?.isTrusted && JSON.parse(localStorage.getItem(STORAGE_KEY) ?? 'null');
    return (habits ??= /** @type {NonNullable<typeof habits>} */ (
        stored() || { recent: [], tone: 0 }
    ));
}

/** @param {Partial<NonNullable<typeof habits>>} changes */
function remember(changes) {
    habits = { ...currentHabits(), ...changes };
    if (session.get()?.isTrusted) localStorage.setItem(STORAGE_KEY, JSON.stringify(habits));
}

export const forgetEmoji = () => localStorage.removeItem(STORAGE_KEY);

/** Those with the words in their name come first. @param {Entry[]} all @param {string} query */
function search(all, query) {
    const found = all.filter(([, name, words]) => matchesName(`${name} ${words}`, query));
    return [...new Set([...found.filter(([, name]) => matchesName(name, query)), ...found])].slice(
        0,
        RESULTS_MAX,
    );
}

/** @param {string} label @param {string} sign @param {boolean} isChosen @param {() => void} choose */
const choice = (label, sign, isChosen, choose) =>
    html`<button aria-label=${label} title=${label} aria-pressed=${isChosen} onClick=${choose}>${sign}</button>`;

/**
 * After a click on an emoji, the keys are meant for the message. Returns what each pick must call.
 * @param {HTMLElement | null | undefined} field
 * @param {() => void} close
 */
function useTypingOn(field, close) {
    const wasClicked = useRef(false);
    useEvent(window, 'keydown', (event) => {
        const { key, target } = /** @type {KeyboardEvent} */ (event);
        if (/^(Arrow|Tab)/.test(key)) wasClicked.current = false;
        if (
            !field ||
            !wasClicked.current ||
            target instanceof HTMLInputElement ||
            !/^(.|Enter|Backspace)$/u.test(key)
        )
            return;
        wasClicked.current = false;
        close();
        if (!field.dispatchEvent(new KeyboardEvent('keydown', event))) event.preventDefault();
    });
    return (/** @type {MouseEvent} */ { detail }) => (wasClicked.current = detail > 0);
}

/** @param {{onPick(emoji: string, close: () => void): void, close(): void, field?: HTMLElement | null}} props */
function EmojiPicker({ onPick, close, field }) {
    const notePick = useTypingOn(field, close);
    const { value: tabs = catalogue, error } = useLoaded(loadCatalogue, []);
    // The order stays while the picker is open.
    const { recent } = useMemo(currentHabits, []);
    const [tone, setTone] = useState(currentHabits().tone);
    const [selected, select] = useState(recent.length > 0 ? 0 : 1);
    const [query, setQuery] = useState('');

    const all = tabs?.flat() ?? [];
    const recentEntries = recent.flatMap((one) => all.filter(([emoji]) => emoji === one));
    const entries = query.trim()
        ? search(all, query.trim())
        : ([recentEntries, ...(tabs ?? [])][selected] ?? []);

    /** @param {Entry} entry */
    function button([plain, name, , ...tones]) {
        const emoji = tones[tone - 1] ?? plain;
        const pick = (/** @type {MouseEvent} */ event) => {
            notePick(event);
            remember({
                recent: [...new Set([plain, ...currentHabits().recent])].slice(0, RECENT_MAX),
            });
            onPick(emoji, close);
        };
        return html`<button aria-label=${name} title=${name} onClick=${pick}>${emoji}</button>`;
    }

    /** @param {readonly [keyof typeof texts, string]} tab @param {number} index */
    function tabButton([name, sign], index) {
        const show = () => {
            select(index);
            setQuery('');
        };
        return choice(texts[name], sign, index === selected && !query, show);
    }

    /** @param {string} sign @param {number} index */
    function toneButton(sign, index) {
        const choose = () => {
            setTone(index);
            remember({ tone: index });
        };
        return choice(fill(texts.skinTone, { number: index + 1 }), sign, index === tone, choose);
    }

    const notice = html`<${Placeholder} icon="Search" text=${error ? texts.unreachable : texts.noEmoji} />`;
    return html`
        <div class="emoji-tabs">${TABS.map(tabButton)}</div>
        <${SearchField} label=${texts.searchEmoji} value=${query} onChange=${setQuery} autofocus=${!isTouchScreen()} />
        <div key="${selected} ${query}" class="emoji-grid" onKeyDown=${moveFocus}>
            ${entries.map(button)}
            ${entries.length === 0 && (tabs || error ? notice : html`<${Spinner} />`)}
        </div>
        <div class="emoji-tabs tones">${TONES.map(toneButton)}</div>
    `;
}

/**
 * @param {MouseEvent} event
 * @param {(emoji: string, close: () => void) => void} onPick
 * @param {HTMLElement | null} [field] The composer's, if the emoji are for a message.
 */
export function pickEmoji(event, onPick, field) {
    showOverlay({
        label: texts.emoji,
        look: 'popup emoji-picker',
        at: pointOf(event),
        onClosed() {
            // If the dialog returns the focus to the field, Chromium leaves it without a caret.
            field?.blur();
            field?.focus();
        },
        reachable: field ? '.composer-row > button' : undefined,
        content: (close) => html`<${EmojiPicker} ...${{ onPick, close, field }} />`,
    });
}
