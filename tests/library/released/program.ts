// An app that uses all of the API of 0.6.0. It is compiled, but not run. Add to it after a release, and change nothing.
import { ChatError, createChat, indexedDbStore, memoryStore, register } from "eider-client";
import type * as api from "eider-client";
import { calls } from "eider-client/calls";
import type * as rtc from "eider-client/calls";
import { fileStore } from "eider-client/node";
import { omemo } from "eider-client/omemo";
import type * as e2e from "eider-client/omemo";
import { useChat, useLive, useNames, usePictureUrls, useTimeline } from "eider-client/react";
import type * as hooks from "eider-client/react";

/** An app can have a `switch` that must be exhaustive, so these unions may not grow either. */
type Same<A, B> = [A, B] extends [B, A] ? true : false;
export const unions: true[] = [
  true satisfies Same<api.Status["state"], "connecting" | "online" | "offline" | "logged-out" | "closed">,
  true satisfies Same<api.Message["state"], "queued" | "sent" | "delivered" | "read" | "failed" | "unconfirmed">,
  true satisfies Same<api.Message["unsupported"], "encrypted" | "call" | undefined>,
  true satisfies Same<NonNullable<api.Message["retracted"]>["by"], "sender" | "moderator">,
  true satisfies Same<api.Contact["presence"], "online" | "away" | "busy" | "offline">,
  true satisfies Same<api.Role, "owner" | "admin" | "member" | "none" | "banned">,
];

declare function is<T>(...values: T[]): void;
type Text = string | undefined;

function watch<T>({ get, subscribe }: api.Live<T>): T {
  is<() => void>(subscribe((value: T) => void value));
  return get();
}

// What an app builds itself, also as a sample for its own tests, may get no new required field.
const element: api.XmlElement = { name: "order", attrs: { xmlns: "urn:example", id: undefined }, children: ["", { name: "a" }] };
const reason: api.Reason = { code: "forbidden", message: "No" };
const mention: api.Mention = { address: "bert@example.org", nickname: "Bert", start: 0, end: 4 };
const flags: api.Flags = { pinned: true, muted: false, archived: false, markedUnread: false };
const profile: api.Profile = { name: "Anna", picture: new Blob() };
const sample: api.Message = {
  key: "1",
  conversation: "bert@example.org",
  isOwn: false,
  time: 0,
  text: "",
  file: { name: "a.txt" },
  mentions: [],
  reactions: [],
  elements: [],
  isEdited: false,
  state: "sent",
  ids: {},
};
is<api.ConversationSummary>({ ...flags, address: "", isGroup: false, isPublic: false, left: false, unread: 0 });
is<api.TimelineState>({ messages: [sample], isLoading: false, hasOlder: false, hasNewer: false });
is<api.Member>({ role: "none", isMuted: false, isPresent: false });
is<api.Contact>({ address: "", presence: "away", isPending: false });
is<api.Status>({ state: "offline", error: reason });
is<api.PubsubItem>({ id: "" });

const plainStore: api.Store = {
  get: async (key: string) => (key ? new Uint8Array() : undefined),
  update: async (key: string, change: (value: Uint8Array | undefined) => Uint8Array | undefined) => void change(undefined),
};
const sharedStore: api.Store = {
  ...plainStore,
  share: async (account: string, onChange: (key: string) => void) => ({ tab: 1, close: () => onChange(account) }),
};

export async function start(): Promise<api.Chat> {
  const account = { url: "wss://example.org/ws", address: "anna@example.org" };
  const registration: api.Registration = { ...account, password: "", WebSocket, solveCaptcha: (picture) => picture.text() };
  is<void>(await register(registration), await register({ ...account, password: "" }));

  for (const store of [indexedDbStore(), indexedDbStore("app"), memoryStore(), fileStore("data"), plainStore, sharedStore]) {
    is<Uint8Array | undefined>(await store.get("key"));
    is<void>(await store.update("key", (value) => value));
    is<{ tab: number; close(): void } | undefined>(await store.share?.("anna", (key) => is<string>(key)));
    createChat({ ...account, store, device: { software: "App" } });
  }
  for (const password of ["secret", () => "jwt", async () => "jwt"]) createChat({ ...account, password });
  const options: api.Options = {
    ...account,
    token: { device: "id", secret: "secret" },
    device: { software: "App", name: "Laptop" },
    rewriteUploadUrl: (url) => url.trim(),
    WebSocket,
  };
  return createChat(options);
}

