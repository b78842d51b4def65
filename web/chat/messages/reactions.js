// Reactions: the choice in a message's menu, and the counts below its bubble.

import { reactionOptions } from '../encryption/consent.js';
import { nameInGroup } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { IconButton } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { pickEmoji } from '../ui/emoji.js';
import { attempt } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @import { Message } from '../../client/api.js' */

const QUICK_EMOJIS = ['👍', '❤️', '😂', '😮', '😢', '🙏'];

/** @param {Message} message */
const ownEmojis = ({ reactions }) =>
    reactions.filter(({ isOwn }) => isOwn).map(({ emoji }) => emoji);

/** @param {Message} message @param {string} emoji */
async function toggle(message, emoji) {
    const own = ownEmojis(message);
    const emojis = own.includes(emoji) ? own.filter((other) => other !== emoji) : [...own, emoji];
    const consent = emojis.length > 0 ? await reactionOptions(message) : {};
    if (consent)
        await attempt(
            client().conversation(message.conversation).setReactions(message, emojis, consent),
        );
}

/** @param {{message: Message, close(): void}} props */
export function QuickReactions({ message, close }) {
    const own = ownEmojis(message);
    const react = (/** @type {string} */ emoji) => toggle(message, emoji);

    /** @param {MouseEvent} event */
    function showMore(event) {
        pickEmoji(event, (emoji, closePicker) => {
            closePicker();
            react(emoji);
        });
        close();
    }

    return html`
        <div class="quick-reactions" role="group" aria-label=${texts.react} onClick=${close}>
            ${QUICK_EMOJIS.map(
                (emoji) => html`
                <button role="menuitemcheckbox" aria-checked=${own.includes(emoji)} onClick=${() => react(emoji)}>
                    ${emoji}
                </button>
            `,
            )}
            <${IconButton} role="menuitem" icon="Plus" label=${texts.moreEmoji} onClick=${showMore} />
        </div>
    `;
}

/** @param {{message: Message, mayReact: boolean}} props */
export function Reactions({ message, mayReact }) {
    if (message.reactions.length === 0) return null;
    return html`
        <div class="reactions">
            ${message.reactions.map(
                ({ emoji, senders, isOwn }) => html`
                <button
                    key=${emoji}
                    aria-pressed=${isOwn}
                    disabled=${!mayReact}
                    title=${namesOf(senders, message.conversation)}
                    onClick=${() => toggle(message, emoji)}
                >
                    <span>${emoji}</span>
                    <small>${senders.length}</small>
                </button>
            `,
            )}
        </div>
    `;
}

/** @param {readonly string[]} senders @param {string} conversation */
function namesOf(senders, conversation) {
    const { isGroup } = summaryOf(conversation);
    return senders
        .map((sender) => (isGroup ? nameInGroup(conversation, sender) : nameOf(sender)))
        .join(', ');
}

/** @param {string} conversation @param {Message['reactions']} reactions */
export function showReactions(conversation, reactions) {
    const rows = reactions.map(
        ({ emoji, senders }) => html`
            <li class="row">
                ${emoji}
                <bdi>${namesOf(senders, conversation)}</bdi>
            </li>
        `,
    );
    showDialog(
        texts.reactions,
        () => html`
            <ul>
                ${rows}
            </ul>
        `,
    );
}
