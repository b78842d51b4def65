// The checkboxes of a selection, and the bar that forwards, copies, saves or deletes it. This is loaded on demand.

import '../app.js';
import { unreadLineIn } from '../conversation/places.js';
import { captionsInBubbles } from '../conversation/rows.js';
import { deleteMessages, deletionHint, mayDelete } from '../messages/actions.js';
import { isForwardable, showForward } from '../messages/forward.js';
import { useLayer } from '../state/layers.js';
import { useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { fill, texts } from '../texts/texts.js';
import { clockTime } from '../texts/time.js';
import { Icon, IconButton, Spinner } from '../ui/basics.js';
import { confirmAction } from '../ui/dialog.js';
import { attempt, copyText, showToast } from '../ui/toast.js';
import { html, useLayoutEffect, useRef, useState } from '../vendor/preact.js';
import { extendedTo, isSelectable, selectedIn, toggled } from './keys.js';
import { saveSelected, transcriptOf } from './saving.js';
import { endSelection, selection } from './selection.js';

/** @import { Message, Timeline } from '../../client/api.js' */

/** Each becomes a message or an upload of its own. */
const SELECTED_MAX = 100;

/** @param {readonly Message[]} messages */
const captionsIn = (messages) =>
    captionsInBubbles(messages, unreadLineIn(messages[0]?.conversation));

/** It covers its message, so that a click anywhere counts. @param {{keys: string[], messages: Message[], timeline: Timeline}} props */
export function Box({ keys, messages, timeline }) {
    const own = messages.filter(isSelectable).map(({ key }) => key);
    const isChecked = own.every((key) => keys.includes(key));
    const input = useRef(/** @type {HTMLElement | null} */ (null));
    useLayoutEffect(() => {
        if (isChecked && keys.length === 1) input.current?.focus({ preventScroll: true });
    }, []);
    if (own.length === 0) return null;

    /** @param {MouseEvent & {currentTarget: HTMLInputElement}} event */
    function choose(event) {
        const current = selection.get();
        const all = timeline.get().messages;
        const next =
            event.shiftKey && own.length === 1
                ? extendedTo(keys, own[0], all, captionsIn(all))
                : toggled(keys, own);
        if (next.length > SELECTED_MAX) {
            event.preventDefault();
            showToast(fill(texts.tooManySelected, { count: SELECTED_MAX }));
        } else {
            selection.set(current && next.length > 0 ? { ...current, keys: next } : undefined);
        }
    }

    const [first] = messages;
    const name = `${authorOf(first).name}, ${clockTime(first.time)}`;
    const label = fill(messages.length > 1 ? texts.selectAlbum : texts.selectMessage, { name });
    return html`
        <div class="select">
            <input ref=${input} type="checkbox" aria-label=${label} checked=${isChecked} onClick=${choose} />
            <span><${Icon} name="Check" /></span>
        </div>
    `;
}

/** @param {{keys: string[], timeline: Timeline}} props */
export function Bar({ keys, timeline }) {
    const all = useLive(timeline).messages;
    const selected = selectedIn(keys, all, captionsIn(all));
    const [isSaving, setSaving] = useState(false);
    useLayer(true, endSelection);
    useLayoutEffect(() => {
        if (selected.length === 0) endSelection();
    }, [selected.length]);
    const messages = selected.map(({ message }) => message);

    function forward() {
        if (messages.every(isForwardable)) showForward(selected, endSelection);
        else showToast(texts.cannotForwardAll);
    }

    async function save() {
        setSaving(true);
        if (await attempt(saveSelected(selected))) endSelection();
        setSaving(false);
    }

    function remove() {
        if (!messages.every(mayDelete)) return showToast(texts.cannotDeleteAll);
        const hint = fill(texts.deleteSelectedHint, { count: selected.length });
        const consequence = deletionHint(hint, messages[0]);
        const parts = selected.flatMap(({ message, caption }) =>
            caption ? [message, caption] : message,
        );
        // After an error, the next attempt must not repeat those that are done.
        const remaining = () => parts.filter(({ key }) => !isDeleted(timeline, key));
        confirmAction(texts.deleteForAll, consequence, () => deleteMessages(remaining()));
    }

    const copy = async () => (await copyText(transcriptOf(selected))) && endSelection();
    return html`
        <div class="bar chat-header selection-bar">
            <${IconButton} icon="X" label=${texts.cancel} onClick=${endSelection} />
            <h2 aria-live="polite">${fill(texts.selectedCount, { count: selected.length })}</h2>
            <${IconButton} icon="Forward" label=${texts.forward} onClick=${forward} />
            <${IconButton} icon="Copy" label=${texts.copy} onClick=${copy} />
            ${isSaving ? html`<${Spinner} />` : html`<${IconButton} icon="Download" label=${texts.save} onClick=${save} />`}
            <${IconButton} icon="Trash2" label=${texts.delete} onClick=${remove} />
        </div>
    `;
}

/** @param {Timeline} timeline @param {string} key */
const isDeleted = (timeline, key) =>
    !timeline.get().messages.some((one) => one.key === key && !one.retracted);
