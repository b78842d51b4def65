// The page. It draws the state of the client library, which handles the protocol.
import {
  type Chat,
  type Conversation,
  type ConversationSummary,
  createChat,
  indexedDbStore,
  type Message,
  type Timeline,
} from "eider-client";
import * as backend from "./backend.ts";

const STATUS = {
  connecting: "Connecting…",
  online: "Connected",
  offline: "Reconnecting…",
  "logged-out": "Logged out",
  closed: "",
};
let chat: Chat;
let user = "";
let names = new Map<string, string>();
let showsArchive = false;
let open: { conversation: Conversation; timeline: Timeline } | undefined;

const summaryOf = (wanted?: string): ConversationSummary | undefined =>
  chat.conversations.get()?.find(({ address }) => address === wanted);
const byId = <T extends HTMLElement>(id: string): T => document.getElementById(id) as T;

/** Strings become text nodes, so users' text is never read as HTML. */
function element<K extends keyof HTMLElementTagNameMap>(
  tag: K,
  properties: Partial<HTMLElementTagNameMap[K]>,
  ...children: (Node | string)[]
): HTMLElementTagNameMap[K] {
  const created = Object.assign(document.createElement(tag), properties);
  created.append(...children);
  return created;
}

function showError(error: unknown): void {
  byId("error").textContent = error instanceof Error ? error.message : "The connection failed";
}

const action = (label: string, onclick: () => unknown): HTMLElement =>
  element("button", { onclick }, label);

function row(address: string): HTMLElement {
  const {
    name = names.get(address) ?? address,
    unread,
    latest,
    pinned,
    muted,
  } = summaryOf(address) ?? {};
  const isOnline = chat.people.contacts
    .get()
    .some((contact) => contact.address === address && contact.presence !== "offline");
  const button = element(
    "button",
    {
      ariaCurrent: String(address === open?.conversation.address),
      onclick: () => openChat(address, name),
    },
    element("strong", { className: isOnline ? "online" : "" }, name),
    element("span", { className: "unread" }, unread ? String(unread) : ""),
    element("small", {}, latest?.file ? "Attachment" : (latest?.text ?? "No messages yet")),
  );
  button.classList.toggle("pinned", pinned === true);
  button.classList.toggle("muted", muted === true);
  return button;
}

/** Draws the archived conversations, or the others followed by the people who have none. */
function drawConversations(): void {
  const listed =
    chat.conversations.get()?.filter(({ archived }) => archived === showsArchive) ?? [];
  const others = showsArchive
    ? []
    : [...names.keys()].filter((address) => address !== chat.address && !summaryOf(address));
  byId("conversations").replaceChildren(
    ...[...listed.map(({ address }) => address), ...others].map(row),
  );
  byId("archive").textContent = showsArchive ? "Back to the chats" : "Archived chats";
  drawActions();
}

function drawActions(): void {
  const current = summaryOf(open?.conversation.address);
  if (!current) return byId("actions").replaceChildren();
  const { pinned, muted, archived } = current;
  const conversation = chat.conversation(current.address);
  const closing = [
    action("Mark unread", () => conversation.setFlags({ markedUnread: true })),
    action("Delete chat", () => conversation.delete()),
  ];
  for (const button of closing) button.addEventListener("click", closeChat);
  byId("actions").replaceChildren(
    action(pinned ? "Unpin" : "Pin", () => conversation.setFlags({ pinned: !pinned })),
    action(muted ? "Unmute" : "Mute", () => conversation.setFlags({ muted: !muted })),
    action(archived ? "Unarchive" : "Archive", () =>
      conversation.setFlags({ archived: !archived }),
    ),
    ...closing,
  );
}

function bubble(message: Message): HTMLElement {
  const { sender = "", text, file, isOwn, state, error } = message;
  const conversation = chat.conversation(message.conversation);
  const time = new Date(message.time).toLocaleTimeString([], { timeStyle: "short" });
  const heading = element("small", {}, `${names.get(sender) ?? sender} · ${time} `);
  if (error) {
    heading.append(
      `· ${error.message} `,
      action("Retry", () => conversation.retry(message)),
    );
    heading.append(
      " ",
      action("Discard", () => conversation.discard(message)),
    );
  } else if (isOwn) {
    heading.append(
      `· ${state} `,
      action("Delete", () => conversation.retract(message)),
    );
  }

  const item = element("li", { className: isOwn ? "own" : "" }, heading);
  const path = backend.filePath(file?.url);
  if (file && path) {
    const content = /\.(png|jpe?g|gif|webp)$/i.test(file.name)
      ? element("img", { src: path, alt: file.name })
      : file.name;
    item.append(element("a", { href: path, target: "_blank" }, content));
  } else if (file) {
    item.append(file.url ?? element("progress", { value: file.progress }));
  }
  if (text) item.append(element("p", {}, text));
  return item;
}

