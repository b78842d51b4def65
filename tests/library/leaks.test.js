// What the library must neither reveal nor lose: the members of a group that becomes public, locations, deletions and keys.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  archivedTexts,
  deviceOf,
  equals,
  LIBRARY,
  library,
  people,
  plainSession,
} from "./support/devices.js";
import { omemo, Tab } from "./support/encrypted.js";
import { Eider, eventually, PASSWORD, run } from "./support/servers.js";

const server = await new Eider().start();
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
const bytesOf = (text) => Buffer.from(text, "latin1");
const PHOTO = bytesOf("\xff\xd8\xff\xe1\0\x0eExif\0\0Mantua\xff\xd9");
const VIDEO = bytesOf("\x1a\x45\xdf\xa3\x80\x12\x54\xc3\x67\x8cnear Mantua.");
const fetchFile = ({ file }) =>
  fetch(`http://127.0.0.1:${server.port}${new URL(file.url).pathname}`);

/** Replaces a device's client with one that has the same store. */
async function restart(device) {
  await device.chat.close();
  device.start();
  await eventually(() => device.chat.isListCurrent.get());
}

/** A group of people with assigned names, who are all in it. */
async function privateGroup(owner, ...members) {
  for (const { address } of [owner, ...members])
    await server.command("user", "profile", address, "--name", `名 ${address.split("@")[0]}`);
  const group = await owner.chat.groups.create({ name: "Parents" });
  for (const { address, chat } of members) {
    await server.command("room", "affiliate", group, "--member", address);
    await eventually(() => chat.groups.members(group).then(Boolean));
  }
  await equals(
    async () => (await owner.chat.groups.members(group)).every(({ isPresent }) => isPresent),
    true,
  );
  return group;
}

const isAnonymous = async ({ chat }, group) => (await chat.groups.rights(group)).isAnonymous;

async function setPublic(group, isPublic, owner, ...members) {
  await owner.chat.groups.setPublic(group, isPublic);
  for (const one of [owner, ...members]) await equals(() => isAnonymous(one, group), isPublic);
}

/** Everything that a stranger's app gets from a group, while `work` runs and when it asks afterwards. */
async function visit(group, work) {
  const address = await server.addUser(`visitor-${group.split("@")[0]}`);
  return plainSession(server, address, async (exchange) => {
    const join = `<presence to='${group}/Visitor'><x xmlns='http://jabber.org/protocol/muc'/></presence>`;
    const frames = await exchange([join], /<subject/);
    await work(address);
    const lists = ["affiliation='member'", "affiliation='owner'", "role='participant'"].map(
      (item) => `<query xmlns='http://jabber.org/protocol/muc#admin'><item ${item}/></query>`,
    );
    for (const query of [...lists, "<query xmlns='http://jabber.org/protocol/disco#items'/>"])
      frames.push(...(await exchange([`<iq type='get' id='q' to='${group}'>${query}</iq>`])));
    const history = `<iq type='set' id='q' to='${group}'><query xmlns='urn:xmpp:mam:2'/></iq>`;
    return [...frames, ...(await exchange([history]))].join("\n");
  });
}

