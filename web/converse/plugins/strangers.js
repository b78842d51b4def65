// Keeps strangers from learning that the user is online, or has opened their chat, as web/client/src/people/strangers.js does.
// Any stanza from the session shows that, and its full address too.

import { DISCO_INFO, PUBSUB, STANZA_ERRORS } from '../client/src/protocol/ns.js';
import { elementOf, request } from './common.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {import('./common.js').Chat} Chat
 * @typedef {import('./common.js').Model} Model
 */

const SIGNALS = ['urn:xmpp:receipts', 'http://jabber.org/protocol/chatstates'];
/** The nodes of OMEMO, and where Converse keeps their copies. */
const DEVICE_LISTS = /** @type {const} */ ([
    ['eu.siacs.conversations.axolotl.devicelist', 'devicelists'],
    ['urn:xmpp:omemo:2:devices', 'devicelists_v2'],
]);
/** After these events, the user may have accepted somebody. */
const ACCEPTING_EVENTS = [
    'afterMessagesFetched',
    'chatRoomViewInitialized',
    'enteredNewRoom',
    'rosterPush',
    'sendMessage',
];

/** @param {string} full */
const bare = (full) => full.split('/')[0];

/** @param {Converse} converse @param {string} address */
function isContactOrGroup({ state }, address) {
    const contact = state.roster?.get(address);
    const subscription = contact?.get('subscription') ?? 'none';
    if (subscription !== 'none' || contact?.get('ask') === 'subscribe') return true;
    return Boolean(state.chatboxes.get(address)?.occupants);
}

/** A contact, a group, or somebody to whom the user has written. @param {Converse} converse @param {string} address */
function isAccepted(converse, address) {
    const messages = converse.state.chatboxes.get(address)?.messages;
    return (
        isContactOrGroup(converse, address) ||
        Boolean(messages?.find((one) => one.get('sender') === 'me'))
    );
}

/**
 * Whether somebody is a contact, or sees the session anyway. It is not enough that the user has written to him, because a
 * removed contact could then poll her presence.
 * @param {Converse} converse
 * @param {string} address
 */
function getsAnswers(converse, address) {
    const { session, state } = converse;
    /** @param {Chat} room */
    const isShared = (room) =>
        room.features?.get('nonanonymous') &&
        room.occupants?.find((one) => one.get('jid') === address);
    return (
        [session.get('bare_jid'), session.get('domain')].includes(address) ||
        isContactOrGroup(converse, address) ||
        Boolean(state.chatboxes.find(isShared))
    );
}

/** Converse has no hook for receipts, chat states, or its error for a forged carbon. @param {Converse} converse */
function skipSignals(converse) {
    const { api } = converse;
    /** @param {Element} stanza */
    const isSignal = (stanza) =>
        stanza.matches('message[type=error]') ||
        (stanza.matches('message[type=chat]') &&
            !stanza.querySelector(':scope > body') &&
            [...stanza.children].some((one) => SIGNALS.includes(one.getAttribute('xmlns') ?? '')));

    const send = api.send;
    api.send = (stanza) => {
        const element = elementOf(stanza);
        const address = bare(element.getAttribute('to') ?? '');
        return isSignal(element) && !isAccepted(converse, address) ? undefined : send(stanza);
    };
}

/** A non-contact gets the server's answer for a device that is offline (RFC 6121 §8.5.3.2.3). @param {Converse} converse */
function refuseRequests(converse) {
    const { api, env } = converse;
    const connection = env.Strophe.Connection.prototype;
    const receive = connection._dataRecv;
    connection._dataRecv = function (wrapper, text) {
        for (const iq of wrapper.querySelectorAll(':scope > iq:is([type=get], [type=set])')) {
            const from = iq.getAttribute('from');
            if (!from || getsAnswers(converse, bare(from))) continue;

            // Stream management must still count the stanza. Without a payload, no other handler takes it.
            iq.replaceChildren();
            api.send(env.stx`<iq xmlns="jabber:client" type="error" id="${iq.id}" to="${from}"><error
                type="cancel"><service-unavailable xmlns="${STANZA_ERRORS}"/></error></iq>`);
        }
        receive.call(this, wrapper, text);
    };
}

