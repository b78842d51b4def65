// Direct push: what each service gets, and what happens when it refuses.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { xml } from "@xmpp/client";
import { check, env, finish, make, say, step } from "./client.js";
import { configure, eider, succeed, until } from "./eider.js";
import {
  RETRY_AFTER_SECONDS,
  apns,
  fcm,
  requests,
  violations,
  webPush,
  webhook,
} from "./services.js";

const NS = "urn:eider:push:0";
const RING_MS = 60_000;
const test = (name, work) => step(name, () => work().then(() => check(name, true)));

async function online(account, resource) {
  // SCRAM costs xmpp.js seconds of CPU time. With PLAIN it sends one byte per character, so it is given UTF-8 in that form.
  const password = Buffer.from(env.EIDER_PASSWORD).toString("latin1");
  const credentials = (authenticate) =>
    authenticate({ username: account.split("@")[0], password }, "PLAIN");
  const client = make(account, resource, undefined, { credentials, timeout: 30_000 });
  await client.start();
  return client;
}

async function newAccount(name) {
  const account = `push-${name}@${env.EIDER_HOST}`;
  await succeed("user", "add", account);
  return account;
}

function enable(client, device, node) {
  const fields = Object.entries(device).map(([name, value]) =>
    xml("field", { var: name }, xml("value", {}, value)),
  );
  const form = xml("x", { xmlns: "jabber:x:data", type: "submit" }, ...fields);
  return client.iqCaller.set(
    xml("enable", { xmlns: "urn:xmpp:push:0", jid: env.EIDER_HOST, node }, form),
  );
}

/** Registers devices, and goes offline. */
async function register(account, ...devices) {
  const phone = await online(account, "phone");
  for (const device of devices) await enable(phone, device);
  await phone.iqCaller.set(
    xml("query", "jabber:iq:roster", xml("item", { jid: env.EIDER_ROMEO, name: "Romeo" })),
  );
  await phone.stop();
}

const deviceOf = async (service, fate = 200) => ({
  service: service.config.kind,
  ...(await service.device(fate)),
});
const sentTo = (device) =>
  requests.filter((one) => one.token === (device.device_id ?? device.fid ?? device.endpoint));
const gets = (device, body) =>
  until(`${device.service} gets ${body}`, () =>
    sentTo(device).find((one) => one.accepted && one.shown?.body === body),
  );
const message = (to, id, text, ...more) =>
  xml("message", { type: "chat", to, id }, xml("body", {}, text), ...more);

/** The badge of an alert. On a busy machine it follows in a notification of its own, which a browser does not get. */
async function checkBadge(device, { badge }, expected) {
  if (badge !== undefined) return assert.equal(Number(badge), expected);
  if (device.endpoint) return;
  await until("the badge follows", () =>
    sentTo(device).some(({ data }) => data?.type === "badge" && Number(data.badge) === expected),
  );
}

async function pushTest(account) {
  const { output } = await eider("--json", "push", "test", account);
  return output
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line))
    .filter((one) => one.outcome);
}

async function isFailing(name) {
  const metrics = await (await fetch(`http://127.0.0.1:${env.EIDER_HTTP_PORT}/metrics`)).text();
  return metrics.includes(`eider_push_service_failing{service="${name}"} 1`);
}

const [romeo, juliet] = [
  await online(env.EIDER_ROMEO, "desk"),
  await online(env.EIDER_JULIET, "desk"),
];
const vapidKey = async () => (await romeo.iqCaller.get(xml("vapid", NS))).text();
const services = await Promise.all([apns(), fcm(), webhook(), webPush(vapidKey)]);
const [apple, google, backend, browser] = services;
const configs = services.map(({ config }) => ({ ...config, include: ["sender", "text", "badge"] }));
await configure([
  ...configs,
  { ...apple.config, name: "private" },
  { ...backend.config, name: "shared", shared_tokens: true },
  { kind: "webpush", name: "public-only" },
  {
    ...configs[1],
    name: "shop",
    android_channel: "chats",
    sound: "ping",
    "data.app": "shop",
    "texts.invitation": "Einladung",
  },
]);

