// Reloads and tabs in Chromium, with IndexedDB. The page loads the library's modules without a bundler.
/* global chat, conversation, encryption, timeline */
import assert from "node:assert/strict";
import { test } from "node:test";
import { launchChromium, serveLibrary } from "./support/chromium.js";
import { archivedTexts, equals, REPOSITORY } from "./support/devices.js";
import { Tab } from "./support/encrypted.js";
import { Proxy } from "./support/proxy.js";
import { Eider, eventually, PASSWORD } from "./support/servers.js";

const server = await new Eider().start();
const [anna, bert] = await Promise.all(["anna", "bert"].map((name) => server.addUser(name)));
const ORIGIN = serveLibrary(`${REPOSITORY}/web/client`);

async function load({ page, proxy }, password, isEncrypted) {
  await page.goto(ORIGIN, { timeout: 0 });
  await page.evaluate(
    async (options, peer, port, isEncrypted) => {
      const { createChat, indexedDbStore } = await import("/index.js");
      const rewriteUploadUrl = (url) => url.replace(/^https:\/\/[^/]+/, `http://127.0.0.1:${port}`);
      // From a message with "unanswered" on, the page hears nothing more on that connection.
      class Socket extends WebSocket {
        send(frame) {
          if (frame.includes("unanswered")) this.onmessage = null;
          super.send(frame);
        }
      }
      window.encryption = isEncrypted ? (await import("/omemo/index.js")).omemo() : undefined;
      window.chat = createChat({
        ...options,
        store: indexedDbStore(),
        encryption,
        rewriteUploadUrl,
        WebSocket: Socket,
      });
      window.conversation = chat.conversation(peer);
      window.timeline = conversation.timeline();
    },
    { url: proxy.url, address: anna, password },
    bert,
    server.port,
    isEncrypted,
  );
}

const send = ({ page }, ...texts) =>
  page.evaluate((texts) => Promise.all(texts.map((text) => conversation.send({ text }))), texts);
const hasState = ({ page }, state) =>
  equals(() => page.evaluate(() => chat.status.get().state), state);
const shown = ({ page }, wanted) =>
  page.evaluate(
    (wanted) =>
      timeline
        .get()
        .messages.filter(({ state }) => state === wanted)
        .map(({ text }) => text),
    wanted,
  );
const drained = ({ page }) =>
  eventually(
    () => page.evaluate(() => !timeline.get().isLoading && !chat.unsent.get().length),
    200,
  );
const stored = async () => (await archivedTexts(server, bert)).map((text) => text.split("\n")[0]);
const arrives = (text) => eventually(async () => (await stored()).includes(text), 500);

test("in Chromium", async (t) => {
  const browser = await launchChromium();
  t.after(() => browser.close());
  const errors = [];
  async function openTab(password, isEncrypted) {
    const tab = { page: await browser.newPage(), proxy: await Proxy.start(() => server.port) };
    tab.page.on("pageerror", (error) => errors.push(error));
    await load(tab, password, isEncrypted);
    await hasState(tab, "online");
    return tab;
  }
  const first = await openTab(PASSWORD);

  await t.test(
    "a reload keeps the login, the draft, and messages that are on their way or queued",
    async () => {
      await send(first, "unanswered");
      await arrives("unanswered");
      first.proxy.isDown = true;
      first.proxy.cut();
      await first.page.evaluate(async () => {
        await conversation.send({ text: "photo", file: new File(["content"], "a.png") });
        await conversation.setDraft("unfinished");
      });
      await load(first);
      await equals(async () => (await shown(first, "queued")).at(-1), "photo");
      await equals(() => first.page.evaluate(() => conversation.draft.get()), "unfinished");
      first.proxy.isDown = false;
      await drained(first);
      assert.deepEqual(await stored(), ["unanswered", "photo"]);
    },
  );

  const second = await openTab();
  await t.test("two tabs write at once, and show the same", async () => {
    await Promise.all([send(first, "a1", "a2", "a3"), send(second, "b1", "b2", "b3")]);
    await Promise.all([first, second].map(drained));
    const texts = await stored();
    assert.deepEqual(
      ["a", "b"].map((tab) => texts.filter((text) => text[0] === tab).join()),
      ["a1,a2,a3", "b1,b2,b3"],
    );
    for (const tab of [first, second]) await equals(() => shown(tab, "sent"), texts);
  });

  await t.test("a tab finishes the messages of a closed one", async () => {
    const before = await stored();
    await send(first, "unanswered too", "behind it");
    await arrives("unanswered too");
    await first.page.close();
    await send(second, "last");
    await drained(second);
    assert.deepEqual(await stored(), [...before, "unanswered too", "behind it", "last"]);
  });

  await t.test("a logout reaches the other tab", async () => {
    const third = await openTab();
    assert.ok(await third.page.evaluate(() => chat.logout()));
    await hasState(second, "logged-out");
    await load(second);
    await hasState(second, "logged-out");
  });

  await t.test("two tabs share their keys, and read everything again after a reload", async () => {
    const peer = await Tab.open(server, bert);
    t.after(() => peer.chat.close());
    await load(second, PASSWORD, true);
    await eventually(() => second.page.evaluate(() => Boolean(encryption.device.get())));
    const other = await openTab(undefined, true);
    const texts = async (tab) => (await shown(tab, "sent")).slice(-3).sort();
    await peer.omemo.setEncrypted(anna, true);
    await peer.say(anna, "secret");
    await Promise.all([send(second, "secret 1"), send(other, "secret 2")]);
    for (const text of ["secret 1", "secret 2"])
      assert.ok((await peer.sees(anna, text)).encryption);
    await load(second, undefined, true);
    for (const tab of [second, other])
      await equals(() => texts(tab), ["secret", "secret 1", "secret 2"]);
  });
  assert.deepEqual(errors, []);
});