describe("a group that becomes public", { concurrency: 3 }, () => {
  test("shows a visitor no address, and no member who only reads", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await privateGroup(anna, bert, carla);
    await carla.say(group, "private");
    await setPublic(group, true, anna, bert, carla);

    const seen = await visit(group, async (visitor) => {
      carla.with(group).setTyping(true);
      await restart(carla);
      const said = await bert.say(group, "public");
      carla.with(group).markRead(await carla.sees(group, said.text));

      // The owner still sees everybody, so that she can mute and ban.
      const present = (await anna.chat.groups.members(group)).filter((one) => one.isPresent);
      assert.deepEqual(
        present.map(({ address }) => address).sort(),
        [anna.address, bert.address, carla.address, visitor].sort(),
      );
    });
    assert.match(seen, /<body>public</);
    assert.doesNotMatch(seen, /(anna|bert)\d+@|carla/);
  });

  test("keeps its members' own and encrypted messages, and can be private again", async (t) => {
    const [anna, bert] = await Promise.all(
      ["anna", "bert"].map(async (name) => {
        const tab = await Tab.open(server, await server.addUser(`${name}-keys`));
        t.after(() => tab.chat.close());
        return tab;
      }),
    );
    const group = await privateGroup(anna, bert);
    await bert.say(group, "plain");
    await anna.omemo.setEncrypted(group, true);
    await anna.say(group, "secret");
    await bert.sees(group, "secret");
    const shown = () => bert.messages(group).map(({ text, isOwn }) => [text, isOwn]);
    const before = [
      ["plain", true],
      ["secret", false],
    ];

    await setPublic(group, true, anna, bert);
    await restart(bert);
    await equals(shown, before);

    await setPublic(group, false, anna, bert);
    await anna.say(group, "secret again");
    const { sender, encryption } = await bert.sees(group, "secret again");
    assert.deepEqual([sender, encryption], [anna.address, { device: anna.id }]);
    await equals(
      async () =>
        (await bert.chat.groups.members(group)).map((one) => [one.address, one.isPresent]),
      [
        [anna.address, true],
        [bert.address, true],
      ],
    );
    await restart(bert);
    await equals(shown, [...before, ["secret again", false]]);
  });

  test("finds an absent member by the nickname of her messages", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const group = await privateGroup(anna, bert, carla);
    await setPublic(group, true, anna, bert, carla);
    const { nickname } = await carla.say(group, "Bye");
    await carla.chat.close();

    await bert.say(group, "@her", { mentions: [{ nickname, start: 0, end: 4 }] });
    const entry = await plainSession(server, carla.address, (exchange) =>
      exchange([
        `<iq type='get' id='i'><inbox xmlns='urn:xmpp:inbox:1'>
        <select xmlns='urn:eider:conversations:0' groups='all'/></inbox></iq>`,
      ]),
    );
    assert.match(entry.join(), /mention/);
    await restart(carla);
    assert.equal((await carla.say(group, "Back")).nickname, nickname);
  });

  test("does not name its visitors when it closes", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await privateGroup(anna);
    await server.command("room", "affiliate", group, "--member", bert.address);
    await setPublic(group, true, anna);
    await plainSession(server, bert.address, async (exchange) => {
      const join = `<presence to='${group}/App'><x xmlns='http://jabber.org/protocol/muc'/></presence>`;
      await exchange([join], /<subject/);
      await visit(group, () => setPublic(group, false, anna));
      const seen = (await exchange([PING])).join();
      assert.match(seen, /code=.172/);
      assert.doesNotMatch(seen, /visitor-/);
    });
  });

  test("stays anonymous when it closes, if it always was", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = "support@conference.localhost";
    await server.command("room", "create", group, "membersonly=0", "--owner", anna.address);
    for (const isPublic of [false, true, false]) await anna.chat.groups.setPublic(group, isPublic);
    const query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    const [info] = await plainSession(server, anna.address, (exchange) =>
      exchange([`<iq type='get' id='i' to='${group}'>${query}</iq>`]),
    );
    assert.match(info, /muc_membersonly/);
    assert.match(info, /muc_semianonymous/);
  });
});

test("a forwarded photo or video loses its location", async (t) => {
  const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
  const content = async (text) => (await fetchFile(await carla.sees(bert, text))).text();
  async function original(name, bytes) {
    await anna
      .with(bert)
      .send({ text: name, file: new File([bytes], name) }, { keepsMetadata: true });
    return bert.sees(anna, name);
  }

  for (const message of [await original("a.jpg", PHOTO), await original("a.webm", VIDEO)]) {
    await bert.with(carla).forward(message);
    assert.doesNotMatch(await content(message.text), /Mantua/);
  }

  const unknown = await original("a.avi", bytesOf("RIFF....AVI Mantua"));
  await assert.rejects(bert.with(carla).forward(unknown, { waitUntilStored: true }), {
    code: "cannot-remove-location",
  });
  await bert.with(carla).forward(unknown, { keepsMetadata: true });
  assert.match(await content("a.avi"), /Mantua/);
});

