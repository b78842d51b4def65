// Searches, files and selections in the library and the page, and what they do about other servers. It needs no server or browser.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { leadOf, matchIn } from "../../web/chat/list/excerpt.js";
import { Slides } from "../../web/chat/messages/slides.js";
import { extendedTo, selectedIn, toggled } from "../../web/chat/selection/keys.js";
import { zip } from "../../web/chat/selection/zip.js";
import { createChat, memoryStore } from "../../web/client/index.js";
import { parse } from "../../web/client/vendor/xmpp.js";
import { FakeClock } from "./support/fake-clock.js";
import { ACCOUNT, FakeServer, JOINED } from "./support/fake-server.js";

const BERT = "bert@example.org";
const ROMEO = "romeo@far.example";
const body = (text) => `<body>${text}</body>`;
const photo = (name) =>
  `${body(`https://example.org/${name}`)}<x xmlns='jabber:x:oob'><url>https://example.org/${name}</url></x>`;
const textsOf = ({ messages }) => messages.map(({ text }) => text);
const answer = ({ attrs }, payload = "") => `<iq type='result' id='${attrs.id}'>${payload}</iq>`;

/**
 * A client of the fake server, whose archives ignore all filters as Prosody's do. `intercept` can return the frames that answer a
 * request instead. With `isRemote`, the joined group belongs to another server.
 */
async function start(t, { isRemote = false, intercept = () => undefined } = {}) {
  const clock = new FakeClock(t);
  const server = new FakeServer(clock);
  if (isRemote) server.remote.add(JOINED);
  const store = memoryStore();
  const world = { clock, server, sent: [] };

  function reply(request) {
    if (request.attrs.type === "result") return [];
    if (isRemote && request.getChild("query", "http://jabber.org/protocol/disco#items"))
      return [answer(request, "<query><item jid='groups.example.org'/></query>")];
    if (request.getChild("enable", "urn:xmpp:push:0") || request.getChild("disable"))
      return [answer(request)];
    return intercept(request);
  }
  class WebSocket extends server.WebSocket {
    constructor() {
      super();
      const { send } = this;
      world.receive = this.write;
      this.send = (frame) => {
        world.sent.push(frame);
        const frames = frame.startsWith("<iq") && reply(parse(frame));
        if (!frames) return send(frame);
        this.handled++;
        frames.forEach(this.write);
      };
    }
  }
  world.connect = async () => {
    const login = { url: "wss://example.org/ws", address: ACCOUNT, password: () => "secret" };
    world.chat = createChat({ ...login, store, WebSocket });
    await clock.pass(500);
  };
  await world.connect();
  return world;
}

const fieldOf = (request, name) =>
  request
    .getChild("query")
    ?.getChild("x")
    ?.getChildren("field")
    .find(({ attrs }) => attrs.var.endsWith(name));

