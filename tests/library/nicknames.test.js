// The members of a private group that becomes public have not chosen to show their names to strangers.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { deviceOf, equals, people, plainSession } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

const server = await new Eider().start();
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
const NAMES = /名|anna|bert|carla/;
const NEUTRAL = /^anon-[0-9a-f]{6}$/;

const userOf = ({ address }) => address.split("@")[0];
const joinAs = (group, nickname) =>
  `<presence to='${group}/${nickname}'><x xmlns='http://jabber.org/protocol/muc'/></presence>`;
const neutralNickname = async ({ chat }, group) =>
  (await chat.groups.rights(group)).neutralNickname;

/** A group of people with assigned names, who have all accepted it. */
async function privateGroup(owner, ...members) {
  for (const one of [owner, ...members])
    await server.command("user", "profile", one.address, "--name", `名 ${userOf(one)}`);
  const group = await owner.chat.groups.create({
    name: "Parents",
    members: members.map(({ address }) => address),
  });
  for (const { chat } of members) await chat.groups.join(group);
  return group;
}

async function restart(device) {
  await device.chat.close();
  device.start();
  await eventually(() => device.chat.isListCurrent.get());
}

/** Everything that a stranger's app gets from a group, when it joins, while `work` runs, and from the archive. */
async function visit(group, work) {
  const address = await server.addUser(`visitor-${group.split("@")[0]}`);
  return plainSession(server, address, async (exchange) => {
    const frames = await exchange([joinAs(group, "Visitor")], /<subject/);
    await work();
    const history = `<iq type='set' id='q' to='${group}'><query xmlns='urn:xmpp:mam:2'/></iq>`;
    return [...frames, ...(await exchange([history]))].join("\n");
  });
}

