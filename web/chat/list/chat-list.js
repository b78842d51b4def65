// The rows of the list of chats.

import { trayOf } from '../composer/attachments.js';
import { mediaOf } from '../messages/media.js';
import { DeliveryState, Preview, reactionText, typingText } from '../messages/preview.js';
import { isLocal } from '../state/address.js';
import { useLive } from '../state/live.js';
import { authorOf, membersOf } from '../state/members.js';
import { loadSenderNames, senderNameOf, useName } from '../state/profiles.js';
import { openChat, route } from '../state/route.js';
import { client } from '../state/session.js';
import { fill, texts } from '../texts/texts.js';
import { listTime, startOfDay } from '../texts/time.js';
import { Avatar } from '../ui/avatar.js';
import { classes, Icon } from '../ui/basics.js';
import { contextGestures } from '../ui/input.js';
import { MenuButton, showMenu } from '../ui/menu.js';
import { html, useEffect, useMemo, useState } from '../vendor/preact.js';
import { chatActions } from './actions.js';
import { MuteSign } from './muting.js';

/** @import { ConversationSummary } from '../../client/api.js' */

/** These fill a screen, and are drawn one frame before the others. */
const FIRST_ROWS = 20;

/** The members of a group are loaded only when it is opened. @param {readonly ConversationSummary[]} chats */
function useSenderNames(chats) {
    const { state } = useLive(client().status);
    const senders = chats.flatMap(({ address, isGroup, latest }) =>
        isGroup && isLocal(address) && latest?.sender && !latest.isOwn ? latest.sender : [],
    );
    useEffect(() => {
        if (state !== 'online') return;
        const load = () => loadSenderNames(senders).catch(console.warn);
        load();
        return client().people.onProfile((address) => senders.includes(address) && load());
    }, [state, senders.join()]);
}

/** @param {{chats: readonly ConversationSummary[], label?: string, onOpen?(): void}} props */
export function ChatList({ chats, label = texts.chats, onOpen }) {
    const { address } = useLive(route);
    const [limit, setLimit] = useState(FIRST_ROWS);
    useEffect(() => setLimit(Infinity), []);
    useSenderNames(chats);
    const shown = chats.slice(0, limit);
    return html`
        <ul aria-label=${label} onClick=${onOpen}>
            ${shown.map(
                (summary) =>
                    html`<${ChatRow} key=${summary.address} summary=${summary} isOpen=${summary.address === address} />`,
            )}
        </ul>
    `;
}

/** @param {{summary: ConversationSummary, isOpen: boolean}} props */
function ChatRow({ summary, isOpen }) {
    const { address, isGroup, latest, muted, pinned, unread, markedUnread, unsentState } = summary;
    const isQuiet = muted || summary.mentionsOnly;
    const name = useName(address, summary.name);
    const label = fill(texts.optionsFor, { name });
    const openMenu = (/** @type {MouseEvent} */ event) =>
        showMenu(event, label, chatActions(summary));

    const draw = () => html`
        <li class=${classes('chat-row', { unread: unread || markedUnread, muted: isQuiet })}>
            <button class="row" aria-current=${isOpen} onClick=${() => openChat(address)} ...${contextGestures(openMenu)}>
                <${Avatar} address=${address} name=${name} isGroup=${isGroup} />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${name}</bdi>
                        ${latest && html`<time>${listTime(latest.time)}</time>`}
                    </span>
                    <span class="line">
                        <span class="detail"><${Latest} summary=${summary} isOpen=${isOpen} /></span>
                        ${unsentState && html`<${DeliveryState} state=${unsentState} />`}
                        <${MuteSign} summary=${summary} />
                        ${pinned && html`<${Icon} name="Pin" label=${texts.pinned} />`}
                        ${summary.mentioned && html`<${MentionBadge} />`}
                        ${(unread > 0 || markedUnread) && html`<${UnreadBadge} count=${markedUnread ? 0 : unread} />`}
                    </span>
                </span>
            </button>
            <${MenuButton} icon="ChevronDown" label=${label} onClick=${openMenu} />
        </li>
    `;
    return useMemo(draw, [summary, isOpen, name, startOfDay(Date.now())]);
}

/** Without a count, it is a dot. @param {{count: number}} props */
export function UnreadBadge({ count }) {
    const shown = count > 99 ? '99+' : count || '';
    return html`<span class="badge" role="img" aria-label=${fill(texts.unreadCount, { count: shown }).trim()}>${shown}</span>`;
}

function MentionBadge() {
    return html`<span class="badge mentioned"><${Icon} name="AtSign" label=${texts.mentioned} /></span>`;
}

/** @param {{summary: ConversationSummary, isOpen: boolean}} props */
function Latest({ summary, isOpen }) {
    const { address, latest, isGroup, left, reaction } = summary;
    const conversation = client().conversation(address);
    const typing = useLive(conversation.typing);
    const [file] = useLive(trayOf(address)).files;
    const draft =
        useLive(conversation.draft) ||
        (file && (mediaOf(file)?.kind === 'voice' ? texts.voice : file.name));
    useLive(membersOf(address));
    useLive(senderNameOf(latest?.sender ?? ''));
    if (left) return summary.isGone ? texts.groupGone : texts.notMember;
    if (typing.length > 0) return html`<em>${typingText(typing, { address, isGroup })}</em>`;
    if (draft && !isOpen)
        return html`
            <em>${texts.draft}</em>
            ${` ${draft}`}
        `;
    if (!latest) return texts.noMessages;
    if (reaction && !summary.unread) return reactionText(summary);
    return html`
        ${
            latest.isOwn &&
            !latest.pendingChange &&
            !['sent', summary.unsentState].includes(latest.state) &&
            html`<${DeliveryState} state=${latest.state} />`
        }
        ${
            (isGroup || latest.isOwn) &&
            html`
            <bdi>${authorOf(latest).name}</bdi>
            ${': '}
        `
        }
        <${Preview} message=${latest} />
    `;
}
