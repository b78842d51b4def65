// An open timeline, list or member list becomes what a newly opened one shows. It needs no server, and each seed repeats exactly.
// SEEDS sets the number of runs, and SEED selects one. drift-server.test.js checks the same against the real server.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { library } from "./support/devices.js";
import { FakeClock, replace } from "./support/fake-clock.js";
import { ACCOUNT, FakeServer, JOINED, ORDER, SUBSCRIBED } from "./support/fake-server.js";

const BERT = "bert@example.org";
const CONVERSATIONS = [BERT, "carla@example.org", SUBSCRIBED, JOINED, ORDER];
const SKEWS_MS = [0, 5000, -5000, 600_000, -600_000];
/** The longest time after which the library compares a list that it has changed itself. */
const CHECK_MS = 600_000;
const NO_STORE = "<no-store xmlns='urn:xmpp:hints'/>";
const body = (text) => `<body>${text}</body>`;
const edit = (id, text) => `${body(text)}<replace xmlns='urn:xmpp:message-correct:0' id='${id}'/>`;
const texts = (timeline) => timeline.get().messages.map(({ text }) => text);

function start(t, skewMs) {
  const clock = Object.assign(new FakeClock(t), { skewMs });
  const server = new FakeServer(clock);
  const options = {
    url: "wss://example.org/ws",
    address: ACCOUNT,
    password: () => "secret",
    WebSocket: server.WebSocket,
  };
  return { clock, server, connect: (store) => library.createChat({ ...options, store }) };
}

/** All that an app can have open. */
function openScreens(chat) {
  const timelines = new Map(
    CONVERSATIONS.map((address) => [address, chat.conversation(address).timeline()]),
  );
  const members = {};
  const readMembers = (group) =>
    group !== ORDER &&
    chat.groups.membersAndRights(group).then((found) => (members[group] = found), assertOffline);
  chat.groups.onMembers(readMembers);
  chat.status.subscribe(({ state }) => state === "online" && readMembers(SUBSCRIBED));

  /** The timeline of a group from which Anna is removed keeps its messages. */
  async function read(isInOrder) {
    const readable = [...timelines].filter(([address]) => isInOrder || address !== ORDER);
    for (const [, timeline] of readable) while (timeline.get().hasOlder) await timeline.loadOlder();
    return {
      timelines: new Map(readable.map(([address, timeline]) => [address, timeline.get()])),
      error: timelines.get(ORDER).get().error,
      list: chat.conversations.get(),
      members,
    };
  }
  return { chat, timelines, read };
}

const assertOffline = (error) => assert.equal(error.code, "offline");

