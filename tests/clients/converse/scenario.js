// Juliet uses Converse.js at /chat, as before version 0.4. Then the server serves its own page there.
import assert from "node:assert/strict";
import { ORIGIN, click, env, finish, shows, step, storedData } from "./browser.js";
import { visit } from "./chat.js";
import { enterChat, logOut, say } from "./converse.js";
import {
  WEB_PUSH,
  allowNotifications,
  closeDeadSockets,
  closeTab,
  endOutage,
  newTab,
  notification,
  registrations,
  startOutage,
} from "./device.js";
import { checkFiles, checkLostDevices, checkStrangers } from "./leaks.js";
import { checkLogouts } from "./logouts.js";
import { person } from "./people.js";

// This file runs as a copy in another directory.
const { configure, succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const [ROMEO, JULIET] = [env.EIDER_ROMEO, env.EIDER_JULIET];
await configure(WEB_PUSH, "[web]\nclassic_chat = true");
await succeed("user", "profile", ROMEO, "--name", "Romeo Montague");
await allowNotifications();
const romeo = await person("converse-romeo");
const page = await newTab();
let juliet;

async function sayInOutage(text) {
  await startOutage(page);
  await say(page, text);
  await page.waitForFunction((text) => window.lost.includes(text), {}, text);
  await endOutage(page);
}

await step("she logs in, reads a chat, and is registered for notifications", async () => {
  await romeo.say(JULIET, "Are you there?");
  await page.goto(`${ORIGIN}/chat`);
  await enterChat(page, JULIET);
  await click(page, `.recent-chats button[title="${ROMEO}"]`);
  await shows(page, ".chat-msg__text", "Are you there?");
  await until("the browser is registered", () => registrations(JULIET));
  // Until the page has learned that the chat is not encrypted, a message would wait.
  await say(page, "I am");
  await romeo.hears("I am");
});
await step(
  "messages written in an outage arrive, whether or not the session can be resumed",
  async () => {
    for (const text of ["First tunnel", "Second tunnel"]) {
      await sayInOutage(text);
      await closeDeadSockets(page);
      await romeo.hears(text);
      const message = await page.waitForSelector(`converse-chat-message:has([text="${text}"])`);
      await until("the archive has it", () =>
        message.evaluate(({ model }) => model.get("is_archived")),
      );
    }
    await sayInOutage("Third tunnel");
    await succeed(
      "session",
      "kick",
      await page.evaluate(() => sessionStorage["conversejs-session-jid"]),
    );
    await romeo.hears("Third tunnel");
  },
);
await step("after the upgrade, she is still logged in, and is notified once", async () => {
  await until("a message is cached", async () => (await storedData(page)).includes("First tunnel"));
  await configure(WEB_PUSH);
  juliet = await visit(page);
  await juliet.open("Romeo Montague");
  await juliet.reads("Third tunnel");
  await page.waitForFunction(() => !localStorage.eiderPushNode);
  assert.equal(await registrations(JULIET), 1);

  await closeTab(page, JULIET);
  await romeo.say(JULIET, "Good night");
  assert.deepEqual(await notification("Good night"), ["Romeo Montague", "Good night"]);
});
await step("her logout also deletes what Converse.js has stored", async () => {
  juliet = await visit(await newTab());
  await juliet.hasList();
  await juliet.logOut();
  assert.doesNotMatch(await storedData(juliet.page), /tunnel|Romeo Montague/);
  assert.equal(await registrations(JULIET), 0);
});
await step("a logout at /chat/classic ends the login at /chat too", async () => {
  await juliet.logIn(JULIET);
  // The page creates its keys in the background.
  await until("the keys are stored", async () =>
    (await storedData(juliet.page)).includes("usedPreKeys"),
  );
  await juliet.press("Your profile");
  await juliet.page.goto(
    await (await juliet.sees("a", "classic chat")).evaluate((link) => link.href),
  );
  await enterChat(juliet.page, JULIET);
  await shows(juliet.page, ".recent-text", "Good night");
  await click(juliet.page, ".show-profile");
  await logOut(juliet.page);
  const stored = await storedData(juliet.page);
  assert.doesNotMatch(stored, /token(?!s\\*":\[\])/);
  // It has not warned of losing the encryption keys of /chat.
  assert.match(stored, /usedPreKeys/);
  await (await visit(juliet.page)).control("Username");
});
await checkLogouts(romeo);
await checkFiles(romeo);
await checkStrangers(romeo);
await checkLostDevices();
await configure([]);
await finish();
