// A call is not a text: what its stanzas do to the list, to unread counts and to encryption, against a real server.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { deviceOf, equals, LIBRARY, people, WebSocket } from "./support/devices.js";
import { sendAs, Tab } from "./support/encrypted.js";
import { Eider, eventually } from "./support/servers.js";

const { calls } = await import(`${LIBRARY}/calls/index.js`);
const server = await new Eider().start();

const JMI = "xmlns='urn:xmpp:jingle-message:0'";
const propose = (id) =>
  `<propose ${JMI} id='${id}'><description xmlns='urn:xmpp:jingle:apps:rtp:1' media='audio'/></propose>`;
const step = (name, id, inner = "") => `<${name} ${JMI} id='${id}'>${inner}</${name}>`;
const reason = (name) => `<reason xmlns='urn:xmpp:jingle:1'><${name}/></reason>`;

/** Another app of `from` sends these. */
function send(from, to, ...contents) {
  const wrap = (content) =>
    `<message to='${to.address}' type='chat' id='${crypto.randomUUID()}'>${content}<store xmlns='urn:xmpp:hints'/></message>`;
  return sendAs(server, from.address, ...contents.map(wrap));
}

describe("the list", () => {
  /** Bert has called Anna, with the id `c`. `own` is a step that an app sends to its own account. */
  for (const [name, steps, outcome, unread] of [
    ["a call that rings", [["anna", step("ringing", "c")]], undefined, 1],
    ["a cancelled call", [["bert", step("retract", "c", reason("cancel"))]], "missed", 1],
    [
      "a busy device",
      [["anna", `${step("reject", "c")}<automatic xmlns='urn:eider:conversations:0'/>`]],
      "busy",
      1,
    ],
    ["a rejection with a reason", [["anna", step("reject", "c", reason("busy"))]], "declined", 0],
    [
      "a rejection that the own account gets too",
      [
        ["anna", step("reject", "c")],
        ["own", step("reject", "c")],
      ],
      "declined",
      0,
    ],
    [
      "an answer without an end",
      [
        ["own", step("accept", "c")],
        ["anna", step("proceed", "c", "<device xmlns='urn:example:verification' id='1'/>")],
      ],
      "answered",
      0,
    ],
    [
      "an answer and two ends",
      [
        ["anna", step("proceed", "c")],
        ["bert", step("finish", "c", reason("success"))],
        ["anna", step("finish", "c", reason("success"))],
      ],
      "answered",
      0,
    ],
    [
      "a later call that loses a tie-break",
      [
        ["anna", propose("z")],
        ["bert", step("reject", "z", "<tie-break/>")],
        ["anna", step("retract", "z", "<tie-break/>")],
        ["anna", step("proceed", "c")],
      ],
      "answered",
      0,
    ],
  ]) {
    test(name, async (t) => {
      const [anna, bert] = await people(t, server, "anna", "bert");
      await send(bert, anna, propose("c"));
      await equals(() => anna.summary(bert)?.unread, 1);
      const routes = { anna: [anna, bert], bert: [bert, anna], own: [anna, anna] };
      for (const [who, content] of steps) await send(...routes[who], content);

      for (const [one, other, count] of [
        [anna, bert, unread],
        [bert, anna, 0],
      ]) {
        for (const device of [one, await (await deviceOf(t, one)).online()]) {
          const rows = () =>
            device.chat.conversations
              .get()
              .map(({ address, latest, unread }) => [
                address,
                latest?.call?.id,
                latest?.call?.outcome,
                unread,
              ]);
          await equals(rows, [[other.address, "c", outcome, count]]);
        }
        await equals(() => one.messages(other).map(({ call }) => call.outcome), [outcome]);
      }
    });
  }
});