/**
 * Whether this asks for OMEMO devices or for a session's features, which Converse does for every chat.
 * @param {Element} iq
 */
const isAutomatic = (iq) =>
    iq.matches('[type=get][to]') &&
    (DEVICE_LISTS.some(([node]) => iq.querySelector(`pubsub > items[node="${node}"]`)) ||
        (iq.matches('[to*="/"]') && iq.firstElementChild?.getAttribute('xmlns') === DISCO_INFO));

/**
 * Converse requests a list again only if it is empty, and it adds the device of each message that it decrypts.
 * @param {Converse} converse
 * @param {string} jid
 */
async function completeDevices(converse, jid) {
    for (const [node, lists] of DEVICE_LISTS) {
        const devices = converse.state[lists]?.get(jid)?.devices;
        if (!devices?.length) continue;

        const items = converse.env.stx`<pubsub xmlns="${PUBSUB}"><items node="${node}"/></pubsub>`;
        const reply = await request(converse, 'get', items, jid);
        for (const { id } of reply?.querySelectorAll('device') ?? [])
            if (!devices.get(id)) devices.create({ id, jid });
    }
}

/** @param {Converse} converse */
function skipRequests(converse) {
    const { api, session, state } = converse;
    /** Those whose profile the user has opened. @type {Set<string>} */
    const opened = new Set();
    /** The vCards that were not requested. @type {Set<Model>} */
    const unasked = new Set();

    /** The user's server answers for its own accounts. @param {string} to */
    const mayAsk = (to) =>
        (to === bare(to) && to.endsWith(`@${session.get('domain')}`)) ||
        opened.has(bare(to)) ||
        Boolean(state.chatboxes.get(to)?.get('omemo_active')) ||
        isAccepted(converse, bare(to)) ||
        getsAnswers(converse, bare(to));

    /** The same, once the contacts are loaded. @param {string} to */
    async function mayAskByNow(to) {
        if (!mayAsk(to)) await api.waitUntil('rosterContactsFetched');
        return mayAsk(to);
    }

    const getVCard = api.vcard.get.bind(api.vcard);
    api.vcard.get = async (owner, force) => {
        const isAddress = typeof owner === 'string';
        if (await mayAskByNow(isAddress ? owner : (owner.get('jid') ?? '')))
            return getVCard(owner, force);
        if (!isAddress) unasked.add(owner);
        return null;
    };

    function requestAllowed() {
        for (const vcard of unasked)
            if (mayAsk(vcard.get('jid') ?? '') && unasked.delete(vcard)) api.vcard.update(vcard);
    }
    for (const name of ACCEPTING_EVENTS) api.listen.on(name, requestAllowed);

    const profile = api.elements.registry['converse-user-details-modal'].prototype;
    const { addListeners } = profile;
    profile.addListeners = function () {
        opened.add(this.model.get('jid'));
        requestAllowed();
        addListeners.call(this);
    };

    // Null stands for a timeout, after which Converse asks again when it needs the answer.
    const sendIQ = api.sendIQ;
    api.sendIQ = (stanza, timeout, rejects = true) => {
        const iq = elementOf(stanza);
        if (!isAutomatic(iq)) return sendIQ(stanza, timeout, rejects);
        return mayAskByNow(iq.getAttribute('to') ?? '').then((isAllowed) => {
            if (isAllowed) return sendIQ(stanza, timeout, rejects);
            return rejects ? Promise.reject(null) : null;
        });
    };

    api.listen.on('chatBoxInitialized', (/** @type {Chat} */ chat) => {
        const address = chat.get('jid') ?? '';
        // A stranger's devices are unknown, which must not keep the user from encrypting her first message.
        chat.on('change:omemo_supported', () => {
            if (!mayAsk(address)) chat.set({ omemo_supported: true });
        });
        chat.on('change:omemo_active', () => {
            if (chat.get('omemo_active')) completeDevices(converse, address);
        });
    });
}

/** @param {Converse} converse */
export function silentToStrangers(converse) {
    skipSignals(converse);
    refuseRequests(converse);
    skipRequests(converse);
}
