// Finds people by name or address, to write to them or to select them.

import { matchesName } from '../../client/src/messages/words.js';
import { asUsername, domainOf, isAddress, typedAddress } from '../state/address.js';
import { useLive, useLoaded } from '../state/live.js';
import { nameOf } from '../state/profiles.js';
import { openChat } from '../state/route.js';
import { client } from '../state/session.js';
import { fill, LOCALE, texts } from '../texts/texts.js';
import { Avatar } from '../ui/avatar.js';
import { Icon, Placeholder, Spinner } from '../ui/basics.js';
import { SearchField } from '../ui/form.js';
import { html, useState } from '../vendor/preact.js';
import { Person } from './person.js';

/** @typedef {{address: string, name?: string, isGroup?: boolean}} Found */

export const SEARCH_DELAY_MS = 250;

/** Contacts and open chats match at once, also offline. The server's results follow. @param {string} query */
export function usePeople(query) {
    const { people, conversations } = client();
    const chats = (conversations.get() ?? []).filter(
        ({ isGroup, address }) => !isGroup && isAddress(address),
    );
    const { value = [], isLoading } = useLoaded(
        () => people.find(query),
        [query],
        query ? SEARCH_DELAY_MS : 0,
    );
    const matching = [...useLive(people.contacts), ...chats, ...value].filter(({ address, name }) =>
        matchesName(`${nameOf(address, name)} ${address.split('@')[0]}`, query),
    );

    /** @type {Found[]} */
    const candidates = [...matching, ...(isLoading ? [] : value)];
    if (isAddress(typedAddress(query))) candidates.push({ address: typedAddress(query) });
    const names = new Map();
    for (const { address, name } of candidates) names.set(address, names.get(address) ?? name);

    /** @type {Found[]} */
    const found = [...names].map(([address, name]) => ({ address, name }));
    found.sort((one, other) =>
        nameOf(one.address, one.name).localeCompare(nameOf(other.address, other.name), LOCALE),
    );
    return { found, isLoading };
}

/** @param {{people: Found[], onOpen?(): void}} props */
export function PeopleList({ people, onOpen }) {
    if (people.length === 0) return null;
    return html`
        <h3>${texts.people}</h3>
        <ul aria-label=${texts.people} onClick=${onOpen}>
            ${people.map(
                ({ address, name }) => html`
                <li key=${address}>
                    <button class="row" onClick=${() => openChat(address)}>
                        <${Person} address=${address} name=${name} />
                    </button>
                </li>
            `,
            )}
        </ul>
    `;
}

/**
 * The server does not reveal who has an account, so the username that the query could mean is offered as an address.
 * @param {{query: string, isLoading: boolean, onTry(address: string): void}} props
 */
export function NobodyFound({ query, isLoading, onTry }) {
    if (isLoading) return html`<${Spinner} />`;
    const address = `${asUsername(typedAddress(query))}@${domainOf(client().address)}`;
    return html`
        <${Placeholder} icon="Search" text=${query ? texts.nobodyFound : texts.typeName}>
            ${
                isAddress(address) &&
                html`
                <button type="button" class="button" onClick=${() => onTry(address)}>
                    ${fill(texts.tryAddress, { address })}
                </button>
            `
            }
        <//>
    `;
}

/**
 * The groups in the user's contact list, such as a school's classes, with their people.
 * @param {string} query
 * @param {readonly (string | undefined)[]} excluded
 */
function teamsFor(query, excluded) {
    const contacts = client()
        .people.contacts.get()
        .filter(({ address }) => !excluded.includes(address));
    const names = [...new Set(contacts.flatMap(({ groups = [] }) => groups))];
    return names
        .filter((name) => matchesName(name, query.trim()))
        .sort((one, other) => one.localeCompare(other, LOCALE, { numeric: true }))
        .map((name) => ({ name, people: contacts.filter(({ groups }) => groups?.includes(name)) }))
        .filter(({ people }) => people.length > 1);
}

/** @param {{query: string, selected: Found[], excluded: readonly (string | undefined)[], onChange(selected: Found[]): void}} props */
function Teams({ query, selected, excluded, onChange }) {
    return teamsFor(query, excluded).map(({ name, people }) => {
        const others = selected.filter(
            (one) => !people.some(({ address }) => address === one.address),
        );
        const isSelected = selected.length - others.length === people.length;
        const added = people.map(({ address, name }) => ({ address, name }));
        return html`
            <label key="team ${name}" class="row">
                <${Avatar} name=${name} isGroup size="medium" />
                <span class="row-text">
                    <bdi class="name">${fill(texts.everybodyIn, { name })}</bdi>
                    <span class="detail">${fill(texts.peopleCount, { count: people.length })}</span>
                </span>
                <input type="checkbox" checked=${isSelected} onChange=${() => onChange(isSelected ? others : [...others, ...added])} />
            </label>
        `;
    });
}

/**
 * @param {object} props
 * @param {Found[]} props.selected
 * @param {(selected: Found[]) => void} props.onChange
 * @param {readonly (string | undefined)[]} [props.excluded]
 * @param {readonly Found[]} [props.suggested] They are offered before the people.
 * @param {string} [props.label]
 * @param {boolean} [props.offersTeams]
 */
export function PeoplePicker({
    selected,
    onChange,
    excluded = [],
    suggested = [],
    label = texts.members,
    offersTeams,
}) {
    const [query, setQuery] = useState('');
    const { found, isLoading } = usePeople(query.trim());
    const first = suggested.filter(({ address, name }) =>
        matchesName(nameOf(address, name), query.trim()),
    );
    const others = found.filter(
        (person) => !first.some(({ address }) => address === person.address),
    );
    const offered = [...first, ...others].filter(({ address }) => !excluded.includes(address));
    const isSelected = (/** @type {Found} */ person) =>
        selected.some(({ address }) => address === person.address);

    /** @param {Found[]} people */
    function choose(people) {
        onChange(people);
        setQuery('');
    }

    /** @param {Found} person */
    const toggle = (person) =>
        choose(
            isSelected(person)
                ? selected.filter(({ address }) => address !== person.address)
                : [...selected, person],
        );

    return html`
        <${SearchField} label=${texts.nameOrUsername} value=${query} onChange=${setQuery} />
        <div class="picker" role="group" aria-label=${label}>
            ${offersTeams && html`<${Teams} ...${{ query, selected, excluded }} onChange=${choose} />`}
            ${offered.map(
                (person) => html`
                <label key=${person.address} class="row">
                    <${Person} ...${person} detail=${person.isGroup ? texts.group : undefined} />
                    <input type="checkbox" checked=${isSelected(person)} onChange=${() => toggle(person)} />
                </label>
            `,
            )}
            ${offered.length === 0 && !(offersTeams && teamsFor(query, excluded).length > 0) && html`<${NobodyFound} query=${query} isLoading=${isLoading} onTry=${setQuery} />`}
        </div>
        <div class="chips">
            ${selected.map(
                (person) => html`
                <button type="button" class="chip" onClick=${() => toggle(person)}>
                    ${nameOf(person.address, person.name)}
                    <${Icon} name="X" label=${texts.remove} />
                </button>
            `,
            )}
        </div>
    `;
}
