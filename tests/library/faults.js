// Three people with two devices each chat through faults: `faults.js [--members] [--encrypted] [--seconds N] [--seed N]`.
// The seed fixes the choice of actions and faults, but not their timing against the servers.
// With encryption, one device of each person has two tabs, and clients are also killed between two writes to their store.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { setTimeout } from "node:timers/promises";
import { parseArgs } from "node:util";
import { archivedTexts, Device, equals } from "./support/devices.js";
import { Tab } from "./support/encrypted.js";
import { Clock, Eider, eventually, startCluster, toleratesFailure } from "./support/servers.js";

const STEPS_PER_DAY = 100;
const {
  values: { members, encrypted, seconds = "0", seed = "1" },
} = parseArgs({
  options: {
    members: { type: "boolean" },
    encrypted: { type: "boolean" },
    seconds: { type: "string" },
    seed: { type: "string" },
  },
});

function generator(name) {
  let count = 0;
  return (limit) =>
    createHash("sha256").update(`${seed} ${name} ${count++}`).digest().readUInt32BE() % limit;
}
const random = generator("actions");
const randomRoute = generator("routes");
const pick = (list) => list[random(list.length || 1)];

const clock = new Clock();
const settings = {
  options: "federation.enabled = false",
  host: "erase_retracted = true",
  env: clock.env,
};
const servers = members
  ? await startCluster(settings)
  : [await new Eider(settings).startSupervised()];
const balancer = {
  get port() {
    return servers[randomRoute(servers.length)].port;
  },
};

const accounts = await Promise.all(
  ["anna", "bert", "carla"].map((name) => servers[0].addUser(name)),
);
const groups = ["joined@conference.localhost", "subscribed@conference.localhost"];
for (const [group, ...flags] of [[groups[0]], [groups[1], "--subscribe"]]) {
  await servers[0].command(
    "room",
    "create",
    group,
    "membersonly=1",
    "whois=anyone",
    "--owner",
    accounts[0],
    ...flags,
  );
  await servers[0].command(
    "room",
    "set",
    group,
    "--member",
    accounts[1],
    "--member",
    accounts[2],
    ...flags,
  );
}

/** With encryption, the archives have only ids, whose texts the outboxes tell. */
const textsById = new Map();

async function logIn(address, browser) {
  if (!encrypted) return (await Device.create(balancer, address)).online();
  const tab = await Tab.open(balancer, address, browser);
  tab.browser.onWrite = (key, value) => {
    if (!key.endsWith("/outbox") || !value) return;
    for (const entry of JSON.parse(Buffer.from(value)))
      textsById.set(entry.id, (entry.hidden ?? entry).text);
  };
  return tab;
}

const laptops = await Promise.all([...accounts, ...accounts].map((address) => logIn(address)));
const secondTabs = await Promise.all(
  laptops.slice(0, encrypted ? 3 : 0).map(({ address, browser }) => logIn(address, browser)),
);
const devices = [...laptops, ...secondTabs];
const peersOf = (device) => [
  ...accounts.filter((address) => address !== device.address),
  ...groups,
];
const openAll = (device) => peersOf(device).forEach((peer) => device.timeline(peer));

/** The texts for which `send` or `edit` has resolved. Those that may be retracted are not among them. */
const promised = [];
let written = 0;
const counts = {};
const pending = [];
const later = (ms, work) => pending.push(setTimeout(ms).then(work));

/** A call during which its tab is killed has promised nothing. */
async function survives(device, call) {
  const { link } = device;
  try {
    await call();
  } catch (error) {
    if (!link?.isKilled) throw error;
  }
  return !link?.isKilled;
}

async function send(device, peer, write = (text) => device.with(peer).send({ text })) {
  const text = `m${written++}`;
  if (await survives(device, () => write(text))) promised.push({ text, device, peer });
  return text;
}

function restart(device) {
  device.start();
  openAll(device);
}

const recent = (device, peer, matches) =>
  pick(
    device
      .messages(peer)
      .filter((message) => message.ids.stanza && !message.retracted && matches(message))
      .slice(-5),
  );