describe("a group that becomes public", { concurrency: 3 }, () => {
  test("shows a stranger no name, and each member under one nickname on all her devices", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await privateGroup(anna, bert, carla);
    await carla.chat.close();
    await anna.chat.groups.setPublic(group, true);

    const seen = await visit(group, async () => {
      await restart(carla);
      const nicknames = new Set();
      for (const one of [anna, bert, carla]) {
        const { nickname } = await one.say(group, `first ${nicknames.size}`);
        assert.match(nickname, NEUTRAL);
        assert.equal(await neutralNickname(one, group), nickname);

        const laptop = await (await deviceOf(t, one)).online();
        assert.equal((await laptop.say(group, `laptop ${nickname}`)).nickname, nickname);
        await restart(one);
        assert.equal((await one.say(group, `again ${nickname}`)).nickname, nickname);
        nicknames.add(nickname);
      }
      assert.equal(nicknames.size, 3);
    });
    assert.match(seen, /<body>first 2</);
    assert.doesNotMatch(seen, NAMES);
  });

  test("hides the name of an admin whose app sleeps, or joins with its old nickname", async (t) => {
    const [anna] = await people(t, server, "anna");
    const bert = await server.addUser("bert-asleep");
    const group = await privateGroup(anna);
    await anna.chat.groups.setRole(group, bert, "admin");
    const say = (text) => `<message to='${group}' type='groupchat'><body>${text}</body></message>`;

    await plainSession(server, bert, async (phone) => {
      await phone([joinAs(group, "bert")], /<subject/);
      await anna.chat.groups.setPublic(group, true);
      const seen = await visit(group, async () => {
        await phone([say("awake")], /<body>awake/);
        await plainSession(server, bert, (laptop) =>
          laptop([joinAs(group, "bert"), say("laptop")], /<body>laptop/),
        );
      });
      assert.match(seen, /affiliation=.admin/);
      assert.match(seen, /<body>awake<.*<body>laptop</s);
      assert.doesNotMatch(seen, NAMES);
    });
  });

  test("replaces a subscriber's nickname, and keeps her subscription", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await privateGroup(anna);
    await server.command("room", "affiliate", group, "--member", bert.address, "--subscribe");
    await eventually(() => bert.summary(group));
    assert.match((await bert.say(group, "private")).nickname, /bert/);
    await anna.chat.groups.setPublic(group, true);

    const seen = await visit(group, async () => {
      const { nickname } = await bert.say(group, "public");
      assert.match(nickname, NEUTRAL);
      await equals(() => neutralNickname(bert, group), nickname);
      await equals(() => bert.messages(group).map(({ isOwn }) => isOwn), [true, true]);
    });
    assert.match(seen, /<body>public</);
    assert.doesNotMatch(seen, NAMES);
    assert.doesNotMatch(bert.sent.join(), new RegExp(`<presence[^>]*${group}`));
  });

  test("hides somebody who was removed before, or is added afterwards", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await privateGroup(anna, bert);
    await anna.chat.groups.setRole(group, bert.address, "none");
    await equals(() => bert.summary(group).left, true);
    await anna.chat.groups.setPublic(group, true);

    const seen = await visit(group, async () => {
      await server.command("room", "affiliate", group, "--admin", carla.address);
      for (const [text, one] of Object.entries({ removed: bert, added: carla })) {
        await restart(one);
        const { nickname } = await one.say(group, text);
        assert.match(nickname, NEUTRAL);
        await restart(one);
        assert.equal((await one.say(group, `${text} again`)).nickname, nickname);
      }

      // She loses her reservation with her membership, and has never chosen a name.
      await carla.chat.groups.join(group);
      await anna.chat.groups.setRole(group, carla.address, "none");
      await restart(carla);
      assert.match((await carla.say(group, "dismissed")).nickname, NEUTRAL);
    });
    assert.doesNotMatch(seen, NAMES);
  });

  test("lets a member choose her name, for all her devices", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await privateGroup(anna, bert);
    const laptop = await (await deviceOf(t, bert)).online();
    await laptop.say(group, "private");
    await anna.chat.groups.setPublic(group, true);
    await anna.chat.groups.join(group, { nickname: "Chair" });

    await assert.rejects(bert.chat.groups.join(group, { nickname: "Chair" }), { code: "conflict" });
    assert.match((await bert.say(group, "still here")).nickname, NEUTRAL);

    // The first is the nickname that his bookmark has from the private group.
    for (const nickname of [`名 ${userOf(bert)}`, "伯特"]) {
      await bert.chat.groups.join(group, { nickname });
      assert.equal((await bert.say(group, `phone ${nickname}`)).nickname, nickname);
      assert.equal((await laptop.say(group, `laptop ${nickname}`)).nickname, nickname);
      assert.equal(await neutralNickname(laptop, group), undefined);
    }
    await anna.chat.groups.setPublic(group, true);
    await restart(bert);
    assert.equal((await bert.say(group, "later")).nickname, "伯特");
  });

  test("shows nothing of the private time through a reply or an edit", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await privateGroup(anna, bert);
    await anna.say(group, "our secret");
    const earlier = await bert.sees(group, "our secret");
    const own = await bert.say(group, "my secret");
    await bert.chat.pause();
    await anna.chat.groups.setPublic(group, true);

    const seen = await visit(group, async () => {
      await bert.with(group).send({ text: "Agreed", replyTo: earlier });
      bert.chat.reconnect();
      const reply = await bert.sees(group, "Agreed");
      assert.equal((await anna.sees(group, "Agreed")).replyTo.text, "our secret");
      await bert.with(group).edit(reply, "Agreed!");
      await bert.sees(group, "Agreed!");

      assert.equal(bert.with(group).isPrivate(own), true);
      await assert.rejects(bert.with(group).edit(own, "my secret!"), { code: "invalid" });

      // A message of the public time is quoted, and its author is notified.
      await anna.chat.groups.join(group, { nickname: "Chair" });
      await anna.say(group, "news");
      await bert.say(group, "Good", { replyTo: await bert.sees(group, "news") });
      await bert.drained();
    });
    assert.match(seen, /Agreed!/);
    assert.match(seen, /&gt; news\nGood<.*<reply[^>]*\/Chair/);
    assert.doesNotMatch(seen, /secret/);
    assert.doesNotMatch(seen, NAMES);
  });

  test("leaves the choice to those who join it by themselves", async (t) => {
    const [anna, dora, emil] = await people(t, server, "anna", "dora", "emil");
    const group = await privateGroup(anna);
    await anna.chat.groups.setPublic(group, true);
    await dora.chat.groups.join(group, { nickname: "Dora" });
    await emil.chat.groups.join(group);
    for (const [one, nickname] of [
      [dora, "Dora"],
      [emil, userOf(emil)],
    ]) {
      const before = await one.say(group, `${nickname}?`);
      await restart(one);
      assert.equal((await one.say(group, nickname)).nickname, nickname);
      await one.with(group).edit(before, `${nickname}!`);
      await anna.sees(group, `${nickname}!`);
    }
  });

  test("does not tie a public nickname to an address when it becomes private again", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await privateGroup(anna, bert, carla);
    const dora = await server.addUser("dora-watching");
    await anna.chat.groups.setRole(group, dora, "member");
    await anna.chat.groups.setPublic(group, true);
    await bert.chat.groups.join(group, { nickname: "Night owl" });
    await bert.say(group, "hoot");
    const { nickname } = await carla.say(group, "public");
    await carla.chat.pause();

    await plainSession(server, dora, async (exchange) => {
      await exchange([joinAs(group, "dora")], /<subject/);
      await anna.chat.groups.setPublic(group, false);
      carla.chat.reconnect();
      await restart(bert);
      for (const one of [anna, bert, carla])
        assert.match((await one.say(group, one.address)).nickname, NAMES);
      const frames = await exchange([PING]);
      const named = frames.filter((frame) => /jid=.(bert|carla)/.test(frame)).join();
      assert.match(named, /carla/);
      assert.doesNotMatch(named, new RegExp(`Night owl|${nickname}`));
    });
  });
});