test("a file's deletion counts as unsent until the server has done it", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const sent = await anna.say(bert, "cat", { file: new File(["cat"], "cat.txt") });
  const error = "<error type='wait'><resource-constraint/></error>";
  anna.intercept = (frame) =>
    frame.includes("<delete ") && `<iq type='error' ${frame.match(/ id="[^"]+"/)[0]}>${error}</iq>`;
  await anna.with(bert).retract(sent);
  await eventually(() => anna.sent.filter((frame) => frame.includes("<delete ")).length > 1);

  const waiting = [{ conversation: bert.address, state: "queued" }];
  assert.deepEqual(anna.chat.unsent.get(), waiting);
  await restart(anna);
  assert.deepEqual(anna.chat.unsent.get(), waiting);
  anna.intercept = () => undefined;
  await anna.drained();
  assert.equal((await fetchFile(sent)).status, 404);
});

test("private messages in a group stay in the list over a restart", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const group = "square@conference.localhost";
  await server.command("room", "create", group, "membersonly=0", "--owner", anna.address);
  await anna.chat.groups.join(group, { nickname: "Anna" });
  await bert.chat.groups.join(group, { nickname: "伯特" });
  const chat = `${group}/伯特`;
  const row = () => [anna.summary(chat)?.latest?.text, anna.summary(chat)?.unread];
  await bert.say(`${group}/Anna`, "one");
  await equals(row, ["one", 1]);

  // The first restart shows the stored row. The retraction proves that the second one has read the archive.
  await restart(anna);
  assert.deepEqual(row(), ["one", 1]);
  // A private message reaches her only once she has joined again.
  await anna.chat.groups.members(group);
  anna.with(chat).markRead(await anna.sees(chat, "one"));
  await bert.say(`${group}/Anna`, "two");
  const last = await bert.say(`${group}/Anna`, "three");
  await equals(row, ["three", 2]);
  await anna.chat.pause();
  await anna.chat.close();
  const laptop = await (await deviceOf(t, anna)).online();
  await laptop.chat.groups.members(group);
  await bert.with(`${group}/Anna`).retract(last);
  await bert.drained();
  await restart(anna);
  await equals(row, ["two", 1]);
});

test("encryption needs a store that the app has chosen", async (t) => {
  const address = await server.addUser("storeless");
  const options = { url: `ws://127.0.0.1:${server.port}/ws`, address, password: PASSWORD };
  assert.throws(() => library.createChat({ ...options, encryption: omemo() }), {
    code: "invalid",
    message: /indexedDbStore/,
  });

  const encryption = omemo();
  const chat = library.createChat({ ...options, encryption, store: library.memoryStore() });
  t.after(() => chat.close());
  await eventually(() => Boolean(encryption.device.get()));
});

test("a nickname for contacts stays hidden after an export and an import", async (t) => {
  const [juliet, tybalt] = await people(t, server, "juliet", "tybalt");
  const NICK = "http://jabber.org/protocol/nick";
  await plainSession(server, juliet.address, (exchange) =>
    exchange([
      `<iq type='set' id='n'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='${NICK}'>
      <item id='current'><nick xmlns='${NICK}'>朱丽叶</nick></item></publish></pubsub></iq>`,
    ]),
  );
  const directory = `${server.directory}/export`;
  await server.command("export", directory);
  const other = await new Eider({ number: 1 }).start();
  await other.command("import", directory);

  const requests = [
    `<iq type='get' id='n'><names xmlns='urn:eider:names:0'><item jid='${juliet.address}'/></names></iq>`,
    `<iq type='get' id='v' to='${juliet.address}'><vCard xmlns='vcard-temp'/></iq>`,
  ];
  for (const request of requests) {
    const answerFor = async ({ address }) =>
      (await plainSession(other, address, (exchange) => exchange([request]))).join();
    assert.match(await answerFor(juliet), /朱丽叶/);
    assert.doesNotMatch(await answerFor(tybalt), /朱丽叶/);
  }
});