describe("the search", () => {
  test("in a remote group finds only matches, keeps its words, and reaches the start", async (t) => {
    const { clock, server, chat, sent } = await start(t, { isRemote: true });
    const write = (text) => server.write(JOINED, "bert", body(text), { isMissed: true });
    write("The first café");
    for (let count = 0; count < 1200; count++) write("Small talk");
    write("Cafés in der Straße");

    const options = { conversation: JOINED };
    const newest = await clock.wait(chat.searchInPages("cafe", options));
    assert.deepEqual(textsOf(newest), ["Cafés in der Straße"]);
    const all = await clock.wait(newest.loadOlder());
    assert.deepEqual(textsOf(all), ["Cafés in der Straße", "The first café"]);
    assert.equal(all.loadOlder, undefined);
    assert.equal((await clock.wait(chat.search("STRASSE", options))).length, 1);
    assert.doesNotMatch(sent.join(), /cafe|strasse/i);

    const many = await clock.wait(chat.searchInPages("talk", options));
    assert.equal(many.messages.length, 50);
    assert.equal((await clock.wait(many.loadOlder())).messages.length, 100);
  });

  test("continues where the server has stopped comparing, a few times for each call", async (t) => {
    const result = (queryid, number, text) =>
      `<message><result xmlns='urn:xmpp:mam:2' queryid='${queryid}' id='row${number}'><forwarded>
        <delay xmlns='urn:xmpp:delay' stamp='${2000 + number}-01-01T00:00:00Z'/>
        <message type='chat' from='${BERT}/x' id='${number}'>${body(text)}</message></forwarded></result></message>`;
    const starts = [];
    /** Each request compares one of six rows. The whole word in the first row is always found. */
    function intercept(request) {
      if (!fieldOf(request, "fulltext")) return undefined;
      const query = request.getChild("query");
      const row = Number(query.getChild("set").getChildText("before").slice(3) || 7) - 1;
      starts.push(row);
      const mark = row > 1 ? `<whole-words xmlns='urn:eider:mam:0' beyond='row${row}'/>` : "";
      return [
        result(query.attrs.queryid, 1, "cafe"),
        ...([2, 4].includes(row) ? [result(query.attrs.queryid, row, `Café ${row}`)] : []),
        answer(request, `<fin complete='true'>${mark}</fin>`),
      ];
    }
    const { clock, chat } = await start(t, { intercept });

    const newest = await clock.wait(chat.searchInPages("cafe", { conversation: BERT }));
    assert.deepEqual(textsOf(newest), ["Café 4", "cafe"]);
    assert.deepEqual(starts, [6, 5, 4, 3]);
    const all = await clock.wait(newest.loadOlder());
    assert.deepEqual(textsOf(all), ["Café 4", "Café 2", "cafe"]);
    assert.equal(all.loadOlder, undefined);
  });
});

describe("a timeline of files", () => {
  const namesIn = (timeline) => timeline.get().messages.map(({ file, text }) => file?.name ?? text);

  test("has the files and their captions", async (t) => {
    const { clock, server, chat, sent } = await start(t);
    const first = server.write(BERT, "bert", photo("first.jpg"));
    const caption = `<caption xmlns='urn:eider:client:0' of='${first}'/>`;
    server.write(BERT, "bert", body("At the lake") + caption);
    for (let count = 0; count < 120; count++) server.write(BERT, "bert", body("Small talk"));
    const second = server.write(BERT, "bert", photo("second.jpg"));

    const timeline = chat.conversation(BERT).timeline({ onlyFiles: true });
    await clock.pass(1000);
    assert.match(sent.join(), /only-files/);
    assert.deepEqual(namesIn(timeline), ["first.jpg", "At the lake", "second.jpg"]);

    server.write(BERT, "bert", `<retract xmlns='urn:xmpp:message-retract:1' id='${second}'/>`);
    server.write(BERT, "bert", body("More talk"));
    server.write(BERT, "bert", photo("third.jpg"));
    await clock.pass(100);
    assert.deepEqual(namesIn(timeline), ["first.jpg", "At the lake", "third.jpg"]);
  });

  test("sends a remote group no filter", async (t) => {
    const { clock, server, chat, sent } = await start(t, { isRemote: true });
    server.write(JOINED, "bert", photo("first.jpg"));
    server.write(JOINED, "bert", body("Small talk"));
    const timeline = chat.conversation(JOINED).timeline({ onlyFiles: true });
    await clock.pass(1000);
    assert.deepEqual(namesIn(timeline), ["first.jpg"]);
    assert.doesNotMatch(sent.join(), /only-files/);
  });
});

describe("a session waits in its groups", () => {
  const TOKEN = { service: "fcm", token: "her-phone" };
  /** For each login, whether it has asked for a resumable session, and `closed` for each clean end. */
  const sessionsIn = (sent) =>
    sent.flatMap((frame) => {
      if (frame.startsWith("<close")) return "closed";
      return frame.startsWith("<authenticate") ? /resume="true"/.test(frame) : [];
    });

  async function run(world, change) {
    await world.clock.wait(change(world.chat.push));
    await world.clock.pass(5000);
    await world.clock.wait(world.chat.close());
    return sessionsIn(world.sent.splice(0));
  }

  test("only while it has push and a remote private group", async (t) => {
    const world = await start(t, { isRemote: true });
    assert.deepEqual(await run(world, async () => {}), [false, "closed"]);
    await world.connect();
    assert.deepEqual(await run(world, (push) => push.enable(TOKEN)), [false, true]);
    await world.connect();
    assert.deepEqual(await run(world, (push) => push.enable(TOKEN)), [true]);
    await world.connect();
    assert.deepEqual(await run(world, (push) => push.disable()), [true, "closed"]);
    await world.connect();
    assert.deepEqual(await run(world, async () => {}), [false, "closed"]);
  });

  test("not for a local group", async (t) => {
    assert.deepEqual(await run(await start(t), (push) => push.enable(TOKEN)), [false, "closed"]);
  });

  test("not after a logout", async (t) => {
    const { clock, chat, sent } = await start(t, { isRemote: true });
    await clock.wait(chat.push.enable(TOKEN));
    await clock.pass(5000);
    await clock.wait(chat.logout());
    assert.deepEqual(sessionsIn(sent), [false, true, "closed"]);
  });
});

