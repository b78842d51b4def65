// What keeps encrypted chats usable over time: new devices, their history, restores, and failures that stay small.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { limitList } from "../../web/client/omemo/people.js";
import { libraryOf } from "./released/history.js";
import { equals, WebSocket } from "./support/devices.js";
import { listedDevices, listOf, publish, Puppet, sendAs } from "./support/encrypted.js";
import { deviceAs, helpersFor, reload, reloadAfterWrite, shown, trust } from "./support/keys.js";
import { Clock, Eider, eventually, PASSWORD } from "./support/servers.js";

const clock = new Clock();
const server = await new Eider({
  env: clock.env,
  options: "federation.enabled = false\nlogin.iterations = 4096",
}).start();
let count = 0;
const { addUser, open, people, encryptedChat } = helpersFor(server);

const emptyMessages = (tab, { address }) =>
  tab.sent.filter(
    (frame) =>
      frame.includes(`to="${address}"`) && frame.includes("<header") && !frame.includes("<payload"),
  );
/** The people for whom a browser has postponed an empty message. */
const waitingIn = ({ browser, address }) =>
  JSON.parse(Buffer.from(browser.values.get(`${address}/omemo/waiting`) ?? "[]"))
    .map(({ person }) => person)
    .sort();
const fileAt = (url) => fetch(`http://127.0.0.1:${server.port}${new URL(url).pathname}`);

/** Its members are subscribed, so they need not join. */
async function createGroup(owner, ...members) {
  const group = `group${++count}@conference.localhost`;
  await server.command(
    "room",
    "create",
    group,
    "membersonly=1",
    "whois=anyone",
    "--owner",
    owner.address,
    "--subscribe",
  );
  await server.command(
    "room",
    "set",
    group,
    ...members.flatMap(({ address }) => ["--member", address]),
    "--subscribe",
  );
  return group;
}

