// The API against a real server, on a good network.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { createServer } from "node:http";
import { text as readText } from "node:stream/consumers";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { VERIFY_MS } from "../../web/client/src/messages/timeline.js";
import { deviceOf, equals, library, people, plainSession, WebSocket } from "./support/devices.js";
import { Eider, eventually, PASSWORD } from "./support/servers.js";

const HOSTS = `invitations = "accounts"
  registration = true
  [[hosts]]
  name = "captcha.localhost"
  registration = true
  registration_captcha = true
  [[hosts]]
  name = "closed.localhost"`;
const server = await new Eider({ host: HOSTS }).start();
const order = (id) => ({
  name: "order",
  attrs: { xmlns: "urn:example:shop", id },
  children: ["<paid>"],
});

describe("the API", { concurrency: 3 }, () => {
  test("contacts, presence, typing, receipts and read state", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.people.add(bert.address, "Robert");
    await equals(bert.chat.people.requests.get, [anna.address]);
    await bert.chat.people.add(anna.address);
    bert.chat.people.setPresence("busy");
    await equals(anna.chat.people.contacts.get, [
      { address: bert.address, name: "Robert", presence: "busy", isPending: false },
    ]);
    await equals(bert.chat.people.requests.get, []);
    assert.deepEqual(await anna.chat.people.find("rob"), [
      { address: bert.address, name: "Robert" },
    ]);

    const { typing } = bert.with(anna);
    anna.with(bert).setTyping(true);
    await equals(typing.get, [anna.address]);
    await anna.say(bert, "hello");
    await equals(
      () => [typing.get(), anna.messages(bert)[0].state, bert.summary(anna).unread],
      [[], "delivered", 1],
    );
    bert.with(anna).markRead(await bert.sees(anna, "hello"));
    await equals(() => [anna.messages(bert)[0].state, bert.summary(anna).unread], ["read", 0]);

    const changed = new Set();
    anna.chat.people.onProfile((address) => changed.add(address));
    assert.equal((await anna.chat.people.profile(bert.address)).picture, undefined);
    await bert.chat.people.setProfile({ picture: new Blob(["picture"], { type: "image/png" }) });
    assert.ok(bert.sent.some((frame) => /<restricted [^>]*urn:eider:photo:0/.test(frame)));
    await equals(() => [...changed], [bert.address]);
    assert.equal(await (await anna.chat.people.profile(bert.address)).picture.text(), "picture");
    await anna.chat.people.remove(bert.address);
    await equals(anna.chat.people.contacts.get, []);
  });

  test("flags and a deletion reach a device, even if it was offline", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const laptop = await deviceOf(t, anna);
    await bert.say(anna, "old");
    await anna.say(anna, "note to self");
    await anna
      .with(bert)
      .setFlags({ pinned: true, muted: true, archived: true, markedUnread: true });
    await eventually(() =>
      ["pinned", "muted", "archived", "markedUnread"].every(
        (flag) => laptop.chat.conversations.get()[0][flag],
      ),
    );
    for (const device of [anna, laptop]) await device.sees(bert, "old");
    laptop.proxy.isDown = true;
    laptop.proxy.cut();
    await anna.with(bert).delete();
    await equals(() => [anna.summary(bert), anna.texts(bert)], [undefined, []]);
    await bert.say(anna, "new");
    laptop.proxy.isDown = false;
    await equals(() => [laptop.texts(bert), laptop.texts(anna)], [["new"], ["note to self"]]);
  });

  test("a waiting message does not hold back live ones while the user browses", async (t) => {
    const [bert] = await people(t, server, "bert");
    const address = await server.addUser("returning");
    await bert.say(address, "waiting");
    const anna = await deviceOf(t, { server, address });
    const heard = [];
    anna.chat.onMessage(({ text }) => heard.push(text));
    // Each archive result would restart the server's wait.
    await anna.say(anna, "note");
    await bert.say(anna, "live");
    for (let opened = 0; !heard.includes("live"); opened++) {
      assert.ok(opened < 20, "the message is held back");
      const timeline = anna.with(anna).timeline();
      await eventually(() => !timeline.get().isLoading);
      timeline.close();
    }
  });

  test("markRead takes any last message, and ends the unread mark", async (t) => {
    const [anna, ...others] = await people(
      t,
      server,
      "anna",
      "away",
      "failed",
      "listed",
      "marked",
      "blocked",
    );
    const [away, failed, listed, marked, blocked] = others;
    await anna.say(failed, "x".repeat(300_000));
    for (const other of others) await other.say(anna, "hello");
    for (const other of [away, listed]) {
      await plainSession(server, anna.address, (exchange) =>
        exchange([
          `<message type='chat' to='${other.address}'><body>Away</body><automatic xmlns='urn:eider:conversations:0'/></message>`,
          "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
        ]),
      );
    }
    await Promise.all([
      anna.sees(away, "Away"),
      ...[failed, marked, blocked].map((other) => anna.sees(other, "hello")),
    ]);
    anna.with(marked).markRead(anna.messages(marked)[0]);
    await equals(() => marked.messages(anna)[0].state, "read");
    await anna.with(marked).setFlags({ markedUnread: true });
    await anna.chat.people.block(blocked.address);
    const laptop = await deviceOf(t, anna);
    await equals(
      () => [anna.chat.unread.get(), laptop.chat.unread.get(), anna.summary(listed).latest.text],
      [5, 5, "Away"],
    );

    for (const other of [away, failed, marked, blocked])
      anna.with(other).markRead(anna.messages(other).at(-1));
    anna.with(listed).markRead(anna.summary(listed).latest);
    assert.equal(anna.chat.unread.get(), 0);
    await equals(() => [laptop.chat.unread.get(), laptop.summary(marked).markedUnread], [0, false]);
    await equals(
      () => [away, failed].map((other) => other.messages(anna)[0].state),
      ["read", "read"],
    );
  });

  test("reading offline ends the count at once, and survives a restart", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.close();
    await bert.say(anna, "hello");
    anna.start();
    const message = await anna.sees(bert, "hello");
    await equals(anna.chat.unread.get, 1);
    await anna.chat.close();
    anna.proxy.isDown = true;
    anna.start();
    await equals(anna.chat.unread.get, 1);
    anna.with(bert).markRead(message);
    assert.equal(anna.chat.unread.get(), 0);
    await anna.chat.close();

    anna.start();
    await equals(() => anna.summary(bert).unread, 0);
    anna.proxy.isDown = false;
    await equals(() => bert.messages(anna)[0].state, "read");
  });

  test("a mute ends by itself", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await bert.say(anna, "hello");
    const seen = [];
    anna.chat.conversations.subscribe(([first]) => seen.push(first?.muted));
    const until = new Date(Date.now() + 8000).toISOString();
    const attrs = { xmlns: "urn:eider:conversations:0", jid: bert.address, "muted-until": until };
    await anna.chat.request("set", { name: "conversation", attrs });
    await equals(() => seen.slice(-2), [true, false]);
  });

  test("a second device has a timed mute, the choice of mentions, a mention and a reaction", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await anna.chat.groups.create({ name: "Class", members: [bert.address] });
    await bert.chat.groups.join(group);
    const his = await bert.say(group, "I have passed");
    const mutedUntil = Date.now() + 3_600_000;
    await bert.with(group).setFlags({ mutedUntil, mentionsOnly: true });
    await anna.say(group, "Well done", { replyTo: await anna.sees(group, his.text) });
    await anna.say(group, "Who else?");
    await anna.with(group).setReactions(await anna.sees(group, his.text), ["🎉"]);

    const laptop = await deviceOf(t, bert);
    const expected = { muted: true, mutedUntil, mentionsOnly: true, mentioned: true, unread: 2 };
    const shown = (device) =>
      Object.fromEntries(Object.keys(expected).map((key) => [key, device.summary(group)[key]]));
    for (const device of [bert, laptop]) {
      await equals(() => shown(device), expected);
      await equals(() => device.summary(group).reaction.emojis, ["🎉"]);
    }
    assert.equal(anna.summary(group).reaction, undefined);

    laptop.with(group).markRead(await laptop.sees(group, "Well done"));
    await laptop.with(group).setFlags({ muted: false, mentionsOnly: false });
    await equals(() => shown(bert), {
      muted: false,
      mutedUntil: undefined,
      mentionsOnly: false,
      mentioned: false,
      unread: 1,
    });
  });

  test("the search ignores accents, finds beginnings, and continues to the oldest", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await anna.chat.groups.create({ name: "Trip" });
    await anna.say(group, "Birthdays at the café");
    await anna.say(bert, "Hello");
    const texts = Array.from({ length: 55 }, (_, number) => `Café ${number}`);
    await plainSession(server, bert.address, (exchange) =>
      exchange([
        ...texts.map(
          (text) => `<message type='chat' to='${anna.address}'><body>${text}</body></message>`,
        ),
        "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );
    const textsOf = (messages) => messages.map(({ text }) => text);
    assert.deepEqual(textsOf(await anna.chat.search("birthday CAFE")), ["Birthdays at the café"]);

    const newest = await anna.chat.searchInPages("caf");
    assert.equal(newest.messages.length, 50);
    const all = await newest.loadOlder();
    assert.deepEqual(textsOf(all.messages).sort(), ["Birthdays at the café", ...texts].sort());
    assert.equal(all.loadOlder, undefined);
  });

  test("a timeline of files reaches all of them without the texts between", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const names = Array.from({ length: 120 }, (_, number) => `${number}.jpg`);
    const message = (content) => `<message type='chat' to='${anna.address}'>${content}</message>`;
    await anna.say(bert, "Hello");
    await anna.chat.close();
    await plainSession(server, bert.address, (exchange) =>
      exchange([
        ...names.flatMap((name) => [
          message(
            `<body>File</body><x xmlns='jabber:x:oob'><url>https://example.org/${name}</url></x>`,
          ),
          message("<body>Small talk</body>"),
        ]),
        "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );

    const results = [];
    class WatchedSocket extends WebSocket {
      constructor(...parameters) {
        super(...parameters);
        this.on("message", (frame) => results.push(String(frame)));
      }
    }
    const laptop = await (await deviceOf(t, bert, { WebSocket: WatchedSocket })).online();
    const namesIn = (timeline) => timeline.get().messages.map(({ file }) => file.name);
    const newest = laptop.with(anna).timeline({ onlyFiles: true });
    await eventually(() => !newest.get().isLoading);
    while (newest.get().hasOlder) await newest.loadOlder();
    assert.deepEqual(namesIn(newest), names);

    const oldest = laptop
      .with(anna)
      .timeline({ onlyFiles: true, around: newest.get().messages[0] });
    await eventually(() => !oldest.get().isLoading);
    while (oldest.get().hasNewer) await oldest.loadNewer();
    assert.deepEqual(namesIn(oldest), names);
    // The list of conversations has the last text.
    assert.deepEqual(
      results.filter((frame) => frame.includes("Small talk") && !frame.includes("<entry")),
      [],
    );
  });

  test("the total of unread messages leaves out muted conversations", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    await Promise.all([bert.say(anna, "1"), bert.say(anna, "2"), carla.say(anna, "3")]);
    await equals(anna.chat.unread.get, 3);
    await anna.with(bert).setFlags({ muted: true });
    await equals(anna.chat.unread.get, 1);
  });

  test("a read marker counts if it overtakes a list that lacks it", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await bert.say(anna, "hello");
    const message = await anna.sees(bert, "hello");
    let release;
    class SlowList extends WebSocket {
      emit(event, frame, ...rest) {
        const deliver = () => super.emit(event, frame, ...rest);
        if (!release && /<fin.*inbox/.test(frame)) release = deliver;
        else deliver();
        if (/<displayed/.test(frame)) release();
      }
    }
    const laptop = await deviceOf(t, anna, { WebSocket: SlowList });
    await eventually(() => Boolean(release));
    anna.with(bert).markRead(message);
    await equals(() => laptop.summary(bert).unread, 0);
  });

  test("a timeline opens at a search result with its later changes, and pages both ways", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const texts = Array.from({ length: 130 }, (_, index) => `word${index}x`);
    await plainSession(server, anna.address, (exchange) =>
      exchange([
        ...texts.map(
          (text) =>
            `<message type='chat' id='${text}' to='${bert.address}'><body>${text}</body></message>`,
        ),
        ...[
          "<body>edited</body><replace xmlns='urn:xmpp:message-correct:0' id='word61x'/>",
          "<body>older</body><replace xmlns='urn:xmpp:message-correct:0' id='word0x'/>",
          "<retract xmlns='urn:xmpp:message-retract:1' id='word62x'/>",
          "<reactions xmlns='urn:xmpp:reactions:0' id='word60x'><reaction>👍</reaction></reactions>",
        ].map(
          (change) =>
            `<message type='chat' to='${bert.address}'>${change}<store xmlns='urn:xmpp:hints'/></message>`,
        ),
        "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );
    const found = await eventually(
      async () => (await bert.chat.search("word60x"))[0] ?? false,
      300,
    );
    const timeline = bert.with(found.conversation).timeline({ around: found });
    await eventually(() => !timeline.get().isLoading);
    const shown = timeline.get().messages.find(({ key }) => key === found.key);
    assert.ok(shown && timeline.get().hasOlder && timeline.get().hasNewer);
    assert.equal(shown.reactions[0]?.emoji, "👍");
    Object.assign(texts, { 0: "older", 61: "edited", 62: "" });
    await Promise.all([timeline.loadOlder(), timeline.loadOlder()]);
    assert.deepEqual(
      timeline.get().messages.map(({ text }) => text),
      texts.slice(0, 110),
    );
    await anna.say(bert, "live");
    await Promise.all([timeline.loadOlder(), timeline.loadNewer(), timeline.loadOlder()]);
    assert.deepEqual(
      timeline.get().messages.map(({ text }) => text),
      [...texts, "live"],
    );
    assert.ok(timeline.get().messages.includes(shown));
  });

  test("files with progress, and an app's own elements", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const progress = [];
    anna.timeline(bert).subscribe(({ messages }) => progress.push(messages[0]?.file.progress));
    await anna.say(bert, "caption", { file: new File(["x".repeat(200_000)], "grüße 1.txt") });
    const { file } = await bert.sees(anna, "caption");
    assert.equal(file.name, "grüße 1.txt");
    assert.equal(
      (await (await fetch(`http://127.0.0.1:${server.port}${new URL(file.url).pathname}`)).text())
        .length,
      200_000,
    );
    assert.ok(progress.some((part) => part > 0 && part < 1));
    await anna.with(bert).send({ elements: [order("1")] });
    assert.deepEqual((await bert.sees(anna, "")).elements, [order("1")]);
  });

  test("a photo, a video and a profile picture lose their location", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const bytesOf = (text) => Buffer.from(text, "latin1");
    const photo = bytesOf("\xff\xd8\xff\xe1\0\x0eExif\0\0Mantua\xff\xd9");
    const plain = bytesOf("\xff\xd8\xff\xd9");
    const video = bytesOf("\x1a\x45\xdf\xa3\x80\x12\x54\xc3\x67\x8cnear Mantua.");
    async function received(text, content, options) {
      await anna.with(bert).send({ text, ...content }, options);
      const { url, size } = (await bert.sees(anna, text)).file;
      const response = await fetch(`http://127.0.0.1:${server.port}${new URL(url).pathname}`);
      const bytes = Buffer.from(await response.arrayBuffer());
      assert.equal(size, bytes.length);
      return bytes;
    }

    const file = new File([photo], "a.jpg", { type: "image/jpeg" });
    const attachment = { uri: `data:;base64,${photo.toString("base64")}`, name: "a.JPG" };
    assert.deepEqual(await received("file", { file }), plain);
    assert.deepEqual(await received("uri", { attachment }), plain);
    const unnamed = { attachment: { ...attachment, name: "Holiday" } };
    assert.deepEqual(await received("unnamed", unnamed), plain);
    assert.deepEqual(await received("unnamed original", unnamed, { keepsMetadata: true }), photo);
    assert.deepEqual(await received("original", { file }, { keepsMetadata: true }), photo);
    const clip = await received("video", { file: new File([video], "a.webm") });
    assert(clip.length === video.length && !clip.includes("Mantua"));
    for (const [name, content] of [
      ["damaged.mp4", "\0\0\0\xffftypMantua"],
      ["unknown.avi", "RIFF....AVI Mantua"],
      ["located.pdf", "%PDF-1.7 <photoshop:City>Mantua"],
      ["holiday.7z", "7z"],
    ]) {
      const risky = { file: new File([bytesOf(content)], name) };
      const sending = anna.with(bert).send(risky, { waitUntilStored: true });
      await assert.rejects(sending, { code: "cannot-remove-location" });
      assert.deepEqual(await received(name, risky, { keepsMetadata: true }), bytesOf(content));
    }

    await anna.with(bert).forward(await anna.sees(bert, "located.pdf"), { waitUntilStored: true });

    await anna.chat.people.setProfile({ picture: file });
    assert.match(anna.sent.join(), new RegExp(`<BINVAL>${plain.toString("base64")}<`));
  });

  test("a file's type, size and dimensions arrive, and survive an edit", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const blob = new Blob(["picture"], { type: "image/png" });
    const sent = await anna.say(bert, "🎉", {
      attachment: { blob, name: "a.png", width: 4, height: 3 },
    });
    const file = {
      name: "a.png",
      type: "image/png",
      size: 7,
      width: 4,
      height: 3,
      url: sent.file.url,
    };
    await anna.with(bert).edit(sent, "edited");
    assert.deepEqual((await bert.sees(anna, "edited")).file, file);

    await bert.say(anna, "forwarded", { attachment: { ...file, name: "Other name.png" } });
    assert.deepEqual((await anna.sees(bert, "forwarded")).file, {
      ...file,
      name: "Other name.png",
    });
    assert.doesNotMatch(bert.sent.join(), /http:upload/);

    const { file: fetched } = await anna.say(bert, "by uri", {
      attachment: { uri: "data:,text", name: "a.txt", size: 99 },
    });
    assert.equal(fetched.size, 4);
    assert.equal(
      (await anna.say(bert, "gone", { attachment: { uri: "blob:gone", name: "a" } })).error.code,
      "upload-failed",
    );
    for (const wrong of [
      {},
      { url: "javascript:0" },
      { blob, uri: "data:," },
      { blob, width: 1.5 },
      { blob, name: "" },
    ]) {
      await assert.rejects(anna.with(bert).send({ attachment: { name: "a", ...wrong } }), {
        code: "invalid",
      });
    }
  });

  test("a group from its creation to leaving it", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const laptop = await (await deviceOf(t, bert)).online();
    const { groups } = anna.chat;
    const group = await groups.create({ name: "Trip", members: [bert.address, carla.address] });
    await equals(() => anna.summary(group).name, "Trip");
    for (const { chat } of [bert, carla])
      await equals(() => chat.groups.invitations.get()[0].from, anna.address);
    await equals(() => bert.chat.groups.invitations.get()[0].name, "Trip");
    await bert.chat.groups.join(group, { nickname: "Bert" });
    await carla.chat.groups.leave(group);
    for (const { chat } of [bert, laptop, carla]) await equals(chat.groups.invitations.get, []);
    await equals(() => laptop.summary(group).name, "Trip");
    await laptop.say(group, "rude");
    assert.ok((await bert.sees(group, "rude")).isOwn);
    const members = await groups.members(group);
    assert.deepEqual(
      members.map(({ address, role }) => [address, role]),
      [
        [anna.address, "owner"],
        [bert.address, "member"],
      ],
    );

    await groups.moderate(await anna.sees(group, "rude"), "be kind");
    await equals(() => bert.messages(group)[0].retracted, { by: "moderator", reason: "be kind" });
    await groups.setVoice(group, "Bert", false);
    await equals(
      async () => (await groups.members(group)).map(({ isMuted }) => isMuted),
      [false, true],
    );
    const muted = await bert.say(group, "muted");
    assert.equal(muted.error.code, "forbidden");
    await bert.with(group).discard(muted);
    await assert.rejects(bert.chat.groups.setRole(group, anna.address, "banned"), {
      isTemporary: false,
    });
    await groups.setProfile(group, {
      name: "Hike",
      picture: new Blob(["picture"], { type: "image/png" }),
    });
    assert.equal(await (await bert.chat.people.profile(group)).picture.text(), "picture");
    await anna.say(group, "boots");
    await equals(() => [laptop.summary(group).name, laptop.summary(group).unread], ["Hike", 1]);
    bert.with(group).markRead(await bert.sees(group, "boots"));
    await equals(() => laptop.summary(group).unread, 0);
    await equals(
      async () => (await bert.chat.search("boots")).map(({ sender }) => sender),
      [anna.address],
    );

    await bert.chat.groups.leave(group);
    await equals(
      async () => [(await groups.members(group)).length, laptop.summary(group)],
      [1, undefined],
    );
    await groups.invite(group, carla.address);
    await equals(() => carla.chat.groups.invitations.get().length, 1);
    await carla.chat.groups.join(group);
    await groups.setRole(group, carla.address, "none");
    await equals(() => carla.summary(group).left, true);
    assert.equal((await carla.say(group, "outside")).state, "failed");
  });

  test("an open, anonymous group without an archive, and a private message in it", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = "open@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "enablearchiving=0",
      "membersonly=0",
      "--owner",
      anna.address,
    );
    for (const { chat } of [anna, bert]) await chat.groups.join(group, { nickname: "Same" });
    await anna.with(group).edit(await anna.say(group, "typo"), "fixed");
    await equals(
      () => bert.messages(group).map(({ text, sender, isOwn }) => [text, sender, isOwn]),
      [["fixed", undefined, false]],
    );
    await equals(() => [bert.summary(group).unread, bert.summary(group).latest.text], [1, "fixed"]);
    await bert.say(`${group}/Same`, "psst");
    await anna.sees(`${group}/Same 2`, "psst");
    await equals(() => anna.summary(`${group}/Same 2`).unread, 1);

    await bert.with(group).setFlags({ muted: true, pinned: true });
    const laptop = await deviceOf(t, bert);
    await equals(() => [laptop.summary(group).muted, laptop.summary(group).pinned], [true, true]);
  });

  test("a subscriber recognises its own messages, and can leave", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = "team@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "--owner",
      anna.address,
      "--subscribe",
    );
    await server.command("room", "set", group, "--member", bert.address, "--subscribe");
    const laptop = await (await deviceOf(t, bert)).online();
    const heard = [];
    laptop.chat.onMessage(({ text }) => heard.push(text));
    await laptop.say(group, "mine");
    await anna.say(group, "hers");
    await equals(() => heard, ["hers"]);
    await equals(() => bert.messages(group).map(({ isOwn }) => isOwn), [true, false]);
    await bert.chat.groups.leave(group);
    await equals(() => laptop.summary(group)?.left ?? true, true);
  });

  test("a member whom the backend has added reads and writes without a call", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const carla = await server.addUser("added");
    const group = "order@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "whois=anyone",
      "--owner",
      anna.address,
    );
    await server.command("room", "set", group, "--member", bert.address, "--member", carla);
    await equals(() => bert.chat.groups.invitations.get().length, 1);
    // This device has not seen the invitation.
    const laptop = await (await deviceOf(t, anna)).online();
    await equals(
      async () => (await bert.chat.groups.members(group)).some(({ isPresent }) => isPresent),
      true,
    );
    assert.equal((await laptop.say(group, "welcome")).state, "sent");
    await equals(
      () => [bert.summary(group).latest.text, bert.summary(group).unread],
      ["welcome", 1],
    );

    const later = await deviceOf(t, { server, address: carla });
    assert.equal((await later.say(group, "thanks")).state, "sent");
    assert.equal((await bert.say(group, "hello")).state, "sent");
    await equals(() => later.texts(group), ["welcome", "thanks", "hello"]);
  });

  /** The frames with which a device has joined a group. */
  const joins = (device, group) =>
    device.sent.filter(
      (frame) =>
        frame.startsWith("<presence") &&
        frame.includes(`${group}/`) &&
        !frame.includes("unavailable"),
    );

  /** The device joins a later group of the backend, so it has had time to join the earlier ones. */
  async function joinsBackendGroup(device) {
    const name = randomUUID();
    const group = `${name}@conference.localhost`;
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "--owner",
      await server.addUser(name),
      "--member",
      device.address,
    );
    await equals(() => joins(device, group).length, 1);
  }

  test("a stranger's group is not joined before the user answers, on any device", async (t) => {
    const [anna, stranger] = await people(t, server, "anna", "stranger");
    const group = await stranger.chat.groups.create({ name: "Offer", members: [anna.address] });
    await stranger.say(group, "buy now");
    // This device has not received the invitation, and finds the group in the list.
    const laptop = await deviceOf(t, anna);
    const invitation = (device) =>
      device.chat.groups.invitations.get().find((one) => one.group === group);
    for (const device of [anna, laptop]) {
      await equals(
        () => [invitation(device).name, invitation(device).from],
        ["Offer", stranger.address],
      );
      await device.sees(group, "buy now");
      await joinsBackendGroup(device);
      assert.deepEqual(joins(device, group), []);
    }

    assert.equal((await laptop.say(group, "how much?")).state, "sent");
    await anna.chat.groups.join(group);
    await equals(() => invitation(laptop), undefined);
  });

  test("a stranger who poses as a group cannot invite in somebody else's name", async (t) => {
    const [anna, mum, stranger] = await people(t, server, "anna", "mum", "stranger");
    const group = await mum.chat.groups.create({ name: "Family", members: [anna.address] });
    const inviters = () => anna.chat.groups.invitations.get().map((one) => [one.group, one.from]);
    await equals(inviters, [[group, mum.address]]);
    await plainSession(server, stranger.address, (exchange) =>
      exchange([
        `<message to='${anna.address}'><x xmlns='http://jabber.org/protocol/muc#user'>
          <invite from='${mum.address}'/></x></message>`,
        "<iq type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );
    await eventually(() => inviters().length === 2);
    const expected = [
      [group, mum.address],
      [stranger.address, stranger.address],
    ];
    assert.deepEqual(inviters(), expected);

    await anna.crash();
    anna.start();
    await eventually(() => inviters().length === 2);
    assert.deepEqual(inviters(), expected);
  });

  test("a stranger's group is not joined by a user whom he has made an admin or an owner", async (t) => {
    for (const role of ["admin", "owner"]) {
      const [anna, stranger] = await people(t, server, "anna", "stranger");
      const group = await stranger.chat.groups.create({ name: "Offer", members: [] });
      await stranger.chat.groups.setRole(group, anna.address, role);
      await equals(() => anna.chat.groups.invitations.get()[0].from, stranger.address);
      await joinsBackendGroup(anna);
      assert.deepEqual(joins(anna, group), []);
    }
  });

  test("a stranger's group is not joined by a user whom he has added without an invitation", async (t) => {
    const [stranger] = await people(t, server, "stranger");
    const address = await server.addUser("uninvited");
    const group = await stranger.chat.groups.create({ name: "Offer", members: [] });
    // A public group sends no invitation.
    await server.command("room", "set", group, "membersonly=0");
    await stranger.chat.groups.setRole(group, address, "member");
    await server.command("room", "set", group, "membersonly=1");
    await stranger.say(group, "buy now");

    const anna = await deviceOf(t, { server, address });
    await anna.sees(group, "buy now");
    await joinsBackendGroup(anna);
    assert.deepEqual(joins(anna, group), []);

    await anna.chat.groups.join(group);
    assert.notDeepEqual(joins(anna, group), []);
  });

  test("writing to a stranger's group is an answer, also after a restart", async (t) => {
    const [anna, stranger] = await people(t, server, "anna", "stranger");
    const group = await stranger.chat.groups.create({ name: "Offer", members: [anna.address] });
    await stranger.say(group, "buy now");
    await equals(() => anna.chat.groups.invitations.get()[0].name, "Offer");
    assert.equal((await anna.say(group, "how much?")).state, "sent");
    await equals(anna.chat.groups.invitations.get, []);

    await anna.chat.close();
    const before = joins(anna, group).length;
    anna.start();
    await equals(() => joins(anna, group).length, before + 1);
  });

  test("a stranger's direct invitation does not make a member leave her group", async (t) => {
    const [bert, stranger] = await people(t, server, "bert", "stranger");
    const address = await server.addUser("promoted");
    const group = await bert.chat.groups.create({ name: "Team", members: [] });
    // A public group sends no invitation.
    await server.command("room", "set", group, "membersonly=0", "whois=anyone");
    await server.command("room", "set", group, "--member", address);
    await server.command("room", "set", group, "membersonly=1");
    await bert.say(group, "hello");
    const anna = await deviceOf(t, { server, address });
    const isPresent = async () =>
      (await bert.chat.groups.members(group)).find((one) => one.address === address).isPresent;
    await equals(isPresent, true);

    await plainSession(server, stranger.address, (exchange) =>
      exchange([
        `<message to='${address}'><x xmlns='jabber:x:conference' jid='${group}'/></message>`,
        "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );
    await equals(() => anna.chat.groups.invitations.get()[0].name, "Team");
    await joinsBackendGroup(anna);
    assert.equal(await isPresent(), true);

    await anna.chat.close();
    const before = joins(anna, group).length;
    anna.start();
    await equals(() => joins(anna, group).length, before + 1);
  });

  /** Like an imported member, a room's creator has no record, no invitation and no bookmark. */
  const createWithoutBookmark = (address, group) =>
    plainSession(server, address, (exchange) =>
      exchange([
        `<presence to='${group}/x'><x xmlns='http://jabber.org/protocol/muc'/></presence>`,
        `<iq type='set' id='c' to='${group}'><query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'>
          <field var='muc#roomconfig_persistentroom'><value>1</value></field>
          <field var='muc#roomconfig_membersonly'><value>1</value></field></x></query></iq>`,
      ]),
    );

  test("a membership of unknown origin is joined only when the user agrees", async (t) => {
    const address = await server.addUser("unrecorded");
    const group = "unrecorded@conference.localhost";
    await createWithoutBookmark(address, group);
    const anna = await deviceOf(t, { server, address });
    const asked = () => anna.chat.groups.invitations.get().filter((one) => one.group === group);
    await equals(() => asked().length, 1);

    // The stored question does not count as an invitation after a restart.
    await anna.chat.close();
    anna.start();
    await joinsBackendGroup(anna);
    assert.deepEqual(joins(anna, group), []);
    await anna.chat.groups.join(group);
    await equals(asked, []);
  });

  test("a creator's other device is not asked while the new group has no bookmark", async (t) => {
    const [anna] = await people(t, server, "anna");
    await equals(anna.chat.isListCurrent.get, true);
    const group = "unfinished@conference.localhost";
    await createWithoutBookmark(anna.address, group);
    await eventually(() => anna.sent.some((frame) => frame.includes(`<value>${group}</value>`)));
    await joinsBackendGroup(anna);
    assert.deepEqual(
      anna.chat.groups.invitations.get().filter((one) => one.group === group),
      [],
    );
  });

  test("a contact's group is joined unasked, until the user blocks him", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await bert.chat.people.add(anna.address);
    await equals(anna.chat.people.requests.get, [bert.address]);
    await anna.chat.people.add(bert.address);
    const group = await bert.chat.groups.create({ name: "Trip", members: [anna.address] });
    const isPresent = async () =>
      (await bert.chat.groups.members(group)).find(({ address }) => address === anna.address)
        .isPresent;
    await equals(isPresent, true);
    await bert.say(group, "hello");
    const laptop = await deviceOf(t, anna);
    await equals(() => joins(laptop, group).length, 1);

    await anna.chat.people.block(bert.address);
    await equals(isPresent, false);
    const phone = await (await deviceOf(t, anna)).online();
    await joinsBackendGroup(phone);
    assert.deepEqual(joins(phone, group), []);
  });

  test("an app can choose to join anybody's group", async (t) => {
    const [stranger] = await people(t, server, "stranger");
    const address = await server.addUser("trusting");
    const anna = await deviceOf(t, { server, address }, { autoJoin: "anybody" });
    const group = await stranger.chat.groups.create({ name: "Offer", members: [address] });
    await equals(() => joins(anna, group).length, 1);
    assert.throws(() => library.createChat({ url: anna.proxy.url, address, autoJoin: true }), {
      code: "invalid",
    });
  });

  test("the list shows that a member who has left was added again, and that another was removed while offline", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = "again@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "whois=anyone",
      "--owner",
      anna.address,
    );
    await server.command("room", "set", group, "--member", bert.address, "--member", carla.address);
    // Writing before the list has the group would bookmark it, and a bookmarked group keeps its row after a removal.
    for (const member of [bert, carla]) await equals(() => member.summary(group)?.isGroup, true);
    await carla.say(group, "first");
    await bert.sees(group, "first");
    await bert.chat.groups.leave(group);
    await equals(() => bert.summary(group), undefined);
    carla.proxy.isDown = true;
    carla.proxy.cut();

    await server.command("room", "set", group, "--member", bert.address, "--none", carla.address);
    await equals(() => [bert.summary(group).left, bert.summary(group).mayRejoin], [true, true]);
    await bert.chat.groups.join(group);
    assert.equal((await bert.say(group, "second")).state, "sent");
    carla.proxy.isDown = false;
    await equals(
      () => [carla.timeline(group).get().error !== undefined, carla.summary(group)],
      [true, undefined],
    );
  });

  test("a removed subscriber is told, and the group does not return when she writes", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = "former@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "--owner",
      anna.address,
      "--subscribe",
    );
    await server.command("room", "set", group, "--member", bert.address, "--subscribe");
    await bert.say(group, "hello");
    await equals(() => bert.summary(group).left, false);
    // A live message has the device's time until the timeline reads the archive. After that, nothing else would read it again.
    await setTimeout(VERIFY_MS);
    const archived = await (await deviceOf(t, bert)).sees(group, "hello");
    await equals(() => bert.messages(group)[0].time, archived.time);

    await anna.chat.groups.setRole(group, bert.address, "none");
    await equals(
      () => [bert.timeline(group).get().error?.code, bert.summary(group)],
      ["forbidden", undefined],
    );
    assert.equal((await bert.say(group, "outside")).state, "failed");
    assert.equal(bert.summary(group).left, true);
  });

  test("a private group of up to 32 people learns who has read a message", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const absent = (count) =>
      Array.from({ length: count }, (_, number) => `absent${number}@localhost`);
    const readers = (device, group) =>
      device.messages(group).map(({ readBy }) => readBy?.map(({ address }) => address).sort());
    for (const [name, others, isPrivate, isTold] of [
      ["small", 29, 1, true],
      ["large", 30, 1, false],
      ["public", 0, 0, false],
    ]) {
      const group = `${name}@conference.localhost`;
      const members = (...addresses) => addresses.flatMap((address) => ["--member", address]);
      await server.command(
        "room",
        "create",
        group,
        `membersonly=${isPrivate}`,
        "whois=anyone",
        "--owner",
        anna.address,
      );
      await server.command("room", "set", group, ...members(bert.address, ...absent(others)));
      await server.command("room", "set", group, ...members(carla.address), "--subscribe");
      for (const { chat } of [anna, bert]) await chat.groups.join(group);
      await anna.say(group, "one");
      await anna.say(group, "two");
      const laptop = await deviceOf(t, bert);
      await equals(() => laptop.summary(group).unread, 2);

      carla.with(group).markRead(await carla.sees(group, "one"));
      bert.with(group).markRead(await bert.sees(group, "two"));
      await equals(() => [laptop.summary(group).unread, carla.summary(group).unread], [0, 1]);
      await bert.say(group, "three");
      await anna.sees(group, "three");
      const expected = isTold
        ? [[bert.address, carla.address], [bert.address], undefined]
        : [undefined, undefined, undefined];
      await equals(() => readers(anna, group), expected);
      const fresh = await deviceOf(t, anna);
      await equals(() => readers(fresh, group), expected);
    }
  });

  test("profiles, reports and invitation links", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.people.setProfile({ picture: new Blob(["picture"], { type: "image/png" }) });
    await anna.chat.people.setProfile({ name: "Anna Berg" });
    const { name, picture } = await bert.chat.people.profile(anna.address);
    assert.deepEqual([name, await picture.text()], ["Anna Berg", "picture"]);
    await server.command("user", "add", "stranger@closed.localhost");
    const stranger = await deviceOf(t, { server, address: "stranger@closed.localhost" });
    assert.deepEqual(await stranger.chat.people.profile(anna.address), {
      name: undefined,
      picture: undefined,
    });
    assert.match(await anna.chat.people.invitationLink(), /^https:\/\/localhost/);
    await anna.say(bert, "buy now");
    await bert.chat.people.report(await bert.sees(anna, "buy now"), "spam");
    await equals(bert.chat.people.blocked.get, [anna.address]);
    assert.match(JSON.stringify(await server.command("report", "list")), new RegExp(anna.address));
  });

  test("a chat's sender learns the stanza-id without a query", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.with(bert).send({ text: "hello" });
    await anna.drained();
    const afterwards = anna.sent.slice(anna.sent.findIndex((frame) => frame.includes("<body>")));
    assert.doesNotMatch(afterwards.join(), /urn:xmpp:mam/);
    await equals(
      () => anna.summary(bert).latest.ids.stanza,
      (await anna.sees(bert, "hello")).ids.stanza,
    );
  });

  test("people who share a private group have names, and find each other", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    await bert.chat.people.setProfile({ name: "Uncle Robert" });
    const group = "family@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=1",
      "whois=anyone",
      "--owner",
      anna.address,
      "--subscribe",
    );
    await server.command("room", "set", group, "--member", bert.address, "--subscribe");
    await equals(
      () => anna.chat.people.find("uncle"),
      [{ address: bert.address, name: "Uncle Robert" }],
    );
    assert.deepEqual(await carla.chat.people.find("uncle"), []);
    assert.deepEqual(
      (await anna.chat.groups.members(group)).map(({ name }) => name),
      [undefined, "Uncle Robert"],
    );

    const senders = [];
    anna.chat.onMessage(({ sender }) => senders.push(sender));
    await bert.say(group, "hello");
    await equals(() => senders, [bert.address]);
    await bert.say(carla, "hello");
    await equals(() => carla.summary(bert).name, "Uncle Robert");
    assert.doesNotMatch([...anna.sent, ...carla.sent].join(), /<vCard/);
  });

  test("a mention survives a quotation and an edit, and reveals no hidden address", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = "forum@conference.localhost";
    const nickname = "Bért #1";
    await server.command("room", "create", group, "membersonly=0", "--owner", anna.address);
    await anna.chat.groups.join(group);
    await bert.chat.groups.join(group, { nickname });
    const mentions = [{ address: bert.address, nickname, start: 3, end: 8 }];
    const sent = await anna.say(group, "🎉 @Bert!", {
      mentions,
      replyTo: await anna.say(group, "👍"),
    });
    assert.deepEqual((await bert.sees(group, "🎉 @Bert!")).mentions, [
      { nickname, start: 3, end: 8 },
    ]);
    await anna.with(group).edit(sent, "@Bert?");
    assert.deepEqual((await bert.sees(group, "@Bert?")).mentions, [{ nickname, start: 0, end: 5 }]);
    await equals(() => bert.summary(group).isPublic, true);
  });

  test("a direct invitation is a chat's latest message, and can be read", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = "party@conference.localhost";
    await plainSession(server, anna.address, (exchange) =>
      exchange([
        `<message id='i' to='${bert.address}'><x xmlns='jabber:x:conference' jid='${group}'/></message>`,
        "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );
    const laptop = await deviceOf(t, bert);
    await equals(
      () => [laptop.summary(anna).latest.invitesTo, laptop.summary(anna).unread],
      [group, 1],
    );
    bert.with(anna).markRead(await bert.sees(anna, ""));
    await equals(() => laptop.summary(anna).unread, 0);
  });

  test("the default nickname is the user's name only in a private group, and only if it is valid", async (t) => {
    const [anna] = await people(t, server, "anna");
    const user = anna.address.split("@")[0];
    const nicknameIn = async (group) => (await anna.say(group, "hello")).nickname;
    for (const [name, nickname] of [
      ["\u200b", user],
      ["ä".repeat(600), "ä".repeat(200)],
      ["Anna Müller", "Anna Müller"],
    ]) {
      await anna.chat.people.setProfile({ name });
      assert.equal(await nicknameIn(await anna.chat.groups.create({ name: "Family" })), nickname);
    }
    const open = "market@conference.localhost";
    await server.command("room", "create", open, "membersonly=0", "--owner", anna.address);
    await anna.chat.groups.join(open);
    assert.match(await nicknameIn(open), /^anon-/);
  });

  test("the removal of an absent member is reported", async (t) => {
    const [anna] = await people(t, server, "anna");
    const absent = await server.addUser("absent");
    const { groups } = anna.chat;
    let count;
    groups.onMembers((group) =>
      groups.members(group).then(
        ({ length }) => (count = length),
        () => {},
      ),
    );
    const group = await groups.create({ name: "Family" });
    await equals(() => count, 1);
    for (const [role, expected] of [
      ["member", 2],
      ["none", 1],
    ]) {
      await groups.setRole(group, absent, role);
      await equals(() => count, expected);
    }
  });

  test("a returning device requests its list before any discovery ends, and corrects stored services", async (t) => {
    const [anna] = await people(t, server, "anna");
    const stored = () => [...anna.stored.values()].map((value) => Buffer.from(value ?? "")).join();
    await anna.chat.close();
    assert.match(stored(), /conference\.localhost/);
    class NoDiscovery extends WebSocket {
      emit(event, frame, ...rest) {
        if (!/disco#items/.test(frame)) super.emit(event, frame, ...rest);
      }
    }
    anna.start({ WebSocket: NoDiscovery });
    await anna.online();
    await anna.chat.close();

    for (const [key, value] of anna.stored) {
      if (value)
        anna.stored.set(
          key,
          Buffer.from(String(Buffer.from(value)).replace("conference.", "former.")),
        );
    }
    anna.start();
    await eventually(() => stored().includes("conference.localhost"));
    await anna.online();
    assert.match(await anna.chat.groups.create({ name: "Trip" }), /@conference\.localhost$/);
  });

  test("an empty group stays archived until its first message", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = await anna.chat.groups.create({ name: "Later" });
    await anna.with(group).setFlags({ archived: true, pinned: true });
    const laptop = await deviceOf(t, anna);
    const flags = () => [laptop.summary(group).archived, laptop.summary(group).pinned];
    await equals(flags, [true, true]);
    await anna.say(group, "now");
    await equals(flags, [false, true]);
  });

  test("an invitation link can include a group into which its maker may invite", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await anna.chat.groups.create({ name: "Family" });
    assert.equal(await anna.chat.people.mayInvite(), true);
    assert.match(await anna.chat.people.invitationLink({ group }), /^https:\/\/localhost/);
    await assert.rejects(bert.chat.people.invitationLink({ group }), { code: "forbidden" });
  });

  test("one link admits several people, who can have an account already", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const { invitationLimits, invitationLink } = anna.chat.people;
    const group = await anna.chat.groups.create({ name: "Class" });
    assert.deepEqual(await invitationLimits(), { people: 50, hours: 168 });
    for (const options of [{ people: 2 }, { group, people: 0 }, { group, hours: 1.5 }])
      await assert.rejects(invitationLink(options), { code: "invalid" });
    await assert.rejects(invitationLink({ group, people: 51 }), { code: "resource-constraint" });
    const link = await invitationLink({ group, people: 3, hours: 1 });
    assert.equal((await invitationLimits()).people, 47);

    await assert.rejects(bert.chat.people.acceptInvitation(link), { code: "invalid" });
    const uri = `xmpp:${anna.address}?roster;preauth=${link.split("/").at(-1)};ibr=y`;
    assert.equal(await bert.chat.people.acceptInvitation(uri), anna.address);
    await equals(() => bert.chat.groups.invitations.get().map((one) => one.group), [group]);
    await equals(() => anna.chat.people.contacts.get().map((one) => one.address), [bert.address]);
  });

  test("a phone's token gets notifications until the logout", async (t) => {
    const notifications = [];
    const service = createServer(async (request, response) => {
      notifications.push(await readText(request));
      response.end();
    });
    service.listen(22001, "127.0.0.1").unref();
    const webhook = `kind = "webhook", name = "fcm", url = "http://127.0.0.1:22001/", key = "whsec_${"eHh4".repeat(8)}"`;
    const other = await new Eider({
      number: 1,
      options: `federation.enabled = false\npush.services = [{ ${webhook} }]`,
    }).start();
    const [anna] = await people(t, other, "anna");
    const notify = () => other.command("push", "test", anna.address);

    await assert.rejects(anna.chat.push.enable({ service: "fcm" }), { code: "invalid" });
    await assert.rejects(anna.chat.push.enable({ service: "apns", token: "ab", sandbox: true }), {
      isTemporary: false,
    });
    assert.match(anna.sent.join(), /"mode"><value>dev</);
    await anna.chat.push.enable({ service: "fcm", token: "her-phone", silent: true });
    assert.match(anna.sent.join(), /"silent"><value>true</);
    await notify();
    assert.match(notifications.join(), /her-phone/);

    await anna.chat.push.enable({ service: "fcm", token: "pushkit", topic: "org.example.voip" });
    await anna.chat.pause();
    const [bert] = await people(t, other, "bert");
    const audio = {
      name: "description",
      attrs: { xmlns: "urn:xmpp:jingle:apps:rtp:1", media: "audio" },
    };
    const attrs = { xmlns: "urn:xmpp:jingle-message:0", id: "c" };
    await bert.chat
      .conversation(anna.address)
      .send({ text: "Call", elements: [{ name: "propose", attrs, children: [audio] }] });
    const tokens = () => notifications.map((one) => /her-phone|pushkit/.exec(one)[0]).sort();
    await equals(tokens, ["her-phone", "her-phone", "pushkit"]);

    anna.chat.reconnect();
    await equals(() => anna.chat.status.get().state, "online");
    assert.ok(await anna.chat.logout());
    const nodes = (name) =>
      new Set(anna.sent.join().match(RegExp(`(?<=<${name} [^>]*node=")[^"]+`, "g")));
    assert.equal(nodes("enable").size, 2);
    assert.deepEqual(nodes("disable"), nodes("enable"));
    await notify().catch(() => {});
    assert.equal(notifications.length, 3);
  });

  test("nothing registers for push during a logout", async (t) => {
    const [anna] = await people(t, server, "anna");
    await Promise.all([
      anna.chat.logout(),
      anna.chat.push.enable({ endpoint: "https://127.0.0.1/" }),
    ]);
    assert.doesNotMatch(anna.sent.join(), /webpush/);
  });

  test("registration", async (t) => {
    const url = `ws://127.0.0.1:${server.port}/ws`;
    const register = (address, solveCaptcha) =>
      library.register({ url, address, password: PASSWORD, solveCaptcha });
    await assert.rejects(register(await server.addUser("taken")), { code: "conflict" });
    await assert.rejects(register("new@closed.localhost"), { code: "service-unavailable" });
    await assert.rejects(register("new@captcha.localhost"), { code: "unsupported" });
    async function misread(picture) {
      assert.match(await picture.text(), /^.PNG/);
      return "wrong";
    }
    await assert.rejects(
      register("new@captcha.localhost", misread),
      /the answer to the CAPTCHA is wrong/,
    );
    await register("new@localhost");
    await (await deviceOf(t, { server, address: "new@localhost" })).online();
  });

  test("a new pubsub node is private, and stays so", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.pubsub.publish("paid", order("1"));
    await anna.chat.pubsub.publish("paid", order("2"), { public: true });
    await assert.rejects(bert.chat.pubsub.open("paid"), { code: "not-allowed" });
    const own = await anna.chat.pubsub.open("paid");
    assert.equal(own.get().length, 2);
    await own.close();
  });

  test("an open pubsub node takes only public items", async (t) => {
    const [anna] = await people(t, server, "anna");
    await anna.chat.pubsub.publish("offers", order("1"), { public: true });
    await assert.rejects(anna.chat.pubsub.publish("offers", order("2")), { code: "conflict" });
    const offers = await anna.chat.pubsub.open("offers");
    assert.equal(offers.get().length, 1);
    await offers.close();
  });

  test("a pubsub node stays current across a reconnection", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const publish = (id) => anna.chat.pubsub.publish("orders", order(id), { id, public: true });
    await assert.rejects(bert.chat.pubsub.open("orders"), { code: "item-not-found" });
    await publish("1");
    const orders = await bert.chat.pubsub.open("orders");
    await publish("2");
    await equals(() => orders.get().length, 2);
    bert.proxy.cut();
    await publish("3");
    await equals(
      orders.get,
      ["1", "2", "3"].map((id) => ({ id, payload: order(id) })),
    );
    await orders.close();
  });
});