describe("encryption", () => {
  async function open(t, address) {
    const tab = await Tab.open(server, address);
    t.after(() => tab.chat.close());
    return tab;
  }

  /** The calls fill more than a timeline's first step. */
  async function chatBehindCalls(t, number) {
    const [anna, bert] = await Promise.all(
      ["anna", "bert"].map(async (name) => open(t, await server.addUser(`${name}-${number}`))),
    );
    await anna.omemo.setEncrypted(bert.address, true);
    await anna.say(bert, "secret");
    await bert.sees(anna, "secret");
    const call = (_, id) => [propose(id), step("retract", id)];
    await send(bert, anna, ...Array.from({ length: 30 }, call).flat());
    return [anna, bert];
  }

  test("a new device encrypts in a chat whose newest rows are all calls", async (t) => {
    const [anna, bert] = await chatBehindCalls(t, 1);
    const laptop = await open(t, anna.address);
    await laptop.with(bert).send({ text: "after the calls" });
    assert.ok((await bert.sees(anna, "after the calls")).encryption);
  });

  test("a new device encrypts behind more than 20 pages of calls", async (t) => {
    const [anna, bert] = await chatBehindCalls(t, 4);
    const laptop = await open(t, anna.address);
    // Pages of two rows spare the test thousands of calls.
    const { send: original } = WebSocket.prototype;
    t.mock.method(WebSocket.prototype, "send", function (text) {
      original.call(this, text.replace(/<max>\d+</, "<max>2<"));
    });
    await laptop.with(bert).send({ text: "after the calls" });
    assert.ok((await bert.sees(anna, "after the calls")).encryption);
  });

  test("a timeline reaches behind the calls, so a device without keys sees that the chat is encrypted", async (t) => {
    const [anna, bert] = await chatBehindCalls(t, 2);
    const guest = await (await deviceOf(t, anna)).online();
    await equals(() => guest.timeline(bert).get().isLoading, false);
    assert.equal(guest.messages(bert)[0].unsupported, "encrypted");
  });

  test("a history transfer starts no chat with oneself", async (t) => {
    const [anna, bert] = await chatBehindCalls(t, 3);
    await send(anna, anna, "<history xmlns='urn:eider:client:0'>AAAA</history>");
    const { chat } = await (await deviceOf(t, anna)).online();
    assert.deepEqual(
      chat.conversations.get().map(({ address }) => address),
      [bert.address],
    );
  });
});

describe("ringing", () => {
  /** Its prompt for the microphone stays open. */
  async function phoneOf(t, person) {
    const mediaDevices = { getUserMedia: () => new Promise(() => {}) };
    const phone = calls({ RTCPeerConnection: class {}, mediaDevices });
    await (await deviceOf(t, person, { calls: phone })).online();
    return phone;
  }

  test("a block ends it, and the call does not ring on a device that connects later", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    for (const { address } of [bert, carla]) await anna.chat.people.add(address);
    const phone = await phoneOf(t, anna);
    await send(bert, anna, propose("b"));
    await equals(() => phone.current.get()?.state, "ringing");
    await anna.chat.people.block(bert.address);
    assert.equal(await eventually(() => phone.current.get().ending ?? false), "elsewhere");

    // If his call rang, hers would find the device busy.
    const later = await phoneOf(t, anna);
    await send(carla, anna, propose("c"));
    assert.equal((await eventually(() => later.current.get() ?? false)).id, "c");
  });

  test("the caller learns that a stranger's devices stay silent, until he has accepted her request", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    for (const { address } of [bert, carla]) await anna.chat.people.add(address);
    await equals(() => carla.chat.people.requests.get(), [anna.address]);
    await carla.chat.people.add(anna.address);
    const isPending = () => anna.chat.people.contacts.get().filter((one) => one.isPending);
    await equals(() => isPending().map(({ address }) => address), [bert.address]);

    const phone = await phoneOf(t, anna);
    const strangers = new Set();
    phone.current.subscribe((call) => call?.isStranger && strangers.add(call.peer));
    await phone.start(carla.address);
    await anna.chat.ping();
    phone.hangUp();
    await phone.start(bert.address);
    await equals(() => [...strangers], [bert.address]);
  });
});
