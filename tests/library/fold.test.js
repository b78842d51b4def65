// From stanzas to messages, without a server.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { Group } from "../../web/client/src/groups/group.js";
import { findReaction } from "../../web/client/src/list/reactions.js";
import { Signal } from "../../web/client/src/live.js";
import { Archive } from "../../web/client/src/messages/archive.js";
import { fold } from "../../web/client/src/messages/fold.js";
import { Folder } from "../../web/client/src/messages/folder.js";
import { mentionsUser } from "../../web/client/src/messages/mentions.js";
import { readRecord, unwrap } from "../../web/client/src/messages/record.js";
import { checkOptions } from "../../web/client/src/options.js";
import { answerTo, capabilities } from "../../web/client/src/protocol/discovery.js";
import { parse } from "../../web/client/vendor/xmpp.js";

const account = "anna@example.org";
const ROOM = "room@rooms.example.org";
const body = (text) => `<body>${text}</body>`;
const edit = (id, text) => `${body(text)}<replace xmlns='urn:xmpp:message-correct:0' id='${id}'/>`;
const retract = (id, inner = "") =>
  `${body("fallback")}<retract xmlns='urn:xmpp:message-retract:1' id='${id}'>${inner}</retract>`;
const react = (id, ...emojis) =>
  `<reactions xmlns='urn:xmpp:reactions:0' id='${id}'>${emojis.map((one) => `<reaction>${one}</reaction>`).join("")}</reactions>`;
const link = (url) => `<x xmlns='jabber:x:oob'><url>${url}</url></x>`;
const MODERATED = "<moderated xmlns='urn:xmpp:message-moderate:1'/><reason>spam</reason>";
const message = (attributes, id, content) =>
  `<message xmlns='jabber:client' ${attributes} id='${id}'>${content}<origin-id xmlns='urn:xmpp:sid:0' id='${id}'/></message>`;
const anna = (id, content) =>
  message(`type='chat' from='${account}/a' to='bert@example.org'`, id, content);
const bert = (id, content) => message("type='chat' from='bert@example.org/b'", id, content);
const occupant = (nickname, person, id, content) =>
  message(
    `type='groupchat' from='${ROOM}${nickname && `/${nickname}`}'`,
    id,
    `${content}
    <occupant-id xmlns='urn:xmpp:occupant-id:0' id='${person}'/><stanza-id xmlns='urn:xmpp:sid:0' by='${ROOM}' id='s${id}'/>`,
  );

function records(stanzas, features = ["urn:xmpp:occupant-id:0"]) {
  const group = Object.assign(new Group({ account }, undefined, ROOM), { info: { features } });
  const reader = {
    account,
    now: Date.now,
    find: (address) => (address === ROOM ? group : undefined),
  };
  return stanzas
    .flatMap((text) => unwrap(parse(text), account) ?? [])
    .flatMap((stanza) => readRecord(stanza, reader) ?? []);
}
const folded = (...stanzas) => fold(records(stanzas));
const texts = (...stanzas) => folded(...stanzas).map(({ text }) => text);

test("copies are shown once, but a contact cannot hide a message by reusing its id", () => {
  assert.deepEqual(texts(bert(1, body("his")), anna(1, body("hers")), bert(1, body("his"))), [
    "his",
    "hers",
  ]);
});

test("only the user's server can say that her invitation was accepted", () => {
  const content = `${body("notice")}<accepted xmlns='urn:eider:invitation:0'/>`;
  const isNotice = (from) =>
    folded(message(`type='chat' from='${from}' to='${account}'`, 1, content))[0].acceptsInvitation;
  assert.equal(isNotice("bert@example.org"), true);
  assert.equal(isNotice("bert@example.org/phone"), undefined);
  assert.equal(isNotice("eve@far.example"), undefined);
});