async function answers(service) {
  const account = await newAccount(service.config.kind);
  const devices = await Promise.all([200, 410, 429, 503].map((fate) => deviceOf(service, fate)));
  const [working, dead, ...delayed] = devices;
  await register(account, ...devices);
  await romeo.send(message(account, "m1", 'Good "night" 🌙'));
  const { shown, data } = await gets(working, 'Good "night" 🌙');
  assert.deepEqual(
    [shown.title, data.type, data.chat, data.id],
    ["Romeo", "message", env.EIDER_ROMEO, "m1"],
  );
  await checkBadge(working, data, 1);
  await until("each device is tried", () => devices.every((device) => sentTo(device).length));
  await juliet.send(say(account, "🌙".repeat(2000)));
  await checkBadge(working, (await gets(working, "🌙".repeat(255))).data, 2);
  for (const device of delayed) {
    const retry = await gets(device, 'Good "night" 🌙');
    // APNs sends no Retry-After.
    assert(
      service === apple || retry.at - sentTo(device)[0].at >= RETRY_AFTER_SECONDS * 1000,
      "retried too early",
    );
    await gets(device, "🌙".repeat(255));
  }
  assert.deepEqual(
    (await pushTest(account)).map((one) => one.outcome),
    ["accepted", "accepted", "accepted"],
  );
  assert.equal(Number((await gets(working, "Test notification")).data.badge), 2);
  assert.equal(sentTo(dead).length, 1);
}

async function changes() {
  const [account, phone, web] = [
    await newAccount("changes"),
    await deviceOf(apple),
    await deviceOf(browser),
  ];
  await register(account, phone, web);
  await juliet.send(message(account, "j1", "Read me"));
  const read = await gets(phone, "Read me");
  await romeo.send(message(account, "m1", "Helo"));
  const first = await gets(phone, "Helo");
  await juliet.send(message(account, "j2", "And me"));
  await gets(phone, "And me");
  await romeo.send(
    message(
      account,
      "m2",
      "Hello",
      xml("replace", { xmlns: "urn:xmpp:message-correct:0", id: "m1" }),
    ),
  );
  const edit = await gets(phone, "Hello");
  await gets(web, "Hello");
  await romeo.send(
    message(
      account,
      "m3",
      "fallback",
      xml("retract", { xmlns: "urn:xmpp:message-retract:1", id: "m1" }),
    ),
  );
  const desk = await online(account, "desk");
  const marker = xml("displayed", { xmlns: "urn:xmpp:chat-markers:0", id: "j2" });
  await desk.send(xml("message", { type: "chat", to: env.EIDER_JULIET }, marker));
  const retraction = await gets(phone, "Message deleted");
  assert.deepEqual(
    [first, edit, retraction].map((one) => one.data.aps.sound),
    ["default", undefined, undefined],
  );
  // The retraction follows an alert of another chat, so APNs must store neither it nor the edit.
  assert.deepEqual(
    [first, edit, retraction].map((one) => Number(one["apns-expiration"]) > 0),
    [true, false, false],
  );
  assert.equal(new Set([first, edit, retraction].map((one) => one["apns-collapse-id"])).size, 1);
  assert.notEqual(first.data.tag, read.data.tag);
  const { data } = await until("the chat is cleared", () =>
    sentTo(phone).find((one) => one.accepted && one.data.type === "read"),
  );
  assert.equal(data.tag, read.data.tag);
  await gets(web, "Message deleted");
  assert(
    sentTo(web).every((one) => one.shown.body),
    "a browser got a notification with nothing to show",
  );

  // An offline device must not keep a deleted text, also if an earlier unread message takes its place.
  for (const text of ["Kept", "Gone"]) {
    await romeo.send(message(account, text, text));
    await Promise.all([gets(phone, text), gets(web, text)]);
  }
  const retract = xml("retract", { xmlns: "urn:xmpp:message-retract:1", id: "Gone" });
  await romeo.send(message(account, "m4", "fallback", retract));
  const replacement = (device) =>
    until("the earlier message replaces the deleted one", () =>
      sentTo(device).find((one) => one.data?.type === "edit" && one.shown.body === "Kept"),
    );
  assert(Number((await replacement(phone))["apns-expiration"]) > 0);
  const { topic, data: kept } = await replacement(web);
  assert.equal(topic, kept.tag);
}

