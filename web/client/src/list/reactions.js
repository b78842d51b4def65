// The reaction that a conversation's summary shows: somebody's newest one to the user's message, since the latest message.

import { OWN } from '../messages/record.js';
import { bare, resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';

/** @import { Message, ReactionNotice } from '../../api.js' */
/** @import { MessageRecord } from '../messages/record.js' */

/**
 * @param {import('../../vendor/xmpp.js').Element | undefined} entry An entry of the server's list.
 * @param {boolean} isGroup
 * @returns {ReactionNotice | undefined}
 */
export function readReaction(entry, isGroup) {
    const reaction = entry?.getChild('reaction', ns.CONVERSATIONS);
    const { id = '', from = '', jid } = reaction?.attrs ?? {};
    const author = isGroup ? { nickname: resourceOf(from), sender: jid } : { sender: bare(from) };
    return (
        reaction && {
            id,
            ...author,
            emojis: reaction.getChildren('emoji').map((emoji) => emoji.text()),
        }
    );
}

/**
 * The same for a conversation that the server's list lacks.
 * @param {readonly MessageRecord[]} records
 * @param {readonly Message[]} messages
 * @returns {ReactionNotice | undefined}
 */
export function findReaction(records, messages) {
    const replaced = new Set();
    for (const record of [...records].reverse()) {
        if (record.kind === 'message' && !record.target) return undefined;
        if (record.kind !== 'reactions' || record.author === OWN) continue;

        const { author, target, emojis, ids, isGroup, nickname, sender } = record;
        const message = messages.find((one) => Object.values(one.ids).includes(target));
        const isCurrent = emojis.length > 0 && !replaced.has(`${author} ${target}`);
        if (isCurrent && message?.isOwn && !message.retracted)
            return {
                id: ids.stanza ?? ids.id ?? '',
                ...(isGroup ? { nickname } : { sender }),
                emojis,
            };
        replaced.add(`${author} ${target}`);
    }
}