export function explain(error: unknown) {
  if (!(error instanceof ChatError)) return;
  is<Error & api.Reason>(error);
  is<boolean>(error.isTemporary);
}

function show(message: api.Message) {
  const { file, replyTo, retracted, ids } = message;
  is<string>(message.key, message.conversation, message.text, message.state);
  is<Text>(message.sender, message.nickname, message.invitesTo, message.unsupported, ids.id, ids.origin, ids.stanza);
  is<boolean>(message.isOwn, message.isEdited);
  is<number>(message.time);
  is<api.Reason | undefined>(message.error);
  is<{ name: string; url?: string; progress?: number } | undefined>(file);
  is<Text>(file?.url, replyTo?.key, retracted?.by, retracted?.reason);
  is<number | undefined>(file?.progress);
  is<{ id: string; text: string } | undefined>(replyTo);
  for (const { address, nickname, start, end } of message.mentions) is<Text>(address, nickname, message.text.slice(start, end));
  is<{ emoji: string; senders: readonly string[]; isOwn: boolean }>(...message.reactions);
  for (const { name, attrs, children } of message.elements) {
    is<Text>(name, attrs?.xmlns);
    is<readonly (api.XmlElement | string)[] | undefined>(children);
  }
}

export async function use(chat: api.Chat) {
  const { state, error } = watch(chat.status);
  is<string>(chat.address, state);
  is<{ code: string; message: string } | undefined>(error);
  for (const summary of watch(chat.conversations) ?? []) {
    is<string>(summary.address);
    is<Text>(summary.name);
    is<boolean>(summary.isGroup, summary.isPublic, summary.left);
    is<boolean>(summary.pinned, summary.muted, summary.archived, summary.markedUnread);
    is<number>(summary.unread);
    if (summary.latest) show(summary.latest);
  }
  for (const entry of watch(chat.unsent))
    is<[string, api.Message["state"], Text]>([entry.conversation, entry.state, entry.error?.code]);
  is<() => void>(chat.onMessage(show));
  is<api.Message[]>(await chat.search("door"), await chat.search("door", { conversation: "bert@example.org" }));
  is<api.XmlElement | undefined>(await chat.request("get", element), await chat.request("set", element, "example.org"));
  is<void>(await chat.ping(), chat.reconnect(), await chat.close());
  is<boolean>(await chat.logout());
  await Promise.all([talk(chat.conversation("")), meet(chat.people), gather(chat.groups), notify(chat.push, chat.pubsub)]);
}

async function talk(conversation: api.Conversation) {
  const timeline: api.Timeline = conversation.timeline({ around: sample });
  const { messages, isLoading, hasOlder, hasNewer, error } = watch(timeline);
  is<boolean>(isLoading, hasOlder, hasNewer);
  is<api.Reason | undefined>(error);
  is<void>(await timeline.loadOlder(), await timeline.loadNewer(), conversation.timeline().close());

  const [message] = messages;
  const content: api.Content = { text: "", file: new File([], ""), replyTo: message, mentions: [mention], elements: [element] };
  is<string>(conversation.address, await conversation.send(content), await conversation.send({}));
  // An app's own function can take a `Content`, and read it.
  is<[Text, File | undefined, api.Message | undefined]>([content.text, content.file, content.replyTo]);
  is<void>(await conversation.edit(message, ""), await conversation.setReactions(message, ["👍"] as const));
  is<void>(await conversation.retract(message), await conversation.retry(message), conversation.markRead(message));
  is<boolean>(await conversation.discard(message));
  is<void>(await conversation.setFlags(flags), await conversation.setFlags({}), await conversation.delete());
  is<void>(await conversation.setDraft(watch(conversation.draft)), conversation.setTyping(true));
  is<readonly string[]>(watch(conversation.typing));
}

