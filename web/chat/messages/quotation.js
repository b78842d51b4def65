// The message that a reply answers. It has two lines with or without the original, so that its height stays.

import { Picture } from '../encryption/files.js';
import { useLive } from '../state/live.js';
import { authorOf, quotedName } from '../state/members.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html } from '../vendor/preact.js';
import { filesOf, isOwnPhoto } from './media.js';
import { Preview } from './preview.js';

/** @import { Message } from '../../client/api.js' */

/**
 * The quotation in `reply` stands in for a missing message.
 * @param {{message?: Message, caption?: string, reply?: Message, title?: string}} props
 */
export function Quotation({ message, caption, reply, title }) {
    const replyTo = reply?.replyTo;
    useLive(client().people.blocked);
    const photo = message && filesOf(message).find(isOwnPhoto);
    const shown = message && { ...message, text: caption || message.text };
    const quoted = replyTo?.isRetracted ? texts.deleted : replyTo?.text || '…';
    return html`
        <span class="row-text">
            <bdi class="name">${title || (message ? authorOf(message).name : (reply && quotedName(reply)) || texts.earlierMessage)}</bdi>
            <span class="detail">${shown ? html`<${Preview} message=${shown} />` : quoted}</span>
        </span>
        ${photo && html`<${Picture} loading="lazy" link=${photo.url} alt="" />`}
    `;
}
