// Builds a client from its parts.

import { xml } from '../vendor/xmpp.js';
import { followCalls } from './calls.js';
import { followEncrypted } from './cipher.js';
import { Conversation } from './conversation.js';
import { ChatError, expectReturn, ignoreRefusal, logUnexpected, skipFailure } from './errors.js';
import { GroupActions } from './groups/actions.js';
import { Groups } from './groups/groups.js';
import { followInviters } from './groups/inviters.js';
import { waitInRemoteGroups } from './groups/waiting.js';
import { Entries } from './list/entries.js';
import { List } from './list/list.js';
import { PendingFlags } from './list/pending.js';
import { Unlisted } from './list/unlisted.js';
import { withUnsent } from './list/unsent.js';
import { derive, Value } from './live.js';
import { announceMessages } from './messages/announce.js';
import { Archive } from './messages/archive.js';
import { Feed } from './messages/feed.js';
import { Markers } from './messages/markers.js';
import { Search } from './messages/search.js';
import { checkOptions } from './options.js';
import { Outbox } from './outbox/outbox.js';
import { deleteFiles, putFile } from './outbox/upload.js';
import { peopleActions } from './people/actions.js';
import { Contacts } from './people/contacts.js';
import { Names } from './people/names.js';
import { Profiles } from './people/profiles.js';
import { Strangers } from './people/strangers.js';
import { normalise } from './protocol/address.js';
import * as ns from './protocol/ns.js';
import { fromPlain, toPlain } from './protocol/xml.js';
import { Pubsub } from './pubsub.js';
import { pushActions, unsubscribeBrowser } from './push.js';
import { Session } from './session.js';
import { Job } from './tasks.js';

/** @import * as api from '../api.js' */

/**
 * @typedef {object} Parts Each uses only those before it.
 * @property {Session} session
 * @property {Contacts} contacts
 * @property {Profiles} profiles
 * @property {Groups} groups
 * @property {Feed} feed
 * @property {Entries} entries
 * @property {Markers} markers
 * @property {Names} names
 * @property {Unlisted} unlisted
 * @property {Outbox} outbox
 */

/** @type {typeof api.createChat} */
export function createChat(options) {
    const session = new Session(checkOptions(options));
    const contacts = new Contacts(session);
    const profiles = new Profiles(session, contacts);
    const groups = new Groups(session, profiles);
    const feed = new Feed(session, groups);
    const base = {
        session,
        groups,
        feed,
        contacts,
        profiles,
        entries: new Entries({ session, groups, contacts }),
    };
    followInviters(base);
    const markers = new Markers(base);
    const unlisted = new Unlisted({ ...base, markers });
    const parts = { ...base, markers, names: new Names(base), unlisted, outbox: new Outbox(base) };
    session.strangers = new Strangers(parts);
    const list = new List(parts);
    const flags = new PendingFlags(parts, list);
    const summaries = withUnsent(flags.summaries, parts.outbox.entries);
    const search = new Search(parts);
    /** @type {api.Chat['searchInPages']} */
    const searchInPages = async (words, { conversation, onDevice } = {}) =>
        search.find(words, conversation && normalise(conversation), onDevice);
    const hasPush = new Value(/** @type {boolean | undefined} */ (undefined));
    const push = pushActions(session, hasPush);
    waitInRemoteGroups(parts, hasPush);
    /** @type {ReturnType<typeof followCalls>} */
    let loadCalls;
    session.prepare = async () => {
        loadCalls = followCalls(parts, await options.calls);
        const extension = /** @type {import('./cipher.js').Extension | undefined} */ (
            await options.encryption
        );
        session.cipher = await extension?.attach(parts, {
            Archive,
            ChatError,
            Job,
            expectReturn,
            ignoreRefusal,
            logUnexpected,
            skipFailure,
            putFile,
            deleteFiles,
        });
        if (!extension) session.lacksCipherFor = await followEncrypted(session);
        await session.setFeatures(session.features);
    };
    /** @type {Map<string, Conversation>} */
    const conversations = new Map();

    return {
        address: session.account,
        status: session.status,
        conversations: summaries,
        summary: (address) =>
            summaries.get()?.find((one) => one.address === address) ?? list.unlistedGroup(address),
        isListCurrent: list.isCurrent,
        unread: derive(
            summaries,
            (all) => all?.reduce((sum, { unread, muted }) => sum + (muted ? 0 : unread), 0) ?? 0,
        ),
        unsent: parts.outbox.unsent,
        conversation(given) {
            const address = normalise(given);
            const conversation =
                conversations.get(address) ?? new Conversation(parts, flags, address);
            conversations.set(address, conversation);
            return conversation;
        },
        ...announceMessages(feed),
        onRetraction: (listener) =>
            feed.arrived.on(
                ({ record }) => record.kind === 'retraction' && listener(record.conversation),
            ),
        search: async (words, selection) => (await searchInPages(words, selection)).messages,
        searchInPages,
        maxFileBytes: () =>
            (session.services ?? session.storage.device.get()?.services)?.fileBytesMax,
        people: peopleActions(parts),
        groups: new GroupActions(parts),
        push,
        pubsub: new Pubsub(session),
        async calls() {
            await session.prepared;
            if (!loadCalls) throw new ChatError('unsupported', 'This client has no calls.');
            return loadCalls();
        },
        async ping() {
            await session.request('get', xml('ping', { xmlns: ns.PING }));
        },
        async request(type, payload, to) {
            const result = await session.request(type, fromPlain(payload), to && normalise(to));
            return result && toPlain(result);
        },
        pause: () => session.pause(),
        reconnect: () => session.reconnect(),
        close: () => session.close(),
        logout: () => logOut(parts, push),
    };
}

/** @param {Parts} parts @param {api.Push} push */
async function logOut({ session, outbox }, push) {
    /** @param {Promise<unknown>} work */
    const succeeds = (work) =>
        work.then(
            () => true,
            () => false,
        );
    session.isLoggingOut = true;
    await session.opened;
    await succeeds(session.prepared);
    const isReachable = ['connecting', 'online'].includes(session.status.get().state);
    const isSilenced = isReachable && (await succeeds(push.disable().catch(ignoreRefusal)));
    const unsubscribed =
        isSilenced || succeeds(unsubscribeBrowser(session.storage.device.get()?.pushEndpoint));
    const isWithdrawn =
        !session.cipher || (isReachable && (await succeeds(session.cipher.withdraw())));
    await succeeds(outbox.deletions.finish());
    // An app may leave the page as soon as the state changes, so that comes last.
    await session.disconnect();
    const isRevoked = await succeeds(session.revokeTokens());
    await session.clear();
    await unsubscribed;
    await session.stop({ state: 'logged-out' });
    return isSilenced && isRevoked && isWithdrawn;
}