test("a photo of an unknown format is refused if it has GPS data", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const raw = (text) => ({ file: new File([bytesOf(`FUJIFILMCCD-RAW ${text}`)], "a.RAF") });
  const located = raw("\x88%\0\x04\0\0\0\x01");
  await assert.rejects(anna.with(bert).send(located, { waitUntilStored: true }), {
    code: "cannot-remove-location",
  });
  await anna.with(bert).send(located, { waitUntilStored: true, keepsMetadata: true });
  await anna.with(bert).send(raw("pixels"), { waitUntilStored: true });
});

test("a page whose store is in memory asks before it drops unsent work", async (t) => {
  // Node.js has no window.
  const page = new EventTarget();
  for (const name of ["addEventListener", "removeEventListener"]) {
    globalThis[name] = page[name].bind(page);
    t.after(() => delete globalThis[name]);
  }
  const asks = () => !page.dispatchEvent(new Event("beforeunload", { cancelable: true }));
  const address = await server.addUser("forgetful");
  for (const store of [undefined, library.memoryStore()]) {
    const anna = await (await deviceOf(t, { server, address }, { store })).online();

    await anna.chat.pause();
    await anna.with(address).send({ text: "later" });
    assert.equal(asks(), true);
    anna.chat.reconnect();
    await anna.drained();
    assert.equal(asks(), false);

    await anna.chat.pause();
    await anna.with(address).send({ text: "never" });
    await anna.chat.close();
    assert.equal(asks(), false);
  }
});

test("a script whose store is in memory sends before it closes, or says what is lost", async () => {
  const address = await server.addUser("script");
  async function script(text, ending) {
    const options = { url: `ws://127.0.0.1:${server.port}/ws`, address, password: PASSWORD };
    const program = `import { createChat } from "${LIBRARY}/index.js";
      const chat = createChat(${JSON.stringify(options)});
      const send = () => chat.conversation(chat.address).send({ text: "${text}" });
      ${ending}`;
    return (await run(process.execPath, ["--input-type=module", "--eval", program])).stderr;
  }

  assert.equal(await script("kept", "await send(); await chat.close();"), "");
  for (const ending of ["await chat.close();", "process.exit();"]) {
    const output = await script("lost", `await chat.pause(); await send(); ${ending}`);
    assert.equal(output.match(/has 1 unsent message/g)?.length, 1, ending);
  }
  assert.deepEqual(await archivedTexts(server, address), ["kept"]);
});

test("a logout that cannot reach the server ends the browser's push subscription", async (t) => {
  const ended = [];
  const endpoints = ["https://push.invalid/other", "https://push.invalid/chat"];
  const workers = endpoints.map((endpoint) => {
    const subscription = { endpoint, unsubscribe: async () => ended.push(endpoint) };
    return { pushManager: { getSubscription: async () => subscription } };
  });
  navigator.serviceWorker = { getRegistrations: async () => workers };
  t.after(() => delete navigator.serviceWorker);
  const [anna] = await people(t, server, "anna");
  anna.intercept = (frame) =>
    frame.includes("webpush") && `<iq type='result' ${frame.match(/ id="[^"]+"/)[0]}/>`;
  await anna.chat.push.enable({ endpoint: endpoints[1] });

  // The page is loaded again without a network, so it cannot repeat `enable`.
  await anna.chat.close();
  anna.proxy.isDown = true;
  anna.start();
  await equals(() => anna.chat.status.get().state, "offline");
  assert.equal(await anna.chat.logout(), false);
  assert.deepEqual(ended, [endpoints[1]]);
});