async function variants() {
  const account = await newAccount("variants");
  const plain = { ...(await deviceOf(apple)), service: "private" };
  const voip = { ...(await deviceOf(apple)), topic: "org.example.chat.voip" };
  const dataOnly = { service: "fcm", fid: google.device(200).device_id, silent: "true" };
  await register(account, plain, voip, dataOnly);
  await romeo.send(say(account, "secret"));
  assert.doesNotMatch((await gets(plain, "New message")).payload, /secret|romeo|variants|badge/i);
  const { data, fid } = await gets(dataOnly, undefined);
  assert.deepEqual([data.body, fid], ["secret", dataOnly.fid]);
  const audio = xml("description", { xmlns: "urn:xmpp:jingle:apps:rtp:1", media: "audio" });
  const propose = xml("propose", { xmlns: "urn:xmpp:jingle-message:0", id: "c1" }, audio);
  await romeo.send(
    xml("message", { type: "chat", to: account }, propose, xml("store", "urn:xmpp:hints")),
  );
  const call = await gets(voip, undefined);
  assert.deepEqual([call["apns-push-type"], call.data.call_id], ["voip", "c1"]);
  assert(Number(call["apns-expiration"]) <= Date.now() / 1000 + 5, "a call is stored for too long");
  const ringing = await gets(plain, "Incoming call");
  await romeo.send(xml("message", { type: "chat", to: account }, xml("retract", propose.attrs)));
  assert.equal((await gets(plain, "Missed call")).data.tag, ringing.data.tag);
  assert.equal(sentTo(voip).length, 1);
}

const callMessage = (to, name, id, ...more) => {
  const media = name === "propose" ? ["audio", "video"] : [];
  const descriptions = media.map((one) =>
    xml("description", { xmlns: "urn:xmpp:jingle:apps:rtp:1", media: one }),
  );
  const action = xml(name, { xmlns: "urn:xmpp:jingle-message:0", id }, descriptions);
  return xml("message", { type: "chat", to }, action, xml("store", "urn:xmpp:hints"), ...more);
};

async function answeredCalls() {
  const account = await newAccount("callee");
  const [web, own] = [await deviceOf(browser), await deviceOf(google)];
  await register(account, web);
  const desk = await online(account, "desk");
  await enable(desk, own);
  const busy = xml("automatic", "urn:eider:conversations:0");
  const about = (id, type) =>
    until(`the browser gets ${type}`, () =>
      sentTo(web).find(({ data }) => data.call_id === id && data.type === type),
    );
  for (const [id, type, ...answer] of [
    ["c1", "answered_call", "proceed", "c1"],
    ["c2", "declined_call", "reject", "c2"],
    ["c3", "missed_call", "reject", "c3", busy],
  ]) {
    await romeo.send(callMessage(account, "propose", id));
    const ringing = await about(id, "call");
    assert.equal(ringing.data.call_media, "video");
    await desk.send(callMessage(`${env.EIDER_ROMEO}/desk`, ...answer));
    assert.equal((await about(id, type)).data.tag, ringing.data.tag);
  }
  // Dino also tells its own account.
  await desk.send(callMessage(account, "reject", "c3"));
  await desk.iqCaller.get(xml("ping", "urn:xmpp:ping"));
  await romeo.send(say(account, "after the calls"));
  await gets(web, "after the calls");
  assert(!sentTo(web).some(({ data }) => data.chat === account));
  const types = sentTo(own).map(({ data }) => data?.type);
  assert(!types.some((type) => /^(answered|declined|missed)_call$/.test(type)), `${types}`);
  await desk.stop();
}

