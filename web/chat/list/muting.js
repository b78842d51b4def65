// Mutes a chat for a time, and limits a group's notifications to mentions.

import { isEncrypted } from '../encryption/state.js';
import { client } from '../state/session.js';
import { fill, LOCALE, texts } from '../texts/texts.js';
import { dayAndTime } from '../texts/time.js';
import { ActionRow, Icon } from '../ui/basics.js';
import { showDialog } from '../ui/dialog.js';
import { attempt, showToast } from '../ui/toast.js';
import { html } from '../vendor/preact.js';

/** @import { ConversationSummary } from '../../client/api.js' */
/** @import { MenuItem } from '../ui/menu.js' */

const HOUR_MS = 3_600_000;
const DURATIONS = [
    { count: 1, unit: 'hour', hours: 1 },
    { count: 8, unit: 'hour', hours: 8 },
    { count: 1, unit: 'week', hours: 168 },
];

/** @param {number | undefined} until */
const mutedText = (until) =>
    until ? fill(texts.mutedUntil, { time: dayAndTime(until) }) : texts.muted;

/** @param {{summary: ConversationSummary}} props */
export const MuteSign = ({ summary }) =>
    summary.muted && html`<${Icon} name="BellOff" label=${mutedText(summary.mutedUntil)} />`;

/** @param {string} address */
function showMute(address) {
    showDialog(texts.mute, (close) => {
        /** @param {number} [hours] */
        function mute(hours) {
            const mutedUntil = hours && Date.now() + hours * HOUR_MS;
            close();
            attempt(
                client().conversation(address).setFlags({ muted: true, mutedUntil }),
                mutedText(mutedUntil),
            );
        }

        const rows = DURATIONS.map(({ count, unit, hours }) => {
            const label = count.toLocaleString(LOCALE, {
                style: 'unit',
                unit,
                unitDisplay: 'long',
            });
            return html`<${ActionRow} icon="Clock" label=${label} onClick=${() => mute(hours)} />`;
        });
        return html`
            <p>${texts.muteHint}</p>
            <div class="choices">
                ${rows}
                <${ActionRow} icon="BellOff" label=${texts.muteAlways} onClick=${() => mute()} />
            </div>
        `;
    });
}

/** @param {ConversationSummary} summary @returns {MenuItem[]} */
export function notificationItems({ address, muted, mentionsOnly, isGroup, left }) {
    const conversation = client().conversation(address);

    async function toggleMentions() {
        await conversation.setFlags({ mentionsOnly: !mentionsOnly });
        if (mentionsOnly) showToast(texts.allMessagesHint);
        else showToast(isEncrypted(address) ? texts.mentionsEncrypted : texts.mentionsOnlyHint);
    }

    return [
        muted
            ? {
                  icon: 'Bell',
                  label: texts.unmute,
                  run: () => conversation.setFlags({ muted: false }),
              }
            : { icon: 'BellOff', label: texts.mute, run: () => showMute(address) },
        isGroup &&
            !left &&
            !muted && {
                icon: mentionsOnly ? 'Bell' : 'AtSign',
                label: mentionsOnly ? texts.allMessages : texts.mentionsOnly,
                run: toggleMentions,
            },
    ];
}