function actions({ server, clock, devices, random, pick }) {
  let count = 0;
  const text = () => `text${++count}`;
  const other = (address) =>
    address.includes("@rooms.") ? pick(["bert", "carla"]) : address.split("@")[0];
  const anybody = (address) => pick(["anna", other(address), other(address)]);
  const recent = (address) => pick(server.conversation(address).messages.slice(-4));
  const reference = (address, { id, row }) => (address.includes("@rooms.") ? row.id : id);
  const onDevice = (work) => (address) => {
    const { chat, timelines } = pick(devices);
    const message = pick(timelines.get(address).get().messages.slice(-3));
    return work(chat.conversation(address), message, chat);
  };
  const withRecent = (work) => (address) => {
    const message = recent(address);
    if (message && !message.isRetracted && !message.isStreaming) work(address, message);
  };
  const write = (address) => server.write(address, anybody(address), body(text()));

  return [
    write,
    write,
    function burst(address) {
      const reader = pick(devices);
      for (let count = random(8), due = 0; count > 0; count--) {
        setTimeout(
          () => {
            server.write(address, other(address), body(text()));
            const shown = pick(reader.timelines.get(address).get().messages.slice(-3));
            if (shown && random(2)) reader.chat.conversation(address).markRead(shown);
          },
          (due += random(400)),
        );
      }
    },
    withRecent((address, { user, id }) => server.write(address, user, edit(id, text()))),
    withRecent((address, message) => {
      server.write(
        address,
        message.user,
        `<retract xmlns='urn:xmpp:message-retract:1' id='${reference(address, message)}'/>`,
      );
    }),
    withRecent((address, message) => {
      const reaction = pick(["", "<reaction>👍</reaction>", "<reaction>🎉</reaction>"]);
      const reactions = `<reactions xmlns='urn:xmpp:reactions:0' id='${reference(address, message)}'>${reaction}</reactions>`;
      server.write(address, anybody(address), reactions);
    }),
    withRecent((address, message) => {
      const marker = `<displayed xmlns='urn:xmpp:chat-markers:0' id='${reference(address, message)}'/>`;
      const reader = anybody(address);
      if (reader !== message.user) server.write(address, reader, marker);
    }),
    function stream(address) {
      const bot = other(address);
      const id = server.write(address, bot, body("..."));
      const message = Object.assign(server.conversation(address).messages.at(-1), {
        isStreaming: true,
      });
      let due = 0;
      for (let steps = random(6); steps > 0; steps--) {
        setTimeout(
          () => server.write(address, bot, edit(id, text()) + pick([NO_STORE, NO_STORE, ""])),
          (due += random(300)),
        );
      }
      setTimeout(() => {
        server.write(address, bot, edit(id, text()));
        message.isStreaming = false;
      }, due + 1);
    },
    onDevice(
      (conversation) => conversation.address === ORDER || conversation.send({ text: text() }),
    ),
    onDevice(function editOwn(conversation, message) {
      if (message?.isOwn && !message.retracted && conversation.address !== ORDER)
        return conversation.edit(message, text());
    }),
    onDevice((conversation, message) => message && conversation.markRead(message)),
    onDevice((conversation, message) => {
      if (message) conversation.setFlags({ pinned: random(2) > 0 }).catch(assert.fail);
    }),
    onDevice((conversation, message, chat) => {
      if (random(3)) return;
      chat.pause();
      setTimeout(chat.reconnect, random(10_000));
    }),
    () =>
      server.setMember(
        pick(["bert", "carla"]),
        ...pick([
          ["member", true],
          ["admin", false],
          ["none", false],
        ]),
      ),
    () => {
      const membership = pick([undefined, "subscriber", "member"]);
      server.setMembership(ORDER, membership);
    },
    (address) => address.includes("@rooms.") && server.setData(address, { price: random(100) }),
    function rewrite(address) {
      const group = address.includes("@rooms.") ? address : undefined;
      if (random(4) === 0) server.clearHistory(group);
      else if (group && random(2)) server.erase(group, other(address));
    },
    function cut() {
      if (random(2) === 0) server.cut();
    },
    () => random(4) || (clock.skewMs = pick(SKEWS_MS)),
  ];
}

const { SEED, SEEDS = 40 } = process.env;
for (const seed of SEED ? [SEED] : Array.from({ length: SEEDS }, (_, index) => index)) {
  test(`seed ${seed}`, async (t) => {
    let count = 0;
    const random = (limit) =>
      createHash("sha256").update(`${seed} ${count++}`).digest().readUInt32BE() % limit;
    const pick = (list) => list[random(list.length || 1)];
    replace(t, Math, "random", () => random(1000) / 1000);
    const { clock, server, connect } = start(t, pick(SKEWS_MS));
    const latencyMax = pick([2, 150, 900]);
    server.latency = () => random(latencyMax);
    const lagMax = pick([1, 1, 1000]);
    server.lag = () => random(lagMax);
    server.erasesRetracted = random(2) > 0;
    server.namesMembers = random(2) > 0;
    const devices = [connect(), connect()].map(openScreens);
    const table = actions({ server, clock, devices, random, pick });

    for (let round = 0; round < 2; round++) {
      for (let step = 0; step < 50; step++) {
        await pick(table)(pick(CONVERSATIONS));
        await clock.pass(pick([0, 0, 20, 400, 3000]));
      }
      await clock.pass(120_000);
      // A cleared archive cannot tell whether an interrupted message has arrived, so only its own device shows that.
      for (const { chat, timelines } of server.hasCleared ? devices : []) {
        const messages = [...timelines.values()].flatMap((timeline) => timeline.get().messages);
        for (const message of messages.filter(({ state }) => state === "unconfirmed"))
          await clock.wait(chat.conversation(message.conversation).discard(message));
      }

      const fresh = openScreens(connect());
      await clock.pass(30_000);
      const isInOrder = Boolean(server.conversation(ORDER).membership);
      const screens = await clock.wait(fresh.read(isInOrder));
      await clock.wait(fresh.chat.close());
      for (const { read } of devices) assert.deepEqual(await clock.wait(read(isInOrder)), screens);
      assertModel(server, screens);
    }
    for (const { chat } of devices) await clock.wait(chat.close());
  });
}

