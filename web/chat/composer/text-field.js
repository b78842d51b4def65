// The growing text field, with emoji and mentions.

import { useRedraw } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { IconButton } from '../ui/basics.js';
import { pickEmoji } from '../ui/emoji.js';
import { isComposing } from '../ui/input.js';
import { html } from '../vendor/preact.js';
import { useMentions, withChoice } from './mentions.js';

/** @import { Mention, Person } from '../../client/api.js' */

/**
 * @param {object} props
 * @param {string} props.address
 * @param {string} props.text
 * @param {readonly Mention[]} props.chosen
 * @param {string} props.placeholder
 * @param {{current: HTMLTextAreaElement | null}} props.field
 * @param {Record<string, (() => unknown) | false>} props.keys What each key does instead of its default.
 * @param {import('./draft.js').Text['setText']} props.onChange
 */
export function TextField({ address, text, chosen, placeholder, field, keys, onChange }) {
    const mentions = useMentions(address, text.slice(0, field.current?.selectionStart), insert);
    const redraw = useRedraw();

    /** @param {string} addition @param {number} replacedLength @param {Person} [person] Whom the addition mentions. */
    function insert(addition, replacedLength = 0, person) {
        const input = field.current;
        if (!input) return;
        const replaced = { start: input.selectionStart - replacedLength, end: input.selectionEnd };
        input.setRangeText(addition, replaced.start, replaced.end, 'end');
        input.focus();
        onChange(input.value, person && withChoice(chosen, replaced, addition, person));
    }

    /** @param {KeyboardEvent} event */
    function press(event) {
        /** @type {typeof keys} */
        const actions = mentions?.keys ?? keys;
        const action = actions[event.key];
        if (!action || event.shiftKey || isComposing(event)) return;
        event.preventDefault();
        action();
    }

    /** The picker stays open, for more than one. @param {MouseEvent} event */
    const showEmoji = (event) => pickEmoji(event, (emoji) => insert(emoji), field.current);

    return html`
        ${mentions?.list}
        <${IconButton} icon="Smile" label=${texts.emoji} onClick=${showEmoji} />
        <div class="growing" data-text=${text}>
            <textarea
                ref=${field}
                rows="1"
                dir="auto"
                autocomplete="off"
                aria-label=${texts.message}
                placeholder=${placeholder}
                value=${text}
                onInput=${() => onChange(field.current?.value ?? '')}
                onKeyDown=${press}
                onKeyUp=${mentions && redraw}
                onClick=${redraw}
                ...${mentions?.attributes}
            ></textarea>
        </div>
    `;
}
