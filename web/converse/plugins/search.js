// Finds people by name (XEP-0055) and messages by their words (XEP-0431), which Converse cannot do.

import { request } from './common.js';
import { showSearch } from './dialog.js';
import { texts } from './texts.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {import('./dialog.js').Result} Result
 */

const MAM = 'urn:xmpp:mam:2';
const RESULTS_MAX = 50;

/**
 * @param {Converse} converse
 * @param {string} text
 * @returns {Promise<Result[]>}
 */
async function findPeople(converse, text) {
    const {
        env: { stx },
        session,
        state,
    } = converse;
    const words = text.toLowerCase().split(/\s+/);
    // The fields of one request must all match, and a word may belong to any of them.
    const fields = words
        .slice(0, 2)
        .flatMap((word) => [
            stx`<first>${word}</first>`,
            stx`<last>${word}</last>`,
            stx`<nick>${word}</nick>`,
        ]);
    const replies = await Promise.all(
        fields.map((field) =>
            request(
                converse,
                'set',
                stx`<query xmlns="jabber:iq:search">${field}</query>`,
                session.get('domain'),
            ),
        ),
    );
    /** @type {Map<string, string>} */
    const names = new Map();
    for (const item of replies.flatMap((reply) => [...(reply?.querySelectorAll('item') ?? [])])) {
        const [first, last, nick] = ['first', 'last', 'nick'].map(
            (name) => item.querySelector(name)?.textContent ?? '',
        );
        names.set(item.getAttribute('jid') ?? '', `${first} ${last}`.trim() || nick);
    }
    state.roster?.forEach((contact) => {
        const jid = contact.get('jid') ?? '';
        if (contact.getDisplayName() !== jid || !names.has(jid))
            names.set(jid, contact.getDisplayName());
    });
    names.delete(session.get('bare_jid') ?? '');
    if (/^[^\s@/]+@[^\s@/]+$/.test(text))
        return [{ jid: words[0], isRoom: false, name: names.get(words[0]) || text, text }];
    return [...names]
        .filter(([jid, name]) =>
            words.every((word) => `${name} ${jid.split('@')[0]}`.toLowerCase().includes(word)),
        )
        .map(([jid, name]) => ({ jid, isRoom: false, name: name || jid, text: jid }))
        .sort((one, other) => one.name.localeCompare(other.name))
        .slice(0, RESULTS_MAX);
}

/**
 * Returns the newest matches in one archive, or null if it cannot be searched.
 * @param {Converse} converse
 * @param {string} archive
 * @param {string} words
 */
async function searchArchive(converse, archive, words) {
    const [connection, id, account] = [
        converse.api.connection.get(),
        crypto.randomUUID(),
        converse.session.get('bare_jid'),
    ];
    /** @type {(Result & {time: number})[]} */
    const results = [];
    const handler = connection.addHandler(
        (stanza) => {
            const message = stanza.querySelector(`result[queryid="${id}"] message`);
            if (!message || (stanza.getAttribute('from') ?? account) !== archive) return true;
            const [from, to] = ['from', 'to'].map(
                (name) => message.getAttribute(name)?.split('/')[0] ?? archive,
            );
            const jid = from === account ? to : from;
            const chat = converse.state.chatboxes.get(jid);
            if (
                chat?.messages.find(
                    (one) => one.get('retracted') && one.get('msgid') === message.id,
                )
            )
                return true;
            const name = (chat ?? converse.state.roster?.get(jid))?.getDisplayName() ?? jid;
            const text = message.querySelector(':scope > body')?.textContent?.slice(0, 1000) ?? '';
            const time = Date.parse(
                stanza.querySelector('forwarded > delay')?.getAttribute('stamp') ?? '',
            );
            const date = new Date(time).toLocaleDateString(navigator.language);
            results.push({ jid, isRoom: Boolean(chat?.occupants), name, text, time, date });
            return true;
        },
        MAM,
        'message',
    );
    const reply = await request(
        converse,
        'set',
        converse.env.stx`
        <query xmlns="${MAM}" queryid="${id}">
            <x xmlns="jabber:x:data" type="submit">
                <field var="FORM_TYPE"><value>${MAM}</value></field>
                <field var="{urn:xmpp:fulltext:0}fulltext"><value>${words}</value></field>
            </x>
            <set xmlns="http://jabber.org/protocol/rsm"><max>${RESULTS_MAX}</max><before/></set>
        </query>`,
        archive,
    );
    connection.deleteHandler(handler);
    return reply && results;
}

/**
 * @param {Converse} converse
 * @param {string} words
 */
async function findMessages(converse, words) {
    if (!words) return [];
    const results = await searchArchive(converse, converse.session.get('bare_jid') ?? '', words);
    // Other servers must not learn what the user is looking for.
    const service = await converse.env.u.muc.getDefaultMUCService();
    for (const jid of converse.state.chatboxes.map((chat) => chat.get('jid'))) {
        if (jid?.endsWith(`@${service}`))
            results?.push(...((await searchArchive(converse, jid, words)) ?? []));
    }
    return results && results.sort((one, other) => other.time - one.time).slice(0, RESULTS_MAX);
}

/** @param {Converse} converse */
export const searchPeople = (converse, words = '') =>
    showSearch(converse, {
        title: texts.findPerson,
        label: texts.nameOrAddress,
        words,
        find: (text) => findPeople(converse, text),
    });

/** @param {Converse} converse */
export const searchMessages = (converse) =>
    showSearch(converse, {
        title: texts.findMessages,
        label: texts.words,
        words: '',
        find: (text) => findMessages(converse, text),
    });
