// The dialogs of Eider's own functions, and a fix for those of Converse.

import { openChat } from './common.js';
import { texts } from './texts.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {{jid: string, isRoom: boolean, name: string, text: string, date?: string}} Result
 */

/**
 * @param {Converse} converse
 * @param {string} title
 * @param {unknown} content
 */
export function showDialog({ env: { html, render } }, title, content) {
    const dialog = Object.assign(document.createElement('dialog'), {
        ariaLabel: title,
        onclose: () => dialog.remove(),
    });
    const close = html`<button class="action" @click=${() => dialog.close()}>${texts.close}</button>`;
    render(html`<h2>${title}</h2>${content}${close}`, dialog);
    document.getElementById('conversejs')?.append(dialog);
    dialog.showModal();
    return dialog;
}

/**
 * Shows a search field, and results that each open a chat.
 * @param {Converse} converse
 * @param {{title: string, label: string, words: string, find(words: string): Promise<Result[] | null>}} search
 */
export function showSearch(converse, { title, label, words, find }) {
    const { html, render } = converse.env;
    const input = Object.assign(document.createElement('input'), {
        className: 'form-control',
        maxLength: 100,
        value: words,
    });
    const output = Object.assign(document.createElement('div'), {
        className: 'chat-list',
        ariaLive: 'polite',
    });
    let newest = words;
    /** @param {Result} result */
    const item = (
        result,
    ) => html`<li><button @click=${() => openChat(converse, result).then(() => dialog.close())}>
        <bdi class="recent-name">${result.name}</bdi><small>${result.date}</small><bdi class="recent-text">${result.text}</bdi>
    </button></li>`;
    /** @param {Event} [event] */
    async function search(event) {
        event?.preventDefault();
        const wanted = (newest = input.value.trim());
        const results = await find(wanted);
        if (wanted !== newest) return;
        const note = results ? texts.nothingFound : texts.failed;
        render(
            results?.length ? html`<ul>${results.map(item)}</ul>` : wanted && html`<p>${note}</p>`,
            output,
        );
    }
    const dialog = showDialog(
        converse,
        title,
        html`
        <form @submit=${search}><label>${label}${input}</label><button class="btn btn-primary">${texts.search}</button></form>
        ${output}`,
    );
    search();
}

/**
 * A closed confirmation dialog of Converse would keep its listener, which cancels every Enter on the page.
 * @param {Converse} converse
 */
export function releaseEnterKey({ api }) {
    const modal = Object.getPrototypeOf(api.elements.registry['converse-confirm-modal'].prototype);
    const disconnect = modal.disconnectedCallback;
    modal.disconnectedCallback = function () {
        removeEventListener('keydown', this.onKeyDown);
        disconnect.call(this);
    };
}
