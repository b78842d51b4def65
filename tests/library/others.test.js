// Other implementations: slixmpp as a contact, and as the other occupant of a room on Prosody, and a user of Prosody.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";
import {
  archivedTexts,
  deviceOf,
  equals,
  people,
  REPOSITORY,
  stopsJoining,
} from "./support/devices.js";
import { OMEMO, Tab } from "./support/encrypted.js";
import { prosodyUser } from "./support/prosody-user.js";
import { daemon, Eider, eventually, PASSWORD, run, scratch } from "./support/servers.js";

const ROOM = "room@rooms.prosody.test";
const ROMEO = { address: "romeo@prosody.test", password: "secret", port: 21222 };
const directory = scratch();
await run(
  "openssl",
  `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=prosody.test -keyout key -out crt
  -addext subjectAltName=DNS:prosody.test,DNS:rooms.prosody.test -addext basicConstraints=CA:FALSE`.split(
    /\s+/,
  ),
  { cwd: directory },
);
const notifications = [];
createServer(async (request, response) => {
  notifications.push((await json(request)).notification);
  response.end();
})
  .listen(22001, "127.0.0.1")
  .unref();
const webhook = `kind = "webhook", name = "fcm", url = "http://127.0.0.1:22001/", key = "whsec_${"eHh4".repeat(8)}"`;
const server = await new Eider({
  options: `listeners.s2s = [{ address = "127.0.0.1", port = 5269 }]
    federation.name_server = "127.0.0.1:53"
    federation.ca_file = "${directory}/crt"
    federation.domains = [{ name = "prosody.test", address = "127.0.0.1", port = 21269 }]
    push.services = [{ ${webhook}, include = ["sender", "text", "badge"] }]`,
}).start();
const ca = `${server.directory}/data/ca.pem`;

writeFileSync(
  `${directory}/prosody.cfg.lua`,
  `run_as_root = true
  data_path = "${directory}"
  certificates = "${directory}"
  log = { info = "*console" }
  modules_enabled = { "tls", "saslauth", "dialback", "disco", "ping", "s2s_bidi", "roster", "pep", "vcard_legacy" }
  c2s_ports = { ${ROMEO.port} }
  c2s_require_encryption = false
  allow_unencrypted_plain_auth = true
  interfaces = { "127.0.0.1" }
  s2s_ports = { 21269 }
  ssl = { key = "${directory}/key", certificate = "${directory}/crt", cafile = "${ca}" }
  VirtualHost "prosody.test"
  Component "rooms.prosody.test" "muc"
  modules_enabled = { "muc_mam", "s2s_bidi" }
  muc_room_locking = false`,
);
await run("prosodyctl", [
  ...["--config", `${directory}/prosody.cfg.lua`, "register"],
  ...ROMEO.address.split("@"),
  ROMEO.password,
]);
daemon(`${directory}/prosody.log`, ["prosody", "-F", "--config", `${directory}/prosody.cfg.lua`]);
await eventually(async () => (await run("ss", ["-ltn"])).stdout.includes(":21269"), 200);

const mirror = await server.addUser("mirror");
const python = [
  `${REPOSITORY}/target/clients/slixmpp/bin/python`,
  `${REPOSITORY}/tests/library/support/mirror.py`,
];
daemon(`${directory}/slixmpp.log`, [...python, mirror, PASSWORD, server.clientPort, ca, ROOM]);

async function converse(anna, peer) {
  const conversation = anna.with(peer);
  const hers = await anna.say(peer, "hello 🎉");
  const his = await anna.sees(peer, "HELLO 🎉");
  const reply = await anna.say(peer, "reply", { replyTo: his });
  assert.equal((await anna.sees(peer, "REPLY")).replyTo.key, reply.key);
  await conversation.edit(hers, "edited");
  await equals(() => anna.texts(peer), ["edited", "EDITED", "reply", "REPLY"]);
  await conversation.setReactions(his, ["👍"]);
  await equals(
    () => anna.messages(peer)[0].reactions.map(({ emoji, isOwn }) => [emoji, isOwn]),
    [["👍", false]],
  );
  await conversation.retract(hers);
  await equals(
    () => anna.messages(peer).map(({ retracted }) => retracted?.by),
    ["sender", "sender", undefined, undefined],
  );
}

