// From an invitation to a chat: Romeo invites on the account page, and a friend scans the code, signs up and writes to him.
import assert from "node:assert/strict";
import { inspect } from "./admin.js";
import {
  ORIGIN,
  checkWindows,
  env,
  finish,
  follow,
  freshWindow,
  phone,
  scan,
  screenshot,
  see,
  step,
} from "./browser.js";
import { login, user } from "./chat.js";
import { accept, person, xml } from "./people.js";

/** @typedef {import("puppeteer-core").Page} Page */

const NAME = "pages.friend";
const FRIEND = `${NAME}@${env.EIDER_HOST}`;

/**
 * Logs in to the account page.
 * @param {Page} page
 */
async function enterAccountPage(page, account = env.EIDER_ROMEO) {
  await page.goto(`${ORIGIN}/account`);
  await see(page, "Your account", "login");
  await page.type("[name=address]", account);
  await page.type("[name=password]", env.EIDER_PASSWORD);
  await follow(page, "button");
}

/** Uploads a text file as the friend, and returns its URL. */
async function upload(filename, body) {
  const { client } = await person(NAME);
  const request = xml("request", { xmlns: "urn:xmpp:http:upload:0", filename, size: body.length });
  const iq = xml("iq", { type: "get", to: `upload.${env.EIDER_HOST}` }, request);
  const slot = (await client.iqCaller.request(iq)).getChild("slot");
  const put = slot.getChild("put");
  const headers = put.getChildren("header").map((one) => [one.attrs.name, one.text()]);
  assert((await fetch(put.attrs.url, { method: "PUT", headers, body })).ok);
  await client.stop();
  return slot.getChild("get").attrs.url;
}

const romeo = await phone("iPhone 13");
const friend = await phone("Pixel 5");
let link, inviter;
await step("Romeo creates an invitation, whose QR code contains the link", async () => {
  await enterAccountPage(romeo);
  await see(romeo, env.EIDER_ROMEO, "account");
  await follow(romeo, "[value=invite] ~ button");
  link = await scan(romeo);
  if (!link.startsWith(`${ORIGIN}/invite/`)) throw new Error(link);
  await see(romeo, link, "account-invited");
  if ((await romeo.browserContext().cookies()).length) throw new Error("the page has set a cookie");
});
await step(
  "the invitation fits a small dark screen in every language, and its QR code is readable",
  async () => {
    const page = await phone("iPhone SE");
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: "dark" }]);
    const buttons = {
      de: "Konto erstellen",
      es: "Crear cuenta",
      fr: "Créer le compte",
      zh: "创建账号",
    };
    for (const [language, button] of Object.entries(buttons)) {
      await page.setExtraHTTPHeaders({ "Accept-Language": language });
      await page.goto(link);
      await see(page, button, `invitation-${language}`);
    }
    if ((await scan(page)) !== link) throw new Error("the code contains another link");
  },
);
await step("the invitation passes axe-core", async () => {
  const page = await freshWindow();
  await page.goto(`${link}).`);
  await inspect(page, "invitation", "Your name");
});
await step("the friend creates an account without JavaScript", async () => {
  await friend.goto(link);
  await see(friend, `${env.EIDER_ROMEO} invites you`, "invitation");
  await friend.type("[name=display_name]", "Pages Friend");
  await friend.type("[name=new_password]", env.EIDER_PASSWORD);
  await follow(friend, "button");
  await see(friend, FRIEND, "welcome");
});
await step("the two are contacts, and chat", async () => {
  await friend.setJavaScriptEnabled(true);
  await follow(friend, "button");
  const referrer = await friend.evaluate(() => document.referrer);
  if (referrer) throw new Error(`the web client knows the link: ${referrer}`);
  const newcomer = user(friend);
  inviter = await login(env.EIDER_ROMEO);
  await newcomer.sees("h2 button", env.EIDER_ROMEO.split("@")[0]);
  await inviter.open("Pages Friend");
  for (const one of [newcomer, inviter]) await one.sees("h2", "online");
  await newcomer.say("Here I am");
  await inviter.reads("Here I am");
  await inviter.say("Welcome");
  await newcomer.reads("Welcome");
  await screenshot(friend, "chat");
  assert.equal(await friend.evaluate(() => localStorage.eiderAccount), FRIEND);
});
await checkWindows();
await step("Romeo sees his web client on the account page, and logs it out", async () => {
  await enterAccountPage(romeo);
  await see(romeo, "Last used", "devices");
  await follow(romeo, ".devices button");
  await see(romeo, "The device was", "device-revoked");
});
await step("that browser deletes what it has stored", async () => {
  await inviter.sees(".note", "logged out");
  await inviter.page.waitForFunction(
    () =>
      new Promise((resolve) => {
        indexedDB.open("eider-chat").onsuccess = function () {
          const keys = this.result.transaction("values").objectStore("values").count();
          keys.onsuccess = () => resolve(keys.result === 0 && !localStorage.eiderAccount);
        };
      }),
    { polling: 50 },
  );
});
await step("the friend can open her file, and is asked before it is deleted", async () => {
  const url = await upload("holiday plans for the whole family, second draft.txt", "By train");
  const page = await freshWindow();
  await enterAccountPage(page, FRIEND);
  await inspect(page, "files", "8 B");
  assert.equal(await page.$eval(".files a", (one) => one.href), url);
  assert(!(await page.$eval(".files button", (one) => one.checkVisibility())));
  await page.click(".files summary");
  await inspect(page, "file-question", "Delete “holiday plans");
  await follow(page, ".files button");
  await inspect(page, "file-deleted", "draft.txt” was deleted");
  assert.equal((await fetch(url)).status, 404);
});
await step("a reload creates no second device password, and undoes no logout", async () => {
  const page = await freshWindow();
  await enterAccountPage(page, FRIEND);
  await page.type("[name=name]", "Tablet");
  await follow(page, "[value=add_password] ~ button");
  await page.reload();
  await inspect(page, "already-created", "already created");
  assert.equal((await page.$$(".passwords li")).length, 1);

  const other = await page.browserContext().newPage();
  await enterAccountPage(other, FRIEND);
  await follow(other, "[value=log_out] ~ button");
  await page.bringToFront();
  await page.reload();
  await inspect(page, "logged-out", "Your login has expired");
  await page.goto(link);
  await inspect(page, "used-link", "cannot be used");
});
await step(
  "an invitee who clears the box on a shared computer does not stay logged in",
  async () => {
    await enterAccountPage(romeo);
    await follow(romeo, "[value=invite] ~ button");
    const fields = { display_name: "Pages Guest", new_password: env.EIDER_PASSWORD };
    const page = await accept(await scan(romeo), fields, true);
    await page.click("[name=trusted]");
    await follow(page, "button");
    await user(page).sees("h2 button", env.EIDER_ROMEO.split("@")[0]);
    await page.reload();
    await page.waitForSelector("#trust:not(:checked)");
  },
);
await finish();
