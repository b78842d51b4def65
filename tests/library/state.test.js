// The state that the server names, and the values that the user sets, against the fake server. product.test.js has the real one.
import assert from "node:assert/strict";
import { test } from "node:test";
import { library } from "./support/devices.js";
import { FakeClock } from "./support/fake-clock.js";
import { ACCOUNT, FakeServer, JOINED, ORDER, SUBSCRIBED } from "./support/fake-server.js";

const BERT = "bert@example.org";
const body = (text) => `<body>${text}</body>`;
const json = (text) => `<json xmlns='urn:xmpp:json:0'>${text}</json>`;

/** `restart` replaces the client with one that has the same store. */
async function start(t, { store = library.memoryStore(), hasList = true } = {}) {
  const clock = new FakeClock(t);
  const server = Object.assign(new FakeServer(clock), { hasList, latency: () => 20 });
  const login = { url: "wss://example.org/ws", address: ACCOUNT, password: () => "secret" };
  const world = {
    clock,
    server,
    async restart() {
      if (world.chat) await clock.wait(world.chat.close());
      world.chat = library.createChat({ ...login, store, WebSocket: server.WebSocket });
      await clock.pass(2000);
    },
    row: (address) => world.chat.conversations.get().find((one) => one.address === address),
    requests: (pattern) => server.received.filter((frame) => pattern.test(frame)),
    async open(address) {
      const timeline = world.chat.conversation(address).timeline();
      await clock.pass(1000);
      return () => timeline.get().messages;
    },
  };
  await world.restart();
  return world;
}

test("a group without a message is listed with its data, and joined without an invitation", async (t) => {
  const { clock, server, row, requests } = await start(t);
  server.setData(ORDER, { price: 5 });
  server.setMembership(ORDER, "member");
  await clock.pass(1000);
  assert.deepEqual([row(ORDER).data, row(ORDER).latest], [{ price: 5 }, undefined]);

  server.write(ORDER, "bert", body("First"));
  await clock.pass(1000);
  assert.deepEqual([row(ORDER).latest.text, row(ORDER).latest.sender], ["First", BERT]);
  server.setMembership(ORDER, undefined);
  await clock.pass(1000);
  assert.equal(row(ORDER), undefined);
  assert.deepEqual(requests(/<subscriptions|<value>order@/), []);
});

for (const [membership, expected] of [
  ["subscriber", []],
  ["member", [ORDER]],
]) {
  test(`a backend's invitation that arrives before the entry of a ${membership}`, async (t) => {
    const { clock, server, chat } = await start(t);
    const shown = new Set();
    chat.groups.invitations.subscribe((all) => all.forEach(({ group }) => shown.add(group)));
    server.invite(ORDER);
    server.setMembership(ORDER, membership);
    await clock.pass(2000);
    assert.deepEqual([...shown], expected);
  });
}

test("a member who is removed and added again at once returns to the group", async (t) => {
  const { clock, server, row } = await start(t);
  server.setMembership(JOINED, undefined);
  server.setMembership(JOINED, "member");
  await clock.pass(2000);
  server.write(JOINED, "bert", body("Welcome back"));
  await clock.pass(1000);
  assert.deepEqual([row(JOINED).left, row(JOINED).unread], [false, 1]);
});

test("a start with a stored list reads no entry, and joins no subscribed group", async (t) => {
  const { server, restart, requests } = await start(t);
  server.received.length = 0;
  await restart();
  assert.deepEqual(requests(/<inbox|<subscriptions|<presence[^>]*subscribed@/), []);
});

test("on a host without an archive, each connection loads the subscriptions once", async (t) => {
  const { clock, server, requests } = await start(t, { hasList: false });
  server.write(SUBSCRIBED, "bert", body("Hello"));
  await clock.pass(1000);
  assert.equal(requests(/<subscriptions/).length, 1);
  server.cut();
  await clock.pass(5000);
  assert.equal(requests(/<subscriptions/).length, 2);
  assert.deepEqual(requests(/<presence[^>]*subscribed@/), []);
});

test("a group's page has each reader once, however many markers there are", async (t) => {
  const { clock, server, open, requests } = await start(t);
  const readers = ["dora", "carla", "emil"];
  for (let count = 0; count < 30; count++) {
    server.write(SUBSCRIBED, "bert", body(count));
    const { id } = server.conversation(SUBSCRIBED).rows.at(-1);
    for (const reader of count < 29 ? readers : ["emil"])
      server.write(SUBSCRIBED, reader, `<displayed xmlns='urn:xmpp:chat-markers:0' id='${id}'/>`);
  }
  await clock.pass(1000);
  const messages = await open(SUBSCRIBED);
  assert.equal(requests(/<query xmlns="urn:xmpp:mam:2"/).length, 1);
  assert.deepEqual(
    [messages().at(0), messages().at(-1)].map(({ readBy }) => readBy.map((one) => one.nickname)),
    [["emil", "carla", "dora"], ["emil"]],
  );
});

