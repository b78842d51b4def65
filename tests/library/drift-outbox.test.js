// The property test of the outbox, through outages: messages keep their order, nothing shows as done before the server has it,
// and a request that waits takes nothing that the user has not seen. SEEDS and SEED work as in drift.test.js.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { library } from "./support/devices.js";
import { FakeClock, replace } from "./support/fake-clock.js";
import { FakeFiles } from "./support/fake-files.js";
import { ACCOUNT, FakeServer, SUBSCRIBED } from "./support/fake-server.js";

const [BERT, CARLA, DORA] = ["bert", "carla", "dora"].map((name) => `${name}@example.org`);
/** Anna writes in these, and deletes Dora's chat. */
const CHATS = [BERT, CARLA, SUBSCRIBED];
const OPTIONS = { mayBeOvertaken: true, separateCaption: true, keepsMetadata: true };
const SLOW_UPLOAD_MS = 3000;
const photo = (name) => ({ file: new File([name], name) });

class World {
  store = library.memoryStore();

  constructor(t) {
    this.clock = new FakeClock(t);
    this.server = new FakeServer(this.clock);
    this.files = new FakeFiles(t, this.clock, this.server);
  }

  async start() {
    const { store, server } = this;
    const login = { url: "wss://example.org/ws", address: ACCOUNT, password: () => "secret" };
    this.chat = library.createChat({ ...login, store, WebSocket: server.WebSocket });
    this.timelines = new Map([...CHATS, DORA].map((one) => [one, this.with(one).timeline()]));
    await this.clock.pass(5000);
    return this;
  }

  with = (address) => this.chat.conversation(address);
  shown = (address) => this.timelines.get(address).get().messages;
  row = (address) => this.chat.conversations.get()?.find((one) => one.address === address);
  stored = (address) => this.server.conversation(address).messages;
  /** A file stands for its name. */
  texts = (address) => this.stored(address).map(({ text }) => text.split("/").at(-1));
  send = (address, content) => this.clock.wait(this.with(address).send(content, OPTIONS));

  setDown(isDown) {
    this.server.isDown = isDown;
    if (isDown) this.server.cut();
    else this.chat.reconnect();
  }

  receivePhoto(address, name) {
    const url = this.files.newUrl(name);
    this.files.stored.set(url, name);
    const link = `<body>${url}</body><x xmlns='jabber:x:oob'><url>${url}</url></x>`;
    this.server.write(address, "bert", link);
    return url;
  }
}

/** Each action notes in `model` what Anna has done. */
function actions(world, model, { random, pick }) {
  const { clock, server, files } = world;
  let count = 0;
  const isSent = ({ state, retracted }) => state === "sent" && !retracted;

  async function write(address, fields, queue) {
    const slow = [...files.running].flatMap(([url, start]) =>
      clock.now - start >= SLOW_UPLOAD_MS ? url.split("/").at(-1) : [],
    );
    const key = await clock.wait(queue(world.with(address)));
    model.written.push({ address, key, slow, ...fields });
  }
  function text(address) {
    return write(address, {}, (chat) => chat.send({ text: `text${++count}` }, OPTIONS));
  }
  async function retract(message) {
    if (!message?.isOwn || !isSent(message)) return;
    await world.with(message.conversation).retract(message);
    model.retracted.push(message);
  }
  function outage() {
    if (server.isDown || random(2)) return;
    world.setDown(true);
    setTimeout(() => world.setDown(false), random(25_000));
  }

  return [
    text,
    text,
    function sendPhoto(address) {
      const name = `photo${++count}`;
      const content = { ...photo(name), text: pick([undefined, `caption of ${name}`]) };
      return write(address, { name, caption: content.text }, (chat) => chat.send(content, OPTIONS));
    },
    (address) => model.theirs.push(world.receivePhoto(address, `theirs${++count}`)),
    () => files.stored.delete(pick(model.theirs.slice(-2))),
    async function forward(address) {
      const message = pick(world.shown(pick(CHATS)).filter((one) => one.file && isSent(one)));
      if (!message) return;
      const fields = { name: message.file.name, original: message };
      await write(address, fields, (chat) => chat.forward(message, OPTIONS));
      if (random(2)) await retract(message);
    },
    (address) => retract(pick(world.shown(address).slice(-3))),
    () => server.write(DORA, "dora", `<body>news${++count}</body>`),
    function deleteChat() {
      if (model.seenInDeleted || !world.row(DORA)) return;
      model.seenInDeleted = [world.row(DORA).latest, ...world.shown(DORA)].map((one) => one?.text);
      world
        .with(DORA)
        .delete()
        .catch((error) => assert.match(error.code, /^(conflict|offline|item-not-found)$/))
        .finally(() => (model.seenInDeleted = undefined));
    },
    outage,
  ];
}

