// The open chat: its header, history and composer.

import { Composer } from '../composer/composer.js';
import { NeutralNameNote } from '../groups/forms.js';
import { PlaybackBar } from '../messages/playback.js';
import { unblock } from '../people/blocking.js';
import { SelectionBar } from '../selection/selection.js';
import { useLive, useRedraw } from '../state/live.js';
import { loadMembers, membersOf, obstacleIn } from '../state/members.js';
import { useName } from '../state/profiles.js';
import { openChat, route } from '../state/route.js';
import { client } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { ConnectionNotice } from '../ui/connection.js';
import { attempt } from '../ui/toast.js';
import { html, useLayoutEffect, useRef } from '../vendor/preact.js';
import { ChatHeader } from './header.js';
import { MessageHistory } from './history.js';
import { tabThroughOneRow } from './keyboard.js';
import { forgetPlace, usePlace } from './places.js';
import { Announcer } from './reading.js';

/** @import { ConversationSummary, Message } from '../../client/api.js' */

/** Changes within this time share a request. */
const MEMBERS_BURST_MS = 1000;

/** Keeps the members of the open group current. @param {ConversationSummary} summary */
function useMembers({ address, isGroup, left }) {
    const { state } = useLive(client().status);
    useLive(membersOf(address));
    useLayoutEffect(() => {
        if (!isGroup || left || state !== 'online') return;
        let timer = 0;
        const load = () => {
            timer = 0;
            loadMembers(address).catch(console.warn);
        };
        load();
        /** @param {string} changed The group, or a person whose name may be new. */
        const reload = (changed) => {
            const matters =
                changed === address ||
                membersOf(address)
                    .get()
                    .some((member) => member.address === changed);
            if (matters) timer ||= setTimeout(load, MEMBERS_BURST_MS);
        };
        const stops = [client().groups.onMembers(reload), client().people.onProfile(reload)];
        return () => {
            for (const stop of stops) stop();
            clearTimeout(timer);
        };
    }, [isGroup, left, state]);
}

/** On a phone the list disappears, so a screen reader would lose its place. */
function useFocusWhileOpen() {
    const element = useRef(/** @type {HTMLElement | null} */ (null));
    const opener = useRef(document.activeElement).current;
    useLayoutEffect(() => {
        if (!element.current?.contains(document.activeElement)) element.current?.focus();
        return () => {
            if (!route.get().address && opener instanceof HTMLButtonElement)
                opener.focus({ preventScroll: true });
        };
    }, []);
    return element;
}

/** @param {{summary: ConversationSummary, around?: Message}} props */
export function ChatPane({ summary, around }) {
    const { address } = summary;
    const place = usePlace(address, around);
    const { timeline, scroller } = place;
    useLive(client().people.blocked);
    const redraw = useRedraw();
    const element = useFocusWhileOpen();
    useMembers(summary);

    function showNewest() {
        if (timeline.get().hasNewer) {
            forgetPlace(address);
            return openChat(address);
        }
        place.unread.release();
        scroller.goToEnd();
        redraw();
    }

    const obstacle = obstacleIn(address);
    const shared = { timeline, onShowNewest: showNewest };
    return html`
        <section ref=${element} class="chat" tabindex="-1" aria-label=${useName(address, summary.name)} onKeyDown=${tabThroughOneRow}>
            <${SelectionBar} timeline=${timeline}><${ChatHeader} summary=${summary} /><//>
            <${ConnectionNotice} />
            <${PlaybackBar} />
            <${MessageHistory} key=${place} summary=${summary} place=${place} onShowNewest=${showNewest} />
            ${!obstacle && html`<${NeutralNameNote} group=${address} />`}
            ${
                obstacle
                    ? html`<${ReadOnly} summary=${summary} obstacle=${obstacle} />`
                    : html`<${Composer} address=${address} ...${shared} />`
            }
            <${Announcer} address=${address} />
        </section>
    `;
}

/** @param {{summary: ConversationSummary, obstacle: NonNullable<ReturnType<typeof obstacleIn>>}} props */
function ReadOnly({ summary: { address, mayRejoin }, obstacle }) {
    /** @param {string} label @param {(address: string) => Promise<void>} run */
    const remedy = (label, run) =>
        html`<button class="button" onClick=${() => attempt(run(address))}>${label}</button>`;
    return html`
        <div class="read-only">
            <p role="status">${texts[obstacle]}</p>
            ${obstacle === 'youBlocked' && remedy(texts.unblock, unblock)}
            ${obstacle === 'notMember' && mayRejoin && remedy(texts.rejoin, (group) => client().groups.join(group))}
        </div>
    `;
}