async function meet(people: api.People) {
  for (const { address, name, presence, isPending } of watch(people.contacts)) {
    is<[string, Text, string, boolean]>([address, name, presence, isPending]);
  }
  is<readonly string[]>(watch(people.requests), watch(people.blocked));
  is<void>(await people.add(""), await people.add("", "Bert"), await people.remove(""));
  is<void>(await people.block(""), await people.unblock(""));
  is<void>(await people.report(sample, "spam"), await people.report(sample, "abuse"));
  for (const { address, name } of await people.find("")) is<[string, Text]>([address, name]);
  const { name, picture } = await people.profile("");
  is<[Text, Blob | undefined]>([name, picture]);
  is<Map<string, string>>(await people.names([""] as const));
  is<() => void>(people.onProfile((address) => is<string>(address)));
  is<void>(await people.setProfile(profile), await people.setProfile({}));
  for (const presence of ["online", "away", "busy"] as const) people.setPresence(presence);
  is<boolean>(await people.mayInvite());
  is<string>(await people.invitationLink(), await people.invitationLink({ group: "" }));
}

async function gather(groups: api.Groups) {
  for (const { group, name, from, reason } of watch(groups.invitations))
    is<[string, Text, string, Text]>([group, name, from, reason]);
  is<string>(await groups.create({ name: "" }), await groups.create({ name: "", members: [""] as const }));
  is<void>(await groups.join(""), await groups.join("", { nickname: "", password: "" }), await groups.leave(""));
  is<void>(await groups.invite("", ""), await groups.setProfile("", profile), await groups.setPublic("", true));
  for (const { address, nickname, name, role, isMuted, isPresent } of await groups.members("")) {
    is<Text>(address, nickname, name);
    is<boolean>(isMuted, isPresent);
    is<void>(await groups.setRole("", "", role));
  }
  is<() => void>(groups.onMembers((group) => is<string>(group)));
  is<void>(await groups.setVoice("", "", true), await groups.moderate(sample), await groups.moderate(sample, "spam"));
}

declare const subscription: PushSubscription;

async function notify(push: api.Push, pubsub: api.Pubsub) {
  is<string>(await push.key());
  is<void>(await push.enable(subscription.toJSON()), await push.disable(), await push.disable("node"));
  is<string>(await pubsub.publish("", element), await pubsub.publish("", element, { id: "", service: "" }));
  for (const node of [await pubsub.open(""), await pubsub.open("", { service: "" })]) {
    for (const { id, payload } of watch(node)) is<[string, api.XmlElement | undefined]>([id, payload]);
    is<void>(await node.close());
  }
}

// Since 0.5.0

export const laterUnions: true[] = [
  true satisfies Same<NonNullable<api.Message["event"]>["type"], "joined" | "left" | "removed">,
  true satisfies Same<
    NonNullable<api.Message["encryption"]>["problem"],
    "untrusted" | "not-for-this-device" | "failed" | undefined
  >,
  true satisfies Same<e2e.Trust, "trusted" | "verified" | "distrusted" | "changed">,
  true satisfies Same<e2e.DeviceNotice["type"], "new-device" | "changed-key">,
];

const fileInfo: api.FileInfo = { name: "map.png", type: "image/png", size: 1, width: 800, height: 600 };
const sendOptions: api.SendOptions = { waitUntilStored: true, mayBeOvertaken: true, separateCaption: true };
const pushToken: api.PushToken = { service: "apns", token: "", silent: false, sandbox: true };
is<api.FileInfo>({ name: "" });
is<api.SendOptions>({});
is<api.MemberRights>({ assignableRoles: ["admin"], mayBeMuted: true });
is<api.GroupRights>({ role: "none", mayInvite: false, mayEdit: false, mayModerate: false, mayDelete: false, isLastOwner: false });
is<e2e.EncryptedConversation>({ address: "", isEncrypted: true, leftOut: [] });
is<e2e.Device>({ id: 1, fingerprint: "", trust: "changed", isThisDevice: false });
is<e2e.DeviceNotice>({ type: "new-device", person: "", device: 1, time: 0 });