test("a new contact has the name from the request, and the profile once it is readable", async (t) => {
  let hasAccepted = false;
  const intercept = (request) =>
    hasAccepted &&
    request.getChild("vCard") && [answer(request, "<vCard><FN>Romeo Montague</FN></vCard>")];
  const { clock, chat, receive } = await start(t, { intercept });
  const nameOf = async (address) => (await clock.wait(chat.people.profile(address))).name;
  const changed = [];
  chat.people.onProfile((address) => changed.push(address));

  for (const from of [ROMEO, BERT])
    receive(
      `<presence type='subscribe' from='${from}'><nick xmlns='http://jabber.org/protocol/nick'>Romeo</nick></presence>`,
    );
  await clock.pass(100);
  assert.deepEqual([await nameOf(ROMEO), await nameOf(BERT)], ["Romeo", undefined]);

  hasAccepted = true;
  changed.length = 0;
  receive(
    `<iq type='set' id='push'><query xmlns='jabber:iq:roster'><item jid='${ROMEO}' subscription='both'/></query></iq>`,
  );
  await clock.pass(100);
  assert.deepEqual(changed, [ROMEO]);
  assert.equal(await nameOf(ROMEO), "Romeo Montague");
});

test("a result marks its match, whatever the accents", () => {
  for (const [text, query, marked] of [
    ["🎂 Im Café", "cafe tea", "Café"],
    ["Mu\u0308ller, Mu\u0308", "mu", "Mu\u0308"],
    ["Die Straße", "strass", "Straß"],
    ["a birthday, a Day", "(day", "Day"],
    ["我买了手机", "手机", "手机"],
    ["Tea", "cafe", undefined],
    ["Tea?", "?", undefined],
  ]) {
    const match = matchIn(text, query);
    assert.equal(match && text.slice(match.start, match.end), marked, text);
  }
});

describe("the viewer", () => {
  /** The chat has loaded only the photo `second.jpg`, which has more texts on each side than a timeline loads. */
  async function open(t) {
    const world = await start(t);
    const { clock, server, chat } = world;
    const ids = {};
    for (const name of ["first.jpg", "second.jpg", "third.jpg"]) {
      for (let count = 0; count < 70; count++) server.write(BERT, "bert", body("Small talk"));
      ids[name] = server.write(BERT, "bert", photo(name));
    }
    const conversation = chat.conversation(BERT);
    const { row } = server.conversation(BERT).messages.find(({ id }) => id === ids["second.jpg"]);
    const timeline = conversation.timeline({ around: { ids: { stanza: row.id } } });
    await clock.pass(1000);

    const withFiles = timeline.get().messages.filter(({ file }) => file);
    assert.equal(withFiles.length, 1);
    const slides = new Slides(
      {
        chat: timeline,
        openFiles: (around) => conversation.timeline({ around, onlyFiles: true }),
        viewableIn: ({ file }) => (file ? [file] : []),
      },
      { key: withFiles[0].key, url: withFiles[0].file.url },
    );
    return { ...world, ids, slides, timeline };
  }

  test("reaches both ends without extending the chat", async (t) => {
    const { clock, slides, timeline } = await open(t);
    const { messages } = timeline.get();
    const shown = [];
    for (const direction of [-1, -1, 1, 1, 1]) {
      await clock.wait(slides.move(direction));
      const { file, hasReactions, isSeeking } = slides.shown.get();
      assert.equal(hasReactions, file.name === "second.jpg");
      assert.equal(isSeeking, false);
      shown.push(file.name);
    }
    assert.deepEqual(shown, ["first.jpg", "first.jpg", "second.jpg", "third.jpg", "third.jpg"]);
    assert.deepEqual([slides.shown.get().hasPrevious, slides.shown.get().hasNext], [true, false]);
    assert.deepEqual(timeline.get().messages, messages);
  });

  test("follows only the latest step, and ends with a deleted photo", async (t) => {
    const { clock, server, slides, ids } = await open(t);
    const steps = [slides.move(-1), slides.move(1)];
    assert.equal(slides.shown.get().isSeeking, true);
    await clock.wait(Promise.all(steps));
    assert.equal(slides.shown.get().file.name, "third.jpg");

    const retraction = `<retract xmlns='urn:xmpp:message-retract:1' id='${ids["third.jpg"]}'/>`;
    server.write(BERT, "bert", retraction);
    await clock.pass(100);
    assert.equal(slides.shown.get(), undefined);
  });
});

