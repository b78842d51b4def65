// Encryption between clients of the library, against a real server.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { cpSync } from "node:fs";
import { describe, test } from "node:test";
import {
  archivedTexts,
  deviceOf,
  equals,
  LIBRARY,
  people as plainPeople,
  plainSession,
} from "./support/devices.js";
import {
  listedDevices,
  listOf,
  OMEMO,
  omemo,
  publish,
  Puppet,
  readNode,
  Tab,
} from "./support/encrypted.js";
import { reloadAfterWrite } from "./support/keys.js";
import { Clock, Eider, eventually, PASSWORD, scratch } from "./support/servers.js";

const clock = new Clock();
const server = await new Eider({ env: clock.env }).start();
let count = 0;
const addUser = (name) => server.addUser(`${name}-${++count}`);

async function open(t, address, browser) {
  const tab = await Tab.open(server, address, browser);
  t.after(() => tab.chat.close());
  return tab;
}

const people = (t, ...names) =>
  Promise.all(names.map(async (name) => open(t, await addUser(name))));
const puppetFor = async (tab, id = 7) =>
  (await new Puppet(server, await addUser("puppet"), id).publish()).meet(tab);
const shown = (tab, peer) =>
  tab.messages(peer).map(({ text, encryption }) => encryption?.problem ?? text);
const failure = (tab, peer) =>
  eventually(() => tab.messages(peer).find(({ error }) => error) ?? false);
const notices = (tab) =>
  tab.omemo.notices.get().map(({ type, person, device }) => [type, person, device]);
const emptyMessages = (tab) =>
  tab.sent.filter((frame) => frame.includes("<header") && !frame.includes("<payload"));

async function encryptedChat(t) {
  const [anna, bert] = await people(t, "anna", "bert");
  await anna.omemo.setEncrypted(bert.address, true);
  await anna.say(bert, "first");
  await bert.sees(anna, "first");
  return [anna, bert];
}

async function reload(tab, options) {
  await tab.crash();
  tab.start(options);
  await tab.online();
}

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

