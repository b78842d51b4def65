// The people of an encrypted chat, and the keys that this browser has for them.

import { memberName, membersOf } from '../state/members.js';
import { nameOf } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { chatName } from './consent.js';
import { encryption } from './state.js';

export function keys() {
    const { omemo } = encryption.get();
    if (!omemo) throw new Error('This browser has no keys.');
    return omemo;
}

/** The user is the last. @param {string} chat */
export function peopleIn(chat) {
    const own = client().address;
    const members = () =>
        membersOf(chat)
            .get()
            .flatMap(({ address }) => address ?? []);
    return [
        ...(summaryOf(chat).isGroup ? members() : [chat]).filter((address) => address !== own),
        own,
    ];
}

/** @param {string} chat @param {string} person */
export function nameIn(chat, person) {
    if (person === chat) return chatName(chat);
    const member = membersOf(chat)
        .get()
        .find(({ address }) => address === person);
    return member ? memberName(member) : nameOf(person);
}