describe("a selection", () => {
  const messages = [
    { key: "photo" },
    { key: "caption", captionOf: "photo" },
    { key: "joined", event: {} },
    { key: "renamed", renamedTo: "Tennis" },
    { key: "deleted", retracted: {} },
    { key: "one" },
    { key: "two" },
  ];
  const inOneBubble = new Map([["photo", messages[1]]]);
  const apart = new Map();

  test("takes or drops a whole album, and extends to a range", () => {
    assert.deepEqual(toggled(["one"], ["one", "two"]), ["one", "two"]);
    assert.deepEqual(toggled(["photo", "one", "two"], ["one", "two"]), ["photo"]);
    const range = (captions) => extendedTo(["two"], "photo", messages, captions);
    assert.deepEqual(range(inOneBubble), ["two", "one", "photo"]);
    assert.deepEqual(range(apart), ["two", "caption", "one", "photo"]);
    assert.deepEqual(extendedTo(["gone"], "one", messages, apart), ["gone", "one"]);
  });

  test("has the chat's order, and a caption with its file only if they share a bubble", () => {
    const keysOf = (keys, captions) =>
      selectedIn(keys, messages, captions).map(({ message, caption }) => [
        message.key,
        caption?.key,
      ]);
    assert.deepEqual(keysOf(["two", "caption", "deleted", "photo"], inOneBubble), [
      ["photo", "caption"],
      ["two", undefined],
    ]);
    assert.deepEqual(keysOf(["caption"], apart), [["caption", undefined]]);
    assert.deepEqual(keysOf(["photo"], apart), [["photo", undefined]]);
  });

  test("is saved as an archive whose names are safe and distinct", async () => {
    const names = ["Café.jpg", "café.jpg", "../../.profile", ""];
    const blob = new Blob(["123456789"]);
    const archive = await zip(names.map((name) => ({ name, time: Date.now(), blob })));
    const bytes = Buffer.from(await archive.arrayBuffer());

    // Reads it as other programs do, from the directory at its end.
    const found = [];
    let at = bytes.readUInt32LE(bytes.length - 6);
    while (bytes.readUInt32LE(at) === 0x02014b50) {
      const [nameBytes, local] = [bytes.readUInt16LE(at + 28), bytes.readUInt32LE(at + 42)];
      const content = local + 30 + bytes.readUInt16LE(local + 26);
      assert.equal(bytes.readUInt32LE(at + 16), 0xcbf43926);
      assert.equal(
        bytes.toString("utf8", content, content + bytes.readUInt32LE(at + 20)),
        "123456789",
      );
      found.push(bytes.toString("utf8", at + 46, at + 46 + nameBytes));
      at += 46 + nameBytes;
    }
    assert.deepEqual(found, ["Café.jpg", "café (2).jpg", "_.._.profile", "_"]);
  });
});

test("a result's text starts with a whole word", () => {
  assert.equal(leadOf("Birthdays at the "), "Birthdays at the ");
  assert.equal(leadOf("Our birthdays are at the "), "…are at the ");
  assert.equal(leadOf(`${"字".repeat(30)} `), `…${"字".repeat(17)} `);
});