test("other implementations", async (t) => {
  const [anna] = await people(t, server, "anna");
  // The room exists once slixmpp has joined it.
  await eventually(() => anna.chat.groups.join(ROOM), 500);

  await t.test("replies, edits, reactions and retractions with slixmpp", () =>
    converse(anna, mirror),
  );
  await t.test("the same in a room on Prosody", () => converse(anna, ROOM));

  await t.test("a new device lists the remote room, and shows the same", async () => {
    const laptop = await deviceOf(t, anna);
    const shown = (device) => device.messages(ROOM).map((message) => ({ ...message, time: 0 }));
    await equals(() => shown(laptop), shown(anna));
    await equals(
      () => [laptop.summary(ROOM).latest.text, laptop.summary(ROOM).unread],
      ["REPLY", 1],
    );
    anna.with(ROOM).markRead(anna.messages(ROOM).at(-1));
    await equals(() => laptop.summary(ROOM).unread, 0);
  });

  await t.test("the remote archive is checked before a resend", async () => {
    for (const direction of ["down", "up"]) {
      anna.intercept = (frame) => void (frame.includes("<body>") && anna.proxy.stall(direction));
      await anna.with(ROOM).send({ text: direction });
      await anna.hasWritten(direction);
      anna.intercept = () => undefined;
      anna.proxy.cut("client");
      await anna.drained();
    }
    const texts = await archivedTexts(server, anna.address, ROOM);
    assert.deepEqual(
      texts.filter((text) => /^(down|up)$/.test(text)),
      ["down", "up"],
    );
  });

  await t.test(
    "the remote room can be archived, marked unread and deleted, on all devices",
    async () => {
      const laptop = await deviceOf(t, anna);
      const flags = () => [laptop.summary(ROOM).archived, laptop.summary(ROOM).markedUnread];
      await equals(() => anna.summary(ROOM).latest.text, "up");
      await anna.with(ROOM).setFlags({ archived: true, markedUnread: true });
      await equals(flags, [true, true]);
      await anna.say(ROOM, "next");
      await laptop.sees(ROOM, "next");
      await equals(flags, [false, false]);

      await anna.with(ROOM).delete();
      await equals(
        () => [anna.texts(ROOM), laptop.texts(ROOM), laptop.summary(ROOM).latest],
        [[], [], undefined],
      );
      await anna.say(ROOM, "new");
      for (const device of [anna, laptop, await deviceOf(t, anna)])
        await equals(() => device.texts(ROOM), ["new"]);
    },
  );

  await t.test(
    "a remote server's refusal is shown, also after a restart and on a new device",
    async () => {
      const states = () =>
        anna.messages("nobody@prosody.test").map(({ state, error }) => [state, error?.code]);
      await anna.with("nobody@prosody.test").send({ text: "hello" });
      await equals(states, [["failed", "service-unavailable"]]);
      await anna.chat.close();
      anna.start();
      await eventually(() => !anna.timeline("nobody@prosody.test").get().isLoading);
      await equals(states, [["failed", "service-unavailable"]]);
      const phone = await deviceOf(t, anna);
      await equals(
        () => phone.messages("nobody@prosody.test").map(({ state }) => state),
        ["failed"],
      );
    },
  );
});

