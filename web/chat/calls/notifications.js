// The notifications of calls while the page is open. The server pushes a ringing call even then, but not its end.

import { notify } from '../notifications/page.js';
import { closeShown, inTurn } from '../notifications/push.js';
import { nameOf } from '../state/profiles.js';
import { client, summaryOf } from '../state/session.js';
import { texts } from '../texts/texts.js';
import { useLayoutEffect } from '../vendor/preact.js';

/** @import { Call, Calls } from '../../client/calls.js' */

/** The time that the library may take to find a caller in the user's groups. */
const DECISION_MS = 3000;

/** Closes those of ringing calls. @param {(id: string) => boolean} matches */
function close(matches) {
    return inTurn(async (worker) => {
        for (const shown of await worker.getNotifications())
            if (shown.data?.call && matches(shown.data.call)) closeShown(worker, shown);
    });
}

/** The page makes the sound. @param {string} peer @param {string} body @param {string} [call] */
const show = (peer, body, call) =>
    notify(nameOf(peer, summaryOf(peer).name), {
        body,
        tag: peer,
        silent: true,
        data: { jid: peer, call },
    });

/** @param {Calls} calls */
function ringingId(calls) {
    const call = calls.current.get();
    return call?.state === 'ringing' ? call.id : undefined;
}

/** @param {Calls} calls @param {Call} call */
async function announce(calls, { id, peer, isVideo }) {
    let isPushed = false;
    await inTurn(async (worker) => {
        isPushed = (await worker.getNotifications()).some(({ data }) => data?.call === id);
    });
    if (!isPushed && ringingId(calls) === id)
        await show(peer, isVideo ? texts.incomingVideoCall : texts.incomingVoiceCall, id);
}

/**
 * A push can arrive after the call has ended, or be for a call that must not ring. Without a connection, the page cannot know.
 * @param {Calls} calls
 * @param {string} id
 */
async function checkPushed(calls, id) {
    await client().ping();
    await new Promise((resolve) => setTimeout(resolve, DECISION_MS));
    await close((one) => one === id && ringingId(calls) !== id);
}

/** @param {Calls} calls @param {Call | undefined} call */
export function useCallNotifications(calls, call) {
    const ringing = call?.state === 'ringing' ? call : undefined;
    useLayoutEffect(() => {
        if (!ringing) return;
        announce(calls, ringing).catch(console.warn);
        return () => void close((id) => id === ringing.id).catch(console.warn);
    }, [ringing?.id]);

    useLayoutEffect(() => {
        const stop = calls.onMissed(({ peer }) => show(peer, texts.missedCall).catch(console.warn));
        const pushes = new BroadcastChannel('eider-pushed-calls');
        pushes.onmessage = ({ data }) => checkPushed(calls, data).catch(() => {});
        return () => {
            stop();
            pushes.close();
        };
    }, []);
}