export async function startEncrypted(): Promise<api.Chat[]> {
  const store: api.Store = { ...sharedStore, lock: <T,>(name: string, work: () => Promise<T>) => work() };
  is<number | undefined>(await store.lock?.("name", async () => 1));
  const options: e2e.OmemoOptions = { isOff: true };
  const encryption: api.Encryption = omemo(options);
  is<string>(encryption.protocol);
  return [omemo(), Promise.resolve(encryption), Promise.resolve(undefined)].map((encryption) =>
    createChat({ url: "wss://example.org/ws", address: "anna@example.org", store, encryption }),
  );
}

export function showDetails(message: api.Message) {
  const { file, moreFiles = [], replyTo, event, encryption, readBy = [] } = message;
  for (const one of [file, replyTo?.file, ...moreFiles]) {
    is<Text>(one?.name, one?.type, one?.url);
    is<number | undefined>(one?.size, one?.width, one?.height);
  }
  is<Text>(message.captionOf, message.ids.source, event?.type, event?.address, encryption?.problem);
  is<boolean | undefined>(message.isForwarded, message.isUnstyled, replyTo?.isRetracted, replyTo?.isEncrypted);
  is<number | undefined>(encryption?.device);
  for (const { address, nickname } of readBy) is<Text>(address, nickname);
}

export async function useMore(chat: api.Chat, conversation: api.Conversation) {
  is<boolean>(watch(chat.isListCurrent));
  is<number>(watch(chat.unread));
  is<number | undefined>(chat.maxFileBytes());
  is<() => void>(chat.onRetraction((address) => is<string>(address)));
  for (const { mayRejoin } of watch(chat.conversations) ?? []) is<boolean | undefined>(mayRejoin);
  is<void>(await chat.people.report(sample, "abuse", { includesText: true }));
  is<void>(await chat.push.enable(pushToken), await chat.push.enable({ service: "fcm", token: "" }));

  is<api.Timeline>(conversation.timeline({ events: true }));
  const attachments: api.Attachment[] = [{ ...fileInfo, blob: new Blob() }, { name: "", uri: "" }, { name: "", url: "" }];
  for (const attachment of attachments) is<string>(await conversation.send({ attachment }, sendOptions));
  is<string>(await conversation.forward(sample), await conversation.forward(sample, { ...sendOptions, mayBeUnencrypted: true }));
  is<void>(await conversation.edit(sample, "", { mentions: [mention] }));
  is<void>(await conversation.setReactions(sample, [], { mayBeUnencrypted: true }));
}

export async function manage(groups: api.Groups) {
  const { role, mayInvite, mayEdit, mayModerate, mayDelete, isLastOwner } = await groups.rights("");
  is<api.Role>(role);
  is<boolean>(mayInvite, mayEdit, mayModerate, mayDelete, isLastOwner);
  for (const member of await groups.members("")) {
    is<[readonly api.Role[], boolean]>([member.assignableRoles, member.mayBeMuted]);
    is<void>(await groups.setMuted("", member, true), await groups.setMuted("", { nickname: "" }, false));
  }
  is<void>(await groups.delete(""));
}

export async function encrypt(encryption: e2e.Omemo) {
  is<{ id: number; fingerprint: string } | undefined>(watch(encryption.device));
  for (const { address, isEncrypted, leftOut } of watch(encryption.conversations))
    is<[string, boolean, readonly string[]]>([address, isEncrypted, leftOut]);
  for (const { type, person, device, time } of watch(encryption.notices))
    is<[string, string, number, number]>([type, person, device, time]);
  is<string[]>(await encryption.withoutKeys(""));
  is<void>(await encryption.setEncrypted("", true), await encryption.leaveOut("", [""] as const), await encryption.dismiss(""));
  for (const { id, fingerprint, trust, isThisDevice } of await encryption.devices("")) {
    is<[number, string, e2e.Trust, boolean]>([id, fingerprint, trust, isThisDevice]);
    for (const choice of ["trusted", "verified", "distrusted"] as const)
      is<void>(await encryption.setTrust("", { id, fingerprint }, choice));
  }
  is<Blob>(await encryption.download(""), await encryption.download("", { signal: AbortSignal.abort() }));
}

