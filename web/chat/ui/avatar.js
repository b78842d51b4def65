// A round picture, or coloured initials. A profile is requested only when its avatar comes into view.

import { useLive } from '../state/live.js';
import { loadProfile, profileOf } from '../state/profiles.js';
import { client } from '../state/session.js';
import { html, useEffect, useRef } from '../vendor/preact.js';
import { Icon } from './basics.js';

const HUES = [8, 32, 95, 165, 198, 225, 268, 325];

/** @param {string} text */
export function hueOf(text) {
    const hash = [...text].reduce(
        (sum, character) => (sum * 31 + character.charCodeAt(0)) % 65_521,
        0,
    );
    return { '--hue': String(HUES[hash % HUES.length]) };
}

/** The non-joiner keeps two Arabic letters from forming a word. @param {string} name */
function initials(name) {
    const letters = name.split(/\s/).flatMap((word) => word.match(/^[\p{L}\p{N}]/u) ?? []);
    return (letters.slice(0, 2).join('\u200C') || [...name].slice(0, 1).join('')).toUpperCase();
}

/** @param {{address?: string, name: string, isGroup?: boolean, size?: 'small' | 'medium' | 'large'}} props */
export function Avatar({ address = '', name, isGroup, size }) {
    const element = useRef(/** @type {Element | null} */ (null));
    const { url } = useLive(profileOf(address));
    const isOffline = useLive(client().status).state === 'offline';
    useEffect(() => {
        if (isOffline || !address || !element.current) return;
        const observer = new IntersectionObserver(
            (entries) => entries.at(-1)?.isIntersecting && loadProfile(address),
        );
        observer.observe(element.current);
        return () => observer.disconnect();
    }, [address, isOffline]);

    const substitute = isGroup
        ? html`<${Icon} name="Users" />`
        : html`<span data-initials=${initials(name)}></span>`;
    return html`
        <span ref=${element} class="avatar ${size ?? ''}" style=${hueOf(address || name)} aria-hidden="true">
            ${url ? html`<img src=${url} alt="" />` : substitute}
        </span>
    `;
}
