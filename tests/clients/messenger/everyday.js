// Corrections, outages and navigation in the example messenger. Bert and Carla start at the login, and Carla's network is cut.
import assert from "node:assert/strict";
import { copyFileSync, writeFileSync } from "node:fs";
import { inspect } from "./admin.js";
import { click, complaints, env, shows, step, watch } from "./browser.js";
import { answer, choose, lists, open, say, texts } from "./components.js";

const DRAFT = ".chat-composer textarea";
const LONG_NAME = "W".repeat(100);

const valueOf = (page, selector) => page.$eval(selector, (field) => field.value);
const isGone = (page, selector) => page.waitForSelector(selector, { hidden: true });

/** The event makes the library check its connection at once. Chromium sends none on a machine that has only loopback. */
async function setOffline(page, isOffline) {
  await page.setOfflineMode(isOffline);
  await page.evaluate(() => dispatchEvent(new Event("online")));
  await shows(page, "#status", isOffline ? "Reconnecting" : "Connected");
}

export async function useEveryDay({ bert, carla, app, call, idOf }) {
  await step("a failed login's error covers nothing, and ends with the next login", async () => {
    await click(carla, "#login [value=carla]");
    await inspect(carla, "messenger-login-error", "cannot be reached");
    assert.equal(await carla.$eval("#error", (bar) => getComputedStyle(bar).position), "static");
    await carla.setOfflineMode(false);
    await click(carla, "#login [value=carla]");
    await click(bert, "#login [value=bert]");
    await open(carla, "Bert");
    await open(bert, "Carla");
    assert.equal(await carla.$("#error"), null);
  });

  await step("an edit reaches the other side, and leaves the draft alone", async () => {
    await say(carla, "At eight");
    await shows(bert, ".chat-message p", "At eight");
    await carla.keyboard.press("ArrowUp");
    await carla.waitForSelector(".chat-editor textarea:focus");
    await carla.keyboard.type(" or never");
    await carla.keyboard.press("Escape");
    await carla.waitForSelector(`${DRAFT}:focus`);
    await carla.keyboard.type("A draft");

    await choose(carla, "At eight", "Edit");
    await carla.waitForSelector(".chat-editor textarea:focus");
    await carla.keyboard.type(" thirty");
    await inspect(carla, "messenger-edit", "Save");
    await carla.setViewport({ width: 390, height: 760 });
    const overflow = await carla.$eval(
      ".chat-scroller",
      (one) => one.scrollWidth - one.clientWidth,
    );
    await carla.setViewport({ width: 1440, height: 900 });
    await carla.keyboard.press("Enter");
    await lists(bert, "Carla||At eight thirty");
    await shows(bert, ".chat-message footer", "edited");
    assert.equal(await valueOf(carla, DRAFT), "A draft");
    assert.equal(overflow, 0);
  });

  await step("a reply outlasts a switch of chats, but not its message's deletion", async () => {
    await choose(bert, "At eight thirty", "Reply");
    await open(bert, "Anna");
    await open(bert, "Carla");
    await shows(bert, ".chat-reply", "At eight thirty");

    await choose(carla, "At eight thirty", "Delete");
    await inspect(carla, "messenger-delete-message", "Delete this message?");
    await answer(carla, false);
    assert.deepEqual(await texts(carla), ["At eight thirty"]);
    await choose(carla, "At eight thirty", "Delete");
    await answer(carla, true);
    await isGone(bert, ".chat-reply");
  });

  await step("URLs in a text are links, and a file on another site is not", async () => {
    const [from, to] = ["bert", "carla"].map((user) => `${idOf(user)}@localhost`);
    const attachment = "https://other.invalid/files/report.pdf";
    await call("message-send", { from, to, attachment });
    await shows(carla, ".chat-message > span", attachment);
    await say(bert, "Map (https://maps.invalid/Alp_(hill)), not javascript:alert(1)");
    await shows(carla, ".chat-message p", "Map");
    const links = await carla.$$eval(".chat-message a", (all) => all.map(({ href }) => href));
    assert.deepEqual(links, ["https://maps.invalid/Alp_(hill)"]);
  });

  await step("unsent work is shown as open, and a logout asks first", async () => {
    await say(carla, "");
    await shows(bert, ".chat-message p", "A draft");
    await isGone(carla, ".chat-unsent");
    await setOffline(carla, true);
    await choose(carla, "A draft", "Delete");
    await answer(carla, true);
    await shows(carla, ".chat-message:has([data-state=queued]) em", "Deleting…");
    await shows(carla, ".chat-unsent", "Sending");
    await click(carla, "#logout");
    await carla.setViewport({ width: 390, height: 760 });
    await carla.waitForSelector("dialog", { visible: true });
    await inspect(carla, "messenger-logout", "Log out anyway?");
    await answer(carla, false);
  });

  await step("an empty file is named, and the other files are queued", async () => {
    const [first, empty, second] = ["1.png", "empty.txt", "2.png"].map(
      (name) => `${env.HOME}/${name}`,
    );
    for (const photo of [first, second]) copyFileSync(`${env.HOME}/hills.png`, photo);
    writeFileSync(empty, "");
    await (await carla.$(".chat-composer [type=file]")).uploadFile(first, empty, second);
    await say(carla, "The second is better");
    await shows(carla, ".chat-message label", "2.png");
    await inspect(carla, "messenger-outage", "empty.txt was not sent");
  });

  await step(
    "a group's form refuses a blank name, and keeps its content after a failure",
    async () => {
      await click(carla, "#new-group summary");
      await carla.type("#group [name=name]", " ");
      await carla.waitForSelector("#group:invalid");
      const { token } = await (await fetch(`${app}/login?user=carla`, { method: "POST" })).json();
      const headers = { Authorization: `Bearer ${token}` };
      assert.equal((await fetch(`${app}/groups?name=+`, { method: "POST", headers })).status, 400);

      await carla.$eval("#group [name=name]", (field, name) => (field.value = name), LONG_NAME);
      await click(carla, `#group [value="${idOf("bert")}"]`);
      await click(carla, "#group button");
      await click(carla, ".chat-back");
      await inspect(carla, "messenger-group-form", "cannot be reached");
      assert.equal(await valueOf(carla, "#group [name=name]"), LONG_NAME);
      assert.equal(await valueOf(carla, "#group :checked"), idOf("bert"));
    },
  );

  await step("after the outage, everything arrives in the order of writing", async () => {
    await open(carla, "Bert");
    await shows(carla, ".chat-note", "once you are connected");
    await setOffline(carla, false);
    await shows(bert, ".chat-message p", "The second is better");
    const shown = await bert.$$eval(".chat-message :is(p, em, img)", (all) =>
      all.map((one) => one.alt ?? one.textContent),
    );
    assert.deepEqual(shown.slice(-4), [
      "This message was deleted",
      "1.png",
      "2.png",
      "The second is better",
    ]);
    await isGone(carla, ".chat-unsent");
  });

  await step("an archive that may reveal a location can be sent anyway", async () => {
    writeFileSync(`${env.HOME}/holiday.7z`, "7z");
    await (await carla.$(".chat-composer [type=file]")).uploadFile(`${env.HOME}/holiday.7z`);
    await shows(carla, ".chat-failure button", "Send anyway");
    await click(carla, ".chat-failure button");
    await shows(bert, ".chat-message a", "holiday.7z");
    await isGone(carla, ".chat-unsent");
  });

  await step("a chat's deletion asks first, and never takes an unseen message", async () => {
    await carla.type(DRAFT, "Another draft");
    await setOffline(carla, true);
    await say(bert, "Are you there?");
    await shows(bert, ".chat-message:has([data-state=sent]) p", "Are you there?");
    await click(carla, "#delete");
    await inspect(carla, "messenger-delete-chat", "Delete this chat?");
    await answer(carla, true);
    await shows(carla, ".chat-list em", "Deleting the chat…");
    await setOffline(carla, false);
    await shows(carla, ".chat-message p", "Are you there?");
    await inspect(carla, "messenger-not-deleted", "The chat was not deleted");

    await click(carla, "#error button");
    await click(carla, "#delete");
    await answer(carla, true);
    await isGone(carla, ".chat-view");
    await open(carla, "Bert");
    assert.equal(await valueOf(carla, DRAFT), "");
  });

  await step("a long name fits a phone, a reload keeps the chat, and Back closes it", async () => {
    await click(carla, "#group button");
    await shows(carla, ".chat-view h2", LONG_NAME);
    await carla.setViewport({ width: 390, height: 760 });
    await carla.reload();
    await shows(carla, ".chat-view h2", LONG_NAME);
    assert.equal(await carla.$eval("html", (root) => root.scrollWidth), 390);
    await inspect(carla, "messenger-long-name", "Welcome to W");
    await carla.evaluate(() => history.back());
    await carla.waitForSelector("#welcome");
  });

  await step("a logout shows the login in the user's other tab too", async () => {
    const tab = watch(await carla.browserContext().newPage());
    await tab.goto(app);
    await click(tab, "#login [value=carla]");
    await shows(tab, "#status", "Connected");
    await click(tab, "#logout");
    await tab.waitForSelector("#login");
    await tab.close();
    await carla.waitForSelector("#login");
  });

  for (const page of [bert, carla]) await page.close();
  for (const text of complaints)
    if (text.includes("ERR_INTERNET_DISCONNECTED")) complaints.delete(text);
}