test("a reference, a reply and the nickname as a word mention the user", () => {
  const isMention = (content, nickname = "Anna") =>
    mentionsUser(folded(occupant("Bert", "b", 1, content))[0], account, {
      address: ROOM,
      nickname,
    });
  const reference = (uri) =>
    `${body("You!")}<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:${uri}' begin='0' end='3'/>`;
  const reply = (to) =>
    `${body("Yes")}<reply xmlns='urn:xmpp:reply:0' id='s0' to='${ROOM}/${to}'/>`;
  for (const content of [
    reference(account),
    reference(`${ROOM}/Anna`),
    reply("Anna"),
    body("Hannah and @anna, look"),
  ])
    assert(isMention(content), content);
  for (const content of [
    reference("carla@example.org"),
    reply("Carla"),
    body("Hannah"),
    body("Annaé"),
    body("anna2"),
  ])
    assert(!isMention(content), content);
  assert(isMention(body("请问小明在吗"), "小明"));
  assert(isMention(body("请问Anna在吗")));
});

test("a summary has the newest reaction to the user's message, until it is withdrawn or a message follows", () => {
  const emojis = (...stanzas) => findReaction(records(stanzas), folded(...stanzas))?.emojis;
  const start = [anna(1, body("hers")), bert(2, body("his")), bert(3, react(1, "👍"))];
  assert.deepEqual(emojis(...start), ["👍"]);
  assert.deepEqual(emojis(...start, bert(4, react(2, "🎉")), anna(5, react(1, "😮"))), ["👍"]);
  assert.equal(emojis(...start, bert(4, react(1))), undefined);
  assert.equal(emojis(...start, bert(4, body("later"))), undefined);
});

test("messages that share a plain id stay apart", () => {
  const plain = (n) =>
    `<message from='bert@example.org' id='1'>${body(n)}<stanza-id xmlns='urn:xmpp:sid:0' by='${account}' id='${n}'/></message>`;
  assert.deepEqual(texts(plain(1), plain(2), plain(1)), ["1", "2"]);
});

test("the last edit counts, whichever version it names", () => {
  assert.deepEqual(
    texts(bert(1, body("a")), bert(2, edit(1, "b")), bert(3, edit(2, "c")), bert(2, edit(1, "b"))),
    ["c"],
  );
});

test("an edit is a message of its own only if its original cannot be loaded", () => {
  const edits = records([bert(2, edit(1, "b")), bert(3, edit(1, "c"))]);
  assert.deepEqual(fold(edits, { hasOlder: true }), []);
  assert.deepEqual(
    fold(edits).map(({ text }) => text),
    ["c"],
  );
});

test("a contact cannot edit, retract or moderate the user's message", () => {
  assert.equal(
    texts(
      anna(1, body("a")),
      bert(2, edit(1, "b")),
      bert(3, retract(1)),
      bert(4, retract(1, MODERATED)),
    )[0],
    "a",
  );
});

test("in a group, a message belongs to the person and not to the nickname", () => {
  const original = occupant("Bert", "b", 1, body("a"));
  assert.equal(
    texts(
      original,
      occupant("Bert", "x", 2, edit(1, "b")),
      occupant("Bert", "x", 3, retract("s1")),
    )[0],
    "a",
  );
  assert.deepEqual(texts(original, occupant("Robert", "b", 2, edit(1, "b"))), ["b"]);
  assert.deepEqual(folded(original, occupant("Robert", "b", 2, retract("s1")))[0].retracted, {
    by: "sender",
  });
});

test("occupant ids count only if the group assigns them", () => {
  const stanzas = [body("a"), edit(0, "b"), retract("s0")].map((content, id) =>
    occupant("Bert", "b", id, content),
  );
  assert.deepEqual(
    fold(records(stanzas, [])).map(({ text }) => text),
    ["a", "b"],
  );
});

test("an occupant cannot claim an address", () => {
  const claim = `<x xmlns='http://jabber.org/protocol/muc#user'><item jid='${account}'/></x>`;
  const [{ sender, isOwn }] = folded(occupant("Anna", "own", 1, body("a") + claim));
  assert.deepEqual([sender, isOwn], [undefined, false]);
});

test("only the group itself moderates", () => {
  const original = occupant("Bert", "b", 1, body("a"));
  assert.deepEqual(texts(original, occupant("room", "room", 2, retract("s1", MODERATED))), ["a"]);
  assert.deepEqual(folded(original, occupant("", "", 2, retract("s1", MODERATED)))[0].retracted, {
    by: "moderator",
    reason: "spam",
  });
});