// Since 0.6.0

export const unionsOfCallsAndHistory: true[] = [
  true satisfies Same<api.CallSummary["outcome"], "missed" | "busy" | "declined" | "answered" | "failed" | undefined>,
  true satisfies Same<e2e.HistoryTransfer["state"], "receiving" | "received" | "failed">,
  true satisfies Same<
    rtc.Call["state"],
    "preparing" | "calling" | "ringing" | "answering" | "connecting" | "active" | "reconnecting" | "ended"
  >,
  true satisfies Same<
    rtc.Ending,
    | "hung-up" | "peer-hung-up" | "elsewhere" | "missed" | "unanswered" | "declined" | "busy"
    | "unreachable" | "no-microphone" | "failed" | "no-relay" | "lost"
  >,
  true satisfies Same<rtc.DeviceProblem, `${"microphone" | "camera"}-${"denied" | "missing" | "busy"}` | "screen-denied">,
];

const login = { url: "wss://example.org/ws", address: "anna@example.org" };
const data: api.Data = { price: 5 };
const timelineOptions: api.TimelineOptions = { around: sample, events: true, renames: true, onlyFiles: true };
const rtcDevices: rtc.Devices = { microphone: "id", camera: "user" };
is<api.Person>({});
is<api.Reaction>({ emoji: "👍", senders: [], isOwn: false });
is<api.ReactionNotice>({ id: "", emojis: [] });
is<api.CallSummary>({ id: "", isVideo: false });
is<api.SearchResults>({ messages: [] });
is<api.InvitationLimits>({ people: 1 });
is<e2e.HistoryTransfer>({ state: "received" });
is<rtc.CallSession>({ address: "", isMuted: false });
is<rtc.Call>({
  id: "",
  peer: "",
  isIncoming: false,
  isVideo: false,
  state: "ended",
  isPeerRinging: false,
  isMuted: false,
  isCameraOn: false,
  isSharing: false,
  sessions: [],
});

export function showNotices(message: api.Message, summary: api.ConversationSummary) {
  const { call, reactions, replyTo, encryption, error } = message;
  is<Text>(message.renamedTo, replyTo?.author, call?.id, call?.outcome, summary.pictureUrl);
  is<boolean | undefined>(message.isDelayed, message.acceptsInvitation, encryption?.isEarlier, call?.isVideo);
  is<boolean | undefined>(summary.mentioned, summary.mentionsOnly);
  is<number | undefined>(call?.seconds, summary.mutedUntil, error?.quota?.used, error?.quota?.max);
  is<api.Data | undefined>(message.data, summary.data);
  for (const { address, nickname } of reactions[0].people ?? []) is<Text>(address, nickname);
  if (!summary.reaction) return;
  const { id, sender, nickname, emojis } = summary.reaction;
  is<[string, Text, Text, readonly string[]]>([id, sender, nickname, emojis]);
}

export async function find(chat: api.Chat, conversation: api.Conversation) {
  const options: api.SearchOptions = { conversation: "", onDevice: true };
  const found = await chat.searchInPages("door", options);
  is<api.Message[]>(found.messages, await chat.search("door", options), (await chat.searchInPages("door")).messages);
  is<api.SearchResults | undefined>(await found.loadOlder?.());
  is<api.Timeline>(conversation.timeline(timelineOptions));
  is<api.Message | undefined>(await conversation.firstUnread());
  is<boolean>(conversation.mentionsUser(sample));
  is<readonly api.Person[]>(watch(conversation.typists));
  is<string>(await conversation.send({ data }));
  is<void>(conversation.markRead(sample, { includesUnreadable: true }), await chat.pause());
  is<void>(await conversation.setFlags({ muted: true, mutedUntil: 0, mentionsOnly: true }));
}

