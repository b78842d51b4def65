// Lists the recent chats in the sidebar (XEP-0430), and tells the user's other devices which were read (XEP-0490).

import { addToSidebar, onConnected, openChat, request } from './common.js';
import { isCall, preview } from './media.js';
import { texts } from './texts.js';

/**
 * @typedef {import('./common.js').Converse} Converse
 * @typedef {import('./common.js').StoredMessage} StoredMessage
 * @typedef {{jid: string, isRoom: boolean, text: string, unread: number, id?: string | null}} Entry
 */

const INBOX = 'urn:xmpp:inbox:1';
const DISPLAYED = 'urn:xmpp:mds:displayed:0';
const TITLE = document.title;
const CHATS_MAX = 30;
/** Requests wait this long, so that a burst of messages causes only one. */
const DELAY_MS = 1000;

/**
 * @param {Element} stanza
 * @returns {Entry}
 */
function parseEntry(stanza) {
    const [entry, message] = [
        stanza.querySelector('entry'),
        stanza.querySelector('forwarded > message'),
    ];
    const isEncrypted = message?.querySelector(':scope > encrypted, :scope > encryption');
    const text = isCall(message)
        ? texts.call
        : message?.querySelector(':scope > body')?.textContent;
    return {
        jid: entry?.getAttribute('jid') ?? '',
        isRoom: message?.getAttribute('type') === 'groupchat',
        text: isEncrypted ? texts.encrypted : (text ?? ''),
        unread: Number(entry?.getAttribute('unread')),
        id: entry?.getAttribute('id'),
    };
}

class RecentChats {
    element = Object.assign(document.createElement('div'), { className: 'recent-chats chat-list' });
    /** @type {Entry[]} */
    entries = [];
    /** @type {Map<string, string>} The names from vCards. */
    names = new Map();
    /** @type {Map<string, Entry>} The chats that were read since the last request. */
    read = new Map();
    isStale = false;
    isSyncing = false;

    /** @param {Converse} converse */
    constructor(converse) {
        this.converse = converse;
    }

    get account() {
        return this.converse.session.get('bare_jid');
    }

    reload() {
        this.isStale = true;
        this.sync();
    }

    async sync() {
        if (this.isSyncing) return;
        this.isSyncing = true;
        while (this.isStale || this.read.size) {
            const read = [...this.read.values()];
            this.read.clear();
            await Promise.all(read.map((entry) => this.publishRead(entry)));
            if (this.isStale) await this.fetch();
            await new Promise((resolve) => setTimeout(resolve, DELAY_MS));
        }
        this.isSyncing = false;
    }

    async fetch() {
        const { api, env } = this.converse;
        this.isStale = false;
        if (!api.connection.connected()) return;
        /** @type {Entry[]} */
        const entries = [];
        const [before, connection] = [this.entries, api.connection.get()];
        const handler = connection.addHandler(
            (stanza) => {
                if (stanza.getAttribute('from') === this.account) entries.push(parseEntry(stanza));
                return true;
            },
            INBOX,
            'message',
        );
        const page = env.stx`<set xmlns="http://jabber.org/protocol/rsm"><max>${CHATS_MAX}</max></set>`;
        const reply = await request(
            this.converse,
            'get',
            env.stx`<inbox xmlns="${INBOX}">${page}</inbox>`,
        );
        connection.deleteHandler(handler);
        if (!reply) return;
        // The reply may lack a message that arrived meanwhile.
        this.isStale ||= this.entries !== before;
        this.entries = entries;
        this.update();
    }

    /** @param {Entry} entry */
    publishRead({ jid, id, isRoom }) {
        return request(
            this.converse,
            'set',
            this.converse.env.stx`
            <pubsub xmlns="http://jabber.org/protocol/pubsub">
                <publish node="${DISPLAYED}"><item id="${jid}"><displayed xmlns="${DISPLAYED}">
                    <stanza-id xmlns="urn:xmpp:sid:0" id="${id}" by="${isRoom ? jid : this.account}"/>
                </displayed></item></publish>
                <publish-options><x xmlns="jabber:x:data" type="submit">
                    <field var="FORM_TYPE"><value>http://jabber.org/protocol/pubsub#publish-options</value></field>
                    <field var="pubsub#persist_items"><value>true</value></field>
                    <field var="pubsub#max_items"><value>max</value></field>
                    <field var="pubsub#send_last_published_item"><value>never</value></field>
                    <field var="pubsub#access_model"><value>whitelist</value></field>
                </x></publish-options>
            </pubsub>`,
        );
    }