async function knownCallers() {
  const [account, cousin] = [await newAccount("shy"), await newAccount("cousin")];
  const page = { ...(await deviceOf(browser)), known_callers: "true" };
  const app = await deviceOf(browser);
  await register(account, page, app);
  const [desk, caller] = [await online(account, "desk"), await online(cousin, "desk")];
  const typesOf = (device, id) =>
    sentTo(device).flatMap(({ data }) => (data.call_id === id ? data.type : []));
  async function call(from, id, rings) {
    await from.send(callMessage(account, "propose", id));
    await until(`${id} rings`, () => typesOf(rings ? page : app, id).includes("call"));
    await from.send(callMessage(account, "retract", id));
    await until(`${id} is missed`, () => typesOf(page, id).includes("missed_call"));
    assert.equal(typesOf(page, id).includes("call"), rings, id);
  }
  const MUC = "http://jabber.org/protocol/muc";
  const roomOf = (name) => `push-${name}@conference.${env.EIDER_HOST}`;
  const create = (name, ...more) =>
    succeed("room", "create", roomOf(name), "whois=anyone", "--owner", ...more);
  async function invite(owner, name) {
    const room = roomOf(name);
    await owner.send(xml("presence", { to: `${room}/owner` }, xml("x", MUC)));
    await owner.stanza(
      "the subject",
      (one) => one.attrs.from?.startsWith(room) && one.getChild("subject"),
    );
    await owner.send(
      xml("message", { to: room }, xml("x", `${MUC}#user`, xml("invite", { to: account }))),
    );
    await until("the invitation", () => sentTo(app).some(({ data }) => data.chat === room));
  }

  await call(romeo, "a contact", true);
  await call(caller, "a stranger", false);
  await create("square", cousin, "--member", account, "membersonly=0");
  await call(caller, "a member of a public group", false);
  await create("lure", cousin, "membersonly=1");
  await invite(caller, "lure");
  await call(caller, "a stranger who has invited her", false);

  await romeo.send(xml("presence", { type: "subscribe", to: account }));
  await gets(app, "Contact request");
  await desk.send(xml("presence", { type: "subscribed", to: env.EIDER_ROMEO }));
  await desk.iqCaller.get(xml("ping", "urn:xmpp:ping"));
  await create("cousins", env.EIDER_ROMEO, "--member", cousin, "membersonly=1");
  await invite(romeo, "cousins");
  await call(caller, "a member of her contact's group", true);
  await create("office", env.EIDER_JULIET, "--member", account, "membersonly=1");
  await call(juliet, "a member of an assigned group", true);
  await Promise.all([desk.stop(), caller.stop()]);
}

/** It takes the minute for which a call rings. */
async function vanishedCaller() {
  const [account, answering] = [await newAccount("missed"), await newAccount("not-missed")];
  const [missing, other] = [await deviceOf(browser), await deviceOf(browser)];
  await register(account, missing);
  await register(answering, other);
  const [caller, desk] = [await online(env.EIDER_JULIET, "cell"), await online(answering, "desk")];
  await caller.send(callMessage(answering, "propose", "taken"));
  await gets(other, "Incoming call");
  await desk.send(callMessage(`${env.EIDER_JULIET}/cell`, "proceed", "taken"));
  await gets(other, "Answered on another device");
  await caller.send(callMessage(account, "propose", "left"));
  const ringing = await gets(missing, "Incoming call");
  await Promise.all([caller.stop(), desk.stop()]);
  await romeo.send(say(account, "meanwhile"));
  await gets(missing, "meanwhile");
  await sleep(ringing.at + RING_MS - Date.now());
  assert.equal((await gets(missing, "Missed call")).data.call_id, "left");
  assert(!sentTo(other).some(({ data }) => data.type === "missed_call"));
}

async function groups() {
  const [account, author] = [await newAccount("reader"), await newAccount("author")];
  const [android, iphone] = [
    { ...(await deviceOf(google)), service: "shop" },
    await deviceOf(apple),
  ];
  const room = `push-trip@conference.${env.EIDER_HOST}`;
  await register(account, android);
  await register(author, iphone);
  await succeed("user", "profile", author, "--name", "王芳");
  await succeed(
    "room",
    "create",
    room,
    "roomname=Trip",
    "membersonly=1",
    "whois=anyone",
    "--owner",
    author,
    "--member",
    account,
  );
  const { shown, data, webpush } = await gets(android, "Einladung");
  assert.deepEqual(
    [shown.title, shown.channelId, shown.sound, data.app],
    ["Trip", "chats", "ping", "shop"],
  );
  assert.deepEqual([webpush.notification.body, webpush.headers.Topic], ["Einladung", data.tag]);
  const desk = await online(author, "desk");
  await desk.send(
    xml("presence", { to: `${room}/push-author` }, xml("x", "http://jabber.org/protocol/muc")),
  );
  await desk.stanza("the subject", (stanza) => stanza.getChild("subject"));
  const write = (text) =>
    desk.send(xml("message", { type: "groupchat", to: room }, xml("body", {}, text)));
  await write("Hello");
  await gets(android, "王芳: Hello");
  const url = "https://example.org/beach.jpg";
  await desk.send(
    xml(
      "message",
      { type: "groupchat", to: room },
      xml("body", {}, url),
      xml("x", "jabber:x:oob", xml("url", {}, url)),
    ),
  );
  await gets(android, "王芳: Photo");
  await succeed("room", "set", room, "whois=moderators");
  await write("Boo");
  await gets(android, "push-author: Boo");
  assert(!sentTo(iphone).some((one) => one.shown), "the owner was alerted");
}

