// The bar above a chat.

import { CallButtons } from '../calls/buttons.js';
import { encryptionItem } from '../encryption/signs.js';
import { showGroupInfo } from '../groups/details.js';
import { chatActions } from '../list/actions.js';
import { MuteSign } from '../list/muting.js';
import { showChatSearch } from '../list/search.js';
import { openGallery } from '../messages/open-gallery.js';
import { typingText } from '../messages/preview.js';
import { confirmBlock, showContactInfo } from '../people/details.js';
import { Person } from '../people/person.js';
import { useLive } from '../state/live.js';
import { isSelf, memberName, membersOf, rightsOf } from '../state/members.js';
import { closeChat } from '../state/route.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { IconButton } from '../ui/basics.js';
import { useIsOffline } from '../ui/connection.js';
import { MenuButton, showMenu } from '../ui/menu.js';
import { html } from '../vendor/preact.js';

/** @import { ConversationSummary } from '../../client/api.js' */

const NAMES_MAX = 12;

/** @param {ConversationSummary} summary */
function useSubtitle({ address, isGroup, left }) {
    const typing = useLive(client().conversation(address).typing);
    const members = useLive(membersOf(address));
    const contact = useLive(client().people.contacts).find((one) => one.address === address);
    const isBlocked = useLive(client().people.blocked).includes(address);
    const rights = useLive(rightsOf(address));
    const isOffline = useIsOffline();
    if (!client().conversations.get()) return '';
    if (typing.length > 0) return typingText(typing, { address, isGroup });
    if (rights?.isForEverybody && !left) return texts.channelForEverybody;
    if (isGroup) {
        const others = members.filter((member) => !isSelf(member));
        if (left || others.length === 0) return texts.group;
        return [
            ...others.slice(0, NAMES_MAX).map(memberName),
            others.length > NAMES_MAX ? '…' : texts.you,
        ].join(', ');
    }
    // A stranger can take any name, so the address is shown with it.
    if (!contact) return address;
    return isOffline || isBlocked || contact.presence === 'offline' ? '' : texts[contact.presence];
}

/** @param {{summary: ConversationSummary}} props */
export function ChatHeader({ summary }) {
    const { address, isGroup } = summary;
    const name = client().conversations.get() ? summary.name : texts.title;
    const infoLabel = isGroup ? texts.groupInfo : texts.contactInfo;
    const showInfo = () => (isGroup ? showGroupInfo(address) : showContactInfo(address));

    /** @param {MouseEvent} event */
    function openMenu(event) {
        const mayBlock = !isGroup && !client().people.blocked.get().includes(address);
        showMenu(event, texts.chatOptions, [
            { icon: 'Info', label: infoLabel, run: showInfo },
            { icon: 'Image', label: texts.gallery, run: () => openGallery(address) },
            encryptionItem(address),
            ...chatActions(summary),
            mayBlock && {
                icon: 'Ban',
                label: texts.block,
                isDanger: true,
                run: () => confirmBlock(address),
            },
        ]);
    }

    return html`
        <div class="bar chat-header">
            <${IconButton} icon="ArrowLeft" label=${texts.back} look="back" onClick=${closeChat} />
            <h2>
                <button class="row" title=${infoLabel} onClick=${showInfo}>
                    <${Person} address=${address} name=${name} isGroup=${isGroup} detail=${useSubtitle(summary)} />
                </button>
            </h2>
            <${MuteSign} summary=${summary} />
            <${CallButtons} address=${address} />
            <${IconButton} icon="Search" label=${texts.searchChat} onClick=${() => showChatSearch(address)} />
            <${MenuButton} label=${texts.chatOptions} onClick=${openMenu} />
        </div>
    `;
}
