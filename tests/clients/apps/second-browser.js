// Anna reads Bert's real Dino in a private group, and they are not contacts. Her history then follows her from Chromium to
// WebKit, and from there to another Chromium.
import assert from "node:assert/strict";
import { ORIGIN, checkWindows, env, finish, step } from "./browser.js";
import { MESSAGES, items, login } from "./chat.js";
import { startDino } from "./dino.js";
import { ANNA, BERT, CLARA, ROOM, succeed, until } from "./family.js";
import { person, xml } from "./people.js";
import { startRelay } from "./relay.js";
import { assertServerLacks, messageKeysOf } from "./search.js";
import { startUser } from "./user.js";

const BOOKMARKS = "urn:xmpp:bookmarks:1";
const LOCK = "End-to-end encrypted";
/** More than the 53 after which a browser answers with an empty message. */
const RUN = 55;

for (const account of [ANNA, BERT, CLARA]) await succeed("user", "add", account);
let hasKeys = false;
startRelay({
  sent: (_, stanza) => (hasKeys ||= `${stanza}`.includes("axolotl.bundles")),
  received() {},
});
await succeed(
  "room",
  "create",
  ROOM,
  "roomname=Family",
  "membersonly=1",
  "whois=anyone",
  "--owner",
  ANNA,
);
await succeed("room", "set", ROOM, "--member", BERT);
for (const name of ["anna", "bert"]) {
  const { client } = await person(name);
  const conference = xml("conference", { xmlns: BOOKMARKS, autojoin: "true", name: "Family" });
  const publish = xml("publish", { node: BOOKMARKS }, xml("item", { id: ROOM }, conference));
  await client.iqCaller.set(xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, publish));
  await client.stop();
}
const first = await login(ANNA);
const dino = await startDino(BERT, { encrypts: true });
await until("Dino has published its keys", () => hasKeys);
const webkit = await startUser();
const shownFingerprint = () => document.querySelector("dialog[open] .fingerprint code").textContent;

await step(
  "her first browser reads Dino, which gets no blank message after a long run",
  async () => {
    await first.open("Family");
    await dino.open(ROOM);
    for (let number = 1; number <= RUN; number++) await dino.say(`Secret line ${number}.`);
    await first.reads(`Secret line ${RUN}.`, LOCK);
    await first.say("Secret answer");
    await dino.shows("Secret answer");
    assert.equal(await dino.blankMessages(), 0);
  },
);
await step("WebKit reads Dino's next message without having written", async () => {
  await webkit.visit(`${ORIGIN}/chat/`);
  await webkit.fill("Username", ANNA);
  await webkit.fill("Password", env.EIDER_PASSWORD);
  await webkit.press("Log in");
  await webkit.click(`${items("Chats")} button .name`, "Family");
  await webkit.press("Get earlier messages");
  await webkit.sees("dialog .fingerprint code");
  await until("Dino knows both browsers", async () => (await dino.devicesOf(ANNA)) === 2);
  await dino.say("Secret news");
  await first.reads("Secret news");
  await webkit.until("it shows the news", () =>
    document.querySelector("[role=log]").textContent.includes("Secret news"),
  );
});
await step("Chromium sends its history to WebKit", async () => {
  await first.press("Send my history");
  await first.sees(".fingerprint", await webkit.evaluate(shownFingerprint));
  await webkit.inspect("get-history");
  await first.press("It matches, send");
  await first.sees(".fingerprint", "This browser");
  await webkit.sees(
    ".form",
    "A device has sent you its history",
    await first.page.evaluate(shownFingerprint),
  );
  await webkit.press("It matches");
  await first.press("Close");
  for (const text of ["Secret answer", "Secret news"]) await webkit.sees(MESSAGES, text, LOCK);
});
const keys = await messageKeysOf(first);
let third;
await step("after a logout, a new Chromium reads Dino without having written", async () => {
  await first.logOut();
  await until("Dino knows only WebKit", async () => (await dino.devicesOf(ANNA)) === 1);
  third = await login(ANNA);
  await third.open("Family");
  await until("Dino knows the new browser", async () => (await dino.devicesOf(ANNA)) === 2);
  await dino.say("Secret update");
  await third.reads("Secret update", LOCK);
  await third.lacks(MESSAGES, "Secret news");
});
await step("WebKit sends the history to that Chromium, which Dino then reads", async () => {
  await third.press("Get earlier messages");
  await third.sees(".fingerprint code");
  await webkit.press("Send my history");
  await webkit.sees(".fingerprint", await third.page.evaluate(shownFingerprint));
  await webkit.inspect("send-history");
  await webkit.press("It matches, send");
  await webkit.sees(".encryption-text", "Your history was sent");
  await third.sees(".fingerprint", await webkit.evaluate(shownFingerprint));
  await third.press("It matches");
  await webkit.press("Close");
  for (const text of [`Secret line ${RUN}.`, "Secret answer", "Secret news"])
    await third.reads(text, LOCK);
  await third.say("Secret reply");
  await dino.shows("Secret reply");
  await dino.say("Secret end");
  await Promise.all([third.reads("Secret end", LOCK), webkit.sees(MESSAGES, "Secret end", LOCK)]);
  assert.equal(await dino.blankMessages(), 0);
  keys.push(...(await messageKeysOf(third)));

  await third.writeTo(CLARA, "clara");
  await third.say("Public greeting");
  await third.reads("Public greeting", "Sent");
});
await step("the server's files and log have none of those texts, and no message key", () =>
  assertServerLacks(/Secret (line|answer|news|update|reply|end)/, {
    unencrypted: /Public greeting/,
    account: ANNA,
    keys,
  }),
);
await checkWindows();
await finish();