    /**
     * Moves a message's chat to the top, without asking the server.
     * @param {import('./common.js').Received} message
     */
    add({ attrs, chatbox, stanza }) {
        const [jid, text, isRoom] = [
            chatbox?.get('jid'),
            attrs.plaintext ?? attrs.body,
            attrs.type === 'groupchat',
        ];
        if (!jid || attrs.is_archived || attrs.type === 'headline') return;
        if (stanza?.querySelector('replace, retract') || (text && attrs.is_delayed))
            return this.reload();
        if (!text || isRoom !== (chatbox?.get('type') === 'chatroom')) return;
        const ids = [...(stanza?.querySelectorAll('stanza-id') ?? [])];
        const id = ids
            .find((one) => one.getAttribute('by') === (isRoom ? jid : this.account))
            ?.getAttribute('id');
        const old = this.entries.find((entry) => entry.jid === jid);
        if (id && id === old?.id) return;
        const unread = attrs.sender === 'me' ? 0 : (old?.unread ?? 0) + 1;
        this.entries = [
            { jid, isRoom, text, unread, id },
            ...this.entries.filter((entry) => entry !== old),
        ].slice(0, CHATS_MAX);
        this.update();
    }

    /** @param {Entry} entry */
    nameOf({ jid, isRoom }) {
        const { api, state } = this.converse;
        const known = isRoom
            ? (state.chatboxes.get(jid) ?? state.bookmarks?.get(jid))
            : state.roster?.get(jid);
        const name = known?.getDisplayName() ?? jid;
        if (name !== jid || isRoom) return name;
        if (!this.names.has(jid) && api.connection.connected()) {
            this.names.set(jid, jid);
            api.vcard.get(jid).then((vcard) => {
                this.names.set(jid, vcard?.nickname || vcard?.fullname || jid);
                this.update();
            });
        }
        return this.names.get(jid);
    }

    /** Marks the visible chat as read, and renders the list. */
    update() {
        const {
            env: { html, render },
            state,
        } = this.converse;
        const items = this.entries.map((entry) => {
            const chat = state.chatboxes.get(entry.jid);
            const isOpen = Boolean(chat && !chat.get('hidden') && !chat.get('closed'));
            if (entry.unread && isOpen && !chat?.isHidden()) {
                entry.unread = 0;
                if (entry.id) this.read.set(entry.jid, entry);
            }
            return html`<li>
                <button title=${entry.jid} aria-current=${isOpen} @click=${() => openChat(this.converse, entry)}>
                    <bdi class="recent-name">${this.nameOf(entry)}</bdi>
                    ${entry.unread ? html`<span class="recent-unread">${entry.unread > 99 ? '99+' : entry.unread}</span>` : ''}
                    <bdi class="recent-text">${preview(entry.text).slice(0, 200)}</bdi>
                </button>
            </li>`;
        });
        render(items.length ? html`<h2>${texts.recent}</h2><ul>${items}</ul>` : '', this.element);
        const unread = this.entries.reduce((sum, entry) => sum + entry.unread, 0);
        document.title = unread ? `(${unread > 99 ? '99+' : unread}) ${TITLE}` : TITLE;
        this.sync();
    }
}

/** @param {Converse} converse */
export function recentChats(converse) {
    const [list, { listen }] = [new RecentChats(converse), converse.api];
    const update = () => list.update();
    addToSidebar(converse, list.element);
    onConnected(converse, () => list.reload());
    // Another device may have read some chats meanwhile.
    document.addEventListener('visibilitychange', () => document.hidden || list.reload());
    listen.on('message', (/** @type {import('./common.js').Received} */ message) =>
        list.add(message),
    );
    listen.on(
        'sendMessage',
        (/** @type {{chatbox: import('./common.js').Chat, message: StoredMessage}} */ sent) =>
            list.add({ chatbox: sent.chatbox, attrs: sent.message.attributes }),
    );
    listen.on('enteredNewRoom', () => list.reload());
    listen.on('rosterContactsFetched', update);
    listen.on('chatBoxesInitialized', () => {
        converse.state.chatboxes.on(
            'add remove change:hidden change:closed change:name change:num_unread',
            update,
        );
    });
}
