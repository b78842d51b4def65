// Reads a message stanza into a record: plain data, from which `fold` computes the timeline.

import { bare, domainOf, resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { toPlain } from '../protocol/xml.js';
import { errorOf, reasonOf } from '../errors.js';
import { readCallStep, readProposal } from './calls.js';
import { readData } from './data.js';
import { readFiles, readSources, withoutLinks } from './files.js';
import { readMentions } from './mentions.js';

/** @import { Message, Reason } from '../../api.js' */
/** @import { Element } from '../../vendor/xmpp.js' */

/**
 * @typedef {object} Links
 * @property {{id: string, text: string, author?: string}} [reply]
 * @property {Message['mentions']} [mentions]
 * @property {string} [captionOf] The origin-id of a message with a file.
 * @property {import('./files.js').Sources} [sources] It is shown by itself only if their announcement is not loaded.
 *
 * @typedef {Pick<Message, 'text' | 'data' | 'elements' | 'invitesTo' | 'acceptsInvitation' | 'unsupported' | 'encryption'
 *     | 'call' | 'isForwarded' | 'isUnstyled'> & import('./files.js').Files & Links} Content
 *
 * @typedef {{kind: 'message', content: Content, target?: string}
 *     | {kind: 'tombstone', retracted: Message['retracted'], retraction?: string}
 *     | {kind: 'retraction', target: string, reason?: string}
 *     | {kind: 'reactions', target: string, emojis: string[]}
 *     | {kind: 'delivered' | 'read', target: string}
 *     | {kind: 'error', target: string, error: Reason}
 *     | {kind: 'event', event?: Message['event'], renamedTo?: string}
 *     | import('./calls.js').CallStep
 *     | {kind: 'rewrite'}
 *     | {kind: 'other'}} Payload A message with a target is an edit. A `rewrite` says that earlier rows were deleted or replaced.
 *
 * @typedef {object} Author
 * @property {string} author The same for all stanzas of one person in a conversation.
 * @property {boolean} [isUnverified] Only a nickname is known, which somebody else may have had before.
 * @property {string} [sender]
 * @property {string} [nickname]
 *
 * @typedef {object} Envelope
 * @property {string} conversation
 * @property {boolean} isGroup
 * @property {Message['ids']} ids
 * @property {number} time
 * @property {Pick<Message, 'state' | 'error'>} [unsent] Set while it is in the outbox.
 * @property {Gap} [gap] Set if it has arrived live, and no archive has it.
 * @property {boolean} [isAutomatic] An automatic reply, which marks nothing as read.
 * @property {boolean} [isStep] An edit that is not to be stored, because it is a step of a streamed answer.
 *
 * @typedef {{follows?: string, precedes?: string}} Gap The stanza-ids of what has arrived just before and after.
 *
 * @typedef {Envelope & Author & Payload} MessageRecord
 *
 * @typedef {object} Reader
 * @property {string} account
 * @property {() => number} now The server's time.
 * @property {(address: string) => {authorOf(stanza: Element, isArchived: boolean): Author} | undefined} find Finds a group.
 */

export const OWN = 'own';
/** The author of what a group itself announces. */
export const ROOM = 'room';
const EVENTS = /** @type {const} */ (['joined', 'left', 'removed']);
const STANDARD_NAMESPACE = /^(urn:(xmpp|ietf|eider):|jabber:|http:\/\/jabber\.org\/|eu\.siacs\.)/;

/**
 * The message in a stanza. A wrapped one can name any sender, so only the account may wrap a carbon (XEP-0280 §11), and only a
 * group its own messages.
 * @param {Element} stanza
 * @param {string} account
 */
export function unwrap(stanza, account) {
    const { from = account } = stanza.attrs;
    const carbon = stanza.getChild('sent', ns.CARBONS) ?? stanza.getChild('received', ns.CARBONS);
    if (carbon)
        return from === account ? carbon.getChild('forwarded')?.getChild('message') : undefined;

    const items = stanza.getChild('event', ns.EVENT)?.getChild('items');
    if (items?.attrs.node === ns.MUCSUB_MESSAGES) {
        const message = items.getChild('item')?.getChild('message');
        return message?.attrs.type === 'groupchat' && bare(message.attrs.from ?? '') === from
            ? message
            : undefined;
    }
    return stanza.is('message') && !stanza.getChild('result', ns.MAM) ? stanza : undefined;
}

/**
 * @param {Element} stanza
 * @param {Reader} reader
 * @param {{id?: string, delay?: Element}} [archived] What the archive says about it.
 * @returns {MessageRecord | undefined}
 */
export function readRecord(stanza, reader, archived) {
    const { account } = reader;
    const { from = account, to = account, type, id } = stanza.attrs;
    const isOwn = bare(from) === account;
    const peer = isOwn ? to : from;
    const group = reader.find(bare(peer));
    const isGroup = type === 'groupchat';
    // Neither a stranger's "group" nor a group's notices, such as invitations, belong to a timeline.
    if (isGroup ? !group : group && !resourceOf(peer)) return undefined;

    const conversation = group && !isGroup ? peer : bare(peer);
    const archive = isGroup ? conversation : account;
    const stanzaId = stanza
        .getChildren('stanza-id', ns.STANZA_ID)
        .find(({ attrs }) => attrs.by === archive)?.attrs.id;
    const delay = archived?.delay ?? stanza.getChild('delay', ns.DELAY);
    const person = isOwn
        ? { author: OWN, sender: account }
        : { author: 'peer', sender: conversation, isUnverified: !!group };
    return {
        conversation,
        isGroup,
        ids: {
            id,
            origin: stanza.getChild('origin-id', ns.STANZA_ID)?.attrs.id,
            stanza: archived?.id ?? stanzaId,
        },
        time: Date.parse(delay?.attrs.stamp ?? '') || storedTime(stanza, stanzaId) || reader.now(),
        ...(group && isGroup ? group.authorOf(stanza, Boolean(archived)) : person),
        ...(stanza.getChild('automatic', ns.CONVERSATIONS) && { isAutomatic: true }),
        ...readPayload(stanza),
    };
}

/**
 * The archive's time of a live message. Only the server can put it after the stanza-id. Eider 0.6 sends none.
 * @param {Element} stanza
 * @param {string | undefined} stanzaId
 */
export function storedTime(stanza, stanzaId) {
    if (!stanzaId) return undefined;
    const children = stanza.getChildElements();
    const place = children.findIndex((one) => one.is('stanza-id') && one.attrs.id === stanzaId);
    const next = place < 0 ? undefined : children[place + 1];
    if (!next?.is('stored', ns.EIDER_MAM)) return undefined;
    // Another server's group can send any number.
    return new Date(Number(next.attrs.at)).getTime() || undefined;
}

/** @param {Element} stanza @returns {Payload} */
export function readPayload(stanza) {
    const { type, id = '' } = stanza.attrs;
    if (type === 'error')
        return { kind: 'error', target: id, error: reasonOf(errorOf(stanza.getChild('error'))) };

    // The body of an invitation is only for apps that cannot read it.
    if (stanza.getChild('x', ns.MUC_USER)?.getChild('invite')) return { kind: 'other' };

    const event = readEvent(stanza);
    if (event) return { kind: 'event', ...event };

    if (isFromGroup(stanza) && stanza.getChild('history-changed', ns.CONVERSATIONS))
        return { kind: 'rewrite' };

    const tombstone = stanza.getChild('retracted', ns.RETRACT);
    if (tombstone) {
        const isModerated = type === 'groupchat' && tombstone.getChild('moderated', ns.MODERATE);
        const reason = tombstone.getChildText('reason') ?? undefined;
        const retraction = tombstone.attrs.id;
        return {
            kind: 'tombstone',
            retraction,
            retracted: isModerated ? { by: 'moderator', reason } : { by: 'sender' },
        };
    }

    const retract = stanza.getChild('retract', ns.RETRACT);
    if (retract)
        return {
            kind: 'retraction',
            target: retract.attrs.id ?? '',
            reason: retract.getChildText('reason') ?? undefined,
        };

    const reactions = stanza.getChild('reactions', ns.REACTIONS);
    if (reactions) {
        const emojis = new Set(
            reactions
                .getChildren('reaction')
                .map((reaction) => reaction.text())
                .filter(Boolean),
        );
        return { kind: 'reactions', target: reactions.attrs.id ?? '', emojis: [...emojis] };
    }

    const content = readContent(stanza);
    if (content)
        return {
            kind: 'message',
            content,
            target: stanza.getChild('replace', ns.CORRECT)?.attrs.id,
        };

    const step = readCallStep(stanza);
    if (step) return step;
    const read = stanza.getChild('displayed', ns.MARKERS)?.attrs.id;
    if (read) return { kind: 'read', target: read };
    const delivered = stanza.getChild('received', ns.RECEIPTS)?.attrs.id;
    if (delivered) return { kind: 'delivered', target: delivered };

    // The server counts these as unread, so the user must be able to read them.
    return stanza.getChild('body')
        ? { kind: 'message', content: { text: '', elements: [] } }
        : { kind: 'other' };
}

/** @param {Element} stanza */
const isFromGroup = ({ attrs }) => attrs.type === 'groupchat' && !resourceOf(attrs.from ?? '');

/**
 * Only the group itself can announce a change of its members or its name.
 * @param {Element} stanza
 * @returns {Pick<Message, 'event' | 'renamedTo'> | undefined}
 */
function readEvent(stanza) {
    if (!isFromGroup(stanza)) return undefined;
    const renamedTo = stanza.getChild('renamed', ns.EIDER_MEMBERSHIP)?.attrs.name;
    if (renamedTo) return { renamedTo };

    const { change, jid } = stanza.getChild('membership', ns.EIDER_MEMBERSHIP)?.attrs ?? {};
    const type = EVENTS.find((one) => one === change);
    return type && { event: { type, address: jid } };
}

/** Only the user's own server can send from a bare address of her host. @param {Element} stanza */
function isAcceptance(stanza) {
    const { from = '', to = '' } = stanza.attrs;
    const isFromServer = !resourceOf(from) && domainOf(from) === domainOf(to);
    return isFromServer && Boolean(stanza.getChild('accepted', ns.EIDER_INVITATION));
}

/** Whether it is a line about the group, and not somebody's message. @param {Message} message */
export const isEvent = ({ event, renamedTo }) => Boolean(event ?? renamedTo);

/** @param {Element} stanza @returns {Content | undefined} */
function readContent(stanza) {
    const body = stanza.getChildText('body') ?? '';
    const isOpenPgp =
        stanza.getChild('openpgp', ns.OPENPGP) || stanza.getChild('x', ns.OPENPGP_OLD);
    if (
        isOpenPgp ||
        stanza.getChild('encrypted')?.getChild('payload') ||
        (body && stanza.getChild('encryption', ns.ENCRYPTION))
    ) {
        return { text: '', elements: [], unsupported: 'encrypted' };
    }
    const isCall =
        stanza.getChild('propose', ns.CALLS) || stanza.getChild('invite', ns.CALL_INVITES);
    if (isCall) return { text: '', elements: [], unsupported: 'call', call: readProposal(stanza) };
    const { jid, reason = '' } = stanza.getChild('x', ns.DIRECT_INVITATION)?.attrs ?? {};
    if (jid) return { text: body || reason, elements: [], invitesTo: bare(jid).toLowerCase() };

    if (isAcceptance(stanza)) return { text: body, elements: [], acceptsInvitation: true };

    const elements = stanza
        .getChildElements()
        .filter((child) => !STANDARD_NAMESPACE.test(child.getNS() ?? ns.CLIENT))
        .map(toPlain);
    const files = readFiles(stanza);
    const isOfApp = elements.length > 0 || stanza.getChild('json', ns.JSON_DATA);
    if (!body && !files.file && !(isOfApp && stanza.getChild('store', ns.HINTS))) return undefined;

    const { text, reply } = splitReply(stanza, body);
    const shown = withoutLinks(stanza, text, files);
    return {
        ...files,
        text: shown,
        reply,
        data: readData(stanza),
        elements,
        mentions: readMentions(stanza, body, shown, body.length - text.length),
        sources: readSources(stanza),
        captionOf: stanza.getChild('caption', ns.EIDER_CLIENT)?.attrs.of,
        isUnstyled: stanza.getChild('unstyled', ns.STYLING) && true,
        isForwarded: stanza.getChild('copy', ns.EIDER_CLIENT) && true,
    };
}

/**
 * XEP-0461 §3.1. The offsets count code points.
 * @param {Element} stanza
 * @param {string} body
 */
export function splitReply(stanza, body) {
    const { id, to } = stanza.getChild('reply', ns.REPLY)?.attrs ?? {};
    if (!id) return { text: body };
    const range = stanza
        .getChildren('fallback', ns.FALLBACK)
        .find(({ attrs }) => attrs.for === ns.REPLY)
        ?.getChild('body')?.attrs;
    const characters = [...body];
    const quotation = characters
        .splice(Number(range?.start), Number(range?.end) - Number(range?.start))
        .join('');
    return {
        text: characters.join(''),
        reply: { id, text: quotation.replace(/^> ?/gm, '').trim(), ...(to && { author: to }) },
    };
}