function drawMessages(): void {
  if (!open) return;
  const { messages, hasOlder } = open.timeline.get();
  const shown = messages.filter(({ retracted }) => !retracted);
  byId("messages").replaceChildren(...shown.map(bubble));
  if (hasOlder)
    byId("messages").prepend(
      element("li", {}, action("Show older messages", open.timeline.loadOlder)),
    );
  const last = shown.at(-1);
  if (last && !document.hidden) open.conversation.markRead(last);
}

function openChat(address: string, name: string): void {
  const conversation = chat.conversation(address);
  open?.timeline.close();
  open = { conversation, timeline: conversation.timeline() };
  open.timeline.subscribe(drawMessages);
  byId("title").textContent = name;
  byId("composer").hidden = false;
  drawConversations();
  drawMessages();
}

function closeChat(): void {
  open?.timeline.close();
  open = undefined;
  byId("title").textContent = "Choose a conversation";
  byId("messages").replaceChildren();
  byId("composer").hidden = true;
  drawConversations();
}

async function enablePush(): Promise<void> {
  await navigator.serviceWorker.register("/worker.js");
  const { pushManager } = await navigator.serviceWorker.ready;
  const subscription = await pushManager.subscribe({
    userVisibleOnly: true,
    applicationServerKey: await chat.push.key(),
  });
  await chat.push.enable(subscription.toJSON());
  localStorage.pushUser = user;
  byId("notify").hidden = true;
}

function connect(address: string): void {
  chat = createChat({
    url: `${location.origin.replace("http", "ws")}/ws`,
    address,
    password: async () => (await backend.logIn(user)).token,
    store: indexedDbStore(),
    rewriteUploadUrl: (url) => backend.filePath(url) ?? url,
  });
  chat.status.subscribe(({ state, error }) => {
    byId("status").textContent = STATUS[state];
    byId("error").textContent = state === "offline" ? "" : (error?.message ?? "");
  });
  chat.conversations.subscribe(drawConversations);
  chat.people.contacts.subscribe(drawConversations);
  window.ononline = () => chat.reconnect();
  if (localStorage.pushUser === user) void enablePush();
}

function onSubmit(id: string, handle: (data: FormData) => Promise<unknown>): void {
  const form = byId<HTMLFormElement>(id);
  form.onsubmit = (event) => {
    event.preventDefault();
    byId("error").textContent = "";
    void handle(new FormData(form, event.submitter));
    form.reset();
  };
}

onSubmit("login", async (data) => {
  user = String(data.get("user"));
  const { address } = await backend.logIn(user);
  names = await backend.names(user);
  connect(address);
  byId("me").textContent = names.get(address) ?? user;
  for (const [other, name] of names) {
    const checkbox = element("input", {
      type: "checkbox",
      name: "member",
      value: other.split("@")[0],
    });
    if (other !== address) byId("members").append(element("label", {}, checkbox, name));
  }
  byId("login").hidden = true;
  byId("app").hidden = false;
});

onSubmit("composer", async (data) => open?.conversation.send({ text: String(data.get("text")) }));

onSubmit("group", async (data) => {
  const group = await backend.createGroup(user, data);
  byId<HTMLDetailsElement>("new-group").open = false;
  openChat(group, String(data.get("name")));
});

byId("archive").onclick = () => {
  showsArchive = !showsArchive;
  drawConversations();
};

byId("attach").onclick = () => byId("file").click();
byId("file").onchange = async () => {
  const input = byId<HTMLInputElement>("file");
  const file = input.files?.[0];
  input.value = "";
  if (file) await open?.conversation.send({ file });
};

byId("notify").onclick = () => Notification.requestPermission().then(enablePush);
byId("logout").onclick = () => chat.logout().finally(() => location.reload());
document.onvisibilitychange = drawMessages;
window.onunhandledrejection = (event) => showError(event.reason);
