// The clients of `load library`: the same messages are received by plain clients, and then by the library.
// It prints a line of JSON before and after each measurement, and continues when it has read a line.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { createChat, memoryStore } from "../../web/client/index.js";
import { omemo } from "../../web/client/omemo/index.js";

/** The accounts are u0, u1 and so on. Each even one is a contact of the next. */
const { url, password, command, messages, logins, sizes, pairs, groups } = JSON.parse(
  process.argv[2],
);
/** An open timeline checks its messages ten seconds after the first of them, which belongs to their cost. */
const TAIL_MS = 11_000;
const WAIT_MS = 300_000;
const LOGINS_AT_ONCE = 10;

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const addressOf = (number) => `u${number}@localhost`;
const range = (count) => [...Array(count).keys()];
let texts = 0;

async function until(holds) {
  for (const end = performance.now() + WAIT_MS; !holds(); await setTimeout(20))
    assert.ok(performance.now() < end, `still false: ${holds}`);
}

async function measure(row, count, work) {
  for (const line of [{}, { ...row, count }]) {
    if (line.count) await work().then(() => setTimeout(TAIL_MS));
    console.log(JSON.stringify(line));
    assert.ok(!(await answers.next()).done, "load has exited");
  }
}

/** A session that only receives, and acknowledges nothing. */
async function plainClient(number) {
  const socket = new WebSocket(url, "xmpp");
  let frames = [];
  socket.onmessage = ({ data }) => (frames = [...frames.slice(-9), data]);
  const has = (text) => frames.some((frame) => frame.includes(text));
  await once(socket, "open");
  socket.send("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='localhost' version='1.0'/>");
  await until(() => has("features"));
  socket.send(`<authenticate xmlns='urn:xmpp:sasl:2' mechanism='PLAIN'>
    <initial-response>${btoa(`\0u${number}\0${password}`)}</initial-response><bind xmlns='urn:xmpp:bind:0'/></authenticate>`);
  await until(() => has("<bound"));
  socket.send("<presence xmlns='jabber:client'/>");
  return {
    has: (text) => has(`>${text}<`),
    send: (to, text, type = "chat") =>
      socket.send(
        `<message xmlns='jabber:client' to='${to}' type='${type}' id='${text}'><body>${text}</body></message>`,
      ),
    close: () => socket.close(),
  };
}

async function start(number, options) {
  const chat = createChat({ url, address: addressOf(number), password, ...options });
  await until(chat.isListCurrent.get);
  return chat;
}

/** With `reads`, the user has that conversation open, and marks each message as /chat does. */
async function libraryClient(number, reads) {
  const chat = await start(number);
  const timeline = reads && chat.conversation(reads).timeline();
  timeline?.subscribe(({ messages: shown }) => {
    if (shown.length > 0) chat.conversation(reads).markRead(shown.at(-1));
  });
  return {
    has: (text) =>
      chat.conversations
        .get()
        .some(({ latest, unread }) => latest?.text === text && !(reads && unread)),
    send: (to, text) => chat.conversation(to).send({ text }),
    close: chat.close,
  };
}

/** Each logs in as an account that has `peer` as its conversation. */
const KINDS = {
  "plain clients": (number) => plainClient(number),
  library: (number) => libraryClient(number),
  "library, reading": (number, peer) => libraryClient(number, peer),
};

async function logIn(numbers, connect) {
  const clients = [];
  for (let first = 0; first < numbers.length; first += LOGINS_AT_ONCE)
    clients.push(...(await Promise.all(numbers.slice(first, first + LOGINS_AT_ONCE).map(connect))));
  return clients;
}

/** One round a second. The first is not measured, because it creates the lists' entries and fills the caches. */
async function measureRounds(row, perRound, clients, round) {
  await round();
  await setTimeout(TAIL_MS);
  await measure(row, messages * perRound, async () => {
    for (let count = 0; count < messages; count++) await Promise.all([round(), setTimeout(1000)]);
  });
  await Promise.all(clients.map((client) => client.close()));
}

async function measureChats(kind) {
  const clients = await logIn(range(2 * pairs), (number) =>
    KINDS[kind](number, addressOf(number ^ 1)),
  );
  const write = async (pair) => {
    const text = `text${++texts}`;
    await clients[2 * pair].send(addressOf(2 * pair + 1), text);
    await until(() => clients[2 * pair + 1].has(text));
  };
  await measureRounds({ scenario: "direct message", kind }, pairs, clients, () =>
    Promise.all(range(pairs).map(write)),
  );
}

function createGroup(name, owner, members, ...flags) {
  const room = `${name}@conference.localhost`;
  const people = members.flatMap((number) => ["--member", addressOf(number)]);
  const words = ["room", "create", room, "whois=anyone", "--owner", addressOf(owner)];
  execFileSync(command[0], [...command.slice(1), ...words, ...people, ...flags]);
  return room;
}

async function measureGroup(size) {
  const room = createGroup(`team${size}`, size, range(size), "--subscribe");
  const writer = await plainClient(size);
  for (const kind of Object.keys(KINDS)) {
    const clients = await logIn(range(size), (number) => KINDS[kind](number, room));
    const row = { scenario: `message to a group of ${size}`, kind, members: size };
    await measureRounds(row, 1, clients, async () => {
      const text = `text${++texts}`;
      writer.send(room, text, "groupchat");
      await until(() => clients.every((client) => client.has(text)));
    });
  }
  writer.close();
}

/** Devices return one after the other. Their groups are all encrypted, and have nothing new. */
async function measureLogins(first, count, way) {
  const numbers = range(logins).map((one) => first + one);
  const flags = way === "subscribed" ? ["--subscribe"] : [];
  const rooms = range(count).map((one) => createGroup(`u${first}-${one}`, 0, numbers, ...flags));
  const stores = new Map(numbers.map((number) => [number, memoryStore()]));
  const earlier = await logIn(numbers, async (number) => {
    const encryption = omemo();
    const chat = await start(number, { store: stores.get(number), encryption });
    for (const room of rooms) await encryption.setEncrypted(room, true);
    return chat;
  });
  await setTimeout(TAIL_MS);
  await Promise.all(earlier.map((chat) => chat.close()));
  // What the server does after these logouts is no part of a login.
  await setTimeout(TAIL_MS);

  const chats = [];
  const row = { scenario: `login with encryption and ${count} ${way} groups`, kind: "library" };
  await measure(row, logins, async () => {
    for (const [number, store] of stores)
      chats.push(await start(number, { store, encryption: omemo(), password: undefined }));
  });
  await Promise.all(chats.map((chat) => chat.close()));
}

if (pairs > 0) for (const kind of Object.keys(KINDS)) await measureChats(kind);
for (const size of sizes) await measureGroup(size);
let first = Math.max(2 * pairs, ...sizes) + 1;
for (const count of groups) {
  for (const way of ["subscribed", "joined"]) {
    await measureLogins(first, count, way);
    first += logins;
  }
}
process.exit();