function assertModel(server, { timelines, list, members }) {
  for (const [address, { messages }] of timelines) {
    const expected = server.conversation(address).messages.filter((one) => !one.isRetracted);
    assert.deepEqual(
      messages.filter(({ retracted }) => !retracted).map(({ text }) => text),
      expected.map(({ text }) => text),
    );
  }
  const rows = (entries) =>
    entries.flatMap(({ address, latest, unread }) =>
      latest ? [[address, latest.text, unread]] : [],
    );
  assert.deepEqual(rows(list), rows(server.list()));
  for (const { address, group } of server.list(true))
    assert.deepEqual(list.find((summary) => summary.address === address).data, group?.data);
  for (const group of [JOINED, SUBSCRIBED])
    assert.equal(members[group].members.length, server.members.size);
}

async function openChat(t, skewMs) {
  const { clock, server, connect } = start(t, skewMs);
  server.latency = () => 150;
  const chat = connect();
  const timeline = chat.conversation(BERT).timeline();
  await clock.pass(5000);
  return {
    clock,
    server,
    chat,
    timeline,
    write: (content, options) => server.write(BERT, "bert", content, options),
  };
}

for (const skewMs of SKEWS_MS) {
  test(`with a clock that is ${skewMs} ms ahead, live messages have their place and time at once`, async (t) => {
    const { clock, server, chat, timeline, write } = await openChat(t, skewMs);
    for (const content of [body(1) + NO_STORE, body(2), body(3) + NO_STORE, body(4)])
      write(content);
    const written = clock.now;
    await clock.pass(200);
    assert.deepEqual(texts(timeline), ["1", "2", "3", "4"]);
    assert.ok(timeline.get().messages.every(({ time }) => Math.abs(time - written) < 1000));

    await clock.pass(20_000);
    assert.deepEqual(texts(timeline), ["1", "2", "3", "4"]);
    server.write(SUBSCRIBED, "carla", body("newer"));
    await clock.pass(200);
    assert.equal(chat.conversations.get()[0].address, SUBSCRIBED);
  });
}

test("reconnect() replaces a dead connection within two seconds, and keeps a live one", async (t) => {
  const { clock, server, chat } = await openChat(t, 0);
  const states = [];
  chat.status.subscribe(({ state }) => states.push(state));
  chat.reconnect();
  await clock.pass(5000);
  assert.deepEqual(states, []);

  for (const isLoggingIn of [false, true]) {
    server.latency = () => 1e9;
    if (isLoggingIn) server.cut();
    await clock.pass(6000);
    chat.reconnect();
    await clock.pass(1);
    server.latency = () => 10;
    await clock.pass(1999);
    assert.deepEqual(states.splice(0), ["offline", ...(isLoggingIn ? ["offline"] : []), "online"]);
  }
});

test("a step is shown until the stored edit, even if only the archive has that", async (t) => {
  const { clock, timeline, write } = await openChat(t, 0);
  const id = write(body("..."));
  write(edit(id, "stored part"));
  write(edit(id, "step") + NO_STORE);
  await clock.pass(15_000);
  assert.deepEqual(texts(timeline), ["step"]);

  write(edit(id, "last step") + NO_STORE);
  write(edit(id, "answer"), { isMissed: true });
  await clock.pass(15_000);
  assert.deepEqual(texts(timeline), ["answer"]);
});

test("a timeline opens with a message that has many stored edits", async (t) => {
  const { clock, chat, write } = await openChat(t, 0);
  const id = write(body("..."));
  for (let part = 1; part <= 300; part++) write(edit(id, part));
  await clock.pass(1000);
  const timeline = chat.conversation(BERT).timeline();
  await clock.pass(5000);
  assert.deepEqual(texts(timeline), ["300"]);
});

test("a message whose copy a full queue has dropped is listed within seconds", async (t) => {
  const { clock, server, chat, write } = await openChat(t, 0);
  for (let count = 0; count < 8; count++) write(body("x".repeat(64 * 1024)));
  server.write("carla@example.org", "carla", body("dropped"), { isMissed: true });
  await clock.pass(15_000);
  assert.equal(chat.unread.get(), 9);
});

test("a change that nothing announces is listed some minutes after the next message", async (t) => {
  const { clock, server, chat } = await openChat(t, 0);
  server.write("carla@example.org", "carla", body("unannounced"), { isMissed: true });
  server.write(SUBSCRIBED, "bert", body("delivered"));
  await clock.pass(CHECK_MS + 1000);
  assert.equal(chat.unread.get(), 2);
});

