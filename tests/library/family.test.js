// What a family needs beside other XMPP apps: captions, forwarding, honest read markers, and groups with somebody in charge.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import {
  archivedTexts,
  deviceOf,
  equals,
  library,
  people,
  plainSession,
  stopsJoining,
} from "./support/devices.js";
import { Proxy } from "./support/proxy.js";
import { Eider, eventually } from "./support/servers.js";

const server = await new Eider({
  options: 'federation.enabled = false\nuploads.file_max_bytes = "1 MiB"',
}).start();
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
const OPTIONS = { separateCaption: true, mayBeOvertaken: true };
const photo = (name, bytes = 5) => ({
  file: new File(["x".repeat(bytes)], name, { type: "image/png" }),
});
const shown = (device, peer) => device.messages(peer).map(({ text, file }) => file?.name ?? text);
const slotsOf = (device) =>
  device.sent.filter((frame) => frame.includes('<request xmlns="urn:xmpp:http:upload:0"')).length;

/** Replaces a device's client with one that has the same store, and waits for its list. */
async function restart(device) {
  await device.chat.close();
  device.start();
  await eventually(() => device.chat.isListCurrent.get());
}

/** Sends messages as another app of `from` would. */
const fromApp = (from, to, contents) =>
  plainSession(server, from.address, (exchange) =>
    exchange([
      ...Object.entries(contents).map(
        ([id, content]) =>
          `<message type='chat' id='${id}' to='${to.address}'>${content}<store xmlns='urn:xmpp:hints'/></message>`,
      ),
      PING,
    ]),
  );

/** The options for a device whose uploads wait for `release`. */
async function heldUploads() {
  const uploads = await Proxy.start(() => server.port);
  let release;
  uploads.gate = new Promise((resolve) => (release = resolve));
  return {
    release,
    rewriteUploadUrl: (url) =>
      url.replace(/^https:\/\/[^/]+/, `http://${new URL(uploads.url).host}`),
  };
}

