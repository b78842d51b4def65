// From an invitation to a chat: Romeo invites on the account page, and a friend scans the code, signs up and writes to him.
import { execFileSync } from "node:child_process";
import { KnownDevices } from "puppeteer-core";
import {
  ORIGIN, checkWindows, click, enterChat, env, finish, freshWindow, login, say, screenshot, shows, step,
} from "./browser.js";

/** @typedef {import("puppeteer-core").Page} Page */

const NAME = "pages-friend";
const FRIEND = `${NAME}@${env.EIDER_HOST}`;

/**
 * A fresh window on a phone, without JavaScript.
 * @param {string} device
 * @returns {Promise<Page>}
 */
async function phone(device) {
  const page = await freshWindow();
  await page.emulate(KnownDevices[device]);
  await page.setJavaScriptEnabled(false);
  return page;
}

/**
 * Clicks a button or a link, and waits for the next page.
 * @param {Page} page
 * @param {string} selector
 */
const follow = (page, selector) => Promise.all([page.waitForNavigation(), page.click(selector)]);

/**
 * Checks that the page contains a text, and that it fits the width of the screen.
 * @param {Page} page
 * @param {string} text
 * @param {string} name of the screenshot
 */
async function see(page, text, name) {
  await screenshot(page, name);
  const [content, width] = await page.$eval("html", (root) => [root.innerText, root.scrollWidth]);
  if (!content.includes(text)) throw new Error(`${name} lacks "${text}": ${content}`);
  if (width > page.viewport().width) throw new Error(`${name} is ${width} pixels wide`);
}

/**
 * Reads the QR code from a picture of the page.
 * @param {Page} page
 * @returns {Promise<string>}
 */
async function scan(page) {
  const path = `${env.HOME}/code.png`;
  await page.screenshot({ path, fullPage: true });
  return execFileSync("zbarimg", ["--quiet", "--raw", "--nodbus", "-Sdisable", "-Sqrcode.enable", path]).toString().trim();
}

/**
 * Logs in to the account page as Romeo.
 * @param {Page} page
 */
async function enterAccountPage(page) {
  await page.goto(`${ORIGIN}/account`);
  await see(page, "Your account", "login");
  await page.type("[name=address]", env.EIDER_ROMEO);
  await page.type("[name=password]", env.EIDER_PASSWORD);
  await follow(page, "button");
}

const romeo = await phone("iPhone 13");
const friend = await phone("Pixel 5");
let link;
await step("Romeo creates an invitation, whose QR code contains the link", async () => {
  await enterAccountPage(romeo);
  await see(romeo, env.EIDER_ROMEO, "account");
  await follow(romeo, "[value=invite] ~ button");
  link = await scan(romeo);
  if (!link.startsWith(`${ORIGIN}/invite/`)) throw new Error(link);
  await see(romeo, link, "account-invited");
  if ((await romeo.browserContext().cookies()).length) throw new Error("the page has set a cookie");
});
await step("the invitation fits a small dark screen in every language, and its QR code is readable", async () => {
  const page = await phone("iPhone SE");
  await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: "dark" }]);
  const buttons = { de: "Konto erstellen", es: "Crear cuenta", fr: "Créer le compte", zh: "创建账号" };
  for (const [language, button] of Object.entries(buttons)) {
    await page.setExtraHTTPHeaders({ "Accept-Language": language });
    await page.goto(link);
    await see(page, button, `invitation-${language}`);
  }
  if ((await scan(page)) !== link) throw new Error("the code contains another link");
});
await step("the friend creates an account without JavaScript", async () => {
  await friend.goto(link);
  await see(friend, `${env.EIDER_ROMEO} invites you`, "invitation");
  await friend.type("[name=name]", NAME);
  await friend.type("[name=new_password]", env.EIDER_PASSWORD);
  await friend.type("[name=repeat_password]", env.EIDER_PASSWORD);
  await follow(friend, "button");
  await see(friend, FRIEND, "welcome");
});
await step("the two are contacts, and chat", async () => {
  await friend.setJavaScriptEnabled(true);
  await follow(friend, "a.button");
  const referrer = await friend.evaluate(() => document.referrer);
  if (referrer) throw new Error(`the web client knows the link: ${referrer}`);
  await enterChat(friend, NAME);
  const inviter = await login(env.EIDER_ROMEO);
  // Converse shows the status icon only for contacts whose presence it is subscribed to.
  await click(friend, `.open-chat[data-jid="${env.EIDER_ROMEO}"] converse-icon`);
  await click(inviter, `.open-chat[data-jid="${FRIEND}"] converse-icon`);
  await say(friend, "Here I am");
  await shows(inviter, ".chat-msg__text", "Here I am");
  await say(inviter, "Welcome");
  await shows(friend, ".chat-msg__text", "Welcome");
  await screenshot(friend, "chat");
});
await checkWindows();
// After the check for complaints, because Converse logs the end of its stream as an error.
await step("Romeo sees his web client on the account page, and logs it out", async () => {
  await enterAccountPage(romeo);
  await see(romeo, "Last used", "devices");
  await follow(romeo, ".devices button");
  await see(romeo, "The device was", "device-revoked");
});
await finish();