describe("lasting encryption", { concurrency: 3 }, () => {
  test("the history reaches only a verified device of the user, and leaves the server", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const laptop = await open(t, anna.address);
    const secondTab = await open(t, anna.address, laptop.browser);
    for (const tab of [laptop, secondTab])
      await equals(() => shown(tab, bert), ["not-for-this-device", "not-for-this-device"]);
    await equals(() => anna.omemo.notices.get().map(({ device }) => device), [laptop.id]);

    await eventually(async () => (await deviceAs(anna, laptop)).takesHistory);
    const [device, stranger] = [await deviceAs(anna, laptop), await deviceAs(anna, bert)];
    await anna.omemo.setTrust(bert.address, stranger, "verified");
    for (const one of [device, stranger])
      await assert.rejects(anna.omemo.sendHistory(one), { code: "invalid" });

    const uploads = [];
    await reload(anna, {
      rewriteUploadUrl: (url) =>
        uploads.push(url) && url.replace(/^https:\/\/[^/]+/, `http://127.0.0.1:${server.port}`),
    });
    await anna.omemo.setTrust(anna.address, device, "verified");
    await anna.omemo.sendHistory(device);
    assert.match(
      anna.sent.join(),
      /<ephemeral xmlns="urn:xmpp:http:upload:purpose:0" expire-before/,
    );
    for (const tab of [laptop, secondTab])
      await equals(() => shown(tab, bert), ["first", "second"]);
    await equals(
      () => [laptop.summary(bert).latest.text, laptop.summary(anna)],
      ["second", undefined],
    );
    await equals(async () => (await fileAt(uploads[0])).status, 404);
  });

  test("the history reaches a tab that died as it stored the sender's session", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const laptop = await open(t, anna.address);
    // Only a session that has received a message has this field.
    const hasReceived = (key) =>
      key.includes("/omemo/people/") &&
      Buffer.from(laptop.browser.values.get(key)).includes("unanswered");
    const restarted = reloadAfterWrite(laptop, hasReceived);
    await anna.omemo.sendHistory(await trust(anna, laptop, "verified"));
    await restarted;
    await equals(() => shown(laptop, bert), ["first", "second"]);
  });

  test("a file has the message keys and their warnings, and fits only its account", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await anna.omemo.setTrust(bert.address, await deviceAs(anna, bert), "distrusted");
    const file = await anna.omemo.exportHistory();
    const content = JSON.parse(await file.text());
    const fields = new Set(Object.values(content.keys).flatMap(Object.keys));
    assert.deepEqual(
      [Object.keys(content), [...fields].sort()],
      [
        ["format", "account", "keys"],
        ["identity", "isUntrusted", "key"],
      ],
    );
    await anna.chat.logout();

    const again = await open(t, anna.address);
    for (const damaged of ["", "null", JSON.stringify({ ...content, keys: { a: { key: 1 } } })])
      await assert.rejects(again.omemo.importHistory(new Blob([damaged])), { code: "invalid" });
    await assert.rejects(bert.omemo.importHistory(file), { code: "invalid" });
    assert.deepEqual(
      [await again.omemo.importHistory(file), await again.omemo.importHistory(file)],
      [2, 0],
    );
    await equals(() => shown(again, bert), ["first", "untrusted"]);
  });

  test("a new device introduces itself in its groups, but not to a stranger", async (t) => {
    const [anna] = await people(t, "anna");
    const puppetFor = async (id) =>
      (await new Puppet(server, await addUser("puppet"), id).publish()).meet(anna);
    const [writer, silent, stranger] = [await puppetFor(7), await puppetFor(8), await puppetFor(9)];
    const group = await createGroup(anna, writer, silent);
    await stranger.say(anna.address, "spam");
    await writer.say(group, "before");
    await anna.sees(group, "before");

    const laptop = await open(t, anna.address);
    await equals(() => [writer, silent].map((one) => emptyMessages(laptop, one).length), [1, 1]);
    assert.ok(laptop.summary(group).latest.encryption.isEarlier);
    // The writer has ignored that. The answers are sent in order, so the stranger's would come first.
    await eventually(() => laptop.summary(stranger) ?? false);
    await stranger.say(anna.address, "more spam");
    await writer.say(group, "still without her");
    await equals(() => [writer, stranger].map((one) => emptyMessages(laptop, one).length), [2, 0]);
  });

  test("a message that reuses a counter starts a repair, which for a stranger waits", async (t) => {
    const [anna] = await people(t, "anna");
    const puppets = [];
    for (const name of ["known", "added", "answered"]) {
      const puppet = (await new Puppet(server, await addUser(name), 7).publish()).meet(anna);
      const backup = puppet.session;
      await puppet.say(anna.address, "before");
      await anna.sees(puppet, "before");
      if (name === "known") await anna.with(puppet).send({ text: "Hi" }, { waitUntilStored: true });
      puppet.session = backup;
      await puppet.say(anna.address, "after");
      await equals(() => shown(anna, puppet).at(-1), "failed");
      puppets.push(puppet);
    }
    const [, added, answered] = puppets;
    const repairs = () => puppets.map((puppet) => emptyMessages(anna, puppet).length);
    await equals(() => waitingIn(anna), [added.address, answered.address]);
    await equals(repairs, [1, 0, 0]);

    await reload(anna);
    await anna.chat.people.add(added.address);
    await equals(() => [repairs(), waitingIn(anna)], [[1, 1, 0], [answered.address]]);

    // Her first message is itself the repair, so he can read it.
    await anna.with(answered).send({ text: "Who is it?" }, { waitUntilStored: true });
    assert.match(
      anna.sent.findLast((frame) => frame.includes("<payload")),
      /prekey=/,
    );
    await equals(() => [repairs(), waitingIn(anna)], [[1, 1, 0], []]);
  });

  test("a repair needs neither the user's message in the archive nor a mutual contact", async (t) => {
    const [anna] = await people(t, "anna");
    await anna.chat.request("set", {
      name: "prefs",
      attrs: { xmlns: "urn:xmpp:mam:2", default: "never" },
    });
    const backups = new Map();
    for (const name of ["answered", "accepting"]) {
      const puppet = (await new Puppet(server, await addUser(name), 7).publish()).meet(anna);
      backups.set(puppet, puppet.session);
      await puppet.say(anna.address, "before");
      await anna.sees(puppet, "before");
    }
    const puppets = [...backups.keys()];
    const [answered, accepting] = puppets;
    await sendAs(server, anna.address, `<presence to='${accepting.address}' type='subscribe'/>`);
    await sendAs(server, accepting.address, `<presence to='${anna.address}' type='subscribed'/>`);

    // Only her first message is written to the store.
    const key = `${anna.address}/omemo/conversations`;
    const write = (text) => anna.with(answered).send({ text }, { waitUntilStored: true });
    await write("Hi");
    await eventually(() => Buffer.from(anna.browser.values.get(key)).includes("hasWritten"));
    const writes = [];
    anna.onWrite = (written) => writes.push(written);
    for (const text of ["Who is it?", "Hello?"]) await write(text);
    assert.ok(!writes.includes(key));

    await reload(anna);
    for (const [puppet, backup] of backups) {
      puppet.session = backup;
      await puppet.say(anna.address, "after");
    }
    const repairs = () => puppets.map((puppet) => emptyMessages(anna, puppet).length);
    await equals(() => [repairs(), waitingIn(anna)], [[1, 1], []]);
  });

  test("a long run of messages is answered once the user has written, on any device", async (t) => {
    const [anna] = await people(t, "anna");
    const puppetFor = async (name) =>
      (await new Puppet(server, await addUser(name), 7).publish()).meet(anna);
    const writeTo = ({ address }) =>
      sendAs(
        server,
        anna.address,
        `<message to='${address}' type='chat'><body>Hi</body></message>`,
      );
    const [known, stranger] = [await puppetFor("known"), await puppetFor("stranger")];
    const answers = () => [known, stranger].map((puppet) => emptyMessages(anna, puppet).length);
    // Only the archive has this message, behind the run.
    await anna.chat.close();
    await writeTo(known);
    for (const puppet of [known, stranger]) {
      const messages = [];
      while (messages.length < 53) messages.push(await puppet.encrypt(`${messages.length}`));
      await puppet.send(anna.address, ...messages);
    }
    anna.start();
    await equals(() => [answers(), waitingIn(anna)], [[1, 0], [stranger.address]]);

    await writeTo(stranger);
    await equals(() => [answers(), waitingIn(anna)], [[1, 1], []]);
  });

  test("a browser that is restored from a backup starts new sessions", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const backup = new Map(anna.browser.values);
    await anna.say(bert, "forgotten");
    await bert.sees(anna, "forgotten");
    await anna.crash();
    anna.browser.values = backup;
    anna.start({ password: PASSWORD });
    await equals(() => shown(anna, bert).length, 3);
    await anna.say(bert, "restored");
    await bert.sees(anna, "restored");
  });

  test("a copy of somebody else's first message does not name its copier as the author", async (t) => {
    const [anna] = await people(t, "anna");
    const [author, copier] = [await addUser("author"), await addUser("copier")];
    const puppet = (await new Puppet(server, author, 7).publish()).meet(anna);
    const wrap = (content) =>
      `<message to='${anna.address}' type='chat'>${content}<store xmlns='urn:xmpp:hints'/></message>`;
    const original = await puppet.encrypt("mine");
    await sendAs(server, author, wrap(original));
    await anna.sees(author, "mine");
    await sendAs(
      server,
      copier,
      wrap(`${original}<delay xmlns='urn:xmpp:delay' stamp='2001-01-01T00:00:00Z'/>`),
    );
    await equals(() => shown(anna, copier), ["failed"]);

    // Now the list has the copy before anything has the original.
    await anna.chat.close();
    const later = await (
      await new Puppet(server, author, 8).publish()
    )
      .meet(anna)
      .encrypt("also mine");
    await sendAs(server, author, wrap(later));
    await sendAs(server, copier, wrap(later));
    anna.start();
    await equals(() => shown(anna, author), ["mine", "also mine"]);
    await eventually(() => assert.match(shown(anna, copier).join(), /^failed,(failed|untrusted)$/));
  });

  test("the author of a first message is known to a tab that died as it stored the key", async (t) => {
    const [anna] = await people(t, "anna");
    const author = (await new Puppet(server, await addUser("author"), 7).publish()).meet(anna);
    const copier = new Puppet(server, await addUser("copier"), 7);
    const message = await author.encrypt("mine");
    const restarted = reloadAfterWrite(anna, (key) => key.includes("/omemo/messages/"));
    await author.send(anna.address, message);
    await restarted;

    await copier.send(anna.address, message);
    await equals(() => [shown(anna, author), shown(anna, copier)], [["mine"], ["failed"]]);
  });

  test("a file keeps its name, size and shape, which the server does not see", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const attachment = {
      name: "Holiday plan.png",
      blob: new Blob(["content"]),
      width: 300,
      height: 400,
    };
    await anna.with(bert).send({ attachment }, { waitUntilStored: true });
    const message = await eventually(() => bert.messages(anna).find(({ file }) => file) ?? false);
    const { url, ...details } = message.file;
    assert.deepEqual(details, {
      name: "Holiday plan.png",
      type: "image/png",
      size: 7,
      width: 300,
      height: 400,
    });
    assert.doesNotMatch(anna.sent.join() + url, /Holiday/);
    const progress = [];
    await bert.omemo.download(url, { onProgress: (...numbers) => progress.push(numbers) });
    assert.deepEqual(progress.at(-1), [23, 23]);

    // `rewriteUploadUrl` leads this name to the test's server too.
    const remote = {
      ...message,
      file: { ...message.file, url: url.replace(/\/\/[^/]+/, "//other.example") },
    };
    await bert.with(bert).forward(remote, { mayBeUnencrypted: true, waitUntilStored: true });
    const copy = await eventually(() => bert.messages(bert).find(({ file }) => file?.url) ?? false);
    assert.equal(await (await fileAt(copy.file.url)).text(), "content");
  });

  test("a file that was retried after a late refusal outlasts the discarded message", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    // Without him, no receipt disproves the refusal.
    await bert.chat.close();
    const file = new File(["content"], "plan.txt");
    await anna.with(bert).send({ file }, { waitUntilStored: true });
    const first = () => anna.messages(bert)[2];
    const { ids } = await eventually(() => (first()?.ids.stanza ? first() : false));
    const error = "<error type='cancel'><service-unavailable/></error>";
    anna.receive(`<message type='error' from='${bert.address}' id='${ids.id}'>${error}</message>`);
    await equals(() => first().state, "failed");

    const failed = first();
    await anna.with(bert).retry(failed);
    assert.ok(await anna.with(bert).discard(failed));
    await anna.drained();
    await equals(() => [first().retracted?.by, first().error], ["sender", undefined]);
    await equals(async () => (await fileAt(failed.file.url)).status, 404);
    assert.equal((await fileAt(anna.messages(bert)[3].file.url)).status, 200);
  });

  test("a search in an encrypted chat stays on the device", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const find = async (words) =>
      (await anna.chat.search(words, { conversation: bert.address })).map(({ text }) => text);
    assert.deepEqual(await find("SECOND"), ["second"]);
    await anna.with(bert).retract(await anna.say(bert, "second thoughts"));
    await anna.say(bert, "a sécond try");
    assert.deepEqual(await find("second"), ["a sécond try", "second"]);
    assert.doesNotMatch(anna.sent.join(), /second/i);
  });

  test("the user can mark unreadable messages as read, of which their sender learns nothing", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const laptop = await open(t, anna.address);
    await equals(() => laptop.summary(bert)?.unread, 1);
    laptop.with(bert).markRead(laptop.summary(bert).latest, { includesUnreadable: true });
    await equals(() => anna.summary(bert).unread, 0);
    assert.doesNotMatch(laptop.sent.join(), /<displayed xmlns="urn:xmpp:chat-markers/);
  });

  test("a silent server holds up one message briefly, and is not taken for one without keys", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const group = await createGroup(anna, bert);
    const [known, unknown] = ["known@far.example", "unknown@far.example"];
    const standIn = await new Puppet(server, await addUser("far"), 7).publish();
    let isSilent = false;
    // A local account answers for the other server. With another id, the library gets no answer.
    class Redirecting extends WebSocket {
      send(frame) {
        const local = frame.replace(/^(<iq[^>]* to=")\w+@far\.example/, `$1${standIn.address}`);
        super.send(isSilent && local !== frame ? local.replace(' id="', ' id="lost-') : local);
      }
    }
    await reload(anna, { WebSocket: Redirecting });
    await server.command("room", "set", group, "--member", known);
    await anna.omemo.setEncrypted(group, true);
    await anna.say(group, "hello");

    isSilent = true;
    const start = performance.now();
    assert.deepEqual(await anna.omemo.missingKeys(group), []);
    assert.ok(performance.now() - start < 9000);
    await server.command("room", "set", group, "--member", unknown);
    const again = performance.now();
    assert.deepEqual(await anna.omemo.missingKeys(group), [
      { address: unknown, isUnreachable: true },
    ]);
    assert.ok(performance.now() - again < 9000);
  });

  test("a device in use gets messages behind any number of abandoned ones", async (t) => {
    const [anna, bert] = await people(t, "anna", "bert");
    const abandoned = Array.from({ length: 60 }, (_, index) => index + 1);
    await publish(server, anna.address, "devicelist", listOf(anna.id, ...abandoned));
    await equals(() => listedDevices(server, anna.address), [...abandoned, anna.id]);
    await bert.omemo.setEncrypted(anna.address, true);
    await bert.say(anna, "hello");
    await anna.sees(bert, "hello");
  });

  test("a device that has never written gets messages beside 50 abandoned ones that have", () => {
    const devices = Array.from({ length: 60 }, (_, index) => ({
      id: index + 1,
      heardAt: 100 - index,
    }));
    const chosen = limitList([...devices.map(({ id }) => id), 99], { devices });
    assert.deepEqual([chosen.length, chosen.includes(1), chosen.includes(99)], [50, true, true]);
  });

  test("a chat stays encrypted if the store has lost it, and only this device has written", async (t) => {
    const [anna, bert] = await people(t, "anna", "bert");
    await anna.omemo.setEncrypted(bert.address, true);
    await anna.say(bert, "first");
    await anna.crash();
    anna.browser.values.set(`${anna.address}/omemo/conversations`, Buffer.from("{"));
    anna.start();
    await anna.online();
    await anna.say(bert, "confidential");
    await bert.sees(anna, "confidential");
    assert.doesNotMatch(anna.sent.join(), /confidential/);
  });

  test("a browser that writes does not expire, although its record is old", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const writer = await open(t, anna.address);
    await eventually(async () => (await deviceAs(anna, writer)).takesHistory);
    await writer.say(bert, "still here");
    await anna.sees(bert, "still here");
    const [annaId, writerId, lostId] = [anna.id, writer.id, 7];
    await Promise.all([anna.chat.close(), writer.chat.close()]);

    await publish(server, anna.address, "devicelist", listOf(annaId, writerId, lostId));
    const node = "urn:eider:omemo-devices:0";
    for (const id of [writerId, lostId]) {
      await sendAs(
        server,
        anna.address,
        `<iq type='set' id='old'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='${node}'>
          <item id='${id}'><device xmlns='${node}' name='Web chat' used='1'/></item></publish></pubsub></iq>`,
      );
    }
    anna.start();
    await equals(() => listedDevices(server, anna.address), [annaId, writerId]);
  });
});