async function restrictedName() {
  const [account, author] = [await newAccount("guesser"), await newAccount("rose")];
  const phone = await deviceOf(google);
  await register(account, phone);
  const desk = await online(author, "desk");
  const NICK = "http://jabber.org/protocol/nick";
  const item = xml("item", { id: "current" }, xml("nick", NICK, "朱丽叶"));
  await desk.iqCaller.set(
    xml("pubsub", "http://jabber.org/protocol/pubsub", xml("publish", { node: NICK }, item)),
  );
  const write = (to, type, text) => desk.send(xml("message", { to, type }, xml("body", {}, text)));
  await write(account, "chat", "Who am I?");
  assert.doesNotMatch(JSON.stringify(await gets(phone, "Who am I?")), /朱丽叶/);

  const room = `push-shy@conference.${env.EIDER_HOST}`;
  await succeed("room", "create", room, "whois=anyone", "--owner", author, "--member", account);
  await desk.send(
    xml("presence", { to: `${room}/Rose` }, xml("x", "http://jabber.org/protocol/muc")),
  );
  await desk.stanza("the subject", (stanza) => stanza.getChild("subject"));
  await write(room, "groupchat", "In private");
  await gets(phone, "朱丽叶: In private");
  await succeed("room", "set", room, "whois=moderators");
  await write(room, "groupchat", "In disguise");
  assert.doesNotMatch(JSON.stringify(await gets(phone, "Rose: In disguise")), /朱丽叶/);
}

async function moderation() {
  const [account, author, phone] = [
    await newAccount("pupil"),
    await newAccount("teacher"),
    await deviceOf(backend),
  ];
  const room = `push-class@conference.${env.EIDER_HOST}`;
  await succeed("user", "profile", author, "--name", "Ms Lee");
  await succeed(
    "room",
    "create",
    room,
    "membersonly=1",
    "--owner",
    author,
    "--member",
    account,
    "--subscribe",
  );
  await register(account, phone);
  const desk = await online(author, "desk");
  await desk.send(
    xml("presence", { to: `${room}/push-teacher` }, xml("x", "http://jabber.org/protocol/muc")),
  );
  await desk.stanza("the subject", (stanza) => stanza.getChild("subject"));
  for (const text of ["Kept", "Gone"])
    await desk.send(xml("message", { type: "groupchat", to: room }, xml("body", {}, text)));
  const { id } = (
    await desk.stanza("the echo", (stanza) => stanza.getChildText("body") === "Gone")
  ).getChild("stanza-id").attrs;
  await gets(phone, "Ms Lee: Gone");
  await desk.iqCaller.set(
    xml(
      "moderate",
      { xmlns: "urn:xmpp:message-moderate:1", id },
      xml("retract", "urn:xmpp:message-retract:1"),
    ),
    room,
  );
  const { shown } = await until("the earlier message is shown", () =>
    sentTo(phone).find((one) => one.data.type === "edit"),
  );
  assert.equal(shown.body, "Ms Lee: Kept");
}

async function reinstalled() {
  const account = await newAccount("reinstalled");
  const [before, after] = [await deviceOf(apple, 411), await deviceOf(apple, 410)];
  await register(account, before, after);
  // A test removes nothing. It makes the second token expire, which the app then registers again.
  await pushTest(account);
  await register(account, after);
  await romeo.send(say(account, "still there?"));
  await until("both are tried", () =>
    [before, after].every((device) => sentTo(device).length === 2),
  );
  await juliet.send(say(account, "and now?"));
  await until("both are kept", () =>
    [before, after].every((device) => sentTo(device).length === 3),
  );
}

