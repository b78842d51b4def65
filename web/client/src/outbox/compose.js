// Builds the stanza for an entry of the outbox.

import { xml } from '../../vendor/xmpp.js';
import { writeFile } from '../messages/files.js';
import { writeMentions } from '../messages/mentions.js';
import { resourceOf } from '../protocol/address.js';
import * as ns from '../protocol/ns.js';
import { fromPlain } from '../protocol/xml.js';

/** @import { Entry } from './outbox.js' */

/** @param {Entry} entry @param {boolean} isGroup */
export function compose(entry, isGroup) {
    const { id, to } = entry;
    return xml(
        'message',
        { to, id, type: isGroup ? 'groupchat' : 'chat' },
        payload(entry, isGroup),
        resourceOf(to) && xml('x', { xmlns: ns.MUC_USER }),
        xml('origin-id', { xmlns: ns.STANZA_ID, id }),
        xml('store', { xmlns: ns.HINTS }),
    );
}

/** @param {Entry} entry @param {boolean} isGroup */
function payload(entry, isGroup) {
    const { text, url, reply, elements, replaces, retracts, reactions, captionOf, isForwarded } =
        entry;
    if (reactions) {
        const emojis = reactions.emojis.map((emoji) => xml('reaction', {}, emoji));
        return xml('reactions', { xmlns: ns.REACTIONS, id: reactions.id }, emojis);
    }
    if (retracts) {
        return [
            xml('retract', { xmlns: ns.RETRACT, id: retracts }),
            xml('fallback', { xmlns: ns.FALLBACK, for: ns.RETRACT }),
            xml('body', {}, 'A message was deleted.'),
        ];
    }

    // Other apps show a file only if the whole body is its URL.
    const quotation = reply?.text && (text || !entry.file) ? `> ${reply.text}\n` : '';
    const body = quotation + [text, url].filter(Boolean).join('\n');
    return [
        body && xml('body', {}, body),
        url && writeFile(url, entry.file),
        reply && xml('reply', { xmlns: ns.REPLY, id: reply.id, to: reply.to }),
        quotation &&
            xml(
                'fallback',
                { xmlns: ns.FALLBACK, for: ns.REPLY },
                xml('body', { start: 0, end: [...quotation].length }),
            ),
        writeMentions(entry, quotation),
        captionOf && xml('caption', { xmlns: ns.EIDER_CLIENT, of: captionOf }),
        isForwarded && xml('copy', { xmlns: ns.EIDER_CLIENT }),
        replaces && xml('replace', { xmlns: ns.CORRECT, id: replaces }),
        !isGroup && [
            xml('request', { xmlns: ns.RECEIPTS }),
            xml('markable', { xmlns: ns.MARKERS }),
        ],
        xml('active', { xmlns: ns.CHAT_STATES }),
        elements?.map((element) => fromPlain(element)),
    ];
}