test("reading an older message does not move the position back", async (t) => {
  const { clock, server, chat, open, row, requests } = await start(t);
  const ids = ["old", "new"].map((text) => server.write(BERT, "bert", body(text)));
  const messages = await open(BERT);
  await clock.wait(chat.pause());
  for (const message of [...messages()].reverse()) chat.conversation(BERT).markRead(message);
  assert.equal(row(BERT).unread, 0);

  chat.reconnect();
  await clock.pass(2000);
  chat.conversation(BERT).markRead(messages()[0]);
  await clock.pass(2000);
  assert.deepEqual(
    requests(/<displayed/).map((frame) => frame.match(/<displayed[^>]* id="(\w+)"/)[1]),
    [ids[1]],
  );
});

test("after a restore, a device counts as the server does", async (t) => {
  const { clock, server, chat, open, row } = await start(t);
  server.write(BERT, "bert", body("Hello"));
  chat.conversation(BERT).markRead((await open(BERT))()[0]);
  await clock.pass(2000);
  assert.equal(row(BERT).unread, 0);
  server.conversation(BERT).read = 0;
  server.cut();
  await clock.pass(5000);
  assert.equal(row(BERT).unread, 1);
});

test("a draft follows each key while the store is slow", async (t) => {
  const memory = library.memoryStore();
  let writes = 0;
  async function update(key, change) {
    await new Promise((resolve) => setTimeout(resolve, 100));
    if (key.endsWith("/drafts")) writes++;
    return memory.update(key, change);
  }
  const world = await start(t, { store: { get: memory.get, update } });
  const conversation = world.chat.conversation(BERT);
  const text = "Is the bike still available?";
  for (const key of text) {
    const field = conversation.draft.get() + key;
    conversation.setDraft(field);
    assert.equal(conversation.draft.get(), field);
    await world.clock.pass(30);
  }
  await world.restart();
  assert.equal(world.chat.conversation(BERT).draft.get(), text);
  assert.ok(writes < text.length / 2, `${writes} writes`);
});

test("a draft that cannot be stored stays on the screen", async (t) => {
  const store = library.memoryStore();
  const { chat } = await start(t, { store });
  const { update } = store;
  store.update = () => Promise.reject(new Error("full"));
  await assert.rejects(chat.conversation(BERT).setDraft("one"), /full/);
  assert.equal(chat.conversation(BERT).draft.get(), "one");
  store.update = update;
  await chat.conversation(BERT).setDraft("two");
  assert.match(Buffer.from(await store.get(`${ACCOUNT}/drafts`)).toString(), /two/);
});

test("flags change at once and offline, and are sent after a restart", async (t) => {
  const world = await start(t);
  const { clock, server, row } = world;
  server.write(BERT, "bert", body("Hello"));
  server.write(SUBSCRIBED, "bert", body("Newer"));
  await clock.pass(1000);
  await clock.wait(world.chat.pause());
  const stored = world.chat.conversation(BERT).setFlags({ pinned: true, markedUnread: false });
  assert.deepEqual([world.chat.conversations.get()[0].address, world.chat.unread.get()], [BERT, 1]);
  await stored;

  server.latency = () => 1e9;
  await world.restart();
  assert.deepEqual([row(BERT).pinned, server.conversation(BERT).pinned], [true, false]);
  server.latency = () => 20;
  const seen = new Set();
  world.chat.conversations.subscribe(() => seen.add(row(BERT).pinned));
  await clock.pass(30_000);
  assert.deepEqual([server.conversation(BERT).pinned, row(BERT).unread], [true, 0]);
  assert.ok(!seen.has(false));
});

test("a chat that was marked as read offline keeps a later message unread", async (t) => {
  const { clock, server, chat, row } = await start(t);
  server.write(BERT, "bert", body("Seen"));
  await clock.pass(1000);
  await clock.wait(chat.pause());
  server.write(BERT, "bert", body("Unseen"));
  await chat.conversation(BERT).setFlags({ markedUnread: false });
  chat.reconnect();
  await clock.pass(5000);
  assert.deepEqual([row(BERT).unread, server.conversation(BERT).unread()], [2, 2]);
});