test("tombstones look like the live retraction, which nothing undoes", () => {
  const tombstone = "<retracted xmlns='urn:xmpp:message-retract:1' id='4'/>";
  const rest = [anna(3, react(1, "👍")), bert(4, retract(1)), bert(5, edit(1, "again"))];
  const timeless = (...stanzas) => folded(...stanzas, ...rest).map((one) => ({ ...one, time: 0 }));
  const live = timeless(bert(1, body("a")), bert(2, edit(1, "b")));
  assert.deepEqual(live, timeless(bert(1, tombstone), bert(2, tombstone)));
  assert.deepEqual(
    live.map(({ text, reactions }) => [text, reactions]),
    [["", []]],
  );
});

test("a retraction covers all versions, whichever id of whichever version it names", () => {
  const inGroup = (id, content) => occupant("Bert", "b", id, content);
  const versions = (sender) =>
    [body("a"), edit(0, "b"), edit("o1", "c")].map((content, id) =>
      sender(id, content).replace("sid:0' id='", "$&o"),
    );
  for (const n of [0, 1, 2]) {
    for (const id of [n, `o${n}`])
      assert.deepEqual(texts(...versions(bert), bert(3, retract(id))), [""]);
    for (const id of [n, `o${n}`, `s${n}`]) {
      assert.deepEqual(texts(...versions(inGroup), inGroup(3, retract(id))), [""]);
      assert.deepEqual(texts(...versions(inGroup), occupant("Eve", "e", 3, retract(id))), ["c"]);
    }
    assert.deepEqual(
      texts(...versions(inGroup), occupant("", "", 3, retract(`s${n}`, MODERATED))),
      [""],
    );
  }
});

test("a reused id means the newest earlier message", () => {
  const [a, b, c] = ["a", "b", "c"].map((text) =>
    bert(text, body(text)).replace(`id='${text}'`, "id='1'"),
  );
  assert.deepEqual(texts(a, b, bert(2, retract(1)), c), ["a", "", "c"]);
  assert.deepEqual(texts(bert(2, retract(1)), c), ["c"]);
  assert.deepEqual(texts(bert(2, retract("c")), c), [""]);
  assert.equal(folded(a, anna(2, react(1, "👍")), b)[0].reactions.length, 1);
  assert.equal(
    folded(a, anna(2, `${body("yes")}<reply xmlns='urn:xmpp:reply:0' id='1'/>`), b)[1].replyTo.text,
    "a",
  );
});

test("the tombstone of an edit remains a version of its message", () => {
  const tombstone = "<retracted xmlns='urn:xmpp:message-retract:1' id='3'/>";
  assert.deepEqual(
    texts(bert(1, tombstone), bert(2, tombstone), bert(3, retract(1)), bert(4, edit(2, "again"))),
    [""],
  );
});

/** A remote group's archive that answers each query with the same row, and the user's other group. */
function remoteArchive(id, stanza) {
  const remote = "room@remote.example";
  const info = { features: ["urn:xmpp:occupant-id:0"] };
  const all = [ROOM, remote].map((address) =>
    Object.assign(new Group({ account }, undefined, address), { info }),
  );
  const groups = {
    account,
    now: Date.now,
    find: (address) => all.find((group) => group.address === address),
  };
  const received = new Signal();
  let queries = 0;
  async function request(_type, { attrs }) {
    assert.ok(++queries < 10, "the paging does not end");
    const result = `<result xmlns='urn:xmpp:mam:2' queryid='${attrs.queryid}' id='${id}'>
      <forwarded>${stanza}</forwarded></result>`;
    received.emit(parse(`<message from='${remote}'>${result}</message>`));
  }
  return { groups, archive: new Archive({ account, received, request }, groups, remote) };
}

test("a group's archive cannot say who is behind another group's occupant", async () => {
  const claim = `<x xmlns='http://jabber.org/protocol/muc#user'><item jid='${account}'/></x>`;
  const { groups, archive } = remoteArchive("1", occupant("Eve", "e", 1, body("a") + claim));
  assert.equal((await archive.page({})).rows[0].record, undefined);
  const [{ sender, isOwn }] = fold([readRecord(parse(occupant("Eve", "e", 2, body("b"))), groups)]);
  assert.deepEqual([sender, isOwn], [undefined, false]);
});