describe("a family", { concurrency: 4 }, () => {
  test("a second tab leaves a slow upload to the first", async (t) => {
    const [bert] = await people(t, server, "bert");
    const { release, rewriteUploadUrl } = await heldUploads();
    const memory = library.memoryStore();
    const listeners = [];
    const store = {
      get: memory.get,
      update: (key, change) =>
        memory.update(key, change).then(() => listeners.forEach((onChange) => onChange(key))),
      share: async (_, onChange) => ({ tab: listeners.push(onChange), close() {} }),
    };
    const account = { server, address: await server.addUser("tabs") };
    const first = await (await deviceOf(t, account, { store, rewriteUploadUrl })).online();
    const second = await (await deviceOf(t, account, { store })).online();
    await first.with(bert).send(photo("slow.png"), OPTIONS);
    // A tab that shows no sign of life is replaced after 15 seconds.
    await setTimeout(17_000);
    release();
    await equals(() => shown(bert, first), ["slow.png"]);
    assert.deepEqual([slotsOf(first), slotsOf(second)], [1, 0]);
  });

  test("a caption follows its file, whose body is only the URL even in a reply", async (t) => {
    const [bert] = await people(t, server, "bert");
    const { release, rewriteUploadUrl } = await heldUploads();
    const anna = await deviceOf(
      t,
      { server, address: await server.addUser("captions") },
      { rewriteUploadUrl },
    );
    const question = await anna.say(bert, "Guess");
    const key = await anna
      .with(bert)
      .send({ text: "Our cat", replyTo: question, ...photo("cat.png") }, OPTIONS);
    assert.equal(anna.messages(bert)[1].replyTo.key, question.key);
    await eventually(() => anna.messages(bert)[1].file.progress > 0);
    // A text passes only an upload that is slow by then.
    await setTimeout(3100);
    await anna.say(bert, "later");
    release();
    await anna.with(bert).edit(await anna.sees(bert, "Our cat"), "Our dog");
    await equals(() => shown(bert, anna), ["Guess", "later", "cat.png", "Our dog"]);

    const [, , file, caption] = bert.messages(anna);
    assert.deepEqual(
      [file.replyTo.text, caption.captionOf, anna.messages(bert)[3].captionOf],
      ["Guess", file.key, key],
    );
    assert.deepEqual((await archivedTexts(server, bert.address)).slice(2, 4), [
      file.file.url,
      "Our cat",
    ]);
  });

  test("a caption fails, is retried and is discarded with its file", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const errors = () => anna.messages(bert).map(({ error }) => error?.code);
    assert.equal(anna.chat.maxFileBytes(), 1 << 20);
    await anna.with(bert).send({ text: "Big", ...photo("big.png", 2 << 20) }, OPTIONS);
    await equals(errors, ["too-large", "too-large"]);
    await anna.with(bert).retry(anna.messages(bert)[1]);
    await equals(() => [slotsOf(anna), errors()], [2, ["too-large", "too-large"]]);
    assert.ok(await anna.with(bert).discard(anna.messages(bert)[0]));
    await anna.drained();
    assert.deepEqual(await archivedTexts(server, bert.address), []);
  });

  test("a forwarded file is a copy, unless it is on another server", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    await anna.say(bert, "cat", photo("cat.png"));
    const original = await bert.sees(anna, "cat");
    await bert.with(carla).forward(original);
    const { file, isForwarded } = await carla.sees(bert, "cat");
    assert.notEqual(file.url, original.file.url);
    assert.deepEqual([{ ...file, url: original.file.url }, isForwarded], [original.file, true]);
    assert.equal(
      await (await fetch(`http://127.0.0.1:${server.port}${new URL(file.url).pathname}`)).text(),
      "xxxxx",
    );

    // The tests' `rewriteUploadUrl` would let it be fetched.
    const url = original.file.url.replace("localhost", "other.test");
    await anna.say(bert, "remote", { attachment: { name: "a.png", url } });
    await bert.with(carla).forward(await bert.sees(anna, "remote"));
    assert.equal((await carla.sees(bert, "remote")).file.url, url);
    await assert.rejects(bert.with(carla).forward({ ...original, retracted: { by: "sender" } }), {
      code: "invalid",
    });
  });

  test("an encrypted message gets neither a receipt nor a read marker", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.people.add(bert.address);
    await bert.chat.people.add(anna.address);
    const asks = "<request xmlns='urn:xmpp:receipts'/>";
    const secret = `<body>Encrypted</body><encrypted xmlns='eu.siacs.conversations.axolotl'><payload/></encrypted>${asks}`;
    await fromApp(bert, anna, { plain: `<body>Hello</body>${asks}`, secret });
    await equals(() => [anna.messages(bert).length, anna.summary(bert).unread], [2, 2]);
    anna.with(bert).markRead(anna.messages(bert)[1]);
    anna.with(bert).markRead(anna.summary(bert).latest);
    await equals(
      () => [bert.messages(anna).map(({ state }) => state), anna.summary(bert).unread],
      [["read", "sent"], 1],
    );
    assert.doesNotMatch(anna.sent.join(), /id="secret"/);
    await anna.with(bert).setFlags({ markedUnread: false });
    await equals(() => anna.summary(bert).unread, 0);
  });

  test("a file in two stanzas is reported once, and read under its announcement's id", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const heard = [];
    anna.chat.onMessage(({ file }) => heard.push(file));
    const url = "https://example.org/a";
    await fromApp(bert, anna, {
      announcement: `<file-sharing xmlns='urn:xmpp:sfs:0'><file xmlns='urn:xmpp:file:metadata:0'><name>cat.png</name></file>
        </file-sharing>`,
      source: `<body>${url}</body><attach-to xmlns='urn:xmpp:message-attaching:1' id='announcement'/>
        <sources xmlns='urn:xmpp:sfs:0'><url-data xmlns='http://jabber.org/protocol/url-data' target='${url}'/></sources>`,
    });
    await equals(
      () => [anna.messages(bert).map(({ file }) => file), heard],
      Array(2).fill([{ name: "cat.png", url }]),
    );
    const laptop = await deviceOf(t, anna);
    await eventually(() => laptop.summary(bert).unread > 0);
    anna.with(bert).markRead(anna.messages(bert)[0]);
    await equals(() => [laptop.summary(bert).unread, bert.messages(anna)[0].state], [0, "read"]);
    assert.match(anna.sent.join(), /<displayed [^>]*id="announcement"/);
  });

  test("retracted text is found neither in its message nor in a reply", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const sent = await anna.say(bert, "the code is pelican");
    await anna.with(bert).edit(sent, "the code is pelican now");
    await bert.say(anna, "thanks", { replyTo: await bert.sees(anna, "the code is pelican now") });
    await equals(
      async () => (await bert.chat.search("pelican")).map(({ text }) => text),
      ["the code is pelican now"],
    );
    const retractions = [];
    bert.chat.onRetraction((conversation) => retractions.push(conversation));
    await anna.with(bert).retract(sent);
    await equals(() => retractions, [anna.address]);
    await anna.drained();
    for (const options of [{}, { conversation: anna.address }])
      assert.deepEqual(await bert.chat.search("pelican", options), []);
    const found = await bert.chat.search("thanks");
    assert.equal(found.length, 1);
    assert.doesNotMatch(JSON.stringify(found), /pelican/);
  });

  test("an edit can add a mention", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await anna.chat.groups.create({ name: "Family", members: [bert.address] });
    const mentions = [{ address: bert.address, start: 3, end: 7 }];
    await anna.with(group).edit(await anna.say(group, "Hi"), "Hi Bert", { mentions });
    assert.deepEqual((await bert.sees(group, "Hi Bert")).mentions, mentions);
  });

  test("answering a direct invitation reads it", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = "party@conference.localhost";
    await server.command("room", "create", group, "membersonly=0", "--owner", anna.address);
    for (const [guest, answer] of [
      [bert, "join"],
      [carla, "leave"],
    ]) {
      await fromApp(anna, guest, { invitation: `<x xmlns='jabber:x:conference' jid='${group}'/>` });
      const laptop = await deviceOf(t, guest);
      await equals(() => [laptop.summary(anna).unread, guest.summary(anna).unread], [1, 1]);
      await eventually(() => guest.summary(anna).latest.invitesTo === group);
      await guest.chat.groups[answer](group);
      await equals(() => laptop.summary(anna).unread, 0);
    }
  });

  test("the offered roles and mutes are those that the server allows", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await anna.chat.groups.create({
      name: "Class",
      members: [bert.address, carla.address],
    });
    for (const { chat } of [bert, carla]) await chat.groups.join(group);
    await anna.chat.groups.setRole(group, bert.address, "admin");
    const allowed = async ({ chat }) =>
      Object.entries(await chat.groups.rights(group)).flatMap(([name, is]) => (is ? name : []));
    assert.deepEqual(await Promise.all([anna, bert, carla].map(allowed)), [
      ["role", "mayWrite", "mayInvite", "mayEdit", "mayModerate", "mayDelete", "isLastOwner"],
      ["role", "mayWrite", "mayInvite", "mayModerate"],
      ["role", "mayWrite"],
    ]);
    await assert.rejects(carla.chat.groups.invite(group, "dora@localhost"), { code: "forbidden" });

    const offers = async ({ chat }) =>
      (await chat.groups.members(group)).map(({ assignableRoles, mayBeMuted }) => [
        assignableRoles.join(),
        mayBeMuted,
      ]);
    const nothing = ["", false];
    await equals(
      () => offers(anna),
      [nothing, ["owner,member,none,banned", false], ["owner,admin,none,banned", true]],
    );
    await equals(() => offers(bert), [nothing, nothing, ["none,banned", true]]);
    await equals(() => offers(carla), [nothing, nothing, nothing]);
    await assert.rejects(bert.chat.groups.setRole(group, carla.address, "admin"), {
      code: "forbidden",
    });
    await bert.chat.groups.setMuted(group, carla, true);
    assert.equal((await carla.say(group, "muted")).error.code, "forbidden");
  });

  test("a new member reads from when she was added, and a visitor from when the group was opened", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const { groups } = anna.chat;
    const group = await groups.create({ name: "Parents" });
    const readBy = ({ address }) => archivedTexts(server, address, group);
    await anna.say(group, "first");
    await groups.invite(group, bert.address);
    await anna.say(group, "second");
    assert.equal(await groups.isHistoryHidden(group), true);
    assert.deepEqual(await readBy(bert), ["second"]);

    await groups.setPublic(group, true);
    await anna.say(group, "third");
    await carla.chat.groups.join(group);
    await carla.sees(group, "third");
    assert.deepEqual(shown(carla, group), ["third"]);
    assert.deepEqual(await readBy(bert), ["second", "third"]);

    await groups.setHistoryHidden(group, false);
    assert.equal(await groups.isHistoryHidden(group), false);
    await equals(() => shown(bert, group), ["first", "second", "third"]);
  });

  test("in a channel, members read and react, and only admins write", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const { groups } = anna.chat;
    const group = await groups.create({ name: "News", members: [bert.address] });
    await bert.chat.groups.join(group);
    const mayWrite = async ({ chat }) => (await chat.groups.rights(group)).mayWrite;
    const muted = async () => (await groups.members(group)).filter(({ isMuted }) => isMuted).length;

    await groups.setChannel(group, true);
    await equals(() => mayWrite(bert), false);
    assert.equal(await mayWrite(anna), true);
    assert.equal(await muted(), 0);
    assert.equal((await bert.say(group, "me too")).error.code, "forbidden");
    await anna.say(group, "closed on Friday");
    const news = await bert.sees(group, "closed on Friday");
    await bert.chat.conversation(group).setReactions(news, ["👍"]);
    await equals(() => anna.messages(group)[0].reactions.map(({ emoji }) => emoji), ["👍"]);

    await groups.setChannel(group, false);
    await equals(() => mayWrite(bert), true);
    assert.equal((await bert.say(group, "thanks")).state, "sent");
  });

  test("an owner hands a group over or deletes it, but does not abandon it", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await anna.chat.groups.create({ name: "Football" });
    await assert.rejects(anna.chat.groups.leave(group), { code: "last-owner" });
    assert.equal((await anna.say(group, "still here")).state, "sent");

    for (const { address } of [bert, carla]) await anna.chat.groups.invite(group, address);
    for (const { chat } of [bert, carla]) await chat.groups.join(group);
    await anna.chat.groups.setRole(group, bert.address, "owner");
    await anna.chat.groups.leave(group);
    const members = async () =>
      (await bert.chat.groups.members(group)).map(({ address }) => address);
    await equals(members, [bert.address, carla.address]);

    await assert.rejects(carla.chat.groups.delete(group), { code: "forbidden" });
    await bert.chat.groups.delete(group);
    await equals(
      () => [anna.summary(group), bert.summary(group), carla.summary(group).left],
      [undefined, undefined, true],
    );
    await carla.chat.groups.leave(group);
    await equals(() => carla.summary(group), undefined);
    assert.doesNotMatch(JSON.stringify(await server.command("room", "list")), new RegExp(group));
  });

  test("a group that was left or deleted is still described, by its last name", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const members = [bert.address, carla.address];
    const group = await anna.chat.groups.create({ name: "Football", members });
    for (const { chat } of [bert, carla]) await chat.groups.join(group);
    const phone = await (await deviceOf(t, bert)).online();
    await anna.chat.groups.setProfile(group, { name: "Tennis" });
    await equals(() => [phone, carla].map((one) => one.summary(group)?.name), ["Tennis", "Tennis"]);
    const described = ({ chat }) => {
      const { name, isGroup, left, isGone } = chat.summary(group);
      return { name, isGroup, left, isGone };
    };

    await bert.chat.groups.leave(group);
    await equals(() => phone.summary(group), undefined);
    const outside = { name: "Tennis", isGroup: true, left: true, isGone: undefined };
    assert.deepEqual(described(phone), outside);
    assert.equal(phone.chat.summary(carla.address), undefined);

    await anna.chat.groups.delete(group);
    await equals(() => described(carla), { ...outside, isGone: true });
    await restart(carla);
    await equals(() => described(carla), { ...outside, isGone: true });
  });

  test("a later group at a deleted group's address gets none of its members", async (t) => {
    const [anna, bert, carla, eve] = await people(t, server, "anna", "bert", "carla", "eve");
    const members = [bert.address, carla.address];
    const group = await anna.chat.groups.create({ name: "Parents", members });
    for (const { chat } of [bert, carla]) await chat.groups.join(group);
    await anna.say(group, "private");
    await bert.sees(group, "private");
    await carla.chat.close();

    await anna.chat.groups.delete(group);
    await server.command("room", "create", group, "membersonly=0", "--owner", eve.address);
    await eve.chat.groups.join(group);
    await eve.say(group, "Welcome");
    for (const address of members) await stopsJoining(server, address, group);

    const described = (device) => {
      const { name, left, isGone } = device.summary(group) ?? {};
      return { name, left, isGone };
    };
    const deleted = { name: "Parents", left: true, isGone: true };
    await equals(() => described(bert), deleted);
    assert.deepEqual(bert.texts(group).filter(Boolean), ["private"]);
    for (const one of [bert, carla]) {
      await one.chat.close();
      one.sent.length = 0;
      await restart(one);
      await equals(() => described(one), deleted);
      await equals(() => one.timeline(group).get().isLoading, false);
      assert.deepEqual(one.texts(group), []);
      assert.doesNotMatch(one.sent.join(), new RegExp(`to="${group}/`));
    }

    // One removes the deleted group from his list, and the other joins the new one.
    await bert.chat.groups.leave(group);
    await equals(() => bert.summary(group), undefined);
    await carla.chat.groups.join(group);
    await carla.sees(group, "Welcome");
    await carla.sees(group, (await eve.say(group, "Her own bookmark still joins")).text);
    await equals(() => [described(carla).left, described(carla).isGone], [false, undefined]);
  });

  test("a new group at a deleted group's address is joined if the operator adds the user", async (t) => {
    const [anna, bert, carla, eve] = await people(t, server, "anna", "bert", "carla", "eve");
    const members = [bert.address, carla.address];
    const group = await anna.chat.groups.create({ name: "Parents", members });
    for (const { chat } of [bert, carla]) await chat.groups.join(group);
    await anna.chat.groups.delete(group);
    for (const one of [bert, carla]) {
      await stopsJoining(server, one.address, group);
      await equals(() => one.summary(group)?.isGone, true);
    }

    const access = ["--owner", eve.address, "--member", bert.address];
    await server.command("room", "create", group, "roomname=Choir", "whois=anyone", ...access);
    await eve.chat.groups.join(group);
    const described = (device) => {
      const { name, left, isGone } = device.summary(group) ?? {};
      return [name, left, isGone];
    };
    for (const text of ["live", "after a restart"]) {
      await equals(() => described(bert), ["Choir", false, undefined]);
      await eve.say(group, text);
      await bert.sees(group, text);
      await bert.chat.close();
      await restart(bert);
    }

    // A stranger's invitation still waits for an answer.
    carla.sent.length = 0;
    await eve.chat.groups.invite(group, carla.address);
    await equals(() => carla.chat.groups.invitations.get().map(({ from }) => from), [eve.address]);
    await equals(() => described(carla), ["Choir", false, undefined]);
    assert.doesNotMatch(carla.sent.join(), new RegExp(`to="${group}/`));
  });

  test("a blocked person keeps her name, and has her new one after the unblocking", async (t) => {
    const [anna, dora] = await people(t, server, "anna", "dora");
    await dora.chat.people.setProfile({ name: "Dora Lee" });
    await dora.say(anna, "Hello");
    await equals(() => anna.summary(dora)?.name, "Dora Lee");
    await anna.chat.people.block(dora.address);
    await restart(anna);
    await dora.chat.people.setProfile({ name: "Dora Berg" });

    const { people: known } = anna.chat;
    const names = async () => [
      (await known.names([dora.address])).get(dora.address),
      (await known.profile(dora.address)).name,
      anna.summary(dora).name,
    ];
    assert.deepEqual(await names(), [undefined, undefined, "Dora Lee"]);
    await known.unblock(dora.address);
    await equals(names, ["Dora Berg", "Dora Berg", "Dora Berg"]);
  });

  const moments = {
    "before her session begins to join": (device, group) =>
      new Promise((resolve) => {
        const check = () => device.summary(group)?.unread && resolve();
        device.chat.conversations.subscribe(check);
        check();
      }),
    "after it has joined": (device, group) =>
      eventually(() => device.sent.some((frame) => frame.includes(`to="${group}/`))),
  };
  for (const [number, [moment, waitFor]] of Object.entries(moments).entries()) {
    test(`an owner who leaves a public group ${moment} has no unread messages there`, async (t) => {
      const [bert] = await people(t, server, "bert");
      const address = await server.addUser(`founder${number}`);
      const group = `square${number}@conference.localhost`;
      await server.command("room", "create", group, "membersonly=0", "--owner", address);
      await bert.chat.groups.join(group);
      await bert.say(group, "hello");
      const anna = await deviceOf(t, { server, address });
      await waitFor(anna, group);
      await equals(() => anna.summary(group)?.unread, 1);
      await anna.chat.groups.leave(group);
      await equals(
        () => ["left", "mayRejoin", "unread"].map((name) => anna.summary(group)[name]),
        [true, true, 0],
      );
    });
  }

  test("a group's last owner has a successor, and a timeline can show who has joined or left", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await anna.chat.groups.create({ name: "Choir", members: [bert.address] });
    await bert.chat.groups.join(group);
    const open = bert.with(group).timeline({ events: true });
    await anna.say(group, "hello");
    await anna.chat.groups.invite(group, carla.address);
    await anna.chat.groups.setRole(group, carla.address, "none");
    await assert.rejects(anna.chat.groups.leave(group), { code: "last-owner" });
    await anna.chat.groups.setRole(group, bert.address, "admin");
    await anna.chat.groups.leave(group);
    await equals(async () => (await bert.chat.groups.rights(group)).role, "owner");

    const lines = (timeline) => timeline.get().messages.map(({ event, text }) => event ?? text);
    const line = ({ address }, type) => ({ type, address });
    const expected = [
      line(bert, "joined"),
      "hello",
      line(carla, "joined"),
      line(carla, "removed"),
      line(anna, "left"),
    ];
    const laptop = await deviceOf(t, bert);
    const opened = laptop.with(group).timeline({ events: true });
    await equals(
      () => [lines(open), lines(opened), bert.texts(group)],
      [expected, expected, ["hello"]],
    );
    await equals(
      () => [laptop.summary(group).latest.text, laptop.summary(group).unread],
      ["hello", 1],
    );
    bert.with(group).markRead(open.get().messages.at(-1));
    await equals(() => laptop.summary(group).unread, 0);
  });

  test("an absent member can be muted, and the member list shows it", async (t) => {
    const [anna] = await people(t, server, "anna");
    const address = await server.addUser("absent");
    const { groups } = anna.chat;
    const group = await groups.create({ name: "Class", members: [address] });
    const muted = async () =>
      (await groups.members(group)).flatMap((member) => (member.isMuted ? member.address : []));
    await groups.setMuted(group, { address }, true);
    await groups.setPublic(group, true);
    await groups.setMuted(group, { address: "stranger@example.org" }, true);
    await equals(muted, [address, "stranger@example.org"]);
    await groups.setMuted(group, { address }, false);
    assert.deepEqual(await muted(), ["stranger@example.org"]);
  });

  test("a new group can have more members than anybody else may invite", async (t) => {
    const [anna] = await people(t, server, "anna");
    // The limit is 60 for each minute of the clock. An address without an account becomes a member too.
    const domain = anna.address.split("@")[1];
    const members = Array.from({ length: 125 }, (_, n) => `pupil${n}@${domain}`);
    const group = await anna.chat.groups.create({ name: "Year 5", members });
    assert.equal((await anna.chat.groups.members(group)).length, members.length + 1);
  });

  test("a retraction deletes the file, but not its forwarded copy", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const status = async ({ file }) =>
      (await fetch(`http://127.0.0.1:${server.port}${new URL(file.url).pathname}`)).status;
    const sent = await anna.say(bert, "cat", photo("cat.png"));
    await bert.with(carla).forward(await bert.sees(anna, "cat"));
    const copy = await carla.sees(bert, "cat");
    await anna.with(bert).retract(sent);
    await anna.drained();
    assert.deepEqual([await status(sent), await status(copy)], [404, 200]);

    // A deletion that fails temporarily is repeated, also on another connection, and later messages do not wait for it.
    const error = "<error type='wait'><resource-constraint/></error>";
    bert.intercept = (frame) =>
      frame.includes("<delete ") &&
      `<iq type='error' ${frame.match(/ id="[^"]+"/)[0]}>${error}</iq>`;
    await bert.with(carla).retract(await bert.sees(carla, "cat"));
    await bert.say(carla, "later");
    await eventually(() => bert.sent.filter((frame) => frame.includes("<delete ")).length > 2);
    assert.equal(await status(copy), 200);
    bert.proxy.cut();
    bert.intercept = () => undefined;
    await equals(() => status(copy), 404);
  });

  test("a subscribed group's new name is listed at once", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = "order@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "roomname=Old",
      "--owner",
      anna.address,
      "--subscribe",
    );
    await anna.say(group, "hello");
    await equals(() => anna.summary(group).name, "Old");
    await server.command("room", "set", group, "roomname=New");
    await equals(() => anna.summary(group).name, "New");
  });

  test("a profile without a name in its vCard has the nickname", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.people.add(bert.address);
    await bert.chat.people.add(anna.address);
    const nick = {
      name: "nick",
      attrs: { xmlns: "http://jabber.org/protocol/nick" },
      children: ["Bert Olsen"],
    };
    await bert.chat.pubsub.publish(nick.attrs.xmlns, nick, { service: bert.address });
    assert.equal((await anna.chat.people.profile(bert.address)).name, "Bert Olsen");
  });
});