test("a flag that the server refuses is taken back", async (t) => {
  const { clock, chat, row } = await start(t);
  const refused = chat.conversation(SUBSCRIBED).setFlags({ markedUnread: true });
  assert.equal(row(SUBSCRIBED).markedUnread, true);
  await assert.rejects(clock.wait(refused), { code: "item-not-found" });
  assert.equal(row(SUBSCRIBED).markedUnread, false);
  await assert.rejects(chat.conversation(BERT).setFlags({}), { code: "invalid" });
});

test("a pause sends what is waiting, and ends the session until reconnect()", async (t) => {
  const { clock, server, chat } = await start(t);
  await chat.conversation(BERT).send({ text: "Bye" });
  await clock.wait(chat.pause());
  assert.equal(server.conversation(BERT).latest().text, "Bye");
  await clock.pass(600_000);
  assert.deepEqual([server.sessions, chat.status.get().error.code], [0, "paused"]);
  chat.reconnect();
  await clock.pass(500);
  assert.deepEqual([server.sessions, chat.status.get()], [1, { state: "online" }]);

  for (const delayMs of [0, 10, 30]) {
    chat.pause();
    await clock.pass(delayMs);
    chat.reconnect();
    await clock.pass(500);
    assert.deepEqual([server.sessions, chat.status.get()], [1, { state: "online" }]);
  }
});

test("a pause also stops the attempts to connect", async (t) => {
  const { clock, server, chat } = await start(t);
  server.cut();
  await clock.wait(chat.pause());
  await clock.pass(600_000);
  assert.deepEqual([server.sessions, chat.status.get().error.code], [0, "paused"]);
  await clock.wait(chat.close());
  assert.equal(chat.status.get().state, "closed");
});

test("a message has data, which an edit keeps", async (t) => {
  const { clock, server, chat, open } = await start(t);
  const conversation = chat.conversation(BERT);
  const messages = await open(BERT);
  const data = { offer: { price: 5, note: "<b>&</b>" } };
  await conversation.send({ data });
  await clock.pass(1000);
  await conversation.edit(messages()[0], "My offer");
  for (const text of ["[1]", "{", `${'{"a":'.repeat(5000)}1${"}".repeat(5000)}`])
    server.write(BERT, "bert", body("Wrong") + json(text));
  await clock.pass(15_000);
  assert.deepEqual(
    messages().map((message) => [message.text, message.data, message.elements]),
    [["My offer", data, []], ...Array(3).fill(["Wrong", undefined, []])],
  );

  const cycle = {};
  cycle.self = cycle;
  for (const wrong of [[1], "text", null, cycle])
    await assert.rejects(conversation.send({ text: "a", data: wrong }), { code: "invalid" });
});

test("typists and reactions have addresses, and a waiting message says so", async (t) => {
  const { clock, server, chat, open } = await start(t);
  const conversation = chat.conversation(SUBSCRIBED);
  const messages = await open(SUBSCRIBED);
  const heard = [];
  chat.onMessage(({ text, isDelayed }) => heard.push([text, isDelayed]));
  server.write(BERT, "bert", body("Old"), { isDelayed: true });
  server.write(SUBSCRIBED, "carla", body("New"));
  const { id } = server.conversation(SUBSCRIBED).rows[0];
  const reaction = `<reactions xmlns='urn:xmpp:reactions:0' id='${id}'><reaction>👍</reaction></reactions>`;
  server.write(SUBSCRIBED, "bert", reaction);
  server.write(SUBSCRIBED, "bert", "<composing xmlns='http://jabber.org/protocol/chatstates'/>");
  await clock.pass(1000);

  const people = [{ address: BERT, nickname: "bert" }];
  assert.deepEqual([conversation.typists.get(), conversation.typing.get()], [people, ["bert"]]);
  assert.deepEqual(messages()[0].reactions, [
    { emoji: "👍", senders: ["bert"], people, isOwn: false },
  ]);
  assert.deepEqual(heard, [
    ["Old", true],
    ["New", undefined],
  ]);
});

test("a client that has ended its stream answers nothing more", async (t) => {
  const { clock, server, chat } = await start(t);
  server.requestAcknowledgements();
  await clock.wait(chat.close());
  await clock.pass(1000);
  assert.equal(server.sessions, 0);
});