describe("encryption", { concurrency: 3 }, () => {
  test("a chat is encrypted once somebody has encrypted there, and stays readable", async (t) => {
    const [anna, bert] = await people(t, "anna", "bert");
    assert.equal((await bert.say(anna, "plain")).encryption, undefined);
    await anna.omemo.setEncrypted(bert.address, true);
    await anna.say(bert, "question");
    const question = await bert.sees(anna, "question");
    assert.deepEqual(question.encryption, { device: anna.id });
    assert.deepEqual(bert.omemo.conversations.get(), [
      { address: anna.address, isEncrypted: true, leftOut: [] },
    ]);
    await bert.with(anna).edit(await bert.say(anna, "anser", { replyTo: question }), "answer");
    assert.equal((await anna.sees(bert, "answer")).replyTo.text, "question");
    assert.doesNotMatch((await archivedTexts(server, anna.address)).join(), /question|answ?er/);
    assert.deepEqual(await anna.chat.search("encrypted"), []);

    await reload(anna);
    for (const tab of [anna, await open(t, anna.address, anna.browser)]) {
      await equals(() => shown(tab, bert), ["plain", "question", "answer"]);
    }

    // It has not opened the chat before it writes.
    const laptop = await open(t, anna.address);
    await laptop.with(bert).send({ text: "later" }, { waitUntilStored: true });
    await equals(
      () => shown(laptop, bert),
      ["plain", "not-for-this-device", "not-for-this-device", "later"],
    );
    for (const [tab, peer] of [
      [anna, bert],
      [bert, anna],
    ]) {
      assert.deepEqual((await tab.sees(peer, "later")).encryption, { device: laptop.id });
      await equals(() => notices(tab), [["new-device", anna.address, laptop.id]]);
      await equals(() => tab.summary(peer).latest.text, "later");
    }
    await bert.omemo.dismiss(anna.address);
    assert.deepEqual(notices(bert), []);
  });

  test("nothing leaves in the clear without the user's choice", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const conversation = anna.with(bert);
    const first = await anna.sees(bert, "first");
    for (const action of [
      () => conversation.setReactions(first, ["👍"]),
      () => conversation.send({ elements: [{ name: "order", attrs: { xmlns: "urn:example" } }] }),
    ]) {
      await action();
      const failed = await failure(anna, bert);
      assert.equal(failed.error.code, "cannot-encrypt");
      await conversation.discard(failed);
    }
    await assert.rejects(conversation.send({ data: { price: 5 } }), { code: "cannot-encrypt" });
    await conversation.send({ file: new File(["content"], "a.png") }, { waitUntilStored: true });
    const photo = await eventually(
      () => anna.messages(bert).find(({ file }) => file?.url) ?? false,
    );
    await assert.rejects(anna.with(anna).forward(photo), { code: "cannot-encrypt" });
    await assert.rejects(anna.omemo.download(photo.file.url.replace(/.{8}$/, "00000000")), {
      code: "download-failed",
    });

    await anna.omemo.setEncrypted(bert.address, false);
    const reply = await anna.say(bert, "plain", { replyTo: first });
    await conversation.edit(reply, "still plain");
    await conversation.edit(first, "first, edited");
    assert.ok((await bert.sees(anna, "first, edited")).encryption);
    assert.equal((await bert.sees(anna, "still plain")).encryption, undefined);
    assert.doesNotMatch(anna.sent.join(), /first|👍|urn:example|aesgcm|\ba\.png/);
    await bert.say(anna, "encrypted again");
    await equals(() => anna.omemo.conversations.get()[0].isEncrypted, true);

    await conversation.setReactions(first, ["👍"], { mayBeUnencrypted: true });
    await equals(() => bert.messages(anna)[0].reactions.length, 1);
    await anna.with(anna).forward(photo, { mayBeUnencrypted: true, waitUntilStored: true });
    const { file } = await eventually(
      () => anna.messages(anna).find((message) => message.file?.url) ?? false,
    );
    assert.equal(
      await (await fetch(`http://127.0.0.1:${server.port}${new URL(file.url).pathname}`)).text(),
      "content",
    );

    const reported = await bert.sees(anna, "first, edited");
    await bert.chat.people.report(reported, "spam");
    assert.doesNotMatch(bert.sent.join(), /edited/);
    await bert.chat.people.unblock(anna.address);
    await bert.chat.people.report(reported, "abuse", { includesText: true });
    const { id } = await eventually(
      async () =>
        (await server.command("report", "list")).find(({ reason }) => /abuse/.test(reason)) ??
        false,
    );
    assert.match(JSON.stringify(await server.command("report", "show", `${id}`)), /first, edited/);
  });

  test("a group names members without keys, and gives none to those who were removed", async (t) => {
    const [anna, bert, carla] = await people(t, "anna", "bert", "carla");
    const [dora] = await plainPeople(t, server, "dora");
    const group = await createGroup(anna, bert, carla, dora);
    await anna.omemo.setEncrypted(group, true);
    assert.deepEqual(await anna.omemo.withoutKeys(group), [dora.address]);
    await anna.with(group).send({ text: "hello" });
    const failed = await failure(anna, group);
    assert.deepEqual(
      [failed.error.code, await archivedTexts(server, anna.address, group)],
      ["missing-keys", []],
    );

    const heard = [];
    carla.chat.onMessage(({ text }) => heard.push(text));
    await anna.omemo.leaveOut(group, [dora.address]);
    await anna.with(group).retry(failed);
    assert.equal((await bert.sees(group, "hello")).sender, anna.address);
    await equals(() => [heard, carla.summary(group)?.latest?.text], [["hello"], "hello"]);

    await anna.chat.groups.setRole(group, carla.address, "none");
    await anna.say(group, "without her");
    const frame = anna.sent.findLast((one) => one.includes("<payload"));
    assert.deepEqual(
      [frame.includes(`rid="${bert.id}"`), frame.includes(`rid="${carla.id}"`)],
      [true, false],
    );

    await anna.chat.groups.setPublic(group, true);
    await reload(anna);
    await assert.rejects(anna.with(group).send({ text: "public" }, { waitUntilStored: true }), {
      code: "cannot-encrypt",
    });
  });

  test("a new member encrypts, although the group's encrypted messages are hidden from him", async (t) => {
    const [anna, bert, carl, dora] = await people(t, "anna", "bert", "carl", "dora");
    const create = (name) => anna.chat.groups.create({ name, members: [bert.address] });
    const [group, plain] = [await create("Secret"), await create("Plain")];
    await anna.omemo.setEncrypted(group, true);
    for (const address of [group, plain]) {
      await anna.say(address, "before");
      for (const member of [carl, dora]) {
        await anna.chat.groups.invite(address, member.address);
        await member.chat.groups.join(address);
      }
    }

    // He writes without having opened the group.
    await carl.with(group).send({ text: "secret hello" });
    assert.ok((await anna.sees(group, "secret hello")).encryption);
    assert.ok(!carl.sent.join().includes("secret hello"));
    assert.equal((await carl.say(plain, "plain hello")).encryption, undefined);
    assert.equal(carl.timeline(plain).get().hiddenHistory, undefined);

    // A reply does not repeat a hidden message to him.
    await anna.say(group, "as I said", { replyTo: await anna.sees(group, "before") });
    assert.equal((await carl.sees(group, "as I said")).replyTo.text, "");

    // A client without keys can ask its user.
    const keyless = await deviceOf(t, dora);
    await keyless.online();
    await equals(() => keyless.timeline(group).get().hiddenHistory, "encrypted");

    // Whoever joins after the group has become public learns nothing about its past.
    await anna.chat.groups.setPublic(group, true);
    const [stranger] = await plainPeople(t, server, "stranger");
    await stranger.chat.groups.join(group);
    await stranger.say(group, "hello");
    await equals(() => stranger.timeline(group).get().isLoading, false);
    assert.equal(stranger.timeline(group).get().hiddenHistory, undefined);
  });

  test("a member who may not write is told of hidden encryption only once she may", async (t) => {
    const [anna, bert, carl] = await people(t, "anna", "bert", "carl");
    const group = await anna.chat.groups.create({ name: "News", members: [bert.address] });
    await anna.omemo.setEncrypted(group, true);
    await anna.say(group, "before");
    await server.command("room", "set", group, "onlyadminswrite=1");
    await anna.chat.groups.invite(group, carl.address);
    await carl.chat.groups.join(group);
    await equals(() => carl.timeline(group).get().hiddenHistory, "unknown");
    await carl.chat.search("word", { conversation: group });
    assert.deepEqual(carl.omemo.conversations.get(), []);

    await anna.chat.groups.setRole(group, carl.address, "admin");
    assert.ok((await carl.say(group, "secret news")).encryption);
  });

  test("a new device encrypts in a deleted chat, until the user turns that off", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const [carl] = await people(t, "carl");
    await bert.say(carl, "plain");
    for (const peer of [anna, carl]) {
      await eventually(() => Boolean(bert.summary(peer)?.latest?.ids.stanza));
      await bert.with(peer).delete();
    }

    const laptop = await open(t, bert.address);
    await laptop.with(anna).send({ text: "secret again" });
    assert.ok((await anna.sees(bert, "secret again")).encryption);
    assert.equal((await laptop.say(carl, "still plain")).encryption, undefined);

    await laptop.omemo.setEncrypted(anna.address, false);
    await reload(laptop);
    await equals(() => laptop.timeline(anna).get().hiddenHistory, "encrypted");
    assert.equal((await laptop.say(anna, "his choice")).encryption, undefined);
  });

  test("a start without encryption sends nothing in the clear to an encrypted chat, unless the user agrees", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const [carl] = await people(t, "carl");
    await reload(anna, { encryption: undefined });
    const conversation = anna.with(bert);
    const file = new File(["secret bytes"], "secret.txt");
    for (const content of [{ text: "secret text" }, { file }]) {
      await assert.rejects(conversation.send(content, { waitUntilStored: true }), {
        code: "cannot-encrypt",
      });
    }
    await anna.chat.search("secret", { conversation: bert.address });
    assert.ok(!anna.sent.join().includes("secret"));
    await anna.say(carl, "never encrypted");

    const consent = { mayBeUnencrypted: true };
    await conversation.send({ file, text: "agreed" }, { ...consent, separateCaption: true });
    await bert.sees(anna, "agreed");
    await conversation.edit(await anna.sees(bert, "agreed"), "edited", consent);
    await conversation.retract(await anna.sees(bert, "edited"));
    await eventually(() => bert.messages(anna).some(({ retracted }) => retracted));
  });

  const isOn = (tab) => tab.omemo.conversations.get()[0]?.isEncrypted;
  async function isMarked({ address }) {
    const request = `<iq type='get' id='read'><pubsub xmlns='http://jabber.org/protocol/pubsub'>
      <items node='urn:eider:omemo-conversations:0'/></pubsub></iq>`;
    const answers = await plainSession(server, address, (exchange) => exchange([request]));
    return answers.at(-1).includes("since=");
  }

  test("turning encryption on reaches the user's other devices before anybody has encrypted", async (t) => {
    const [anna, bert] = await people(t, "anna", "bert");
    const phone = await open(t, anna.address);
    assert.equal((await phone.say(bert, "plain")).encryption, undefined);

    await anna.omemo.setEncrypted(bert.address, true);
    await equals(() => isOn(phone), true);
    const laptop = await open(t, anna.address);
    await laptop.with(bert).send({ text: "from a new device" });
    assert.ok((await bert.sees(anna, "from a new device")).encryption);
  });

  test("a new device without encryption sends nothing in the clear to a marked chat, unless the user agrees", async (t) => {
    const [anna, bert, carl] = await people(t, "anna", "bert", "carl");
    await anna.omemo.setEncrypted(bert.address, true);
    await eventually(() => isMarked(anna));
    const phone = await deviceOf(t, { server, address: anna.address });
    const isRefused = (to) =>
      assert.rejects(phone.with(to).send({ text: "secret" }, { waitUntilStored: true }), {
        code: "cannot-encrypt",
      });
    await isRefused(bert);
    await phone.say(carl, "not yet marked");

    const CHANGE = /<(publish|retract) node=.urn:eider:omemo-conversations:0/;
    // A later message from the same device arrives after the notification.
    async function choose(isEncrypted) {
      const published = anna.sent.length;
      await anna.omemo.setEncrypted(carl.address, isEncrypted);
      await eventually(() => anna.sent.slice(published).some((frame) => CHANGE.test(frame)));
      await anna.say(anna, `chosen: ${isEncrypted}`);
      await phone.sees(anna, `chosen: ${isEncrypted}`);
    }
    await choose(true);
    await isRefused(carl);
    assert.ok(!phone.sent.join().includes("secret"));
    await phone.with(carl).send({ text: "agreed" }, { mayBeUnencrypted: true });
    await carl.sees(anna, "agreed");
    await choose(false);
    await phone.say(carl, "no longer marked");
  });

  test("an encrypted answer marks the chat, which undoes no choice", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await bert.say(anna, "answer");
    await eventually(() => isMarked(bert));
    // A device on which he has turned encryption off ignores a mark of this age.
    assert.match(bert.sent.join(), /since="1"/);

    await bert.omemo.setEncrypted(anna.address, false);
    await eventually(async () => !(await isMarked(bert)));
    assert.equal((await bert.say(anna, "his choice")).encryption, undefined);
  });

  test("an encrypted message is found behind a plain one and a page of other rows", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await eventually(() => isMarked(anna));
    await anna.omemo.setEncrypted(bert.address, false);
    await eventually(async () => !(await isMarked(anna)));
    const notice = await anna.say(bert, "notice");
    for (let edit = 1; edit <= 50; edit++) {
      await anna.with(bert).edit(notice, `notice ${edit}`);
      await bert.sees(anna, `notice ${edit}`);
    }
    await anna.say(bert, "another notice");

    // A new device would find so recent a message while it catches up.
    await anna.crash();
    anna.browser.values.delete(`${anna.address}/omemo/conversations`);
    anna.start();
    await anna.online();
    await anna.with(bert).send({ text: "secret" });
    assert.ok((await bert.sees(anna, "secret")).encryption);
  });

  test("a choice is shared after a crash, and an old mark does not undo turning encryption off", async (t) => {
    const [anna, bert] = await people(t, "anna", "bert");
    const reloaded = reloadAfterWrite(anna, (key) => key.endsWith("/conversations"));
    anna.omemo.setEncrypted(bert.address, true).catch(() => {});
    await reloaded;
    await eventually(() => isMarked(anna));

    await anna.omemo.setEncrypted(bert.address, false);
    await eventually(async () => !(await isMarked(anna)));
    const laptop = await open(t, anna.address);
    assert.equal((await laptop.say(bert, "plain")).encryption, undefined);

    const node = "urn:eider:omemo-conversations:0";
    const mark = `<iq type='set' id='mark'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='${node}'>
      <item id='${bert.address}'><encrypted xmlns='${node}' since='1'/></item></publish></pubsub></iq>`;
    await plainSession(server, anna.address, (exchange) => exchange([mark]));
    await equals(() => isOn(laptop), true);
    assert.equal((await anna.say(bert, "her choice")).encryption, undefined);
  });

  test("a changed key is not trusted until the user accepts it", async (t) => {
    const [anna] = await people(t, "anna");
    const puppet = await puppetFor(anna);
    await puppet.say(anna.address, "real");
    await anna.sees(puppet, "real");
    const [original] = await anna.omemo.devices(puppet.address);
    assert.deepEqual([original.trust, notices(anna)], ["trusted", []]);

    const impostor = (await new Puppet(server, puppet.address, puppet.id).publish()).meet(anna);
    await impostor.say(anna.address, "doubtful");
    assert.equal((await anna.sees(puppet, "doubtful")).encryption.problem, "untrusted");
    assert.deepEqual(notices(anna), [["changed-key", puppet.address, puppet.id]]);
    await assert.rejects(anna.with(puppet).send({ text: "secret" }, { waitUntilStored: true }), {
      code: "missing-keys",
    });

    const [changed] = await anna.omemo.devices(puppet.address);
    assert.ok(changed.trust === "changed" && changed.fingerprint !== original.fingerprint);
    await assert.rejects(
      anna.omemo.setTrust(puppet.address, { ...changed, fingerprint: "0" }, "trusted"),
      { code: "invalid" },
    );
    await anna.omemo.setTrust(puppet.address, changed, "verified");
    await anna.with(puppet).retry(await failure(anna, puppet));
    await anna.drained();
    await reload(anna);
    await equals(() => shown(anna, puppet), ["real", "doubtful", "secret"]);

    await anna.omemo.setTrust(puppet.address, changed, "distrusted");
    assert.deepEqual(await anna.omemo.withoutKeys(puppet.address), [puppet.address]);
  });

  test("a changed key beside a trusted device stops messages only if somebody decides", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    for (const text of ["old key", "new key"]) {
      const puppet = (await new Puppet(server, bert.address, 7).publish()).meet(anna);
      await publish(server, bert.address, "devicelist", listOf(bert.id, 7));
      await puppet.say(anna.address, text);
      await anna.sees(bert, text);
    }
    await anna.say(bert, "as a bot");

    await reload(anna, { asksUser: true });
    await assert.rejects(anna.with(bert).send({ text: "held" }, { waitUntilStored: true }), {
      code: "missing-keys",
    });
    const { missing, waiting } = await anna.omemo.checkKeys(bert.address);
    assert.deepEqual(
      [missing, waiting.map(({ id, trust }) => [id, trust])],
      [[], [[7, "changed"]]],
    );

    await anna.omemo.setTrust(bert.address, waiting[0], "distrusted");
    await anna.with(bert).retry(await failure(anna, bert));
    await bert.sees(anna, "held");
  });

  test("a broken session repairs itself", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await bert.say(anna, "second");
    await anna.sees(bert, "second");
    await bert.crash();
    for (const key of bert.browser.values.keys())
      if (key.includes("omemo/people")) bert.browser.values.delete(key);
    bert.start();
    await anna.say(bert, "lost");
    await equals(() => emptyMessages(bert).length, 1);
    await bert.say(anna, "what?");
    await anna.sees(bert, "what?");
    await anna.say(bert, "repaired");
    await equals(() => shown(bert, anna), ["first", "second", "failed", "what?", "repaired"]);
    await equals(
      () => [emptyMessages(bert).length, anna.texts(bert).length, notices(anna)],
      [1, 5, []],
    );
  });

  test("the answer to a sender whose prekey was already used starts another session", async (t) => {
    const [anna] = await people(t, "anna");
    const startsSession = [];
    for (const puppet of [await puppetFor(anna), await puppetFor(anna, 8)]) {
      await puppet.say(anna.address, "question");
      await anna.sees(puppet, "question");
      for (const text of ["one", "two"]) await anna.say(puppet, text);
      startsSession.push(
        anna.sent.findLast((frame) => frame.includes("<payload")).includes("prekey="),
      );
    }
    assert.deepEqual(startsSession, [false, true]);
  });

  test("a device that only reads answers a long run of messages", async (t) => {
    const [anna] = await people(t, "anna");
    const puppet = await puppetFor(anna);
    const messages = [];
    while (messages.length < 53) messages.push(await puppet.encrypt(`${messages.length}`));
    await anna.chat.people.add(puppet.address);
    await puppet.send(anna.address, ...messages);
    await equals(() => emptyMessages(anna).length, 1);
  });

  test("a preview that cannot be decrypted does not fail the list", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const [carla] = await plainPeople(t, server, "carla");
    await carla.say(bert, "plain");
    const fault = new Error("The ratchet has failed.");
    const encryption = {
      async attach(...parts) {
        const cipher = await omemo().attach(...parts);
        return {
          ...cipher,
          decrypt: (record) =>
            record.conversation === anna.address ? Promise.reject(fault) : undefined,
        };
      },
    };
    const log = console.error;
    t.mock.method(console, "error", (error) => error === fault || log(error));
    const laptop = await deviceOf(t, bert, { encryption });
    await equals(laptop.chat.isListCurrent.get, true);
    assert.equal(laptop.summary(anna).latest.unsupported, "encrypted");
    await laptop.sees(carla, "plain");
  });

  test("a kill after any write loses nothing", async (t) => {
    const [anna] = await people(t, "anna");
    /** Returns whether the tab has got that far. */
    async function killAfter(writes, action, isDone) {
      let restarted;
      await action();
      anna.onWrite = (key) =>
        key.includes("/omemo/") && --writes === 0 && (restarted = reload(anna));
      await eventually(() => Boolean(restarted) || isDone());
      anna.onWrite = () => {};
      await restarted;
      return Boolean(restarted);
    }

    const bert = await addUser("bert");
    for (let writes = 1, isKilled = true; isKilled; writes++) {
      // A new device has a new session, a notice and a prekey.
      const sender = await open(t, bert);
      await sender.omemo.setEncrypted(anna.address, true);
      const [question, answer] = [`question ${writes}`, `answer ${writes}`];
      const hasRead = () => anna.texts(bert).includes(question);
      isKilled = await killAfter(writes, () => sender.with(anna).send({ text: question }), hasRead);
      await anna.sees(bert, question);
      const isSent = () => anna.chat.unsent.get().length === 0;
      isKilled =
        (await killAfter(writes, () => anna.with(bert).send({ text: answer }), isSent)) || isKilled;
      await Promise.all([sender.sees(anna, answer), anna.sees(bert, answer)]);
      await sender.say(anna, `thanks ${writes}`);
      await anna.sees(bert, `thanks ${writes}`);
      await sender.chat.logout();
      assert.ok(isKilled || writes > 3);
    }
  });

  test("two tabs write at once", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const group = await createGroup(anna, bert);
    await anna.omemo.setEncrypted(group, true);
    const second = await open(t, anna.address, anna.browser);
    const texts = [..."abcde"];
    for (const text of texts) {
      await Promise.all([
        anna.say(bert, text),
        second.say(group, text),
        bert.say(anna, text.toUpperCase()),
      ]);
    }
    await equals(() => shown(bert, group), texts);
    for (const [tab, peer] of [
      [bert, anna],
      [anna, bert],
      [second, bert],
    ]) {
      await equals(() => shown(tab, peer).sort().join(""), "ABCDEabcdefirst");
    }
  });

  test("malformed messages and keys stop nothing", async (t) => {
    const [anna] = await people(t, "anna");
    const puppet = await puppetFor(anna);
    const withKey = (bytes, isExchange) => (envelope) =>
      Object.assign(envelope.keys[0], { bytes, isExchange });
    const looping = Buffer.from("3322faffffff0f0000000000000000", "hex");
    const damages = [
      withKey(looping, true),
      withKey(looping, false),
      withKey(randomBytes(5000), true),
      withKey(Buffer.of(), false),
      ({ keys }) => (keys[0].isExchange = false),
      ({ keys }) => (keys[0].bytes[90] ^= 1),
      ({ payload }) => (payload[0] ^= 1),
      (envelope) => (envelope.iv = Buffer.of()),
      (envelope) => (envelope.device = "__proto__"),
    ];
    const messages = [`<encrypted xmlns='${OMEMO}'><payload>%</payload></encrypted>`];
    for (const damage of damages) messages.push(await puppet.encrypt("damaged", damage));
    const injected = "<x xmlns='jabber:x:oob'><url>https://example.org/a.png</url></x>";
    await puppet.send(
      anna.address,
      ...messages,
      `<encrypted xmlns='${OMEMO}'/>`,
      (await puppet.encrypt("intact")) + injected,
    );
    await equals(() => shown(anna, puppet), [...messages.map(() => "failed"), "intact"]);
    assert.equal(anna.messages(puppet).at(-1).file, undefined);

    const other = await addUser("other");
    const { bundle } = puppet;
    const bundles = [
      "<x xmlns='urn:example'/>",
      bundle.replace(/(<identityKey>)[^<]*/, "$1!"),
      bundle.replace(/(<signedPreKeySignature>)[^<]*/, `$1${randomBytes(64).toString("base64")}`),
      bundle.replace(/<prekeys>.*<\/prekeys>/, ""),
      bundle.replace(
        /(<preKeyPublic [^>]*>)[^<]*/g,
        `$1${Buffer.of(5, ...Buffer.alloc(32)).toString("base64")}`,
      ),
    ];
    for (const [index, one] of bundles.entries())
      await publish(server, other, `bundles:${index + 1}`, one);
    await publish(server, other, "devicelist", listOf("x", -1, 0, 2 ** 40, 1, 2, 3, 4, 5, 6));
    assert.deepEqual(
      [await anna.omemo.withoutKeys(other), await anna.omemo.devices(other)],
      [[other], []],
    );
    await publish(server, other, "bundles:6", bundle);
    assert.deepEqual(await anna.omemo.withoutKeys(other), []);
  });

  test("an unencrypted fallback range can hide only a quotation", async (t) => {
    const [anna] = await people(t, "anna");
    const puppet = await puppetFor(anna);
    const reply = async (
      text,
      start,
      end,
    ) => `${await puppet.encrypt(text)}<reply xmlns='urn:xmpp:reply:0' id='1'/>
      <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='${start}' end='${end}'/></fallback>`;
    const replies = [
      await reply("do not pay", 3, 7),
      await reply("never pay", 0, 6),
      await reply("> a\n> b\n\nyes", 0, 9),
    ];
    await puppet.send(anna.address, ...replies);
    await equals(() => shown(anna, puppet), ["do not pay", "never pay", "yes"]);
  });

  test("a device keeps its keys on the server until it logs out or is turned off", async (t) => {
    const address = await addUser("anna");
    await publish(server, address, "devicelist", listOf(1), "presence");
    const [anna, laptop] = await Promise.all([open(t, address), open(t, address)]);
    const second = await open(t, address, anna.browser);
    const listed = async () => new Set(await listedDevices(server, address));
    await equals(listed, new Set([1, anna.id, laptop.id]));
    assert.match(
      await readNode(server, await addUser("stranger"), "devicelist", address),
      /<device /,
    );
    await publish(server, address, "devicelist", listOf(2));
    await equals(listed, new Set([2, anna.id, laptop.id]));

    await anna.omemo.setEncrypted(address, true);
    await anna.say(anna, "note");
    const { id } = anna;
    assert.ok(await anna.chat.logout());
    await equals(() => second.chat.status.get().state, "logged-out");
    await equals(listed, new Set([2, laptop.id]));
    assert.match(await readNode(server, address, `bundles:${id}`), /item-not-found/);
    assert.deepEqual([...anna.browser.values.keys()], []);

    await reload(laptop, { isOff: true });
    await equals(listed, new Set([2]));
    await laptop.sees(address, "note");
    assert.equal((await laptop.say(address, "plain")).encryption, undefined);

    // A login that has lost its keys replaces its device.
    await reload(laptop);
    const lost = await eventually(() => laptop.id);
    await laptop.crash();
    laptop.browser.values.delete(`${address}/omemo/keys`);
    laptop.start();
    await equals(listed, new Set([2, await eventually(() => laptop.id)]));
    assert.ok(laptop.id !== lost && laptop.id >> 8 === lost >> 8);
  });

  test("a revocation removes the device's keys from the server", async (t) => {
    const [anna] = await people(t, "anna");
    const { id } = anna;
    const [client] = await server.command("client", "list", anna.address);
    await server.command("client", "revoke", anna.address, client.id);
    await equals(() => anna.chat.status.get().state, "logged-out");
    await equals(() => listedDevices(server, anna.address), []);
    assert.match(await readNode(server, anna.address, `bundles:${id}`), /item-not-found/);
  });

  test("it works with its own copy of the library's modules, and refuses a shared store without a lock", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const copy = scratch();
    cpSync(LIBRARY, copy, { recursive: true });
    await reload(bert, {
      encryption: import(`${copy}/omemo/index.js`).then((module) => module.omemo()),
    });
    await bert.say(anna, "copy");
    assert.ok((await anna.sees(bert, "copy")).encryption);

    const { store } = anna.browser.connect(() => {});
    const unsafe = await deviceOf(t, anna, {
      store: { ...store, lock: undefined },
      encryption: omemo(),
    });
    await equals(() => unsafe.chat.status.get().error?.code, "invalid");
  });
});

