// Suggests members after "@", and finds their names in the finished text.

import { Person } from '../people/person.js';
import { distinctionsIn, isSelf, memberName, membersOf } from '../state/members.js';
import { matchesName } from '../state/profiles.js';
import { summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';

/** @import { Member, Mention } from '../../client/api.js' */

const SUGGESTIONS_MAX = 6;

/** @param {string} text @param {string} group @returns {Mention[]} */
export function findMentions(text, group) {
    const distinctionOf = distinctionsIn(group);
    const longestFirst = membersOf(group)
        .get()
        .map((member) => ({ member, name: distinctionOf(member) ?? memberName(member) }))
        .sort((one, other) => other.name.length - one.name.length);
    const mentions = [];
    let end = 0;
    for (const { index: start } of text.matchAll(/\B@/g)) {
        const rest = text.slice(start + 1);
        const isNext = (/** @type {string} */ name) =>
            rest.startsWith(name) && !/\w/.test(rest.charAt(name.length));
        const found = longestFirst.find(({ name }) => isNext(name));
        if (!found || start < end) continue;

        const { member, name } = found;
        end = start + 1 + name.length;
        // A moderator of a public group knows addresses that the others must not learn.
        const address = summaryOf(group).isPublic && member.nickname ? undefined : member.address;
        mentions.push({ address, nickname: member.nickname, start, end });
    }
    return mentions;
}

/**
 * @param {string} group
 * @param {string} beforeCaret
 * @param {(text: string, replacedLength: number) => void} insert
 */
export function useMentions(group, beforeCaret, insert) {
    const [active, setActive] = useState(0);
    const [isDismissed, setDismissed] = useState(false);
    const typed = beforeCaret.match(/\B@[^\s@]*$/)?.[0] ?? '';
    useLayoutEffect(() => {
        setActive(0);
        setDismissed(false);
    }, [typed]);

    const members = typed && !isDismissed ? membersOf(group).get() : [];
    if (members.length === 0) return undefined;
    const distinctionOf = distinctionsIn(group);
    const names = (/** @type {Member} */ one) => `${memberName(one)} ${distinctionOf(one) ?? ''}`;
    const offered = members
        .filter((one) => !isSelf(one) && matchesName(names(one), typed.slice(1)))
        .slice(0, SUGGESTIONS_MAX);
    if (offered.length === 0) return undefined;

    const choose = (/** @type {Member} */ member) =>
        insert(`@${distinctionOf(member) ?? memberName(member)} `, typed.length);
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
