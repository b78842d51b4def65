// Search results: chats and people by name, and messages by their words.

import { searchesHere, SearchNote } from '../encryption/signs.js';
import { previewOf } from '../messages/preview.js';
import { PeopleList, SEARCH_DELAY_MS, usePeople } from '../people/finder.js';
import { useLive, useLoaded } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { matchesName, nameOf, useName } from '../state/profiles.js';
import { openChat } from '../state/route.js';
import { client, summaryOf } from '../state/session.js';
import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { listTime } from '../texts/time.js';
import { Avatar } from '../ui/avatar.js';
import { Placeholder, Spinner } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { SearchField } from '../ui/form.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { ChatList } from './chat-list.js';

/** @import { Message } from '../../client/api.js' */

/** How many characters of a message are shown before the first match. */
const LEAD = 16;

/** @param {string} query @param {string} [conversation] */
function useMessages(query, conversation) {
    const options = () => ({
        conversation,
        onDevice: conversation ? searchesHere(conversation) : false,
    });
    const search = async () => (query ? client().search(query, options()) : []);
    const [retractions, setRetractions] = useState(0);
    useLayoutEffect(() => client().onRetraction(() => setRetractions((count) => count + 1)), []);
    const { value = [], ...progress } = useLoaded(search, [query, retractions], SEARCH_DELAY_MS);
    return { messages: value, ...progress };
}

/** @param {{query: string, onOpen(): void}} props */
export function SearchResults({ query, onOpen }) {
    const conversations = useLive(client().conversations) ?? [];
    const { found, isLoading } = usePeople(query);
    const result = useMessages(query);
    const chats = conversations.filter(
        ({ address, name }) => address === query || matchesName(nameOf(address, name), query),
    );
    const people = found.filter(
        (person) => !chats.some(({ address }) => address === person.address),
    );
    return html`
        ${
            chats.length > 0 &&
            html`
            <h3>${texts.chats}</h3>
            <${ChatList} chats=${chats} onOpen=${onOpen} />
        `
        }
        <${PeopleList} people=${people} onOpen=${onOpen} />
        <${MessageResults} query=${query} ...${result} hasOthers=${isLoading || chats.length + people.length > 0} />
        <${SearchNote} />
    `;
}

/** @param {string} address */
export const showChatSearch = (address) =>
    showDialog(texts.searchChat, () => html`<${ChatSearch} address=${address} />`, 'drawer');

/** @param {{address: string}} props */
function ChatSearch({ address }) {
    const [query, setQuery] = useState('');
    const result = useMessages(query.trim(), address);
    return html`
        <${SearchField} label=${texts.search} value=${query} onChange=${setQuery} autofocus />
        <div class="picker">
            <${SearchNote} address=${address} />
            ${query.trim() && html`<${MessageResults} query=${query.trim()} ...${result} />`}
        </div>
    `;
}

/** @param {ReturnType<typeof useMessages> & {query: string, hasOthers?: boolean}} props */
function MessageResults({ query, messages, isLoading, error, hasOthers }) {
    if (isLoading) return html`<${Spinner} />`;
    if (error) return html`<${Placeholder} icon="CircleAlert" text=${explain(error)} />`;
    if (messages.length === 0)
        return !hasOthers && html`<${Placeholder} icon="Search" text=${texts.nothingFound} />`;
    return html`
        <h3>${texts.messages}</h3>
        <ul aria-label=${texts.messages}>
            ${messages.map((message) => html`<${Result} message=${message} query=${query} />`)}
        </ul>
    `;
}

/** @param {Message} message @param {string} query */
function excerpt(message, query) {
    const [word] = query.toLowerCase().split(/\s+/);
    const own = previewOf(message).text;
    const text = [own, message.file?.name].find((one) => one?.toLowerCase().includes(word));
    if (!text) return own;

    const start = text.toLowerCase().indexOf(word);
    const before = [...text.slice(0, start)];
    const lead = (before.length > LEAD ? '…' : '') + before.slice(-LEAD).join('');
    return html`
        ${lead}
        <mark>${text.slice(start, start + word.length)}</mark>
        ${text.slice(start + word.length)}
    `;
}

/** @param {{message: Message, query: string}} props */
function Result({ message, query }) {
    const { address, isGroup, name: known } = summaryOf(message.conversation);
    const name = useName(address, known);
    return html`
        <li>
            <button class="row" onClick=${() => openChat(address, { ...message })}>
                <${Avatar} address=${address} name=${name} isGroup=${isGroup} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${name}</bdi>
                        <time>${listTime(message.time)}</time>
                    </span>
                    <span class="detail">
                        ${(isGroup || message.isOwn) && `${authorOf(message).name}: `} ${excerpt(message, query)}
                    </span>
                </span>
            </button>
        </li>
    `;
}
