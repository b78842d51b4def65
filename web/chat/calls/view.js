// Shows the current call, either as a screen or as a bar above the chats, and plays its sound.

import { useEvent, useLive } from '../state/live.js';
import { texts } from '../texts/texts.js';
import { showToast } from '../ui/toast.js';
import { html, useLayoutEffect, useState } from '../vendor/preact.js';
import { Sound } from './media.js';
import { useCallNotifications } from './notifications.js';
import { CallBar, CallScreen } from './screen.js';
import { answeredByNotification } from './state.js';
import { useTone } from './tones.js';

/** @import { Call, Calls } from '../../client/calls.js' */

/** These need no explanation. */
const PLAIN_ENDINGS = ['hung-up', 'peer-hung-up', 'elsewhere', 'missed'];
/** The time that a closed page may take from the click on a notification to the ringing. */
const ANSWER_VALID_MS = 30_000;

/** @param {{calls: Calls}} props */
export function CallView({ calls }) {
    const call = useLive(calls.current);
    useCallNotifications(calls, call);
    const isOver = PLAIN_ENDINGS.includes(call?.ending ?? '');
    useLayoutEffect(() => {
        if (!isOver) return;
        if (call?.ending === 'peer-hung-up') showToast(texts.callEnded);
        calls.dismiss();
    }, [isOver]);
    return call && !isOver && html`<${ShownCall} calls=${calls} call=${call} />`;
}

/** @param {{calls: Calls, call: Call}} props */
function ShownCall({ calls, call }) {
    const { id, state, isPeerRinging, sessions } = call;
    const [isMinimised, setMinimised] = useState(false);
    const needsAttention = ['preparing', 'ringing', 'ended'].includes(state) && state;
    useLayoutEffect(
        () => void (needsAttention && setMinimised(false)),
        [needsAttention, call.problem],
    );

    const answered = useLive(answeredByNotification);
    useLayoutEffect(() => {
        // The caller chooses the id, and could use it again later.
        const isMeant =
            answered.id === id &&
            answered.peer === call.peer &&
            Date.now() < answered.time + ANSWER_VALID_MS;
        if (!isMeant || state !== 'ringing') return;
        answeredByNotification.set({ ...answered, time: 0 });
        calls.accept();
    }, [answered, id, state]);

    const isInCall = state !== 'ringing' && state !== 'ended';
    useTone(
        state === 'ringing'
            ? 'ringing'
            : state === 'calling' && isPeerRinging
              ? 'calling'
              : undefined,
    );
    useWakeLock(isInCall);
    useEvent(isInCall ? window : undefined, 'beforeunload', (event) => event.preventDefault());

    const leaveScreen = () => (state === 'ended' ? calls.dismiss() : setMinimised(true));
    return html`
        ${sessions.map(({ address, audio }) => html`<${Sound} key=${address} track=${audio} />`)}
        ${
            isMinimised
                ? html`<${CallBar} calls=${calls} call=${call} onExpand=${() => setMinimised(false)} />`
                : html`<${CallScreen} calls=${calls} call=${call} onLeave=${leaveScreen} />`
        }
    `;
}

/** The browser releases the lock while the page is hidden. @param {boolean} isWanted */
function useWakeLock(isWanted) {
    useLayoutEffect(() => {
        if (!isWanted) return;
        /** @type {Promise<WakeLockSentinel | void> | undefined} */
        let lock;
        const request = () => {
            if (!document.hidden) lock = navigator.wakeLock?.request('screen').catch(() => {});
        };
        request();
        document.addEventListener('visibilitychange', request);
        return () => {
            document.removeEventListener('visibilitychange', request);
            lock?.then((held) => held?.release());
        };
    }, [isWanted]);
}
