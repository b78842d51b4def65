// Suggests members after "@", and finds their names in the finished text.

import { byStart, isFree, isWord, placesOf } from '../../client/src/messages/mentions.js';
import { matchesName } from '../../client/src/messages/words.js';
import { newestTimeline } from '../conversation/timelines.js';
import { Person } from '../people/person.js';
import { distinctionsIn, isSelf, memberName, membersOf, rightsOf } from '../state/members.js';
import { summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';

/** @import { Member, Mention, Person as Mentioned } from '../../client/api.js' */

const SUGGESTIONS_MAX = 6;

/**
 * In an anonymous group, they have nothing but a nickname, and most are known only from their messages.
 * @param {string} group
 * @returns {Member[]}
 */
function mentionablesIn(group) {
    const members = membersOf(group).get();
    if (!rightsOf(group).get()?.isAnonymous) return members;
    const writers = newestTimeline(group)
        .get()
        .messages.filter(({ isOwn }) => !isOwn)
        .reverse();
    const others = [...writers, ...members.filter((member) => !isSelf(member))];
    return [...new Set(others.flatMap(({ nickname }) => nickname ?? []))].map((nickname) => ({
        nickname,
        role: 'none',
        isMuted: false,
        isPresent: false,
    }));
}

/** Nicknames are unique. @param {string} group */
const distinctionsAmong = (group) =>
    rightsOf(group).get()?.isAnonymous ? () => undefined : distinctionsIn(group);

/** A moderator of a public group knows addresses that the others must not learn. @param {Member} member @param {string} group */
const referenceTo = ({ address, nickname }, group) =>
    summaryOf(group).isPublic && nickname ? { nickname } : { address, nickname };

/**
 * The mentions of the trimmed text: the chosen ones, and each typed name that only one member has.
 * @param {string} text
 * @param {readonly Mention[]} chosen
 * @param {string} group
 */
export function findMentions(text, chosen, group) {
    const distinctionOf = distinctionsAmong(group);
    /** @type {Map<string, Member[]>} */
    const named = new Map();
    for (const member of mentionablesIn(group)) {
        for (const name of new Set([memberName(member), distinctionOf(member)]))
            if (name && text.includes(name)) named.set(name, [...(named.get(name) ?? []), member]);
    }

    // The group may have become anonymous since the choice. The library prefers a nickname then.
    const isAnonymous = rightsOf(group).get()?.isAnonymous;
    const mentions = chosen.filter(({ nickname }) => nickname || !isAnonymous);
    /** @type {{start: number, end: number}[]} */
    const taken = [...chosen];
    for (const [name, members] of [...named].sort(([one], [other]) => other.length - one.length)) {
        for (const place of placesOf(`@${name}`, text)) {
            if (!isWord(text, place) || !isFree(place, taken)) continue;
            taken.push(place);
            if (members.length === 1)
                mentions.push({ ...referenceTo(members[0], group), ...place });
        }
    }
    const indent = text.length - text.trimStart().length;
    return mentions.sort(byStart).map((mention) => moved(mention, -indent));
}

/** @param {Mention} mention @param {number} distance */
const moved = (mention, distance) => ({
    ...mention,
    start: mention.start + distance,
    end: mention.end + distance,
});

/**
 * The chosen mentions, after a suggestion has replaced a part of the text.
 * @param {readonly Mention[]} chosen
 * @param {{start: number, end: number}} replaced
 * @param {string} addition
 * @param {Mentioned} person
 */
export function withChoice(chosen, { start, end }, addition, person) {
    const growth = addition.length - (end - start);
    return [
        ...chosen.filter((one) => one.end <= start),
        { ...person, start, end: start + addition.trimEnd().length },
        ...chosen.filter((one) => one.start >= end).map((one) => moved(one, growth)),
    ];
}

/**
 * @param {string} group
 * @param {string} beforeCaret
 * @param {(text: string, replacedLength: number, person: Mentioned) => void} insert
 */
export function useMentions(group, beforeCaret, insert) {
    const [active, setActive] = useState(0);
    const [isDismissed, setDismissed] = useState(false);
    const typed = beforeCaret.match(/\B@[^\s@]*$/)?.[0] ?? '';
    useLayoutEffect(() => {
        setActive(0);
        setDismissed(false);
    }, [typed]);

    const members = typed && !isDismissed ? mentionablesIn(group) : [];
    if (members.length === 0) return undefined;
    const distinctionOf = distinctionsAmong(group);
    const names = (/** @type {Member} */ one) => `${memberName(one)} ${distinctionOf(one) ?? ''}`;
    const offered = members
        .filter((one) => !isSelf(one) && matchesName(names(one), typed.slice(1)))
        .slice(0, SUGGESTIONS_MAX);
    if (offered.length === 0) return undefined;

    /** @param {Member} member */
    function choose(member) {
        const name = distinctionOf(member) ?? memberName(member);
        insert(`@${name} `, typed.length, referenceTo(member, group));
    }
    const chooseActive = () => choose(offered[active] ?? offered[0]);
    return {
        attributes: { 'aria-controls': 'mentions', 'aria-activedescendant': `mention-${active}` },
        keys: {
            ArrowDown: () => setActive((active + 1) % offered.length),
            ArrowUp: () => setActive((active + offered.length - 1) % offered.length),
            Enter: chooseActive,
            Tab: chooseActive,
            Escape: () => setDismissed(true),
        },
        list: html`
            <div id="mentions" class="mentions" role="listbox" aria-label=${texts.members}>
                ${offered.map(
                    (member, index) => html`
                    <div
                        id="mention-${index}"
                        class="row"
                        role="option"
                        aria-selected=${index === active}
                        onClick=${() => choose(member)}
                    >
                        <${Person} address=${member.address} name=${memberName(member)} detail=${distinctionOf(member) ?? ''} />
                    </div>
                `,
                )}
            </div>
        `,
    };
}