const ACTIONS = {
  async edit(device, peer) {
    const message = recent(device, peer, ({ isOwn, text }) => isOwn && text !== "mistake");
    if (message) await send(device, peer, (text) => device.with(peer).edit(message, text));
  },
  async retract(device, peer) {
    const message = recent(device, peer, ({ isOwn, text }) => isOwn && text === "mistake");
    await (message
      ? device.with(peer).retract(message)
      : device.with(peer).send({ text: "mistake" }));
  },
  async react(device, peer) {
    const emojis = pick([[], ["👍"], ["👍", "🎉"]]);
    const message = recent(device, peer, () => true);
    if (message) await device.with(peer).setReactions(message, emojis, { mayBeUnencrypted: true });
  },
  read(device, peer) {
    const message = recent(device, peer, () => true);
    if (message) device.with(peer).markRead(message);
  },
  ...(encrypted && {
    /** Both need the sessions with the person's other device. */
    async bothTabs({ address }) {
      const tabs = [laptops, secondTabs].map((list) => list.find((tab) => tab.address === address));
      await Promise.all(tabs.map((tab, index) => send(tab, groups[index])));
    },
  }),
};

function killAtWrite(tab, part = "") {
  let writes = 1 + random(8);
  tab.onWrite = (key) => {
    if (!key.includes(part) || --writes !== 0) return;
    counts.killedAtWrite = (counts.killedAtWrite ?? 0) + 1;
    pending.push(tab.crash());
    restart(tab);
  };
}

const FAULTS = {
  cut: ({ proxy }) => proxy.cut(),
  delay: ({ proxy }) => (proxy.delayMs = pick([0, 20, 100])),
  stall: ({ proxy }) =>
    later(pick([500, 2000, 14_000]), proxy.stall(...pick([["up"], ["down"], ["up", "down"]]))),
  /** What the old connection has sent arrives while the new one is starting. */
  straggler({ proxy }) {
    later(300 + random(1500), proxy.stall("up"));
    later(200, () => proxy.cut("client"));
  },
  async restart(device) {
    await device.crash();
    restart(device);
  },
  ...(encrypted && { killAtWrite, killAtKeyWrite: (tab) => killAtWrite(tab, "/omemo/") }),
};

async function perform(table, ...args) {
  const name = pick(Object.keys(table));
  counts[name] = (counts[name] ?? 0) + 1;
  await table[name](...args);
}

async function settle() {
  for (const device of devices) device.onWrite = () => {};
  await Promise.all(pending.splice(0));
  if (members) await toleratesFailure(servers);
  for (const device of devices) {
    device.proxy.delayMs = 0;
    device.sent.length = 0;
    device.chat.reconnect();
  }
  // Nothing here is refused permanently, so nothing may fail or stay unconfirmed.
  await Promise.all(devices.map((device) => device.online().then(device.drained)));
}

async function day() {
  const killAt = STEPS_PER_DAY / 2 + random(STEPS_PER_DAY / 2);
  for (let step = 0; step < STEPS_PER_DAY; step++) {
    const device = pick(devices);
    const peer = pick(peersOf(device));
    await (random(3) ? send(device, peer) : survives(device, () => perform(ACTIONS, device, peer)));
    await setTimeout(random(12));
    if (step === killAt) await pick(servers).process.kill();
    if (random(5) === 0) await perform(FAULTS, device);
    await setTimeout(random(200));
  }
  await settle();
}

/** Each laptop is closed while a message is on its way. A day later, the server no longer recognises a resend. */
async function night() {
  await Promise.all(secondTabs.map((tab) => tab.crash()));
  for (const [index, device] of laptops.entries()) {
    const peer = pick(peersOf(device));
    const arrives = index % 3 > 0;
    device.intercept = (frame) =>
      void (frame.includes("<body>") && device.proxy.stall(arrives ? "down" : "up"));
    const text = await send(device, peer);
    const isWritten = (frame) =>
      textsById.get(frame.match(/<origin-id [^>]*id="(.*?)"/)?.[1]) === text;
    await (encrypted ? eventually(() => device.sent.some(isWritten)) : device.hasWritten(text));
    await send(device, peer);
    await device.crash();
    device.intercept = () => undefined;
  }
  await setTimeout(500);
  await clock.skipDay();
  devices.forEach(restart);
  await settle();
}

