// Adds the roles, labels and keyboard access that Converse's markup lacks.

import { texts } from './texts.js';

/** @type {Record<string, Record<string, string>>} */
const ATTRIBUTES = {
    'converse-controlbox-navback converse-icon': {
        role: 'button',
        tabindex: '0',
        'aria-label': texts.back,
    },
    'converse-chat-content': { tabindex: '0' },
    'converse-popover button': { 'aria-label': texts.help },
    'a.open-room, a.dropdown-item:not([href])': { role: 'button', tabindex: '0' },
    '.occupant-list > :not(li)': { role: 'listitem' },
    '.occupant-list > * > li': { role: 'none' },
    'img.chat-image': { alt: texts.photo },
    'figure.audio-player': { role: 'figure' },
    '.modal-title': { role: 'heading', 'aria-level': '2' },
    '.modal .nav-pills': { role: 'tablist' },
};

export function accessibility() {
    let isScheduled = false;
    const repair = () => {
        isScheduled = false;
        // Converse uses the names of its translations, such as zh_CN, as language tags.
        for (const element of document.querySelectorAll('[lang*="_"]')) {
            element.setAttribute('lang', element.getAttribute('lang')?.replace('_', '-') ?? '');
        }
        for (const title of document.querySelectorAll('.modal-title')) {
            title.closest('.modal')?.setAttribute('aria-label', title.textContent ?? '');
        }
        // Some labels refer to the name of their field instead of its id.
        for (const label of document.querySelectorAll('label')) {
            if (!label.control)
                label.parentElement
                    ?.querySelector('input')
                    ?.setAttribute('aria-label', label.textContent ?? '');
        }
        for (const [selector, attributes] of Object.entries(ATTRIBUTES)) {
            for (const element of document.querySelectorAll(
                `:is(${selector}):not([data-repaired])`,
            )) {
                for (const [name, value] of Object.entries(attributes))
                    element.setAttribute(name, value);
                element.toggleAttribute('data-repaired');
            }
        }
    };
    new MutationObserver(() => {
        if (!isScheduled) requestAnimationFrame(repair);
        isScheduled = true;
    }).observe(document.body, { childList: true, subtree: true });
    document.addEventListener('keydown', ({ key, target }) => {
        if (
            key === 'Enter' &&
            target instanceof HTMLElement &&
            target.matches('[data-repaired][role=button]')
        )
            target.click();
    });
}
