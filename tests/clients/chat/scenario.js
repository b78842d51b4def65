// Juliet uses /chat as her everyday app: recent chats, names, encrypted messages, installation, outages, muting and Web Push.
import assert from "node:assert/strict";
import { inspect } from "./admin.js";
import {
  ORIGIN, chatDialog, click, enterChat, env, finish, freshWindow, logOut, login, say, shows, step, storedData,
} from "./browser.js";
import { person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { configure, eider, succeed, until } = await import(`${process.cwd()}/../push/eider.js`);
const { startWebPush } = await import(`${process.cwd()}/../push/web-push.js`);

const [ROMEO, JULIET, ROOM] = [env.EIDER_ROMEO, env.EIDER_JULIET, `verona@conference.${env.EIDER_HOST}`];
const recent = (jid) => `.recent-chats button[title="${jid}"]`;

await configure([{ kind: "webpush", networks: ["127.0.0.1"] }]);
await succeed("user", "profile", ROMEO, "--name", "Romeo Montague");
await succeed("user", "profile", JULIET, "--name", "Juliet Capulet");
await succeed("group", "add", `Verona@${env.EIDER_HOST}`, ROMEO, JULIET, "--room", ROOM);
const [romeo, laptop] = [await person("chat-romeo"), await person("chat-juliet")];
await romeo.join(ROOM, "Romeo Montague");
await romeo.say(ROOM, "Dinner is at eight", "groupchat");
await romeo.hears("Dinner is at eight");
await romeo.say(JULIET, "Are you <b>there</b>?");
await laptop.hears("Are you <b>there</b>?");

// Chromium can subscribe only at Google's service. So the page gets its subscription from web-push-testing, and what that service
// decrypts is passed to the browser.
const service = await startWebPush();
let subscription;
async function open(page, fragment = "") {
  const subscribe = async (applicationServerKey) => (subscription ??= await service.subscribe({ applicationServerKey }));
  await page.exposeFunction("subscribe", subscribe);
  await page.evaluateOnNewDocument(() => {
    PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
      const json = await window.subscribe(applicationServerKey);
      return { toJSON: () => json };
    };
  });
  await page.setViewport({ width: 1440, height: 900 });
  await page.goto(`${ORIGIN}/chat/${fragment}`);
  // axe-core would measure the contrast in the middle of a fade.
  await page.addStyleTag({ content: "* { animation-duration: 0s !important; transition: none !important; }" });
  return page;
}
/** Writes a message into a connection that carries nothing to the server any more. */
async function sayInOutage(text) {
  await page.evaluate(() => {
    const { send } = WebSocket.prototype;
    window.lost = "";
    WebSocket.prototype.send = function (first) {
      WebSocket.prototype.send = send;
      window.deadSocket = Object.assign(this, { send: (data) => (window.lost += data) });
      this.send(first);
    };
  });
  await say(page, text);
  await page.waitForFunction((text) => window.lost.includes(text), {}, text);
}
async function openRecent(jid, text) {
  await click(page, recent(jid));
  await shows(page, ".chat-msg__text", text);
}
const isRegistered = async () => (await eider("push", "test", JULIET)).output.includes("webpush");

// Incognito windows can neither install a page nor show notifications.
const context = (await freshWindow()).browser().defaultBrowserContext();
let page = await open(await context.newPage());