for (const address of [BERT, SUBSCRIBED, JOINED]) {
  test(`a message of ${address} costs no entry, and reading it only the mark`, async (t) => {
    const { clock, server, chat, row } = await start(t);
    server.write(address, "bert", body("First"));
    await clock.pass(5000);
    chat.conversation(address).markRead(row(address).latest);
    await clock.pass(5000);

    server.received.length = 0;
    for (const text of ["Second", "Third"]) server.write(address, "bert", body(text));
    await clock.pass(60_000);
    assert.deepEqual([row(address).latest.text, row(address).unread], ["Third", 2]);
    assert.deepEqual(
      server.received.splice(0).map((frame) => frame.match(/<(names) /)?.[1]),
      address === BERT ? ["names"] : [],
    );

    chat.conversation(address).markRead(row(address).latest);
    await clock.pass(60_000);
    assert.deepEqual([row(address).unread, server.conversation(address).unread()], [0, 0]);
    assert.deepEqual(
      server.received.map((frame) => frame.match(/<(displayed|publish) /)?.[1]),
      ["displayed"],
    );
  });
}

test("a group that is too large for markers gets only the private position", async (t) => {
  const { clock, server, chat, row, requests } = await start(t);
  for (let count = 0; count < 40; count++) server.members.set(`user${count}`, "member");
  server.write(SUBSCRIBED, "bert", body("Hello"));
  await clock.pass(1000);
  server.received.length = 0;
  chat.conversation(SUBSCRIBED).markRead(row(SUBSCRIBED).latest);
  await clock.pass(60_000);
  assert.equal(server.conversation(SUBSCRIBED).unread(), 0);
  assert.deepEqual([requests(/<publish /).length, requests(/<message|<inbox/).length], [1, 0]);
});

test("a busy group's entry is read once after an edit, also from a slow server", async (t) => {
  const { clock, server, row, requests } = await start(t);
  const id = server.write(SUBSCRIBED, "bert", body("First"));
  await clock.pass(1000);
  server.latency = () => 500;
  server.received.length = 0;
  server.write(
    SUBSCRIBED,
    "bert",
    `${body("1")}<replace xmlns='urn:xmpp:message-correct:0' id='${id}'/>`,
  );
  for (let count = 2; count <= 50; count++) {
    server.write(SUBSCRIBED, "carla", body(count));
    await clock.pass(100);
  }
  await clock.pass(5000);
  assert.deepEqual([row(SUBSCRIBED).unread, requests(/<inbox/).length], [50, 1]);
});

test("only a reaction to the user's own message makes her read the group's entry", async (t) => {
  const { clock, server, requests } = await start(t);
  for (const user of ["anna", "bert", "bert"]) server.write(SUBSCRIBED, user, body("Hello"));
  await clock.pass(1000);
  server.received.length = 0;
  const counts = [];
  for (const { id } of [...server.conversation(SUBSCRIBED).rows].reverse()) {
    const reaction = `<reactions xmlns='urn:xmpp:reactions:0' id='${id}'><reaction>👍</reaction></reactions>`;
    server.write(SUBSCRIBED, "carla", reaction);
    await clock.pass(1000);
    counts.push(requests(/<inbox/).length);
  }
  assert.deepEqual(counts, [0, 0, 1]);
});

test("a stored entry that the device has computed is read again at the next start", async (t) => {
  const { clock, server, restart, row } = await start(t);
  for (const address of [BERT, BERT, SUBSCRIBED]) {
    server.write(address, "bert", body("Hello"));
    await clock.pass(1000);
  }
  // The chat's bucket is now empty, and the group has the version from before its message again.
  for (const address of [BERT, SUBSCRIBED]) server.conversation(address).clear();
  await restart();
  assert.deepEqual([row(BERT), row(SUBSCRIBED).latest], [undefined, undefined]);
});

test("the newest message is listed first, although the device's clock is a little slow", async (t) => {
  const { clock, server, chat } = await start(t);
  server.write(SUBSCRIBED, "bert", body("First"));
  await clock.pass(5000);
  clock.skewMs = -900;
  server.write(BERT, "bert", body("Read from the server"));
  await clock.pass(500);
  server.write(SUBSCRIBED, "bert", body("Computed"));
  await clock.pass(1000);
  assert.equal(chat.conversations.get()[0].address, SUBSCRIBED);
});

test("the newest message is listed first, although an earlier one has arrived late", async (t) => {
  const { clock, server, chat } = await start(t);
  server.write(SUBSCRIBED, "bert", body("First"));
  await clock.pass(5000);
  server.latency = () => 3000;
  server.write(SUBSCRIBED, "bert", body("Computed"));
  await clock.pass(1000);
  server.write(BERT, "bert", body("Read from the server"));
  await clock.pass(30_000);
  assert.equal(chat.conversations.get()[0].address, BERT);
});