test("an archive that repeats its page is not read forever", async () => {
  for (const id of ["1", ""]) {
    const reading = remoteArchive(id, "").archive.backTo(() => false);
    await assert.rejects(reading, { code: "unsupported" });
  }
});

test("a person's reactions replace the earlier ones", () => {
  const [{ reactions }] = folded(
    anna(2, react(1, "👍")),
    bert(1, body("a")),
    bert(3, react(1, "🎉")),
    bert(4, react(1, "👍", "👍")),
  );
  const senders = [account, "bert@example.org"];
  const people = senders.map((address) => ({ address, nickname: undefined }));
  assert.deepEqual(reactions, [{ emoji: "👍", senders, people, isOwn: true }]);
});

test("a reply shows the original instead of its sender's quotation", () => {
  const reply = bert(
    2,
    `${body("> 🎉🎉\nyes")}<reply xmlns='urn:xmpp:reply:0' id='1'/>
    <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='5'/></fallback>`,
  );
  const [original, { text, replyTo }] = folded(anna(1, body("real")), reply);
  assert.deepEqual([text, replyTo], ["yes", { id: "1", key: original.key, text: "real" }]);
  assert.deepEqual(folded(reply)[0].replyTo, { id: "1", text: "🎉🎉" });
});

test("a marker covers the earlier messages, and a receipt only one", () => {
  const marker = (id) => `<displayed xmlns='urn:xmpp:chat-markers:0' id='${id}'/>`;
  const own = [1, 2, 3, 4].map((id) => anna(id, body(id)));
  const messages = folded(
    ...own,
    bert(5, marker(2)),
    bert(6, "<received xmlns='urn:xmpp:receipts' id='4'/>"),
    anna(7, marker(4)),
  );
  assert.deepEqual(
    messages.map(({ state }) => state),
    ["read", "read", "sent", "delivered"],
  );
});

test("a queued edit is applied, and a failed one is reported", () => {
  const [original, change] = records([anna(1, body("a")), anna(2, edit(1, "b"))]);
  const error = { code: "forbidden", message: "no" };
  assert.equal(fold([original, { ...change, unsent: { state: "queued" } }])[0].text, "b");
  const [shown] = fold([original, { ...change, unsent: { state: "failed", error } }]);
  assert.deepEqual([shown.text, shown.state, shown.error], ["a", "sent", error]);
  assert.equal(shown.failedEdit, "b");
});

test("an archived error fails its message or edit, unless that has arrived after all", () => {
  const refusal = (id) =>
    message("type='error' from='bert@example.org'", id, "<error type='wait'><gone/></error>");
  const receipt = (id) => bert(8, `<received xmlns='urn:xmpp:receipts' id='${id}'/>`);
  const marker = bert(9, "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>");
  const shown = (...later) =>
    fold(records([anna(1, body("a")), ...later])).map(({ state, error }) => [state, !!error]);
  assert.deepEqual(shown(refusal(1)), [["failed", true]]);
  assert.deepEqual(shown(refusal(1), receipt(1)), [["delivered", false]]);
  assert.deepEqual(shown(refusal(1), marker), [["read", false]]);
  assert.deepEqual(shown(refusal(1), anna(2, retract(1)), refusal(2)), [["sent", false]]);
  assert.deepEqual(shown(receipt(1), anna(2, edit(1, "b")), refusal(2)), [["delivered", true]]);
});

test("only the account wraps carbons, and only a group its own messages", () => {
  const carbon = (from) =>
    `<message from='${from}'><sent xmlns='urn:xmpp:carbons:2'><forwarded>${anna(1, body("a"))}</forwarded></sent></message>`;
  const event = (
    from,
    inner,
  ) => `<message from='${from}'><event xmlns='http://jabber.org/protocol/pubsub#event'>
    <items node='urn:xmpp:mucsub:nodes:messages'><item>${inner}</item></items></event></message>`;
  const inner = occupant("Bert", "b", 1, body("b"));
  assert.deepEqual(texts(carbon(account), event(ROOM, inner)), ["a", "b"]);
  assert.deepEqual(
    texts(carbon("bert@example.org"), event(`${ROOM}/Eve`, inner), event(ROOM, bert(1, body("c")))),
    [],
  );
});