/** The library logs the faults that it survives. */
const allowLogs = (t) => t.mock.method(console, "error", () => {});

for (const [name, damage] of [
  [
    "WebAssembly that does not load",
    (t) => t.mock.method(WebAssembly, "instantiate", () => Promise.reject(new Error("refused"))),
  ],
  [
    "damaged keys",
    (_, { browser, address }) => browser.values.set(`${address}/omemo/keys`, Buffer.from("{")),
  ],
]) {
  test(`with ${name}, the other chats work, and nothing leaves in the clear`, async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const [carla] = await people(t, "carla");
    await anna.crash();
    allowLogs(t);
    damage(t, anna);
    const keys = anna.browser.values.get(`${anna.address}/omemo/keys`);
    anna.start();
    await anna.online();
    await equals(() => anna.omemo.problem.get()?.code, "cannot-encrypt");
    await bert.say(anna, "third");
    await equals(() => shown(anna, bert).slice(2), ["failed"]);
    await anna.say(carla, "plain");
    await carla.sees(anna, "plain");
    await assert.rejects(anna.with(bert).send({ text: "secret" }, { waitUntilStored: true }), {
      code: "cannot-encrypt",
    });
    assert.equal(anna.browser.values.get(`${anna.address}/omemo/keys`), keys);
    await anna.chat.logout();
    assert.deepEqual([...anna.browser.values.keys()], []);
  });
}

