// The promise and the login, each fault by itself. The tests run at once, because they mostly wait for timeouts.
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { readdirSync } from "node:fs";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { fileStore } from "../../web/client/src/stores/file.js";
import {
  archivedTexts,
  deviceOf,
  equals,
  library,
  people,
  plainSession,
} from "./support/devices.js";
import { Proxy } from "./support/proxy.js";
import { Eider, eventually, PASSWORD, scratch } from "./support/servers.js";

const server = await new Eider().start();
const NO_ARCHIVE = { name: "prefs", attrs: { xmlns: "urn:xmpp:mam:2", default: "never" } };
const copiesSent = (device, text) =>
  device.sent.filter((frame) => frame.includes(`<body>${text}<`)).length;
const refusal = (peer, id) =>
  `<message type='error' from='${peer.address}' id='${id}'><error type='cancel'><service-unavailable/></error></message>`;

/** Sends a text, at which the connection stalls. Returns the function that ends the stall. */
async function sendIntoStall(device, peer, text, direction) {
  let release;
  device.intercept = (frame) =>
    void (frame.includes(`<body>${text}<`) && (release ??= device.proxy.stall(direction)));
  await device.with(peer).send({ text });
  await device.hasWritten(text);
  return release;
}

describe("the outbox and the login", { concurrency: 4 }, () => {
  test("a silent network is noticed, and a message that has arrived is not sent again", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const states = [];
    anna.chat.status.subscribe(({ state }) => states.push(state));
    await sendIntoStall(anna, bert, "one", "down");
    await anna.say(bert, "two");
    assert.equal(states[0], "offline");
    assert.equal(copiesSent(anna, "one"), 1);
    assert.deepEqual(await archivedTexts(server, bert.address), ["one", "two"]);
  });

  test("a closed tab's message cannot arrive after another tab has sent it", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    // The server compares a session's messages only with those that were stored before its first one.
    await anna.say(bert, "first");
    const release = await sendIntoStall(anna, bert, "one", "up");
    // This holds back the end of the connection, so that the server would still handle the message.
    await setTimeout(100);
    anna.proxy.stall("up");
    await anna.crash();
    const store = { ...library.memoryStore(), share: async () => ({ tab: 2, close() {} }) };
    for (const [key, value] of anna.stored) await store.update(key, () => value);
    anna.start({ store });
    await anna.sees(bert, "one");
    release();
    await anna.say(bert, "two");
    assert.deepEqual(await archivedTexts(server, bert.address), ["first", "one", "two"]);
  });

  test("after a temporary error for a stored message, the archive decides", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    anna.intercept = (frame) => {
      if (!frame.includes("<body>one<")) return;
      const error = "<error type='wait'><resource-constraint/></error>";
      anna.receive(
        `<message type='error' from='${bert.address}' ${frame.match(/id="[^"]+"/)[0]}>${error}</message>`,
      );
    };
    await anna.with(bert).send({ text: "one" });
    await anna.drained();
    assert.equal((await anna.sees(bert, "one")).state, "sent");
    assert.equal(copiesSent(anna, "one"), 1);
  });

  test("a first message is not sent again if the archive refuses the check", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    // The copy of her own message would prove that it is stored, so ask for plain carbons.
    await anna.chat.request("set", { name: "enable", attrs: { xmlns: "urn:xmpp:carbons:2" } });
    const refuse = (name, frame, error) =>
      queueMicrotask(() =>
        anna.receive(`<${name} type='error' ${frame.match(/ id="[^"]+"/)[0]}>${error}</${name}>`),
      );
    let copies = 0;
    anna.intercept = (frame) => {
      if (frame.includes("queryid="))
        refuse("iq", frame, "<error type='auth'><forbidden/></error>");
      if (frame.includes("<body>one<") && ++copies === 1) {
        refuse("message", frame, "<error type='wait'><remote-server-timeout/></error>");
      }
    };
    await anna.with(bert).send({ text: "one" });
    await eventually(() => assert.notEqual(anna.chat.unsent.get()[0]?.state, "queued"));
    assert.deepEqual([copies, anna.chat.unsent.get()[0]?.state], [1, "unconfirmed"]);
  });

  test("wrong arguments are refused before they enter the outbox", async (t) => {
    const [anna] = await people(t, server, "anna");
    const message = await anna.say(anna, "one");
    const invisible = { elements: [{ name: "spoiler", attrs: { xmlns: "urn:xmpp:spoiler:0" } }] };
    const empty = { file: new File([], "a.txt") };
    for (const content of [
      invisible,
      { file: "a.txt" },
      { file: Buffer.from("a") },
      { file: new Blob(["a"]) },
      empty,
    ]) {
      await assert.rejects(anna.with(anna).send(content), { code: "invalid" });
    }
    await assert.rejects(anna.with(anna).edit(message, { text: "two" }), { code: "invalid" });
    await assert.rejects(anna.with(anna).setReactions(message, "👍🏽"), { code: "invalid" });
  });

  test("slow mode delays messages without changing their order", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = "slow@conference.localhost";
    await server.command(
      "room",
      "create",
      group,
      "membersonly=0",
      "duration=1",
      "enablearchiving=0",
      "--owner",
      await server.addUser("owner"),
    );
    await anna.chat.groups.join(group);
    await Promise.all(["1", "2", "3"].map((text) => anna.with(group).send({ text })));
    await anna.drained();
    assert.deepEqual(anna.texts(group), ["1", "2", "3"]);
  });

  for (const [cause, hide] of Object.entries({
    "its history was cleared": (anna) => server.command("user", "clear-history", anna.address),
    "the conversation was deleted": (anna, bert) => anna.with(bert).delete(),
    "archiving is off": (anna) => anna.chat.request("set", NO_ARCHIVE),
  })) {
    test(`a message is unconfirmed, and waits for the user, if ${cause}`, async (t) => {
      const [anna, bert] = await people(t, server, "anna", "bert");
      await anna.say(bert, "one");
      await sendIntoStall(anna, bert, "two", "up");
      await anna.crash();
      await hide(await (await deviceOf(t, anna)).online(), bert);
      anna.start();
      const message = await anna.sees(bert, "two");
      assert.equal(message.state, "unconfirmed");
      assert.equal((await anna.say(bert, "three")).state, "sent");
      await anna.with(bert).retry(message);
      await anna.drained();
      assert.deepEqual(await archivedTexts(server, bert.address), ["one", "three", "two"]);
    });
  }

  test("a refused message keeps its reason across a restart, and can be retried", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.chat.people.block(bert.address);
    await anna.say(bert, "one");
    await anna.crash();
    anna.start();
    const message = await anna.sees(bert, "one");
    assert.deepEqual([message.state, message.error.code], ["failed", "not-acceptable"]);
    await anna.chat.people.unblock(bert.address);
    await anna.with(bert).retry(message);
    await equals(() => anna.messages(bert).map(({ state }) => state), ["sent"]);
  });

  test("edits fail with their original, and follow it after a retry", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    anna.intercept = (frame) =>
      frame.includes("<body>one<") && refusal(bert, frame.match(/ id="([^"]+)"/)[1]);
    const release = anna.proxy.stall("up");
    await anna.with(bert).send({ text: "one" });
    const queued = await eventually(() => anna.messages(bert)[0] ?? assert.fail("not queued"));
    await anna.with(bert).edit(queued, "two");
    release();
    await equals(() => anna.messages(bert).some(({ state }) => state === "failed"), true);
    await anna.with(bert).edit(queued, "three");
    await anna.say(bert, "other");
    assert.deepEqual(await archivedTexts(server, bert.address), ["other"]);

    anna.intercept = () => undefined;
    await anna.with(bert).retry(await anna.sees(bert, "one"));
    await anna.drained();
    await equals(() => bert.texts(anna), ["other", "three"]);
  });

  test("a late refusal stops a queued edit, whose text a retry sends", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const message = await anna.say(bert, "one");
    const editing = anna.with(bert).edit(message, "two");
    anna.receive(refusal(bert, message.ids.id));
    await editing;
    await anna.say(bert, "other");
    assert.equal(copiesSent(anna, "two"), 0);
    await anna.with(bert).retry(await anna.sees(bert, "one"));
    assert.equal((await bert.sees(anna, "two")).isEdited, false);
    await anna.drained();
  });

  test("a late refusal does not stop the edit of a delivered message", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const { ids } = await anna.say(bert, "one");
    anna.receive(
      `<message type='chat' from='${bert.address}'><received xmlns='urn:xmpp:receipts' id='${ids.id}'/></message>`,
    );
    anna.receive(refusal(bert, ids.id));
    await equals(() => anna.messages(bert)[0].state, "delivered");
    await anna.with(bert).edit(anna.messages(bert)[0], "two");
    await bert.sees(anna, "two");
  });

  test("a retry after a late refusal is still a reply", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const question = await bert.say(anna, "question");
    const { ids } = await anna.say(bert, "answer", { replyTo: await anna.sees(bert, "question") });
    anna.receive(refusal(bert, ids.id));
    await equals(() => anna.messages(bert)[1].state, "failed");
    await anna.with(bert).retry(anna.messages(bert)[1]);
    await equals(() => bert.messages(anna).length, 3);
    assert.equal(bert.messages(anna)[2].replyTo?.key, question.key);
  });

  test("bad input neither ends the stream nor blocks the queue", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    for (const content of [
      {},
      { elements: [{ name: "a b", attrs: { xmlns: "x" } }] },
      { elements: [{ name: "a" }] },
    ]) {
      await assert.rejects(anna.with(bert).send(content), { code: "invalid" });
    }
    assert.throws(() => anna.with("two words"), { code: "invalid" });
    const large = await anna.say(bert, "x".repeat(300_000));
    assert.deepEqual([large.state, large.error.code], ["failed", "too-large"]);
    assert.equal((await anna.say("someone@elsewhere.invalid", "far")).state, "failed");
    await anna.with(bert).send({ text: "a\vb\ud800<&]]>" });
    await bert.sees(anna, "a b <&]]>");
    assert.ok(await anna.with(bert).discard(large));
    await equals(() => anna.texts(bert), ["a b <&]]>"]);
  });

  test("a file above the server's limit fails as too large", async (t) => {
    const options = 'federation.enabled = false\nuploads.file_max_bytes = "1 MiB"';
    const [anna] = await people(t, await new Eider({ number: 3, options }).start(), "anna");
    const { state, error } = await anna.say(anna, "large", {
      file: new File([new Uint8Array(2 << 20)], "a.bin"),
    });
    assert.deepEqual([state, error.code], ["failed", "too-large"]);
    assert.match(error.message, /1048576 bytes/);
  });

  test("a failed upload gives its quota to the next attempt", async (t) => {
    const options = `federation.enabled = false
      uploads = { quota_bytes = 1000, lasting_quota_bytes = 10, file_max_bytes = 1000 }`;
    const small = await new Eider({ number: 4, options }).start();
    // The first attempt never reaches the server, like one to a bucket.
    let attempts = 0;
    const rewriteUploadUrl = (url) =>
      url.replace(/^https:\/\/[^/]+/, `http://127.0.0.1:${small.port}`) +
      (attempts++ ? "" : "/unknown");
    const address = await small.addUser("anna");
    const anna = await deviceOf(t, { server: small, address }, { rewriteUploadUrl });
    const file = new File([new Uint8Array(600)], "a.bin");
    await anna.with(anna).send({ file }, { waitUntilStored: true });
    assert.equal(attempts, 2);
  });

  test("a script can wait until its messages are stored", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const send = (text) => anna.with(bert).send({ text }, { waitUntilStored: true });
    await assert.rejects(send("x".repeat(300_000)), { code: "too-large" });
    await Promise.all(["1", "2", "3"].map(send));
    await anna.chat.close();
    assert.deepEqual(await archivedTexts(server, bert.address), ["1", "2", "3"]);

    anna.proxy.isDown = true;
    anna.start();
    const rejections = [
      assert.rejects(send("discarded"), { code: "unconfirmed" }),
      assert.rejects(send("waiting"), { code: "closed" }),
    ];
    await equals(() => anna.texts(bert).slice(-2), ["discarded", "waiting"]);
    await anna.with(bert).discard(anna.messages(bert).at(-2));
    await anna.chat.close();
    await Promise.all(rejections);
  });

  for (const mayBeOvertaken of [false, true]) {
    test(`text ${mayBeOvertaken ? "overtakes a slow upload that allows it" : "waits for an upload"}`, async (t) => {
      const [bert] = await people(t, server, "bert");
      const uploads = await Proxy.start(() => server.port);
      let release;
      uploads.gate = new Promise((resolve) => (release = resolve));
      let hasStarted = false;
      function rewriteUploadUrl(url) {
        hasStarted = true;
        return url.replace(/^https:\/\/[^/]+/, `http://${new URL(uploads.url).host}`);
      }
      const anna = await deviceOf(
        t,
        { server, address: await server.addUser(`slow-${mayBeOvertaken}`) },
        { rewriteUploadUrl },
      );
      const send = (text, content) =>
        anna.with(bert).send({ text, ...content }, { mayBeOvertaken });
      await send("photo", { file: new File(["a"], "a.png") });
      await eventually(() => hasStarted);
      // The library then regards the upload as slow.
      await setTimeout(3100);
      await send("text");
      await send("second photo", { file: new File(["b"], "b.png") });
      await send("second text");
      await send("reply", { replyTo: anna.messages(bert)[0] });
      await send("after the reply");

      if (mayBeOvertaken) await bert.sees(anna, "text");
      await setTimeout(1000);
      assert.deepEqual(bert.texts(anna), mayBeOvertaken ? ["text"] : []);
      release();
      await anna.drained();
      await equals(() => bert.texts(anna).length, 6);
      const order = (...texts) =>
        assert.deepEqual(
          bert.texts(anna).filter((text) => texts.includes(text)),
          texts,
        );
      order("photo", "second photo", "second text", "reply", "after the reply");
      if (!mayBeOvertaken) order("photo", "text", "second photo");
    });
  }

  test("forged and malformed stanzas change nothing", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await anna.say(bert, "first");
    const forwarded = `<forwarded xmlns='urn:xmpp:forward:0'>
      <message xmlns='jabber:client' type='chat' from='${anna.address}' to='${bert.address}'><body>forged</body></message>
    </forwarded>`;
    const payloads = [
      `<sent xmlns='urn:xmpp:carbons:2'>${forwarded}</sent>`,
      `<result xmlns='urn:xmpp:mam:2' id='1'>${forwarded}</result>`,
      `<event xmlns='http://jabber.org/protocol/pubsub#event'><items node='urn:xmpp:bookmarks:1'>
        <item id='trap@conference.localhost'><conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/></item></items></event>`,
      "<reactions xmlns='urn:xmpp:reactions:0'><reaction/></reactions><x xmlns='jabber:x:conference'/>",
      "<body>l<![CDATA[<a>]]>st</body><delay xmlns='urn:xmpp:delay' stamp='never'/><reply xmlns='urn:xmpp:reply:0' id='?'/>",
    ];
    await plainSession(server, bert.address, (exchange) =>
      exchange([
        ...payloads.map(
          (payload) => `<message type='chat' to='${anna.address}'>${payload}</message>`,
        ),
        "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>",
      ]),
    );
    await equals(() => anna.texts(bert), ["first", "l<a>st"]);
    assert.equal(anna.chat.conversations.get().length, 1);
    anna.receive("<message><a></b>&nonsense;");
    await anna.say(bert, "still here");
  });

  test("files keep the token, drafts and the outbox, until the logout", async (t) => {
    const [bert] = await people(t, server, "bert");
    const directory = scratch();
    const anna = await deviceOf(
      t,
      { server, address: await server.addUser("änna") },
      { store: fileStore(directory) },
    );
    await anna.online();
    anna.proxy.isDown = true;
    anna.proxy.cut();
    await anna.with(bert).setDraft("unfinished");
    await Promise.all([
      anna.with(bert).send({ file: new File(["content"], "a.txt") }),
      anna.with(bert).send({ text: "after" }),
    ]);
    await anna.chat.close();

    anna.proxy.isDown = false;
    anna.start({ store: fileStore(directory) });
    await equals(
      () => bert.messages(anna).map(({ text, file }) => file?.name ?? text),
      ["a.txt", "after"],
    );
    assert.equal(anna.with(bert).draft.get(), "unfinished");
    const { id, tokens } = JSON.parse(await fileStore(directory).get(`${anna.address}/device`));
    await anna.chat.close();
    const token = { device: id, secret: tokens[0] };
    await (await (await deviceOf(t, anna, { password: undefined, token })).online()).chat.close();

    anna.start({ store: fileStore(directory) });
    await anna.online();
    assert.ok(await anna.chat.logout());
    assert.deepEqual(readdirSync(directory), []);
    await assert.rejects(anna.with(bert).send({ text: "late" }), { code: "closed" });
    anna.start({ token });
    await equals(() => anna.chat.status.get().state, "logged-out");
  });

  test("temporary errors at the login keep the token", async (t) => {
    const [anna] = await people(t, server, "anna");
    const streams = "xmlns:stream='http://etherx.jabber.org/streams'";
    const failures = [
      [
        /^<authenticate/,
        () => "<failure xmlns='urn:xmpp:sasl:2'><temporary-auth-failure/></failure>",
      ],
      [/^<open/, () => `<stream:error ${streams}><resource-constraint/></stream:error>`],
      [/^<authenticate/, () => `<stream:error ${streams}><resource-constraint/></stream:error>`],
      [/^<authenticate/, () => `<stream:error ${streams}><policy-violation/></stream:error>`],
      [
        /iq:roster/,
        (frame) =>
          `<iq type='error' ${frame.match(/id="[^"]+"/)[0]}><error type='wait'><resource-constraint/></error></iq>`,
      ],
    ];
    anna.intercept = (frame) => failures[0]?.[0].test(frame) && failures.shift()[1](frame);
    anna.chat.status.subscribe(() => anna.chat.reconnect());
    anna.sent.length = 0;
    anna.proxy.cut();
    await equals(() => failures.length, 0);
    await anna.online();
    assert.ok(!anna.sent.some((frame) => frame.includes("PLAIN")));
  });

  test("a server that has no room for the session logs nobody out", async (t) => {
    const full = await new Eider({
      number: 1,
      options: "federation.enabled = false\nlimits.sessions_per_account = 1",
    }).start();
    const [phone] = await people(t, full, "anna");
    const laptop = await deviceOf(t, phone);
    await equals(() => laptop.chat.status.get().error?.code, "resource-constraint");
    await phone.chat.close();
    await laptop.online();
  });

  test("an expired JWT is replaced, and a new session ends the old one", async (t) => {
    const secret = PASSWORD.repeat(3);
    const host = `source = { kind = "jwt", jwt.secret = "${secret}" }`;
    const other = await new Eider({ number: 2, host }).start();
    let calls = 0;
    function password() {
      const claims = { sub: "anna", exp: Math.round(Date.now() / 1000) + (calls++ ? 3600 : -3600) };
      const signed = [{ alg: "HS256" }, claims]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
      return `${signed}.${createHmac("sha256", secret).update(signed).digest("base64url")}`;
    }
    const anna = await (
      await deviceOf(t, { server: other, address: "anna@localhost" }, { password })
    ).online();
    await sendIntoStall(anna, anna, "one", "up");
    anna.proxy.cut("client");
    await anna.drained();
    assert.equal((await other.command("session", "list")).length, 1);
  });

  test("a wrong password and a revocation log out, but a failing callback does not", async (t) => {
    const [anna] = await people(t, server, "anna");
    const [{ id }] = await server.command("client", "list", anna.address);
    await server.command("client", "revoke", anna.address, id);
    await equals(() => anna.chat.status.get().state, "logged-out");
    anna.start({ password: "wrong" });
    await equals(
      () => [anna.chat.status.get().state, anna.chat.status.get().error?.code],
      ["logged-out", "not-authorized"],
    );
    let calls = 0;
    anna.start({ password: async () => (calls++ ? PASSWORD : assert.fail("the backend is down")) });
    await anna.online();
  });
});