test("only HTTP links become files, and encrypted messages are marked", () => {
  const linked = (id, url) => bert(id, body(url) + link(url));
  const encrypted = bert(
    3,
    `${body("fallback")}<encrypted xmlns='urn:xmpp:omemo:2'><payload/></encrypted>`,
  );
  const messages = folded(
    linked(1, "javascript:alert(1)"),
    linked(2, "https://example.org/100%"),
    encrypted,
  );
  assert.deepEqual(
    messages.map(({ file, unsupported }) => file?.name ?? unsupported),
    [undefined, "100%", "encrypted"],
  );
});

test("folding again keeps the objects of unchanged messages", () => {
  const all = records([bert(1, body("one")), bert(2, body("two")), bert(3, edit(2, "2"))]);
  const folder = new Folder();
  const before = folder.fold(all.slice(0, 2), { hasOlder: false });
  const after = folder.fold(all, { hasOlder: false });
  assert.equal(after[0], before[0]);
  assert.deepEqual([before[1].text, after[1].text], ["two", "2"]);
});

test("folding again after any change equals folding from the start", () => {
  let seed = 1;
  const random = (limit) => (seed = (seed * 48271) % 2147483647) % limit;
  const pick = (list) => list[random(list.length)];
  const contents = [
    body,
    body,
    retract,
    (id) => edit(id, seed),
    (id) => react(id, seed),
    (id) => `${body(seed)}<reply xmlns='urn:xmpp:reply:0' id='${id}'/>`,
    (id) => `<retracted xmlns='urn:xmpp:message-retract:1' id='${id}'/>`,
    (id) => `<displayed xmlns='urn:xmpp:chat-markers:0' id='${id}'/>`,
    (id) => `<received xmlns='urn:xmpp:receipts' id='${id}'/>`,
    (id) => `${body(seed)}<caption xmlns='urn:eider:client:0' of='${id}'/>`,
    (id) => attach(id, `${URL}?${seed}`),
    share,
  ];
  const inChat = () => pick([anna, bert])(random(40), pick(contents)(random(40)));
  const inGroup = () =>
    occupant("Nick", random(2), random(40), pick(contents)(pick(["", "s"]) + random(40)));
  for (const stanza of [inChat, inGroup]) {
    const pool = records(Array.from({ length: 200 }, stanza));
    const current = pool.slice(0, 25);
    const folder = new Folder();
    for (let step = 0; step < 600; step++) {
      if (step % 2) current.splice(random(current.length), 1);
      else current.splice(random(current.length + 1), 0, pick(pool));
      const options = { hasOlder: step % 100 < 50 };
      assert.deepEqual(folder.fold(current, options), fold(current, options));
    }
  }
});

test("malformed and overlapping mentions are left out", () => {
  const mention = (uri, begin, end) =>
    `<reference xmlns='urn:xmpp:reference:0' type='mention' uri='${uri}' begin='${begin}' end='${end}'/>`;
  const all = [
    ["xmpp:a@b", 0, 3],
    ["xmpp:c@d", 2, 4],
    ["xmpp:%", 4, 5],
    ["https://b", 4, 5],
    ["xmpp:e@f", 5, "x"],
  ];
  const [{ mentions }] = folded(
    bert(1, body("abcdef") + all.map((one) => mention(...one)).join("")),
  );
  assert.deepEqual(mentions, [{ address: "a@b", start: 0, end: 3 }]);
});

test("what the server counts as unread is a message, even without a text", () => {
  const contents = [
    "<body/>",
    "<file-sharing xmlns='urn:xmpp:sfs:0'/>",
    "<openpgp xmlns='urn:xmpp:openpgp:0'/>",
    "<invite xmlns='urn:xmpp:call-invites:0'/>",
  ];
  const kinds = folded(...contents.map((content, id) => bert(id, content))).map(
    ({ unsupported }) => unsupported,
  );
  assert.deepEqual(kinds, [undefined, undefined, "encrypted", "call"]);
});