test("a browser that 0.5.0 has disabled recovers, with its history and what it has missed", async (t) => {
  const [anna] = await people(t, "anna");
  const sender = await addUser("sender");
  const recipient = { browser: anna.browser, address: anna.address, id: anna.id };
  const logs = allowLogs(t);
  const released = await libraryOf("f88ece30");
  await reload(anna, { library: released.library, encryption: released.omemo() });
  const puppet = new Puppet(server, sender, 7);
  const texts = Array.from({ length: 30 }, (_, number) => `session ${number + 1}`);
  for (const [index, text] of texts.entries()) {
    await puppet.meet(recipient).say(anna.address, text);
    if (index < 28) await anna.sees(sender, text);
  }
  await eventually(() => assert.match(`${logs.mock.calls.at(-1).arguments}`, /loadStore/));
  await reload(anna);
  await equals(() => shown(anna, sender), texts);
});

test("only the owner sees names and last uses, and abandoned devices expire", async (t) => {
  const [anna, bert] = await encryptedChat(t);
  const lost = await open(t, anna.address);
  await reload(lost, { device: { software: "Web chat", name: "Firefox" } });
  await equals(async () => (await deviceAs(anna, lost)).name, "Web chat, Firefox");
  assert.ok(Date.now() - (await deviceAs(anna, lost)).lastUsed < 600_000);
  assert.deepEqual(Object.keys(await deviceAs(bert, lost)), [
    "id",
    "fingerprint",
    "trust",
    "isThisDevice",
  ]);
  const items = { name: "items", attrs: { node: "urn:eider:omemo-devices:0" } };
  const request = {
    name: "pubsub",
    attrs: { xmlns: "http://jabber.org/protocol/pubsub" },
    children: [items],
  };
  assert.match(JSON.stringify(await anna.chat.request("get", request, anna.address)), /Firefox/);
  await assert.rejects(bert.chat.request("get", request, anna.address));
  await Promise.all([lost.chat.close(), bert.chat.close()]);

  // Both apps only read. The one that is in use replaces the prekey of each key exchange.
  const [used, dead] = [new Puppet(server, anna.address, 1), new Puppet(server, anna.address, 2)];
  const publishBundle = (app, bundle = app.bundle) =>
    publish(server, anna.address, `bundles:${app.id}`, bundle);
  for (const app of [used, dead]) await publishBundle(app);
  await publish(server, anna.address, "devicelist", listOf(1, 2, anna.id, lost.id));
  async function visitAfter(days, isDone) {
    await anna.chat.close();
    await clock.skipDay(days);
    anna.sent.length = 0;
    anna.start({ password: PASSWORD });
    await eventually(isDone);
  }
  const records = (pattern) => anna.sent.filter((frame) => pattern.test(frame)).length;
  await visitAfter(1, () => records(/ found=/) === 2);
  await visitAfter(31, () => records(/ probed=/) === 2);
  assert.ok(emptyMessages(anna, anna).length >= 2);
  assert.equal((await listedDevices(server, anna.address)).length, 4);
  await publishBundle(used, used.bundle.replace(/<preKeyPublic .*?<\/preKeyPublic>/, ""));
  await visitAfter(91, async () =>
    assert.deepEqual(await listedDevices(server, anna.address), [1, anna.id]),
  );
});

