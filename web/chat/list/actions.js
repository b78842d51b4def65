// What the user can do with a whole chat, from the list and from the chat's header.

import { isStranger } from '../conversation/strangers.js';
import { confirmLeave } from '../groups/leaving.js';
import { nameOf } from '../state/profiles.js';
import { closeChat, route } from '../state/route.js';
import { client, isListed, summaryOf } from '../state/session.js';
import { mayKeepDeleted, mayKeepGroup } from '../state/settings.js';
import { codeOf, ExplainedError } from '../texts/errors.js';
import { fill, texts } from '../texts/texts.js';
import { confirmAction } from '../ui/dialog.js';
import { notificationItems } from './muting.js';

/** @import { ConversationSummary } from '../../client/api.js' */
/** @import { MenuItem } from '../ui/menu.js' */

/** @param {ConversationSummary} summary @returns {MenuItem[]} */
export function chatActions(summary) {
    const { address, name, pinned, archived, markedUnread, unread, latest, isGroup, left } =
        summary;
    const conversation = client().conversation(address);
    const closeIfOpen = () => route.get().address === address && closeChat();

    async function markRead() {
        const isPrivate = isStranger(address);
        if (latest) conversation.markRead(latest, { includesUnreadable: true, isPrivate });
        if (markedUnread) await conversation.setFlags({ markedUnread: false });
    }

    function markUnread() {
        closeIfOpen();
        return conversation.setFlags({ markedUnread: true });
    }

    function confirmDelete() {
        const hint = fill(isGroup ? texts.hideGroupHint : texts.deleteChatHint, {
            name: nameOf(address, name),
        });
        const isKept = (isGroup && mayKeepGroup(address)) || mayKeepDeleted([client().address]);
        const consequence = isKept ? `${hint} ${texts.keptForAdmins}` : hint;
        let seen = latest;
        confirmAction(texts.deleteChat, consequence, async () => {
            // The library cannot know that this dialog has covered a new message.
            const newest = summaryOf(address).latest;
            const isNew = newest && newest.key !== seen?.key && newest.time >= (seen?.time ?? 0);
            try {
                if (!isNew) return await conversation.delete().then(closeIfOpen);
            } catch (error) {
                if (codeOf(error) !== 'conflict') throw error;
            }
            seen = summaryOf(address).latest;
            throw new ExplainedError(texts.chatChanged);
        });
    }

    /** @type {MenuItem} */
    const readState =
        unread > 0 || markedUnread
            ? { icon: 'CheckCheck', label: texts.markRead, run: markRead }
            : { icon: 'MessageSquareDot', label: texts.markUnread, run: markUnread };
    const hasRow = isListed(address) && (Boolean(latest) || isGroup);
    /** @type {MenuItem} */
    const deletion = {
        icon: 'Trash2',
        label: texts.deleteChat,
        isDanger: true,
        run: confirmDelete,
    };
    // The server keeps no flags for a group's private messages, and this device may not list them although it shows them.
    if (address.includes('/')) return [unread > 0 && readState, deletion];
    return [
        hasRow && {
            icon: pinned ? 'PinOff' : 'Pin',
            label: pinned ? texts.unpin : texts.pin,
            run: () => conversation.setFlags({ pinned: !pinned }),
        },
        ...notificationItems(summary),
        hasRow && {
            icon: archived ? 'ArchiveRestore' : 'Archive',
            label: archived ? texts.unarchive : texts.archive,
            run: () =>
                conversation
                    .setFlags({ archived: !archived })
                    .then(() => archived || closeIfOpen()),
        },
        hasRow && readState,
        isGroup &&
            !left && {
                icon: 'LogOut',
                label: texts.leaveGroup,
                isDanger: true,
                run: () => confirmLeave(summary),
            },
        hasRow && deletion,
    ];
}
