// Sends no receipts or chat states to strangers, which would tell them that the user is online, or has opened their chat.

import { elementOf } from './common.js';

const SIGNALS = ['urn:xmpp:receipts', 'http://jabber.org/protocol/chatstates'];

/** @param {import('./common.js').Converse} converse */
export function silentToStrangers({ api, state }) {
    /** A contact, a group, or somebody to whom the user has written. @param {string} address */
    function isAccepted(address) {
        const contact = state.roster?.get(address);
        const subscription = contact?.get('subscription') ?? 'none';
        if (subscription !== 'none' || contact?.get('ask') === 'subscribe') return true;

        const chat = state.chatboxes.get(address);
        return Boolean(chat?.occupants || chat?.messages.find((one) => one.get('sender') === 'me'));
    }

    /** @param {Element} stanza */
    const isSignal = (stanza) =>
        stanza.matches('message[type=chat]') &&
        !stanza.querySelector(':scope > body') &&
        [...stanza.children].some((child) => SIGNALS.includes(child.getAttribute('xmlns') ?? ''));

    // Converse has no hook for either.
    const send = api.send;
    api.send = (stanza) => {
        const element = elementOf(stanza);
        const address = element.getAttribute('to')?.split('/')[0] ?? '';
        return isSignal(element) && !isAccepted(address) ? undefined : send(stanza);
    };
}