test("the announced hash is that of the features", () => {
  const request = parse(
    "<iq type='get'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>",
  );
  const info = answerTo(request, account).getChild("query");
  const { category, type } = info.getChild("identity").attrs;
  const features = info.getChildren("feature").map(({ attrs }) => `${attrs.var}<`);
  assert.equal(
    capabilities().attrs.ver,
    createHash("sha1")
      .update(`${category}/${type}//<${features.join("")}`)
      .digest("base64"),
  );
});

test("only the developer's own machine is reached without TLS", () => {
  const check = (url) => checkOptions({ url, address: account, WebSocket: class {} });
  for (const url of [
    "wss://example.org/ws",
    "ws://localhost",
    "ws://[::1]:80/ws",
    "ws://10.0.2.2:5280/ws",
  ])
    check(url);
  for (const url of [
    "ws://localhost.example.org",
    "ws://localhost:1@example.org",
    "ws://10.0.2.20",
    "wss://",
    "",
    undefined,
  ]) {
    assert.throws(() => check(url), { code: "invalid" });
  }
});

test("a file's details are read only if they are well-formed", () => {
  const shared = (target) => `<file-sharing xmlns='urn:xmpp:sfs:0'>
    <file xmlns='urn:xmpp:file:metadata:0'><size>12</size><width>-1</width><height>1e9</height></file>
    <sources><url-data xmlns='http://jabber.org/protocol/url-data' target='${target}'/></sources></file-sharing>`;
  assert.deepEqual(
    folded(bert(1, shared("https://example.org/a.png")), bert(2, shared("javascript:0"))).map(
      ({ file }) => file,
    ),
    [
      { name: "a.png", size: 12, url: "https://example.org/a.png" },
      { name: "", size: 12, progress: 0 },
    ],
  );
});

const URL = "https://example.org/a.png";
const sources = (url, id = "f") =>
  `<sources xmlns='urn:xmpp:sfs:0' id='${id}'><url-data xmlns='http://jabber.org/protocol/url-data' target='${url}'/></sources>`;
const share = (name, inner = "", id = "f") =>
  `<file-sharing xmlns='urn:xmpp:sfs:0' id='${id}'><file xmlns='urn:xmpp:file:metadata:0'><name>${name}</name></file>${inner}
  </file-sharing>`;
const attach = (id, url, file) =>
  `${body(url)}${link(url)}<attach-to xmlns='urn:xmpp:message-attaching:1' id='${id}'/>${sources(url, file)}`;
const filesOf = (...stanzas) =>
  folded(...stanzas).map(({ text, file, moreFiles = [] }) => [
    text,
    ...[file, ...moreFiles].map((one) => one?.url),
  ]);

test("a file in two stanzas is one message, with the ids of its announcement", () => {
  const announcement = bert(1, body("Our cat") + share("cat.png"));
  assert.deepEqual(folded(announcement)[0].file, { name: "cat.png", progress: 0 });
  assert.deepEqual(
    folded(announcement, bert(2, attach(1, URL))).map(({ text, file, ids }) => [
      text,
      file,
      ids.id,
    ]),
    [["Our cat", { name: "cat.png", url: URL }, "1"]],
  );
  const [inGroup] = folded(
    occupant("Bert", "b", 1, share("a")),
    occupant("Bert", "b", 2, attach("s1", URL)),
  );
  assert.deepEqual([inGroup.file.url, inGroup.ids.stanza, inGroup.ids.source], [URL, "s1", "s2"]);
  assert.deepEqual(filesOf(bert(2, attach(1, URL))), [["", URL]]);
  assert.deepEqual(filesOf(announcement, bert(2, attach(1, URL)), bert(3, retract(1))), [
    ["", undefined],
  ]);
});

test("a source changes neither somebody else's file nor one that has a URL", () => {
  const other = "https://example.net/b.png";
  assert.deepEqual(filesOf(bert(1, share("a", sources(URL))), bert(2, attach(1, other))), [
    ["", URL],
  ]);
  assert.deepEqual(
    filesOf(occupant("Bert", "b", 1, share("a")), occupant("Eve", "e", 2, attach("s1", other))),
    [
      ["", undefined],
      ["", other],
    ],
  );
});