async function muting() {
  const [account, phone] = [await newAccount("muting"), await deviceOf(backend)];
  await register(account, phone);
  const desk = await online(account, "desk");
  await desk.iqCaller.set(xml("mute", { xmlns: NS, jid: env.EIDER_ROMEO, seconds: 3600 }));
  assert.equal(
    (await desk.iqCaller.get(xml("mute", NS))).getChild("chat").attrs.jid,
    env.EIDER_ROMEO,
  );
  await romeo.send(say(`${desk.jid}`, "muted"));
  await desk.stanza("the muted message", (stanza) => stanza.getChildText("body") === "muted");
  await juliet.send(say(account, "another chat"));
  await gets(phone, "another chat");
  await desk.iqCaller.set(xml("mute", { xmlns: NS, jid: env.EIDER_ROMEO, seconds: 0 }));
  await romeo.send(say(account, "unmuted"));
  await gets(phone, "unmuted");
  assert.deepEqual(
    sentTo(phone).map((one) => one.shown.body),
    ["another chat", "unmuted"],
  );
}

async function ownership() {
  const [first, second, phone] = [
    await newAccount("first"),
    await newAccount("second"),
    await deviceOf(backend),
  ];
  const registered = async (account) => (await pushTest(account)).map((one) => one.app_server);
  for (const account of [first, second])
    await register(account, phone, { ...phone, service: "shared" });
  assert.deepEqual(
    [await registered(first), await registered(second)],
    [["shared"], ["webhook", "shared"]],
  );
  const client = await online(first, "phone");
  for (const service of [backend, google])
    await enable(client, await deviceOf(service), "same-node");
  assert.deepEqual(await registered(first), ["shared", "fcm"]);
}

async function refusals() {
  let connections = 0;
  const internal = createServer((socket) => socket.destroy(void connections++)).listen(
    0,
    "127.0.0.1",
  );
  await once(internal, "listening");
  const { port } = internal.address();
  const account = await newAccount("refusals");
  const [client, web] = [
    await online(account, "phone"),
    { ...(await deviceOf(browser)), service: "public-only" },
  ];
  for (const device of [
    { ...web, endpoint: `https://127.0.0.1:${port}/` },
    { ...web, endpoint: `https://[::ffff:127.0.0.1]:${port}/` },
    { ...web, endpoint: `http://localhost:${port}/` },
    { ...web, service: "webpush", auth: "short" },
    { service: "apns", device_id: "not/hexadecimal" },
    { service: "apns", device_id: "00", topic: "org.example.other" },
    { service: "apns" },
  ]) {
    await assert.rejects(
      enable(client, device),
      { condition: "not-acceptable" },
      JSON.stringify(device),
    );
  }
  await assert.rejects(enable(client, { service: "unknown", device_id: "00" }), {
    condition: "item-not-found",
  });
  await enable(client, { ...web, endpoint: `https://localhost:${port}/` });
  assert.match((await pushTest(account))[0].error, /no public HTTPS address/);
  assert.equal(connections, 0);
}

await Promise.all([
  ...services.map((one) =>
    test(`${one.config.kind}: success, a dead token, throttling and an outage`, () => answers(one)),
  ),
  test("edits, retractions and reading update the chat's notification", changes),
  test("after a moderation, the notification still names the author", moderation),
]);
await test("no details by default, data-only messages, and VoIP", variants);
await test("an answer ends the ringing on the other devices", answeredCalls);
await test("only known callers ring on a device that asks for that", knownCallers);
if (env.EIDER_TESTS_LONG) await test("a call is missed if its caller vanishes", vanishedCaller);
await test("an APNs token that was registered after it expired is kept", reinstalled);
await test("names in groups, and a service's own content", groups);
await test("a nickname for contacts names its owner only to her fellow members", restrictedName);
await test("a muted chat wakes no device", muting);
await test("a token belongs to its last account, and a node to its last token", ownership);
await test("private endpoints and invalid registrations are refused", refusals);
await test("wrong credentials are reported, and remove nothing", async () => {
  const [account, devices] = [
    await newAccount("credentials"),
    await Promise.all(services.map((one) => deviceOf(one))),
  ];
  await register(account, ...devices);
  await configure(configs.map((config, at) => ({ ...config, key: services[at].wrongKey })));
  await romeo.send(say(account, "early"));
  for (const { kind } of configs) await until(`${kind} is failing`, () => isFailing(kind));
  await configure(configs);
  await juliet.send(say(account, "late"));
  for (const device of devices) {
    await gets(device, "late");
    if (!device.endpoint) await gets(device, "early");
    assert(!(await isFailing(device.service)));
  }
});
check("all requests match their schemas", violations.length === 0, violations.join("; "));
await configure([]);
finish();