function assertNothingIsPremature(world) {
  for (const address of CHATS) {
    const states = world.shown(address).flatMap((message) => {
      const { state, ids, retracted, pendingChange } = message;
      const stored = world.server.conversation(address).find(ids.id);
      if (state === "sent") assert.ok(stored);
      if (retracted && !pendingChange) assert.ok(stored.isRetracted);
      return pendingChange ? "queued" : state;
    });
    const open = ["failed", "queued"].find((state) => states.includes(state));
    if (!open) continue;
    assert.equal(world.row(address).unsentState, open);
    assert.ok(world.chat.unsent.get().some(({ conversation }) => conversation === address));
  }
}

function assertOrder(world, address, written) {
  const stored = world.stored(address);
  const arrived = written
    .map((one) => ({ ...one, place: stored.findIndex(({ id }) => one.key.endsWith(id)) }))
    .filter(({ place }) => place >= 0);
  assert.equal(
    stored.filter(({ user, text }) => user === "anna" && !text.startsWith("caption")).length,
    arrived.length,
  );
  for (const [index, earlier] of arrived.entries()) {
    const caption = stored.findIndex(({ text }) => text === earlier.caption);
    if (earlier.caption) assert.ok(caption > earlier.place);
    for (const later of arrived.slice(index + 1)) {
      const mayOvertake = !later.name && later.slow.includes(earlier.name);
      assert.ok(mayOvertake || later.place > Math.max(earlier.place, caption), later.key);
    }
  }
}

/** Each message has arrived with its file, or shows a failure that Anna has not caused. */
function assertOutcomes(world, { written, retracted }) {
  const isRetracted = (message) => retracted.some(({ key }) => key === message.key);
  for (const { address, key, name, original } of written) {
    const message = world.shown(address).find((one) => one.key === key);
    if (message.state === "failed") {
      assert.ok(message.error.quota || (message.error.isFileGone && !original.isOwn));
      if (original?.isOwn) assert.ok(world.files.stored.has(original.file.url));
    } else {
      assert.deepEqual([message.state, Boolean(message.retracted)], ["sent", isRetracted(message)]);
      if (!name || message.retracted) continue;
      assert.equal(world.files.stored.get(message.file.url), name);
      assert.notEqual(message.file.url, original?.file.url);
    }
  }
}

const { SEED, SEEDS = 15 } = process.env;
for (const seed of SEED ? [SEED] : Array.from({ length: SEEDS }, (_, index) => index)) {
  test(`seed ${seed}`, async (t) => {
    let count = 0;
    const random = (limit) =>
      createHash("sha256").update(`${seed} ${count++}`).digest().readUInt32BE() % limit;
    const pick = (list) => list[random(list.length || 1)];
    replace(t, Math, "random", () => random(1000) / 1000);
    const world = new World(t);
    const { clock, server, files } = world;
    const latencyMax = pick([2, 150]);
    server.latency = () => random(latencyMax);
    files.duration = () => pick([1, 200, 2000, 9000]);
    files.isFull = () => random(6) === 0;
    const model = { written: [], retracted: [], theirs: [], unseen: [] };
    // The request names no message, so it also takes one that arrives in the round trip after the library's check.
    server.onDeleteChat = (messages) => {
      const checked = messages.filter(({ row }) => row.time < clock.now - 2 * latencyMax - 10);
      const last = checked.at(-1)?.text;
      if (last && !model.seenInDeleted.includes(last)) model.unseen.push(last);
    };
    await world.start();

    const table = actions(world, model, { random, pick });
    for (let step = 0; step < 80; step++) {
      await pick(table)(pick([BERT, ...CHATS]));
      await clock.pass(pick([0, 0, 20, 400, 4000]));
      assertNothingIsPremature(world);
    }
    await clock.pass(200_000);
    assert.deepEqual(model.unseen, []);
    assertOutcomes(world, model);
    for (const address of CHATS) {
      const written = model.written.filter((one) => one.address === address);
      assertOrder(world, address, written);
      for (const message of world.shown(address).filter(({ error }) => error))
        await world.with(address).discard(message);
    }

    await clock.pass(5000);
    assert.deepEqual(world.chat.unsent.get(), []);
    assert.ok(world.chat.conversations.get().every(({ unsentState }) => !unsentState));
    for (const { file } of model.retracted) assert.ok(!files.stored.has(file?.url));
    await clock.wait(world.chat.close());
  });
}

test("a text passes only an upload that was already slow, also after a restart", async (t) => {
  const world = await new World(t).start();
  world.files.duration = () => 20_000;
  await world.send(BERT, photo("video"));
  await world.clock.pass(SLOW_UPLOAD_MS + 500);
  await world.send(BERT, { text: "late" });
  await world.clock.pass(1000);
  assert.deepEqual(world.texts(BERT), ["late"]);

  world.setDown(true);
  await world.clock.pass(1);
  for (const content of [{ text: "offline" }, photo("car"), { text: "200 euros" }])
    await world.send(BERT, content);
  await world.clock.wait(world.chat.close());
  world.server.isDown = false;
  await world.start();
  await world.clock.pass(60_000);
  assert.deepEqual(world.texts(BERT), ["late", "video", "offline", "car", "200 euros"]);
});