test("the first unread message is found beyond the server's count", async (t) => {
  const { clock, server, connect } = start(t, 0);
  server.write(BERT, "anna", body("mine"));
  const ids = Array.from({ length: 300 }, (_, n) => server.write(BERT, "bert", body(n)));
  const chat = connect();
  const firstUnread = async () => (await clock.wait(chat.conversation(BERT).firstUnread()))?.text;
  const read = (id) =>
    server.write(BERT, "anna", `<displayed xmlns='urn:xmpp:chat-markers:0' id='${id}'/>`);
  assert.equal(await firstUnread(), "0");
  read(ids[19]);
  assert.equal(await firstUnread(), "20");
  read(ids[299]);
  assert.equal(await firstUnread(), undefined);
  await clock.wait(chat.close());
});

test("the last list shows offline, until a logout", async (t) => {
  const { clock, server, connect } = start(t, 0);
  const keys = new Set();
  const memory = library.memoryStore();
  const store = { ...memory, update: (key, change) => memory.update(keys.add(key) && key, change) };
  server.write(BERT, "bert", body("hello"));
  server.write(SUBSCRIBED, "anna", body("mine"));
  const first = connect(store);
  await clock.pass(1000);
  const list = first.conversations.get();
  assert.deepEqual([list.length, first.isListCurrent.get()], [3, true]);
  await clock.wait(first.close());

  server.latency = () => 1e9;
  const second = connect(store);
  await clock.pass(1);
  assert.equal(JSON.stringify(second.conversations.get()), JSON.stringify(list));
  assert.deepEqual([second.unread.get(), second.isListCurrent.get()], [1, false]);
  await clock.wait(second.logout());
  await clock.pass(10_000);
  for (const key of keys) assert.equal(await store.get(key), undefined, key);
});

test("a message that is edited and then erased by its retraction is shown once", async (t) => {
  const { clock, server, timeline, write } = await openChat(t, 0);
  server.erasesRetracted = true;
  const id = write(body("Helo"));
  await clock.pass(15_000);
  write(edit(id, "Hello"));
  write(`<retract xmlns='urn:xmpp:message-retract:1' id='${id}'/>`);
  await clock.pass(15_000);
  assert.deepEqual(
    timeline.get().messages.map(({ retracted }) => retracted),
    [{ by: "sender" }],
  );
});

test("a text goes if its retraction was erased during an absence", async (t) => {
  const { clock, server, chat } = await openChat(t, 0);
  server.write(SUBSCRIBED, "bert", body("secret"));
  const timeline = chat.conversation(SUBSCRIBED).timeline();
  await clock.pass(15_000);
  await clock.wait(chat.pause());

  const { id } = server.conversation(SUBSCRIBED).rows[0];
  server.write(SUBSCRIBED, "bert", `<retract xmlns='urn:xmpp:message-retract:1' id='${id}'/>`);
  server.erase(SUBSCRIBED, "bert");
  assert.deepEqual(texts(timeline), ["secret"]);
  chat.reconnect();
  await clock.pass(5000);
  assert.deepEqual(texts(timeline).filter(Boolean), []);
});

test("a timeline loses the rows that have expired during an absence", async (t) => {
  const { clock, server, timeline, write } = await openChat(t, 0);
  for (const text of ["old", "new", "newest"]) write(body(text));
  await clock.pass(15_000);
  server.conversation(BERT).rows.shift();
  server.cut();
  await clock.pass(5000);
  assert.deepEqual(texts(timeline), ["new", "newest"]);
});

test("a window that does not reach the end follows an erasure, and a cleared history", async (t) => {
  const { clock, server, chat } = await openChat(t, 0);
  for (let count = 0; count < 300; count++)
    server.write(SUBSCRIBED, count % 2 ? "bert" : "carla", body(count));
  const around = { ids: { stanza: server.conversation(SUBSCRIBED).rows[100].id } };
  const timeline = chat.conversation(SUBSCRIBED).timeline({ around });
  await clock.pass(15_000);
  const before = texts(timeline);
  assert.deepEqual([before.length, timeline.get().hasNewer], [100, true]);

  server.cut();
  server.erase(SUBSCRIBED, "bert");
  await clock.pass(10_000);
  assert.deepEqual(
    texts(timeline),
    before.map((text) => (text % 2 ? "" : text)),
  );

  server.clearHistory(SUBSCRIBED);
  server.write(SUBSCRIBED, "carla", body("again"));
  await clock.pass(5000);
  assert.deepEqual([texts(timeline), timeline.get().hasNewer], [["again"], false]);
});