test("after weeks offline, everything can be read, and old keys are replaced", async (t) => {
  const [anna] = await people(t, "anna");
  const [puppet, other] = [await puppetFor(anna), await puppetFor(anna, 8)];
  const group = await createGroup(anna, puppet);
  await puppet.say(group, "before");
  await equals(() => anna.omemo.conversations.get().length, 1);
  const keys = () => JSON.parse(Buffer.from(anna.browser.values.get(`${anna.address}/omemo/keys`)));
  await equals(() => keys().usedPreKeys.length, 1);
  await anna.chat.close();

  // No message is within the limit of the one before it in its own archive, and both senders have taken the same prekey.
  const peers = [anna.address, group, anna.address, group];
  for (const [index, to] of peers.entries()) {
    puppet.skip(1100);
    await puppet.say(to, `message ${index}`);
  }
  await other.say(anna.address, "same prekey");
  const late = await puppetFor(anna, 9);
  const signedPreKey = async () =>
    (await readNode(server, anna.address, `bundles:${keys().id}`)).match(
      /signedPreKeyId=.(\d+)/,
    )[1];
  await clock.skipDay(40);

  // Her token has expired.
  anna.start({ password: PASSWORD });
  await equals(() => shown(anna, group), ["before", "message 1", "message 3"]);
  await equals(
    () => [shown(anna, puppet), shown(anna, other)],
    [["message 0", "message 2"], ["same prekey"]],
  );
  await equals(async () => [await signedPreKey(), keys().usedPreKeys], ["2", []]);
  await late.say(anna.address, "previous signed prekey");
  await anna.sees(late, "previous signed prekey");
});