test("files are read in the shapes of other apps", () => {
  const second = "https://example.org/b.png";
  const media = `<reference xmlns='urn:xmpp:reference:0' type='data'><media-sharing xmlns='urn:xmpp:sims:1'>
    <file xmlns='urn:xmpp:jingle:apps:file-transfer:5'><name>summit.jpg</name></file>
    <sources><reference xmlns='urn:xmpp:reference:0' type='data' uri='${URL}'/></sources></media-sharing></reference>`;
  const fallback = "<fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:sfs:0'><body/></fallback>";
  for (const [content, ...expected] of [
    [body("Look") + media, "Look", URL],
    [body(URL) + media + link(URL) + share("a", sources(URL)), "", URL],
    [body("😘") + "<sticker xmlns='urn:xmpp:stickers:0'/>" + share("a", sources(URL)), "", URL],
    [body("I sent a file") + fallback + share("a", sources(URL)), "", URL],
    [body(`Two\n${URL}\n${second}`) + link(URL) + link(second), "Two", URL, second],
  ]) {
    assert.deepEqual(filesOf(bert(1, content)), [expected]);
  }
  const both = bert(1, share("a") + share("b", "", "g"));
  assert.deepEqual(filesOf(both, bert(2, attach(1, second, "g")), bert(3, attach(1, URL))), [
    ["", URL, second],
  ]);
  const many = Array.from({ length: 40 }, (_, number) => link(`${URL}?${number}`));
  assert.equal(folded(bert(1, many.join("")))[0].moreFiles.length, 15);
});

test("a file's name cannot hide its ending", () => {
  const names = folded(
    bert(1, share("work\u202Efdp.exe")),
    bert(2, link("https://example.org/%E2%80%AEfdp.exe%0A🎉")),
  );
  assert.deepEqual(
    names.map(({ file }) => file.name),
    ["workfdp.exe", "fdp.exe🎉"],
  );
});

test("a quotation ends with its original, even if that is not loaded", () => {
  const reply = anna(
    2,
    `${body("&gt; secret\nWhy?")}<reply xmlns='urn:xmpp:reply:0' id='1'/>
    <fallback xmlns='urn:xmpp:fallback:0' for='urn:xmpp:reply:0'><body start='0' end='9'/></fallback>`,
  );
  assert.deepEqual(folded(reply)[0].replyTo, { id: "1", text: "secret" });
  assert.deepEqual(folded(reply, bert(3, retract(1)))[0].replyTo, {
    id: "1",
    text: "",
    isRetracted: true,
  });
  assert.equal(folded(bert(1, link(URL)), reply)[1].replyTo.file.url, URL);
  const { replyTo } = folded(bert(1, link(URL)), reply, bert(3, retract(1)))[1];
  assert.deepEqual(replyTo, { id: "1", key: "peer 1", text: "", isRetracted: true });
});

test("only the group itself says who has joined", () => {
  const joined =
    "<membership xmlns='urn:eider:membership:0' change='joined' jid='bert@example.org'/>";
  assert.deepEqual(
    folded(occupant("", "", 1, joined), occupant("Eve", "e", 2, joined), bert(3, joined)).map(
      ({ event }) => event,
    ),
    [{ type: "joined", address: "bert@example.org" }],
  );
});

test("only a valid time after the archive's stanza-id is a message's time", () => {
  const stored = (at) => `<stored xmlns='urn:eider:mam:0' at='${at}'/>`;
  const byRoom = `<stanza-id xmlns='urn:xmpp:sid:0' by='${ROOM}' id='s1'/>`;
  const timeOf = (content) =>
    records([message(`type='groupchat' from='${ROOM}/Eve'`, 1, body("hi") + content)])[0].time;
  assert.equal(timeOf(byRoom + stored(1000)), 1000);
  for (const forged of [
    stored(1000) + byRoom,
    "<stanza-id xmlns='urn:xmpp:sid:0'/>" + stored(1000),
    byRoom + stored("9e99"),
  ])
    assert.ok(new Date(timeOf(forged)).getFullYear() > 2000, forged);
});
