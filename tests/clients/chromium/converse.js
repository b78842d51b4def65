// The controls of Converse.js.
import { click, env } from "./browser.js";

/** @typedef {import("puppeteer-core").Page} Page */

/**
 * Fills in the login form of Converse.
 * @param {Page} page
 * @param {string} account
 * @param {string} [password]
 */
export async function enterChat(page, account, password = env.EIDER_PASSWORD) {
  await (await page.waitForSelector("#converse-login-jid")).type(account);
  await page.type("#converse-login-password", password);
  await page.keyboard.press("Enter");
  await page.waitForSelector("converse-user-profile");
}

/**
 * Logs out from the open profile dialog.
 * @param {Page} page
 */
export async function logOut(page) {
  await click(page, ".modal.show .btn-danger");
  await Promise.all([
    page.waitForNavigation(),
    click(page, "converse-confirm-modal [type=submit]"),
  ]);
  await page.waitForSelector("#converse-login-jid");
}

/**
 * @param {Page} page
 * @param {string} account
 */
export async function chatWith(page, account) {
  await click(page, "#converse-roster .new-chat");
  const address = await page.waitForSelector(".modal.show input[name=jid]", { visible: true });
  await address.type(account);
  await page.keyboard.press("Enter");
  await page.waitForSelector(".chat-textarea", { visible: true });
}

/**
 * Retracts the message with a file's link. Converse shows the link first in the upload's own entry, which it then replaces.
 * @param {Page} page
 * @param {string} link
 */
export async function retractFile(page, link) {
  await page.waitForFunction(
    (link) => {
      const messages = document.querySelectorAll(`converse-chat-message:has([text="${link}"])`);
      const sent = [...messages].find(({ model }) => !model.get("upload"));
      const button = sent?.querySelector(".chat-msg__action-retract");
      button?.click();
      return Boolean(button);
    },
    { polling: 50 },
    link,
  );
  await click(page, "converse-confirm-modal.show [type=submit]");
  await page.waitForSelector("converse-confirm-modal.show", { hidden: true });
}

/**
 * @param {Page} page
 * @param {string} text
 */
export async function say(page, text) {
  const field = await page
    .waitForSelector(".chat-textarea", { visible: true })
    .catch(async (cause) => {
      const shown = await page.$eval("body", (body) => body.innerText);
      throw new Error(`no message field; the page shows ${JSON.stringify(shown)}`, { cause });
    });
  await field.type(text);
  await page.keyboard.press("Enter");
}
