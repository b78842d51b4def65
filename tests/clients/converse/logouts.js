// A logout in either client deletes the data of both, so it must know what both have yet to send.
import assert from "node:assert/strict";
import { ORIGIN, click, env, shows, step, storedData } from "./browser.js";
import { visit } from "./chat.js";
import { enterChat, logOut, say } from "./converse.js";
import { closeDeadSockets, endOutage, newTab, startOutage } from "./device.js";

// This file runs as a copy in another directory.
const { succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const [ROMEO, JULIET] = [env.EIDER_ROMEO, env.EIDER_JULIET];
const NURSE = `nurse@${env.EIDER_HOST}`;
const WARNING = "unsent messages or changes, such as deletions (1)";

/** Juliet writes at /chat without a connection, and closes the tab. */
async function leaveUnsent(text) {
  const juliet = await visit(await newTab());
  await juliet.logIn(JULIET);
  await juliet.open("Romeo Montague");
  await juliet.reads("Good night");
  await startOutage(juliet.page);
  await juliet.say(text);
  await until("the outbox has it", async () =>
    (await storedData(juliet.page)).includes(`\\"text\\":\\"${text}\\"`),
  );
  await juliet.page.close();
}

async function openClassic(account) {
  const page = await newTab();
  await page.setViewport({ width: 1440, height: 900 });
  await page.goto(`${ORIGIN}/chat/classic`);
  await enterChat(page, account);
  return page;
}

/** @param {{hears(text: string): Promise<unknown>}} romeo */
export async function checkLogouts(romeo) {
  await step("a logout in the classic client warns of what /chat has yet to send", async () => {
    await leaveUnsent("Dropped on purpose");
    const page = await openClassic(JULIET);
    await click(page, ".show-profile");
    await click(page, ".modal.show .btn-danger");
    await shows(page, "converse-confirm-modal", WARNING);
    await Promise.all([
      page.waitForNavigation(),
      click(page, "converse-confirm-modal [type=submit]"),
    ]);
    await page.waitForSelector("#converse-login-jid");
    assert.doesNotMatch(await storedData(page), /Dropped on purpose/);
    await page.close();
  });

  await step("another account's logouts keep her unsent message", async () => {
    await succeed("user", "add", NURSE);
    await leaveUnsent("Kept for later");
    const page = await openClassic(NURSE);
    await click(page, ".show-profile");
    await logOut(page);
    assert.match(await storedData(page), /Kept for later/);

    const browser = await visit(page);
    await browser.logIn(NURSE);
    await browser.logOut();
    await browser.logIn(JULIET);
    await romeo.hears("Kept for later");
    await browser.logOut();
    await page.close();
  });

  await step("a logout at /chat warns of what the classic client has yet to send", async () => {
    const juliet = await visit(await newTab());
    await juliet.logIn(JULIET);
    const page = await openClassic(JULIET);
    await click(page, `.recent-chats button[title="${ROMEO}"]`);
    await shows(page, ".chat-msg__text", "Good night");
    // Until the page has learned that the chat is not encrypted, a message would wait.
    await say(page, "Before the tunnel");
    await romeo.hears("Before the tunnel");
    await page.waitForFunction(() => !sessionStorage["converse-unsent"]);
    await startOutage(page);
    await say(page, "Fourth tunnel");
    await page.waitForFunction(() => window.lost.includes("Fourth tunnel"));

    await juliet.page.bringToFront();
    await juliet.press("Menu", "Log out");
    await juliet.sees("p", WARNING);
    await juliet.press("Cancel");

    await page.bringToFront();
    await endOutage(page);
    await closeDeadSockets(page);
    await romeo.hears("Fourth tunnel");
    await page.waitForFunction(() => !sessionStorage["converse-unsent"]);
    await juliet.page.bringToFront();
    await juliet.press("Menu", "Log out");
    await juliet.sees("p", "Your chats are removed from this browser");
    await juliet.press("Cancel");

    await page.close();
    await juliet.logOut();
    await juliet.page.close();
  });
}
