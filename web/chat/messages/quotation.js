// The message that a reply answers. It has two lines with or without the original, so that its height stays.

import { Picture } from '../encryption/files.js';
import { useLive } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';
import { filesOf, isOwnPhoto } from './media.js';
import { Preview } from './preview.js';

/** @import { Message } from '../../client/api.js' */

/**
 * `replyTo` stands in for a missing message.
 * @param {{message?: Message, caption?: string, replyTo?: Message['replyTo'], title?: string}} props
 */
export function Quotation({ message, caption, replyTo, title }) {
    useLive(client().people.blocked);
    const photo = message && filesOf(message).find(isOwnPhoto);
    const shown = message && { ...message, text: caption || message.text };
    const quoted = replyTo?.isRetracted ? texts.deleted : replyTo?.text || '…';
    return html`
        <span class="row-text">
            <bdi class="name">${title || (message ? authorOf(message).name : texts.earlierMessage)}</bdi>
            <span class="detail">${shown ? html`<${Preview} message=${shown} />` : quoted}</span>
        </span>
        ${photo && html`<${Picture} loading="lazy" link=${photo.url} alt="" />`}
    `;
}