export async function invite({ people, groups }: api.Chat) {
  const limits = await people.invitationLimits();
  is<[number, number | undefined]>([limits.people, limits.hours]);
  const options: api.InvitationOptions = { group: "", people: 2, hours: 1 };
  is<string>(await people.invitationLink(options), await people.acceptInvitation(""));
  is<Map<string, string>>(await people.pictureUrls([""] as const));
  for (const contact of watch(people.contacts)) is<readonly string[] | undefined>(contact.groups);
  for (const { pictureUrl } of await groups.members("")) is<Text>(pictureUrl);
}

export async function moveHistory(encryption: e2e.Omemo) {
  is<api.Reason | undefined>(watch(encryption.problem));
  is<Text>(watch(encryption.incomingHistory)?.state);
  is<{ address: string; isUnreachable: boolean }[]>(await encryption.missingKeys(""));
  for (const { id, fingerprint, name, lastUsed, takesHistory } of await encryption.devices("")) {
    is<[Text, number | undefined, boolean | undefined]>([name, lastUsed, takesHistory]);
    is<void>(await encryption.sendHistory({ id, fingerprint }));
  }
  is<number>(await encryption.importHistory(await encryption.exportHistory()));
  const options: e2e.DownloadOptions = { onProgress: (received, total) => is<[number, number | undefined]>([received, total]) };
  is<Blob>(await encryption.download("", options));
}

export async function startCalls(): Promise<rtc.Calls> {
  const { mediaDevices } = navigator;
  const options: rtc.CallsOptions = { RTCPeerConnection, mediaDevices, relayOnly: true, devices: rtcDevices };
  const sources: api.CallsSource[] = [calls(), async () => calls(options)];
  for (const source of [...sources, Promise.resolve(sources[0]), Promise.resolve(undefined)])
    createChat({ ...login, calls: source, autoJoin: "contacts" });
  return createChat({ ...login, autoJoin: "anybody" }).calls();
}

export async function ring(phone: rtc.Calls) {
  is<boolean>(phone.isSupported);
  is<void>(await phone.start(""), await phone.start("", { video: true }), phone.accept(), phone.accept({ video: false }));
  is<void>(phone.setMuted(true), await phone.setCamera(true), await phone.shareScreen(true), await phone.setDevices({}));
  is<void>(phone.hangUp(), phone.dismiss());
  is<() => void>(phone.onMissed(({ id, peer, isVideo }) => is<[string, string, boolean]>([id, peer, isVideo])));

  const call = watch(phone.current);
  if (!call) return;
  is<string>(call.id, call.peer, call.state);
  is<boolean>(call.isIncoming, call.isVideo, call.isPeerRinging, call.isMuted, call.isCameraOn, call.isSharing);
  is<[number | undefined, rtc.Ending | undefined, rtc.DeviceProblem | undefined]>([call.since, call.ending, call.problem]);
  for (const { address, audio, video, isMuted } of call.sessions) {
    is<[string, boolean]>([address, isMuted]);
    is<MediaStreamTrack | undefined>(audio, video, call.localVideo);
  }
}

export function Component(conversation: api.Conversation) {
  const options: hooks.ChatOptions = { ...login, encryption: () => omemo() };
  const chat = useChat(options) ?? useChat({ ...login, encryption: async () => undefined }) ?? useChat(undefined);
  is<string>(useLive(conversation.draft));
  is<number | undefined>(useLive(chat?.unread));
  for (const timeline of [useTimeline(conversation, timelineOptions), useTimeline(undefined)]) {
    is<api.TimelineState>(timeline);
    is<Promise<void>>(timeline.loadOlder(), timeline.loadNewer());
  }
  const addresses = ["", undefined] as const;
  is<ReadonlyMap<string, string>>(useNames(chat, addresses), usePictureUrls(chat, addresses));
}