async function readArchive(reader, archive) {
  if (!encrypted) return archivedTexts(servers[0], reader, archive);
  const ids = await archivedTexts(
    servers[0],
    reader,
    archive,
    /queryid=.*<payload>.*<origin-id [^>]*id=.([\w-]+)/s,
  );
  return ids.map((id) => textsById.get(id));
}

async function checkArchives() {
  for (const archive of [...accounts, ...groups]) {
    const reader = groups.includes(archive) ? accounts[0] : archive;
    const stored = (await eventually(() => readArchive(reader, archive), 1000)).filter((text) =>
      /^m\d/.test(text),
    );
    assert.deepEqual(
      stored.filter((text, index) => stored.indexOf(text) !== index),
      [],
      `stored twice in ${archive}`,
    );
    for (const device of devices) {
      for (const peer of peersOf(device)) {
        if (peer !== archive && (device.address !== archive || groups.includes(peer))) continue;
        const expected = promised
          .filter((one) => one.device === device && one.peer === peer)
          .map(({ text }) => text);
        assert.deepEqual(
          stored.filter((text) => expected.includes(text)),
          expected,
        );
      }
    }
  }
}

async function screen(device) {
  const timelines = [];
  for (const peer of peersOf(device)) {
    const timeline = device.timeline(peer);
    while (timeline.get().hasOlder) await timeline.loadOlder();
    assert.ok(!timeline.get().isLoading && timeline.get().messages.length > 0);
    timelines.push(timeline.get());
  }
  return { timelines, list: device.chat.conversations.get() };
}

/** Every message from the number `first` on must be readable. */
async function checkReadable(tab, first) {
  const { timelines } = await eventually(() => screen(tab), 200);
  const unreadable = timelines
    .flatMap(({ messages }) =>
      messages.filter(
        ({ retracted, encryption }) => !retracted && (!encryption || encryption.problem),
      ),
    )
    .map(({ ids }) => textsById.get(ids.origin));
  const missed = unreadable.filter((text) => first === 0 || Number(text.slice(1)) >= first);
  assert.equal(missed.join(), "", `unreadable for ${tab.address}: ${missed}`);
}

/** A new device gets its keys and goes offline. It must read all that is sent until the returned function is called. */
async function visit() {
  const tab = await logIn(pick(accounts));
  const first = written;
  await tab.chat.close();
  return async () => {
    tab.start();
    await checkReadable(await tab.online(), first);
    assert.ok(await tab.chat.logout());
  };
}

async function checkScreens() {
  await Promise.all(
    accounts.map(async (address) => {
      const fresh = await logIn(
        address,
        laptops.find((laptop) => laptop.address === address).browser,
      );
      openAll(fresh);
      if (encrypted) await checkReadable(fresh, 0);
      for (const device of devices.filter((one) => one.address === address)) {
        await eventually(
          async () => assert.deepEqual(await screen(device), await screen(fresh)),
          1000,
        );
      }
      await fresh.chat.close();
    }),
  );
}

for (const device of devices.slice(0, accounts.length)) {
  await device.chat.groups.join(groups[0]);
  for (const peer of peersOf(device)) {
    if (accounts.includes(peer)) await device.chat.people.add(peer);
    await device.omemo?.setEncrypted(peer, true);
    await send(device, peer);
  }
}
for (const device of devices) await equals(() => device.chat.conversations.get().length, 4);
devices.forEach(openAll);
await settle();

const started = performance.now();
let days = 0;
do {
  const endVisit = encrypted && (await visit());
  await night();
  await checkArchives();
  await day();
  await checkArchives();
  await checkScreens();
  if (encrypted) await endVisit();
  days++;
} while (performance.now() - started < seconds * 1000);

const duration = Math.round((performance.now() - started) / 1000);
console.log(
  `seed ${seed}, ${servers.length} server(s), ${duration} s: ${promised.length} messages stored once and in order`,
);
console.log(JSON.stringify({ days, kills: days, ...counts }));
await Promise.all(devices.map((device) => device.chat.close()));