test("a user and a private group on Prosody", async (t) => {
  const FAMILY = "family@rooms.prosody.test";
  const MUC = "http://jabber.org/protocol/muc";
  const [anna, bert] = await people(t, server, "anna", "bert");
  const romeo = await prosodyUser(t, ROMEO);
  const say = (text, more = "") =>
    romeo.send(`<message type='groupchat' to='${FAMILY}'><body>${text}</body>${more}</message>`);
  const notified = (text) =>
    eventually(() => notifications.find((one) => JSON.stringify(one).includes(text)) ?? false);
  // Prosody cannot look Eider up, so it uses the connections that these requests open.
  for (const domain of ["prosody.test", "rooms.prosody.test"]) {
    const query = { name: "query", attrs: { xmlns: "http://jabber.org/protocol/disco#info" } };
    await eventually(() => anna.chat.request("get", query, domain), 500);
  }

  await t.test("a stranger cannot tell her session from one that is offline", async (t) => {
    const [carla, dora] = await people(t, server, "carla", "dora");
    romeo.send(`<message type='chat' to='${carla.address}'><body>Anybody?</body></message>`);
    await carla.sees(ROMEO, "Anybody?");
    await carla.chat.people.profile(ROMEO.address);
    assert.doesNotMatch(carla.sent.join(), /to="romeo@/);

    // He learns her full address from nothing that she sends, so the test takes it from a message to somebody else.
    await carla.say(dora, "Hello");
    const [session] = await archivedTexts(
      server,
      dora.address,
      dora.address,
      /from=.(carla[^'"]+)/,
    );
    const ping = "<ping xmlns='urn:xmpp:ping'/>";
    async function answerTo(id, to) {
      romeo.send(`<iq type='get' id='${id}' to='${to}'>${ping}</iq>`);
      return (await romeo.gets(new RegExp(`<iq[^>]* id='${id}'[^>]*>(.*?)</iq>`)))[1];
    }
    assert.equal(await answerTo("on", session), await answerTo("off", `${carla.address}/offline`));

    await carla.say(ROMEO, "Yes");
    assert.match(await answerTo("written", session), /service-unavailable/);
  });

  await t.test(
    "he has a name in his request, and his profile once both have accepted",
    async () => {
      const nick = (name) => `<nick xmlns='http://jabber.org/protocol/nick'>${name}</nick>`;
      const items = {
        "http://jabber.org/protocol/nick": nick("Romeo Montague"),
        "urn:xmpp:avatar:data": "<data xmlns='urn:xmpp:avatar:data'>cGljdHVyZQ==</data>",
        "urn:xmpp:avatar:metadata":
          "<metadata xmlns='urn:xmpp:avatar:metadata'><info id='1' type='image/png' bytes='7'/></metadata>",
      };
      for (const [node, item] of Object.entries(items))
        await romeo.ask(
          `<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='${node}'><item id='1'>${item}</item></publish></pubsub>`,
        );
      const profile = async () => {
        const { name, picture } = await anna.chat.people.profile(ROMEO.address);
        return [name, await picture?.text()];
      };

      romeo.send(`<presence type='subscribe' to='${anna.address}'>${nick("Romeo")}</presence>`);
      await equals(anna.chat.people.requests.get, [ROMEO.address]);
      assert.deepEqual(await profile(), ["Romeo", undefined]);
      await anna.chat.people.add(ROMEO.address);
      await romeo.gets(/type='subscribe'/);
      romeo.send(`<presence type='subscribed' to='${anna.address}'/>`);
      await equals(profile, ["Romeo Montague", "picture"]);
    },
  );

  await t.test("she accepts his invitation, and finds the group's words and files", async () => {
    romeo.send(`<presence to='${FAMILY}/Romeo'><x xmlns='${MUC}'/></presence>`);
    const fields = Object.entries({
      FORM_TYPE: `${MUC}#roomconfig`,
      "muc#roomconfig_membersonly": 1,
      "muc#roomconfig_persistentroom": 1,
    }).map(([name, value]) => `<field var='${name}'><value>${value}</value></field>`);
    await romeo.ask(
      `<query xmlns='${MUC}#owner'><x xmlns='jabber:x:data' type='submit'>${fields.join("")}</x></query>`,
      FAMILY,
    );
    const url = "https://prosody.test/lake.jpg";
    say(url, `<x xmlns='jabber:x:oob'><url>${url}</url></x>`);
    say("The Café's door code is 4711");
    for (let count = 0; count < 60; count++) say(`Small talk ${count}`);
    romeo.send(
      `<message to='${FAMILY}'><x xmlns='${MUC}#user'><invite to='${anna.address}'/></x></message>`,
    );
    await equals(() => anna.chat.groups.invitations.get().map(({ group }) => group), [FAMILY]);
    await anna.chat.groups.join(FAMILY);
    anna.with(FAMILY).markRead(await anna.sees(FAMILY, "Small talk 59"));
    await equals(anna.chat.unread.get, 0);

    const found = await anna.chat.search("cafe do", { conversation: FAMILY });
    assert.deepEqual(
      found.map(({ text }) => text),
      ["The Café's door code is 4711"],
    );
    const files = anna.with(FAMILY).timeline({ onlyFiles: true });
    await equals(() => files.get().messages.map(({ file }) => file.url), [url]);
    files.close();
  });

  await t.test(
    "her closed app is notified of the group, and the badge omits its notices",
    async () => {
      romeo.send(
        `<message type='chat' to='${FAMILY}/${anna.address.split("@")[0]}'><body>A secret</body></message>`,
      );
      await eventually(() =>
        anna.chat.conversations.get().some(({ latest }) => latest?.text === "A secret"),
      );
      await anna.chat.push.enable({ service: "fcm", token: "her-phone" });
      await eventually(() => anna.sent.some((frame) => frame.includes('resume="true"')));
      await anna.online();
      await anna.say(FAMILY, "See you later");
      await anna.chat.close();

      say("Dinner is ready");
      await notified("Dinner is ready");
      await bert.say(anna, "One message");
      // An alert does not wait long for its badge, which then follows by itself.
      await equals(() => notifications.findLast(({ badge }) => badge !== undefined)?.badge, 1);

      anna.start();
      await anna.sees(FAMILY, "Dinner is ready");
      await anna.say(FAMILY, "Coming");
    },
  );

  await t.test(
    "after she has deleted the group's encrypted chat, a new device encrypts",
    async () => {
      await romeo.ask(
        `<query xmlns='${MUC}#owner'><x xmlns='jabber:x:data' type='submit'>
      <field var='FORM_TYPE'><value>${MUC}#roomconfig</value></field>
      <field var='muc#roomconfig_whois'><value>anyone</value></field></x></query>`,
        FAMILY,
      );
      say(
        "Encrypted",
        `<encrypted xmlns='${OMEMO}'><header sid='7'/><payload>AAAA</payload></encrypted>`,
      );
      await equals(() => anna.messages(FAMILY).at(-1).unsupported, "encrypted");
      await anna.with(FAMILY).delete();

      const laptop = await Tab.open(server, anna.address);
      t.after(() => laptop.chat.close());
      await laptop.with(FAMILY).send({ text: "Not in the clear" });
      // Romeo has published no keys.
      await equals(() => laptop.messages(FAMILY).at(-1).error?.code, "missing-keys");
      assert.ok(!laptop.sent.join().includes("Not in the clear"));
    },
  );

  await t.test("as its owner, she cannot open the group's past to strangers", async () => {
    await romeo.ask(
      `<query xmlns='${MUC}#admin'><item jid='${anna.address}' affiliation='owner'/></query>`,
      FAMILY,
    );
    await assert.rejects(anna.chat.groups.setPublic(FAMILY, true), { code: "unsupported" });
    await assert.rejects(bert.chat.groups.join(FAMILY), { code: "registration-required" });
  });

  await t.test(
    "a group that he deletes is no longer joined, also by an absent member",
    async () => {
      const club = "club@rooms.prosody.test";
      const owner = (content) => romeo.ask(`<query xmlns='${MUC}#owner'>${content}</query>`, club);
      romeo.send(`<presence to='${club}/Romeo'><x xmlns='${MUC}'/></presence>`);
      await owner(`<x xmlns='jabber:x:data' type='submit'>
      <field var='FORM_TYPE'><value>${MUC}#roomconfig</value></field>
      <field var='muc#roomconfig_persistentroom'><value>1</value></field></x>`);
      const members = await people(t, server, "carla", "dora");
      for (const { chat } of members) await chat.groups.join(club);
      const [, dora] = members;
      await dora.chat.close();

      await owner("<destroy/>");
      dora.start();
      for (const one of members) {
        await stopsJoining(server, one.address, club);
        await equals(() => one.summary(club)?.isGone, true);
      }
    },
  );
});
