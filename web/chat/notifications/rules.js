// Decides which events call for the user's attention while the page is open. It knows no DOM.

/** @import { ConversationSummary } from '../../client/api.js' */

/** @typedef {{hasFocus: boolean, isChatOpen: boolean, mayNotify: boolean}} Situation */

/** The most reactions that are remembered as announced. */
const REACTIONS_MAX = 5000;

/**
 * A system notification has a sound of its own.
 * @param {Pick<ConversationSummary, 'muted' | 'mentionsOnly'>} summary
 * @param {boolean} isMention
 * @param {Situation} situation
 * @returns {'notification' | 'sound' | undefined}
 */
export function signalFor({ muted, mentionsOnly }, isMention, { hasFocus, isChatOpen, mayNotify }) {
    if (muted || (mentionsOnly && !isMention) || (hasFocus && isChatOpen)) return undefined;
    return !hasFocus && mayNotify ? 'notification' : 'sound';
}

/** A muted chat adds only its mention to the tab's title. @param {readonly ConversationSummary[]} conversations */
export const mutedMentions = (conversations) =>
    conversations.filter(({ muted, mentioned }) => muted && mentioned).length;

/** Finds the reactions that have come since the first list. */
export class NewReactions {
    /** @type {Set<string> | undefined} */
    #known;

    /** Returns the chats that have one. @param {readonly ConversationSummary[]} conversations */
    find(conversations) {
        const known = this.#known;
        const ids = conversations.flatMap(({ reaction }) => reaction?.id ?? []);
        const added = conversations.filter(
            ({ reaction }) => reaction && known && !known.has(reaction.id),
        );
        // A withdrawn reaction uncovers the one before, which is not new.
        this.#known = new Set([...[...(known ?? [])].slice(-REACTIONS_MAX), ...ids]);
        return added;
    }
}