await step("the page can be installed", async () => {
  await inspect(page, "chat-login", "Log in");
  await page.setViewport({ width: 390, height: 844 });
  await page.waitForSelector("converse-footer [data-omemo]", { visible: true });
  const { installabilityErrors } = await (await page.createCDPSession()).send("Page.getInstallabilityErrors");
  assert.deepEqual(installabilityErrors, []);
});
await step("a new browser lists the recent chats by name, and joins the group", async () => {
  await enterChat(page, "chat-juliet ");
  await shows(page, `${recent(ROMEO)} .recent-name`, "Romeo Montague");
  await shows(page, `${recent(ROMEO)} .recent-text`, "Are you <b>there</b>?");
  await shows(page, `${recent(ROMEO)} .recent-unread`, "1");
  await click(page, recent(ROOM));
  await romeo.client.stanza("Juliet joins", (stanza) => stanza.attrs.from === `${ROOM}/Juliet Capulet`);
  await shows(page, ".chat-msg__text", "Dinner is at eight");
  await inspect(page, "chat-group", "Verona");
  await click(page, "converse-controlbox-navback converse-icon");
  await inspect(page, "chat-list", "Recent chats");
});
await step("reading a chat counts on her other devices", async () => {
  await click(page, recent(ROMEO));
  const totals = () => laptop.client.iqCaller.request(xml("iq", { type: "get" }, xml("inbox", "urn:xmpp:inbox:1")));
  await until("nothing is unread", async () => (await totals()).getChild("fin").attrs["all-unread"] === "0");
});
await step("an encrypted chat has a notice", async () => {
  const notice = () => page.$eval(".bottom-panel", (panel) => getComputedStyle(panel, "::before").content);
  await shows(page, ".chat-msg__text", "Are you");
  assert.equal(await notice(), "none");
  const encrypted = xml("encrypted", "eu.siacs.conversations.axolotl", xml("header", { sid: 1 }), xml("payload", {}, "AAAA"));
  await romeo.client.send(xml("message", { to: JULIET, type: "chat", id: "e" }, encrypted, xml("store", "urn:xmpp:hints")));
  await shows(page, ".chat-msg__text", "Encrypted message");
  assert.match(await notice(), /cannot read/);
  await inspect(page, "chat-encrypted", "Romeo Montague");
});
await step("Enter in an input method sends nothing", async () => {
  const devtools = await page.createCDPSession();
  await page.type(".chat-textarea", "周日");
  await devtools.send("Input.imeSetComposition", { text: "chi'fan", selectionStart: 7, selectionEnd: 7 });
  await devtools.send("Input.dispatchKeyEvent", { type: "rawKeyDown", key: "Enter", windowsVirtualKeyCode: 229 });
  await devtools.send("Input.insertText", { text: "吃饭" });
  await page.keyboard.press("Enter");
  await romeo.hears("周日吃饭");
});
await step("edits, retractions, reactions, calls and voice messages read the same when they are loaded later", async () => {
  const send = (id, ...children) => romeo.client.send(xml("message", { to: JULIET, type: "chat", id }, ...children));
  const store = () => xml("store", "urn:xmpp:hints");
  const change = async (text, emoji) => {
    await send(text, xml("body", {}, text), xml("replace", { xmlns: "urn:xmpp:message-correct:0", id: "At six" }));
    await send(emoji, xml("reactions", { xmlns: "urn:xmpp:reactions:0", id: "Cake" }, xml("reaction", {}, emoji)), store());
  };
  for (const text of ["Cake", "At six", "A secret"]) await romeo.say(JULIET, text);
  await change("At seven", "👎");
  // The later changes are on another page of the archive.
  for (let number = 0; number < 50; number++) await romeo.say(JULIET, `line ${number}`);
  await change("At eight", "👍");
  await send("retraction", xml("retract", { xmlns: "urn:xmpp:message-retract:1", id: "A secret" }), store());
  await send("call", xml("propose", { xmlns: "urn:xmpp:jingle-message:0", id: "call" }), store());
  await romeo.say(JULIET, `${ORIGIN}/voice.oga`);
  await shows(page, `${recent(ROMEO)} .recent-text`, "Voice message");
  await page.waitForSelector("converse-audio-player");
  const read = (window) => window.$$eval(".chat-msg", (all) => all.map((message) =>
    [...message.querySelectorAll(".chat-msg__text, .chat-msg__reaction")].map((part) => part.innerText.trim()).join()).join("|"));
  const live = await read(page);
  assert.match(live, /Cake,👍[^|👎]*\|At eight\|\|line 0.*Incoming call/u);

  const later = await login(JULIET);
  await click(later, recent(ROMEO));
  await later.waitForSelector("converse-audio-player");
  await later.$eval("converse-mam-placeholder", (older) => older.scrollIntoView());
  await until("the history is complete", async () => (await read(later)) === live).catch(() => {});
  assert.equal(await read(later), live);
  await click(later, ".show-profile");
  await (await later.waitForSelector(".modal.show [name=fn]")).evaluate((name) => {
    name.value = "Jules";
    name.form.requestSubmit();
  });
  await shows(later, ".modal.show", "Only an administrator can change your name");
  await logOut(later);
});
await step("retractions in a group name the stanza-id, and Enter works after the confirmation", async () => {
  const stanzaId = async (text) => (await romeo.hears(text)).getChild("stanza-id").attrs.id;
  await openRecent(ROOM, "Dinner is at eight");
  await romeo.say(ROOM, "His mistake", "groupchat");
  await shows(page, ".chat-msg__text", "His mistake");
  const retract = xml("retract", { xmlns: "urn:xmpp:message-retract:1", id: await stanzaId("His mistake") });
  await romeo.client.send(xml("message", { to: ROOM, type: "groupchat", id: "his" }, retract));
  await page.waitForSelector(".chat-msg__text ::-p-text(His mistake)", { hidden: true });

  await say(page, "Her mistake");
  await click(page, ".chat-msg__action-retract");
  await click(page, "converse-confirm-modal.show [type=submit]");
  const hers = await romeo.client.stanza("her retraction", (one) => one.getChild("retract") && one.attrs.id !== "his");
  assert.equal(hers.getChild("retract").attrs.id, await stanzaId("Her mistake"));
  await chatDialog(page, "Search messages", "mistake");
  await shows(page, "dialog", "Nothing was found");
  await page.keyboard.press("Escape");
});
await step("a declined invitation does not come back with the recent chats", async () => {
  await openRecent(ROMEO, "line 49");
  const invitation = xml("x", { xmlns: "jabber:x:conference", jid: `party@conference.${env.EIDER_HOST}` });
  await romeo.client.send(xml("message", { to: JULIET, id: "party" }, invitation));
  await page.waitForSelector("converse-confirm-modal[aria-hidden=false]");
  await click(page, "converse-confirm-modal [data-bs-dismiss]");
  await page.waitForSelector("converse-confirm-modal", { hidden: true });
  await page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));
  await page.waitForFunction((entry) => !document.querySelector(entry).textContent, {}, `${recent(ROMEO)} .recent-text`);
  await romeo.say(JULIET, "A pity");
  await shows(page, ".chat-msg__text", "A pity");
  assert(!(await page.$("converse-confirm-modal")));
});
await step("messages written in an outage arrive, whether or not the session can be resumed", async () => {
  for (const text of ["First tunnel", "Second tunnel"]) {
    await sayInOutage(text);
    await romeo.say(JULIET, `Waiting: ${text}`);
    await shows(page, ".chat-msg__text", `Waiting: ${text}`);
    await page.evaluate(() => window.deadSocket.close());
    await romeo.hears(text);
    const message = await page.waitForSelector(`converse-chat-message:has([text="${text}"])`);
    await until("the archive has it", () => message.evaluate(({ model }) => model.get("is_archived")));
  }
  // With the next message, hers moves behind his, where it needs a heading.
  await romeo.say(JULIET, "At last");
  await page.waitForSelector('converse-chat-message:has(.chat-msg__author) [text="Second tunnel"]');
  const session = await page.evaluate(() => sessionStorage["conversejs-session-jid"]);
  for (const [jid, text] of [[ROOM, "Dinner is at eight"], [ROMEO, "A pity"]]) {
    await openRecent(jid, text);
    await sayInOutage(`After ${text}`);
    laptop.client.seen.length = 0;
    await succeed("session", "kick", session);
    await romeo.hears(`After ${text}`);
    await laptop.client.stanza("she is online", (one) => one.is("presence") && one.attrs.from === session && !one.attrs.type);
  }
});
await step("she mutes Romeo, allows notifications, closes the page, and is notified of the group", async () => {
  await click(page, ".toggle-mute");
  await shows(page, ".toggle-mute", "Unmute");
  await context.overridePermissions(ORIGIN, ["notifications"]);
  await until("the browser is registered", isRegistered);
  await page.close();
  await romeo.say(JULIET, "Muted");
  await laptop.hears("Muted");
  await romeo.say(ROOM, "Good night", "groupchat");
  const messages = service.messages[subscription.clientHash];
  const data = await until("the push arrives", () => messages.find((one) => one.includes("Good night")));
  assert(!messages.join().includes("Muted"));

  const observer = await context.newPage();
  await observer.goto(`${ORIGIN}/chat/manifest.json`);
  const devtools = await observer.createCDPSession();
  const registrations = [];
  devtools.on("ServiceWorker.workerRegistrationUpdated", (update) => registrations.push(...update.registrations));
  await devtools.send("ServiceWorker.enable");
  const { registrationId } = await until("the worker", () => registrations.find((one) => one.scopeURL.startsWith(ORIGIN)));
  // The browser's own record of the notifications that it displays.
  const shown = [];
  devtools.on("BackgroundService.backgroundServiceEventReceived", (event) => shown.push(event.backgroundServiceEvent));
  await devtools.send("BackgroundService.setRecording", { service: "notifications", shouldRecord: true });
  await devtools.send("BackgroundService.startObserving", { service: "notifications" });
  await devtools.send("ServiceWorker.deliverPushMessage", { origin: ORIGIN, registrationId, data });
  const { eventMetadata } = await until("the notification is shown", () => shown[0]);
  const { Title, Body } = Object.fromEntries(eventMetadata.map(({ key, value }) => [key, value]));
  assert.deepEqual([Title, Body], ["Verona", "Romeo Montague: Good night"]);
});
await step("she is still logged in when she returns, and logging out ends the notifications and deletes her chats", async () => {
  page = await open(await context.newPage(), `#room=${encodeURIComponent(ROOM)}`);
  await shows(page, ".chat-msg__text", "Good night");
  await click(page, ".show-profile");
  const token = await page.evaluate(() => JSON.stringify(localStorage));
  await until("the message is cached", async () => (await storedData(page)).includes("Good night"));
  await logOut(page);
  assert(!(await isRegistered()));
  assert.equal((await storedData(page)).match(/Good night|At eight|Romeo Montague/)?.[0], undefined);
  // A copy of the token is of no use either.
  await page.evaluate((copy) => void Object.assign(localStorage, JSON.parse(copy)), token);
  await page.reload();
  await shows(page, "converse-login-form", "This device was logged out");
});
await succeed("group", "remove", `Verona@${env.EIDER_HOST}`);
await configure([]);
await finish();
