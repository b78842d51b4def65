// Other implementations: slixmpp as a contact, and as the other occupant of a room on Prosody.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { archivedTexts, deviceOf, equals, people, REPOSITORY } from "./support/devices.js";
import { daemon, Eider, eventually, PASSWORD, run, scratch } from "./support/servers.js";

const ROOM = "room@rooms.prosody.test";
const directory = scratch();
await run(
  "openssl",
  `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=prosody.test -keyout key -out crt
  -addext subjectAltName=DNS:prosody.test,DNS:rooms.prosody.test -addext basicConstraints=CA:FALSE`.split(
    /\s+/,
  ),
  { cwd: directory },
);
const server = await new Eider({
  options: `listeners.s2s = [{ address = "127.0.0.1", port = 5269 }]
    federation.name_server = "127.0.0.1:53"
    federation.ca_file = "${directory}/crt"
    federation.domains = [{ name = "prosody.test", address = "127.0.0.1", port = 21269 }]`,
}).start();
const ca = `${server.directory}/data/ca.pem`;

writeFileSync(
  `${directory}/prosody.cfg.lua`,
  `run_as_root = true
  data_path = "${directory}"
  certificates = "${directory}"
  log = { info = "*console" }
  modules_enabled = { "tls", "saslauth", "dialback", "disco", "ping", "s2s_bidi" }
  modules_disabled = { "c2s" }
  interfaces = { "127.0.0.1" }
  s2s_ports = { 21269 }
  ssl = { key = "${directory}/key", certificate = "${directory}/crt", cafile = "${ca}" }
  VirtualHost "prosody.test"
  Component "rooms.prosody.test" "muc"
  modules_enabled = { "muc_mam", "s2s_bidi" }
  muc_room_locking = false`,
);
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

  await t.test("a remote server's refusal is shown, also after a restart", async () => {
    const states = () =>
      anna.messages("nobody@prosody.test").map(({ state, error }) => [state, error?.code]);
    await anna.with("nobody@prosody.test").send({ text: "hello" });
    await equals(states, [["failed", "service-unavailable"]]);
    await anna.chat.close();
    anna.start();
    await eventually(() => !anna.timeline("nobody@prosody.test").get().isLoading);
    await equals(states, [["failed", "service-unavailable"]]);
  });
});
