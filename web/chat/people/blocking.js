// Blocks in groups. A report of a group's message blocks the writer's address, and also the nickname in that group.

import { isLocal } from '../state/address.js';
import { client, summaryOf } from '../state/session.js';

/** @import { Message } from '../../client/api.js' */

/** How far back a group's history is searched for a nickname. */
const PAGES_MAX = 20;

/** The server holds back new messages of a blocked nickname, but a group's history has them. @param {Message} message */
export function hasBlockedNickname({ conversation, nickname, isOwn }) {
    return (
        !isOwn &&
        Boolean(nickname) &&
        client().people.blocked.get().includes(`${conversation}/${nickname}`)
    );
}

/** The address of the latest writer with this nickname. @param {string} group @param {string} nickname */
async function writerWith(group, nickname) {
    const timeline = client().conversation(group).timeline();
    try {
        await new Promise((resolve) =>
            timeline.subscribe(({ isLoading }) => isLoading || resolve(undefined)),
        );
        for (let page = 1; ; page++) {
            const { messages, hasOlder } = timeline.get();
            const latest = messages.filter((message) => message.nickname === nickname).at(-1);
            if (latest || !hasOlder || page === PAGES_MAX) return latest?.sender;
            await timeline.loadOlder();
        }
    } finally {
        timeline.close();
    }
}

/** The address behind an entry of the block list, if that is a nickname in a local group. @param {string} entry */
async function personBehind(entry) {
    const [, group, nickname] = entry.match(/^([^/]+)\/(.+)$/) ?? [];
    if (!group || !isLocal(group) || !summaryOf(group).isGroup) return undefined;

    // The list of members has the nicknames of those who are present, but of few others.
    const members = await client().groups.members(group);
    return (
        members.find((member) => member.nickname === nickname)?.address ??
        writerWith(group, nickname)
    );
}

/**
 * Unblocks a person, in groups too. The address comes last, so that "Unblock" is still offered after an error.
 * @param {string} address
 */
export async function unblock(address) {
    const { people } = client();
    for (const entry of people.blocked.get()) {
        // If its group is closed to the user, a nickname stays on the list in the profile.
        const person = await personBehind(entry).catch(console.warn);
        if (person === address) await people.unblock(entry);
    }
    await people.unblock(address);
}
