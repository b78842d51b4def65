// The members of a private group that becomes public have not chosen to show their names to strangers.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { deviceOf, equals, people, plainSession } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

const server = await new Eider().start();
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
const BOOKMARKS = "urn:xmpp:bookmarks:1";
const OWNER = "http://jabber.org/protocol/muc#owner";
const NAMES = /名|anna|bert|carla/;
const NEUTRAL = /^anon-[0-9a-f]{6}$/;

const userOf = ({ address }) => address.split("@")[0];
const joinAs = (group, nickname) =>
  `<presence to='${group}/${nickname}'><x xmlns='http://jabber.org/protocol/muc'/></presence>`;
const sayIn = (group, text) =>
  `<message to='${group}' type='groupchat'><body>${text}</body></message>`;
const neutralNickname = async ({ chat }, group) =>
  (await chat.groups.rights(group)).neutralNickname;

/** A group of people with assigned names, who have all accepted it. */
async function privateGroup(owner, ...members) {
  const { server } = owner;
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
async function visit(group, work, on = server) {
  const address = await on.addUser(`visitor-${group.split("@")[0]}`);
  return plainSession(on, address, async (exchange) => {
    const frames = await exchange([joinAs(group, "Visitor")], /<subject/);
    await work();
    const history = `<iq type='set' id='q' to='${group}'><query xmlns='urn:xmpp:mam:2'/></iq>`;
    return [...frames, ...(await exchange([history]))].join("\n");
  });
}

/** Opens a room as most apps do, which send the whole form back. */
const openWithApp = (owner, group) =>
  plainSession(server, owner.address, async (exchange) => {
    const iq = (type, content) =>
      `<iq type='${type}' id='c' to='${group}'><query xmlns='${OWNER}'>${content}</query></iq>`;
    const form = (await exchange([iq("get", "")]))
      .join("")
      .match(/<x .*<\/x>/s)[0]
      .replace(/type=.form./, "type='submit'")
      .replace(/(roomconfig_membersonly[^>]*><value>)1/, (_, start) => `${start}0`);
    assert.match((await exchange([iq("set", form)])).join(), /type=.result/);
  });

const OPENERS = {
  "the library": (owner, group) => owner.chat.groups.setPublic(group, true),
  "a command": (_, group) => server.command("room", "set", group, "membersonly=0"),
  "another app": openWithApp,
};

describe("a group that becomes public", { concurrency: 3 }, () => {
  for (const [opener, open] of Object.entries(OPENERS))
    test(`shows no name and no address if ${opener} opens it`, async (t) => {
      const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
      const group = await privateGroup(anna, bert, carla);
      await carla.chat.close();
      await plainSession(server, carla.address, async (app) => {
        await app([joinAs(group, `名 ${userOf(carla)}`)], /<subject/);
        await open(anna, group);
        const seen = await visit(group, async () => {
          await app([sayIn(group, "app")], /<body>app/);
          for (const one of [anna, bert])
            assert.match((await one.say(group, `text ${one === anna}`)).nickname, NEUTRAL);
        });
        assert.match(seen, /<body>app<.*<body>text false</s);
        assert.doesNotMatch(seen, NAMES);
      });
    });

  test("hides the members of a group of the classic client, until it is private again", async (t) => {
    const [anna] = await people(t, server, "anna");
    for (const opener of ["a command", "another app"]) {
      const group = await privateGroup(anna);
      await server.command("room", "set", group, "announcemembers=0");
      await OPENERS[opener](anna, group);
      assert.doesNotMatch(await visit(group, () => anna.say(group, "public")), NAMES, opener);

      await anna.chat.groups.setPublic(group, false);
      await restart(anna);
      assert.match((await anna.say(group, "private")).nickname, NAMES, opener);
    }
  });

  test("shows no name if it is opened while the server is stopped", async (t) => {
    const stopped = await new Eider({ number: 1 }).start();
    const [anna, bert] = await people(t, stopped, "anna", "bert");
    const group = await privateGroup(anna, bert);
    await stopped.process.kill("SIGTERM");
    await stopped.command("room", "set", group, "membersonly=0");
    await stopped.start();

    const write = async () => assert.match((await bert.say(group, "public")).nickname, NEUTRAL);
    const seen = await visit(group, write, stopped);
    assert.match(seen, /<body>public</);
    assert.doesNotMatch(seen, NAMES);
  });

  test("shows its members if the operator asks for that", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = await privateGroup(anna);
    await server.command("room", "set", group, "membersonly=0", "whois=anyone");
    assert.match(await visit(group, () => {}), /\/名 anna.*jid=.anna/s);
  });

  test("hides the members of another kind of room only if the library opens it", async (t) => {
    const [anna] = await people(t, server, "anna");
    for (const [opener, open] of Object.entries(OPENERS)) {
      const group = `${opener.replace(" ", "-")}@conference.localhost`;
      const settings = ["whois=anyone", "announcemembers=1", "--owner", anna.address];
      await server.command("room", "create", group, ...settings);
      await anna.chat.groups.join(group);
      await open(anna, group);
      const seen = await visit(group, () => anna.say(group, "public"));
      assert.equal(NAMES.test(seen), opener !== "the library", opener);
    }
  });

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

    await plainSession(server, bert, async (phone) => {
      await phone([joinAs(group, "bert")], /<subject/);
      await anna.chat.groups.setPublic(group, true);
      const seen = await visit(group, async () => {
        await phone([sayIn(group, "awake")], /<body>awake/);
        await plainSession(server, bert, (laptop) =>
          laptop([joinAs(group, "bert"), sayIn(group, "laptop")], /<body>laptop/),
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
    await equals(() => bert.summary(group)?.name, "Parents");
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

    // Nor may a later member see it.
    await anna.chat.groups.setRole(group, await server.addUser("later"), "member");
    await bert.with(group).edit(own, "my secret?");
    const refused = await eventually(
      () => bert.messages(group).find(({ error }) => error) ?? false,
    );
    assert.deepEqual(
      [refused.text, refused.failedEdit, refused.error.code],
      ["my secret", "my secret?", "not-allowed"],
    );
    assert.equal(await bert.with(group).discard(refused), true);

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
    const neutral = await neutralNickname(emil, group);
    assert.match(neutral, NEUTRAL);
    for (const [one, nickname] of [
      [dora, "Dora"],
      [emil, neutral],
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

test("an anonymous public group shows no user name of those who have chosen none", async (t) => {
  const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
  const group = "square@conference.localhost";
  const settings = ["membersonly=0", "roomname=Square", "--owner", anna.address];
  await server.command("room", "create", group, ...settings);

  const seen = await visit(group, async () => {
    await bert.chat.groups.join(group);
    await server.command("room", "affiliate", group, "--member", carla.address);
    await equals(() => carla.summary(group)?.name, "Square");
    for (const one of [bert, carla]) {
      const { nickname } = await one.say(group, `first ${one === bert}`);
      assert.match(nickname, NEUTRAL);
      assert.equal(await neutralNickname(one, group), nickname);
      await restart(one);
      assert.equal((await one.say(group, `again ${nickname}`)).nickname, nickname);
    }

    await bert.chat.groups.join(group, { nickname: "伯特" });
    await restart(bert);
    assert.equal((await bert.say(group, "chosen")).nickname, "伯特");
    assert.equal(await neutralNickname(bert, group), undefined);
  });
  assert.doesNotMatch(seen, NAMES);
});

test("a random nickname is added to another app's bookmark, and so survives a restart", async (t) => {
  const [anna] = await people(t, server, "anna");
  const owner = await server.addUser("plaza-owner");
  const group = "plaza@conference.localhost";
  await server.command("room", "create", group, "membersonly=0", "--owner", owner);

  const nickname = await plainSession(server, anna.address, async (app) => {
    const ask = async (type, request) => {
      const pubsub = `<pubsub xmlns='http://jabber.org/protocol/pubsub'>${request}</pubsub>`;
      return (await app([`<iq type='${type}' id='b'>${pubsub}</iq>`])).join();
    };
    const conference = `<conference xmlns='${BOOKMARKS}' autojoin='true'/>`;
    // The library has to replace this setting.
    const options = `<publish-options><x xmlns='jabber:x:data' type='submit'>
      <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>
      <field var='pubsub#max_items'><value>1</value></field></x></publish-options>`;
    await ask(
      "set",
      `<publish node='${BOOKMARKS}'><item id='${group}'>${conference}</item></publish>${options}`,
    );
    await restart(anna);
    return eventually(async () => {
      const stored = await ask("get", `<items node='${BOOKMARKS}'/>`);
      return stored.match(/<nick>(.*)<\/nick>/)?.[1] ?? false;
    }, 250);
  });
  assert.match(nickname, NEUTRAL);
  await restart(anna);
  assert.equal((await anna.say(group, "again")).nickname, nickname);
});