test("a failed message keeps its place and its state, and the list shows it", async (t) => {
  const world = await new World(t).start();
  world.files.isFull = () => true;
  world.setDown(true);
  for (const content of [{ text: "before" }, photo("car"), { text: "after" }])
    await world.send(BERT, content);
  world.server.latency = () => 20;
  world.setDown(false);
  await world.clock.pass(5000);
  const marker = `<displayed xmlns='urn:xmpp:chat-markers:0' id='${world.stored(BERT).at(-1).id}'/>`;
  world.server.write(BERT, "bert", marker);
  await world.clock.pass(5000);
  const states = world.shown(BERT).map(({ state }) => state);
  assert.deepEqual([states.at(-1), states.sort()], ["read", ["failed", "read", "read"]]);
  assert.deepEqual([world.row(BERT).latest.text, world.row(BERT).unsentState], ["after", "failed"]);
});

test("a ZIP file with a photo is uploaded only after the user has agreed", async (t) => {
  const world = await new World(t).start();
  const zip = `PK\x01\x02${"\0".repeat(24)}\x05${"\0".repeat(17)}a.nef`;
  await world.clock.wait(world.with(BERT).send({ file: new File([zip], "holiday.zip") }));
  await world.clock.pass(1000);
  for (const options of [undefined, { keepsMetadata: true }]) {
    const [message] = world.shown(BERT);
    assert.deepEqual([message.error?.code, world.files.stored.size], ["cannot-remove-location", 0]);
    await world.clock.wait(world.with(BERT).retry(message, options));
    await world.clock.pass(1000);
  }
  assert.deepEqual([world.texts(BERT), [...world.files.stored.values()]], [["holiday.zip"], [zip]]);
});

test("a deletion waits for the forward's copy, shows that, and holds up no text", async (t) => {
  const world = await new World(t).start();
  await world.send(BERT, photo("car"));
  await world.clock.pass(1000);
  const [original] = world.shown(BERT);
  world.files.duration = () => 10_000;
  await world.with(CARLA).forward(original);
  await world.with(BERT).retract(original);
  assert.equal(world.row(BERT).latest.pendingChange, "retraction");
  await world.send(BERT, { text: "sorry" });
  await world.clock.pass(5000);
  assert.deepEqual(world.texts(BERT), ["car", "sorry"]);
  assert.equal(world.shown(BERT)[0].pendingChange, "retraction");

  await world.clock.pass(20_000);
  assert.equal(world.shown(BERT)[0].pendingChange, undefined);
  assert.deepEqual([...world.files.stored], [[world.shown(CARLA)[0].file.url, "car"]]);
});

test("a moderator's deletion waits for her own forward", async (t) => {
  const world = await new World(t).start();
  world.receivePhoto(SUBSCRIBED, "car");
  await world.clock.pass(1000);
  const [original] = world.shown(SUBSCRIBED);
  world.files.duration = () => 10_000;
  await world.with(CARLA).forward(original);
  // The fake server has no moderation.
  const refused = assert.rejects(world.chat.groups.moderate(original));
  const isRequested = () => world.server.received.some((frame) => frame.includes("<moderate"));
  await world.clock.pass(15_000);
  assert.ok(!isRequested());
  await world.clock.wait(refused);
  assert.ok(isRequested());
});

test("a logout deletes the file that was kept for a failed forward", async (t) => {
  const world = await new World(t).start();
  await world.send(BERT, photo("car"));
  await world.clock.pass(1000);
  world.files.isFull = () => true;
  await world.with(CARLA).forward(world.shown(BERT)[0]);
  await world.with(BERT).retract(world.shown(BERT)[0]);
  await world.clock.pass(5000);
  assert.deepEqual([world.stored(BERT)[0].isRetracted, world.files.stored.size], [true, 1]);
  await world.clock.wait(world.chat.logout());
  assert.equal(world.files.stored.size, 0);
});

test("deleting a chat takes the user's waiting message and draft, but nobody's later message", async (t) => {
  const world = await new World(t).start();
  const { clock, server } = world;
  for (const hasNews of [true, false]) {
    server.write(DORA, "dora", "<body>seen</body>");
    await clock.pass(1000);
    world.setDown(true);
    await world.send(DORA, { text: "mine" });
    await world.with(DORA).setDraft("draft");
    const deletion = world.with(DORA).delete();
    if (hasNews) server.write(DORA, "dora", "<body>new</body>");
    world.setDown(false);
    await clock.wait(hasNews ? assert.rejects(deletion, { code: "conflict" }) : deletion);
    await clock.pass(1000);
    assert.equal(world.texts(DORA).includes("new"), hasNews);
    assert.equal(world.with(DORA).draft.get(), hasNews ? "draft" : "");
  }
});
