// Leaves the session in the user's private groups on other servers when the app is closed. Such a group sends its messages only to
// those who are in it, so they could otherwise cause no notification. The server keeps a resumable session of a device with push
// for days.

import { Job } from '../tasks.js';

/** Requests that have just been sent should finish before the session is replaced. */
const SETTLE_MS = 1000;

/**
 * @param {Pick<import('../chat.js').Parts, 'session' | 'groups' | 'entries' | 'outbox'>} parts
 * @param {import('../../api.js').Live<boolean | undefined>} hasPush It is undefined until the app enables or disables push.
 */
export function waitInRemoteGroups({ session, groups, entries, outbox }, hasPush) {
    const { device } = session.storage;

    /** Undefined while a group has not said whether it is private, or the app whether it has push. */
    function shouldWait() {
        // This server notifies the members of its other hosts' groups by itself.
        const remote = groups
            .all()
            .filter((group) => group.wantsJoin && !group.isLocal && !group.isPublic)
            .filter((group) => !entries.get(group.address)?.isGroup);
        if (remote.length === 0 || hasPush.get() === false) return false;
        return remote.some((group) => group.info) ? hasPush.get() : undefined;
    }

    const job = new Job(session, async (connection) => {
        const waits = shouldWait();
        if (waits === undefined || !entries.isCurrent || session.isLoggingOut) return;
        if (waits !== Boolean(device.get()?.waits))
            await device.update((stored) => stored && { ...stored, waits });

        connection.waits = waits && connection.isResumable;
        if (!waits || connection.isResumable) return;
        // Only a login can ask for a resumable session.
        if (outbox.entries.get().some(({ attempt, failure }) => attempt && !failure))
            job.schedule(SETTLE_MS);
        else connection.drop();
    });
    for (const on of [hasPush.subscribe, groups.changed.on, entries.compared.on])
        on(() => job.schedule(SETTLE_MS));
}
