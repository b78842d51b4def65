// Search results: chats and people by name, and messages by their words.

import { matchesName } from '../../client/src/messages/words.js';
import { searchesHere, SearchNote } from '../encryption/signs.js';
import { filesOf } from '../messages/media.js';
import { previewOf } from '../messages/preview.js';
import { PeopleList, SEARCH_DELAY_MS, usePeople } from '../people/finder.js';
import { isLocal } from '../state/address.js';
import { useLive, useLoaded } from '../state/live.js';
import { authorOf } from '../state/members.js';
import { nameOf, useName } from '../state/profiles.js';
import { openChat } from '../state/route.js';
import { client, session, summaryOf } from '../state/session.js';
import { explain } from '../texts/errors.js';
import { texts } from '../texts/texts.js';
import { listTime } from '../texts/time.js';
import { Avatar } from '../ui/avatar.js';
import { Placeholder, Spinner } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { SearchField } from '../ui/form.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useMemo, useState } from '../vendor/preact.js';
import { ChatList } from './chat-list.js';
import { leadOf, matchIn } from './excerpt.js';

/** @import { ConversationSummary, Message, SearchResults as Found } from '../../client/api.js' */

/** Opening a result closes a chat's search, so its words are kept for the next result. @type {Map<string, string>} */
const keptQueries = new Map();
session.subscribe(() => keptQueries.clear());

/** @param {string} query @param {string} [conversation] */
function useMessages(query, conversation) {
    const options = () => ({
        conversation,
        onDevice: conversation ? searchesHere(conversation) : false,
    });
    const search = async () => (query ? client().searchInPages(query, options()) : undefined);
    const [retractions, setRetractions] = useState(0);
    useLayoutEffect(() => client().onRetraction(() => setRetractions((count) => count + 1)), []);
    const { value, ...progress } = useLoaded(search, [query, retractions], SEARCH_DELAY_MS);
    return { first: value, ...progress };
}

/** @param {ConversationSummary} summary */
const isRemoteGroup = ({ address, isGroup }) => isGroup && !isLocal(address);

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
        ${conversations.some(isRemoteGroup) && html`<small class="search-note">${texts.remoteNotSearched}</small>`}
    `;
}

/** @param {string} address */
export const showChatSearch = (address) =>
    showDialog(texts.searchChat, () => html`<${ChatSearch} address=${address} />`, 'drawer');

/** @param {{address: string}} props */
function ChatSearch({ address }) {
    const [query, setQuery] = useState(keptQueries.get(address) ?? '');
    const result = useMessages(query.trim(), address);
    useLayoutEffect(() => void keptQueries.set(address, query), [query]);
    return html`
        <${SearchField} label=${texts.search} value=${query} onChange=${setQuery} autofocus />
        <div class="picker">
            ${
                isRemoteGroup(summaryOf(address))
                    ? html`<small class="search-note">${texts.remoteGroup} ${texts.searchedHere}</small>`
                    : html`<${SearchNote} address=${address} />`
            }
            ${query.trim() && html`<${MessageResults} query=${query.trim()} ...${result} isOneChat />`}
        </div>
    `;
}

/** @param {ReturnType<typeof useMessages> & {query: string, hasOthers?: boolean, isOneChat?: boolean}} props */
function MessageResults({ query, first, isLoading, error, hasOthers, isOneChat }) {
    if (isLoading) return html`<${Spinner} />`;
    if (error) return html`<${Placeholder} icon="CircleAlert" text=${explain(error)} />`;
    return first && html`<${Pages} key=${first} ...${{ query, first, hasOthers, isOneChat }} />`;
}

/** @param {{query: string, first: Found, hasOthers?: boolean, isOneChat?: boolean}} props */
function Pages({ query, first, hasOthers, isOneChat }) {
    const [{ messages, loadOlder }, setFound] = useState(first);
    const [isBusy, setBusy] = useState(false);

    async function searchOlder() {
        if (isBusy || !loadOlder) return;
        setBusy(true);
        await attempt(loadOlder().then(setFound));
        setBusy(false);
    }

    const nothing = loadOlder ? texts.nothingFoundYet : texts.nothingFound;
    return html`
        ${
            messages.length > 0
                ? html`
            <h3>${texts.messages}</h3>
            <ul aria-label=${texts.messages}>
                ${messages.map((message) => html`<${Result} ...${{ message, query, isOneChat }} />`)}
            </ul>
        `
                : !hasOthers &&
                  html`<${Placeholder} icon="Search" text=${nothing}><small>${texts.matchesBeginnings}</small><//>`
        }
        ${
            loadOlder &&
            html`
            <div class="search-older">
                <button class="button" aria-disabled=${isBusy} onClick=${searchOlder}>
                    ${isBusy && html`<span class="spinner"></span>`}${texts.searchOlder}
                </button>
            </div>
        `
        }
    `;
}

/** @param {Message} message @param {string} query */
function excerpt(message, query) {
    const own = previewOf(message).text;
    for (const text of [own, ...filesOf(message).map(({ name }) => name)]) {
        const match = matchIn(text, query);
        if (!match) continue;

        return html`
            ${leadOf(text.slice(0, match.start))}
            <mark>${text.slice(match.start, match.end)}</mark>
            ${text.slice(match.end)}
        `;
    }
    return own;
}

/** Within one chat, a result is headed by its author. @param {{message: Message, query: string, isOneChat?: boolean}} props */
function Result({ message, query, isOneChat }) {
    const { address, isGroup, name: known } = summaryOf(message.conversation);
    const name = useName(address, known);
    const author = authorOf(message);
    const heading = isOneChat ? author : { address, name, isGroup };
    const shown = useMemo(() => excerpt(message, query), [message, query]);
    return html`
        <li>
            <button class="row" onClick=${() => openChat(address, { ...message })}>
                <${Avatar} ...${heading} size="medium" />
                <span class="row-text">
                    <span class="line">
                        <bdi class="name">${heading.name}</bdi>
                        <time>${listTime(message.time)}</time>
                    </span>
                    <span class="detail">
                        ${!isOneChat && (isGroup || message.isOwn) && `${author.name}: `} ${shown}
                    </span>
                </span>
            </button>
        </li>
    `;
}