test("a login reads only the archives of groups with a new row, even if no entry shows it", async (t) => {
  const [anna, bert] = await people(t, "anna", "bert");
  const groups = ["silent", "edited"].map((name) => `${name}-${count}@conference.localhost`);
  for (const group of groups) {
    const members = ["--owner", anna.address, "--member", bert.address, "--subscribe"];
    await server.command("room", "create", group, "whois=anyone", ...members);
    await eventually(() => Boolean(anna.summary(group) && bert.summary(group)));
    for (const tab of [anna, bert]) await tab.omemo.setEncrypted(group, true);
    for (const text of ["old", "new"]) await anna.say(group, text);
  }
  async function archivesReadByLogin() {
    bert.sent.length = 0;
    bert.start();
    await bert.online();
    // This waits for the catch-up.
    await bert.omemo.exportHistory();
    await bert.chat.close();
    const queries = bert.sent.filter((frame) => frame.includes('<query xmlns="urn:xmpp:mam:2"'));
    return groups.filter((group) => queries.some((frame) => frame.includes(`to="${group}"`)));
  }
  await bert.chat.close();
  await archivesReadByLogin();
  assert.deepEqual(await archivesReadByLogin(), []);
  assert.doesNotMatch(bert.sent.join(), /to="[^"]*@conference/);

  await anna.with(groups[1]).edit(await anna.sees(groups[1], "old"), "older");
  await anna.drained();
  assert.deepEqual(await archivesReadByLogin(), [groups[1]]);
});
