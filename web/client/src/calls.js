// What the library does for calls before their entry point is loaded: it announces them, and notices a proposal.

import { ChatError, logUnexpected } from './errors.js';
import { readMembers } from './groups/members.js';
import { Archive, PAGE_ROWS_MAX } from './messages/archive.js';
import { OWN } from './messages/record.js';
import { OWN_FEATURES } from './protocol/discovery.js';
import * as ns from './protocol/ns.js';
import { Job } from './tasks.js';

/** @import { Options } from '../api.js' */
/** @import { Calls } from '../calls.js' */
/** @import { Element } from '../vendor/xmpp.js' */
/** @import { Parts } from './chat.js' */
/** @import { MessageRecord } from './messages/record.js' */

/**
 * @typedef {{record: MessageRecord, stanza: Element}} CallMessage
 * @typedef {{ChatError: typeof ChatError, readMembers: typeof readMembers}} Tools
 * @typedef {Calls & {attach(parts: Parts, tools: Tools): void, receive(messages: CallMessage[]): void}} Extension
 */

/** The server gives up after the same time. */
export const RING_MS = 60_000;

/** A test computes the hash. */
export const FEATURES_WITH_CALLS = {
    names: [
        ...OWN_FEATURES.names,
        ns.CALLS,
        ns.JINGLE,
        ns.ICE,
        ns.DTLS,
        ns.RTP,
        ns.RTP_FEEDBACK,
        ns.RTP_EXTENSIONS,
        'urn:xmpp:jingle:apps:rtp:audio',
        'urn:xmpp:jingle:apps:rtp:video',
        'urn:ietf:rfc:5576',
        'urn:ietf:rfc:5888',
    ].sort(),
    hash: 'YAkvcCV+23J7tl7NhMKry2F3DGk=',
};

/** @param {Partial<CallMessage>} message @returns {message is CallMessage} */
const isAboutCall = (message) =>
    Boolean(
        message.record &&
        message.stanza?.getChildElements().some((child) => child.getNS() === ns.CALLS),
    );

/**
 * Returns a function that loads the entry point, or nothing if this client has no calls.
 * @param {Parts} parts
 * @param {Awaited<Options['calls']>} source
 */
export function followCalls(parts, source) {
    if (typeof source !== 'function' && !source?.isSupported) return undefined;
    const { session, feed, groups } = parts;
    session.features = FEATURES_WITH_CALLS;
    /** @type {Promise<Extension> | undefined} */
    let loading;
    /** The messages that wait for the entry point, or for the archive. @type {CallMessage[]} */
    let held = [];
    /** The connection that has read the archive. @type {unknown} */
    let caughtUp = null;
    /** Calls are not announced while the last attempt to load the entry point has failed. */
    let hasFailed = false;
    let announced = FEATURES_WITH_CALLS;
    const announcing = new Job(session, async () => {
        const features = hasFailed ? OWN_FEATURES : FEATURES_WITH_CALLS;
        if (features === announced) return;
        await session.setFeatures(features);
        announced = features;
        session.sendPresence();
    });

    async function attach() {
        const extension = /** @type {Extension} */ (
            typeof source === 'function' ? await source() : source
        );
        extension.attach(parts, { ChatError, readMembers });
        return extension;
    }

    function load() {
        loading ??= attach()
            .then(
                (extension) => {
                    hasFailed = false;
                    return extension;
                },
                (error) => {
                    hasFailed = true;
                    loading = undefined;
                    throw error;
                },
            )
            .finally(() => announcing.schedule());
        return loading;
    }

    /** @param {CallMessage} message */
    const mayRing = ({ record }) =>
        record.kind === 'message' &&
        record.author !== OWN &&
        record.time > session.clock.now() - RING_MS;

    async function deliver() {
        if (caughtUp !== session.connection || !(loading || hasFailed || held.some(mayRing)))
            return;
        const extension = await load();
        if (caughtUp === session.connection) extension.receive(held.splice(0));
    }

    feed.arrived.on((arrival) => {
        if (!isAboutCall(arrival)) return;
        held = [...held, arrival].slice(-PAGE_ROWS_MAX);
        deliver().catch(console.warn);
    });
    // A proposal that has waited for this device may have been answered since. If another device has received it, it has not
    // waited at all.
    session.online.on(async (connection) => {
        announcing.schedule();
        const query = { before: '', since: session.clock.now() - RING_MS, max: PAGE_ROWS_MAX };
        const page = await new Archive(connection, groups).rawPage(query).catch(logUnexpected);
        if (connection.error) return;
        held = [...(page?.rows ?? []).flatMap((row) => (isAboutCall(row) ? row : [])), ...held];
        caughtUp = connection;
        deliver().catch(console.warn);
    });
    if (typeof source !== 'function') load().catch(console.warn);
    return load;
}
