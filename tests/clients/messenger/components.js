// Reads and operates the example's list and chat.
import { click, shows } from "./browser.js";

/** Waits until the conversation list starts with these rows: the name, the unread count and the latest message. */
export const lists = (page, ...rows) =>
  page.waitForFunction(
    (rows) => {
      const shown = [...document.querySelectorAll("nav button")].map((row) =>
        [...row.querySelectorAll("strong, .chat-unread, small")].map((one) => one.textContent),
      );
      return rows.every((row, index) => row === shown[index]?.join("|"));
    },
    {},
    rows,
  );

export async function open(page, name) {
  await shows(page, "nav strong", name);
  await page.$eval(
    "nav",
    (nav, name) =>
      [...nav.children].find((row) => row.querySelector("strong").textContent === name).click(),
    name,
  );
  await shows(page, ".chat-view h2", name);
}

export async function say(page, text) {
  await page.type("textarea", `${text}\n`);
}

/** Presses a button of the message with this text. */
export async function press(page, text, label) {
  const button = await page.waitForFunction(
    (text, label) => {
      const message = [...document.querySelectorAll(".chat-message")].find(
        (one) => one.querySelector("p")?.textContent === text,
      );
      return [...(message?.querySelectorAll("button") ?? [])].find(
        (one) => one.textContent === label,
      );
    },
    {},
    text,
    label,
  );
  await button.evaluate((one) => one.click());
}

export async function choose(page, text, label) {
  await press(page, text, "⋯");
  await press(page, text, label);
}

/** Answers the open question. */
export async function answer(page, isConfirmed) {
  await click(page, `dialog[open] button:${isConfirmed ? "last" : "first"}-child`);
  await page.waitForFunction(() => !document.querySelector("dialog"));
}

export const texts = (page) =>
  page.evaluate(() =>
    [...document.querySelectorAll(".chat-message p")].map((one) => one.textContent),
  );
