// The buttons that start a call, and a call's row in the history and in the list.

import { useRedraw } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { minutesAndSeconds } from '../texts/time.js';
import { classes, Icon, IconButton } from '../ui/basics.js';
import { showMenu } from '../ui/menu.js';
import { html, useLayoutEffect } from '../vendor/preact.js';
import { mayCall, startCall } from './state.js';

/** @import { CallSummary, Message } from '../../client/api.js' */
/** @import { IconName } from '../ui/basics.js' */

/** A minute of ringing, and some time for a clock that is ahead. */
const UNANSWERED_MS = 65_000;

/** @param {boolean} isVideo @returns {{icon: IconName, text: string}} */
const kindOfCall = (isVideo) =>
    isVideo ? { icon: 'Video', text: texts.videoCall } : { icon: 'Phone', text: texts.voiceCall };

/** A phone has room for only one button. @param {{address: string}} props */
export function CallButtons({ address }) {
    if (!mayCall(address)) return null;
    const choices = [false, true].map((isVideo) => {
        const { icon, text } = kindOfCall(isVideo);
        return { icon, label: text, run: () => startCall(address, isVideo) };
    });
    const choose = (/** @type {MouseEvent} */ event) => showMenu(event, texts.call, choices);
    return html`
        ${choices.map(({ icon, label, run }) => html`<${IconButton} icon=${icon} label=${label} look="call-kind" onClick=${run} />`)}
        <${IconButton} icon="Phone" label=${texts.call} look="call-menu" aria-haspopup="menu" onClick=${choose} />
    `;
}

/** For how long a call may still ring. A caller who vanishes sends nothing more. @param {Message} message */
const ringingMs = ({ call, time }) =>
    call && !call.outcome ? time + UNANSWERED_MS - Date.now() : 0;

/** Redraws when the message is a call that has rung out. @param {Message} message */
export function useRingingEnd(message) {
    const remainingMs = ringingMs(message);
    const redraw = useRedraw();
    useLayoutEffect(() => {
        if (remainingMs <= 0) return;
        const timer = setTimeout(redraw, Math.min(remainingMs, UNANSWERED_MS));
        return () => clearTimeout(timer);
    });
}

/** `detail` is empty while it rings. @param {Message} message @param {CallSummary} call */
function describe(message, call) {
    const { isOwn } = message;
    const outcome = call.outcome ?? (ringingMs(message) > 0 ? 'ringing' : 'missed');
    const isMissed = !isOwn && (outcome === 'missed' || outcome === 'busy');
    const kind = kindOfCall(call.isVideo);
    const detail = {
        ringing: '',
        missed: isOwn ? texts.noAnswer : texts.callMissed,
        busy: isOwn ? texts.callBusy : texts.callMissed,
        declined: texts.callDeclined,
        failed: texts.callFailed,
        answered: call.seconds === undefined ? texts.callAnswered : minutesAndSeconds(call.seconds),
    }[outcome];
    /** @type {IconName} */
    const icon = isMissed ? 'PhoneMissed' : kind.icon;
    return { icon, text: kind.text, detail, isMissed };
}

/** @param {Message} message @param {CallSummary} call */
export function previewOfCall(message, call) {
    const { icon, text, detail, isMissed } = describe(message, call);
    return { icon, text: isMissed ? texts.missedCall : detail ? `${text} · ${detail}` : text };
}

/** @param {{message: Message, call: CallSummary}} props */
export function CallRow({ message, call }) {
    useRingingEnd(message);
    const { conversation, isOwn } = message;
    const { icon, text, detail, isMissed } = describe(message, call);
    const callBack = () => startCall(conversation, call.isVideo);
    return html`
        <div class=${classes('call-row', { missed: isMissed })}>
            <${Icon} name=${icon} />
            <p>${text} <small>${detail}</small></p>
        </div>
        ${detail && mayCall(conversation) && html`<button class="link" onClick=${callBack}>${isOwn ? texts.callAgain : texts.callBack}</button>`}
    `;
}
