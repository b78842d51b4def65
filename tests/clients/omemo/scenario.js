// Two windows of Converse.js exchange messages that the server cannot read.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import {
  ORIGIN,
  TIMEOUT_MS,
  checkWindows,
  click,
  env,
  finish,
  freshWindow,
  screenshot,
  shows,
  step,
  storedData,
} from "./browser.js";
import { chatWith, enterChat, logOut, retractFile, say } from "./converse.js";
import { person, xml } from "./people.js";

/** @typedef {import("puppeteer-core").Page} Page */

// Converse publishes a device list and a bundle of keys for each of the two versions of OMEMO.
const NODES = ["axolotl.devicelist", "axolotl.bundles", "omemo:2:devices", "omemo:2:bundles"];

/**
 * Logs in, and waits until the server has stored the keys that a new browser generates. Nobody can write to it before that.
 * @param {string} account
 * @param {string[]} sent collects the stanzas that the window sends
 * @returns {Promise<Page>}
 */
async function loginWithKeys(account, sent) {
  const page = await freshWindow();
  const devtools = await page.createCDPSession();
  await devtools.send("Network.enable");
  devtools.on("Network.webSocketFrameSent", ({ response }) => sent.push(response.payloadData));
  let missing = NODES;
  const published = new Promise((resolve) => {
    devtools.on("Network.webSocketFrameReceived", ({ response }) => {
      const confirmed = response.payloadData.match(/<publish node='([^']*)'/)?.[1] ?? "";
      missing = missing.filter((node) => !confirmed.includes(node));
      if (!missing.length) resolve();
    });
  });
  await page.goto(`${ORIGIN}/chat`);
  await enterChat(page, account);
  await Promise.race([published, setTimeout(TIMEOUT_MS)]);
  if (missing.length) throw new Error(`${account} has not published ${missing}`);
  return page;
}

/**
 * Turns on encryption in the open chat, once Converse has found the other side's devices.
 * @param {Page} page
 */
async function lock(page) {
  await page.waitForSelector('.toggle-omemo[data-disabled="false"]');
  await click(page, ".toggle-omemo");
  await page.waitForSelector(".toggle-omemo .fa-lock");
}

let romeo;
let juliet;
const sent = [[], []];
await step("two windows log in and publish their keys", async () => {
  [romeo, juliet] = await Promise.all([
    loginWithKeys(env.EIDER_ROMEO, sent[0]),
    loginWithKeys(env.EIDER_JULIET, sent[1]),
  ]);
});
await step("an encrypted chat", async () => {
  await chatWith(romeo, env.EIDER_JULIET);
  await chatWith(juliet, env.EIDER_ROMEO);
  await lock(romeo);
  await say(romeo, "a secret question");
  await shows(juliet, ".chat-msg__text", "a secret question");
  await lock(juliet);
  await say(juliet, "a secret answer");
  await shows(romeo, ".chat-msg__text", "a secret answer");
  for (const stanzas of sent.map((frames) => frames.join("\n"))) {
    if (stanzas.includes("a secret") || !stanzas.includes("<payload>"))
      throw new Error(`not encrypted: ${stanzas}`);
  }
});
await screenshot(romeo, "omemo");
await checkWindows();
// After the check for complaints: the client logs that it cannot decrypt the archived messages a second time.
await step("a logout deletes the messages, and keeps the keys and the lock", async () => {
  await click(juliet, ".show-profile");
  await logOut(juliet);
  assert(!(await storedData(juliet)).includes("a secret"));
  await say(romeo, "for the old keys");
  await shows(romeo, ".chat-msg__text", "for the old keys");
  await enterChat(juliet, env.EIDER_JULIET);
  await click(juliet, `.recent-chats [title="${env.EIDER_ROMEO}"]`);
  await shows(juliet, ".chat-msg__text", "for the old keys");
  await juliet.waitForSelector(".toggle-omemo .fa-lock");
  await say(juliet, "still readable");
  await shows(romeo, ".chat-msg__text", "still readable");
});
await step("a retraction deletes an encrypted file, and does not send its key", async () => {
  writeFileSync(`${env.HOME}/note.txt`, "a secret file");
  await (await romeo.waitForSelector("input.fileupload")).uploadFile(`${env.HOME}/note.txt`);
  const message = await romeo.waitForSelector('converse-chat-message:has([text^="aesgcm:"])');
  const link = await message.evaluate(({ model }) => model.get("message"));
  const [url, key] = link.replace("aesgcm:", "https:").split("#");
  await juliet.waitForSelector('[text^="aesgcm:"]');
  assert.equal((await fetch(url)).status, 200);

  await retractFile(romeo, link);
  const end = Date.now() + TIMEOUT_MS;
  while ((await fetch(url)).status !== 404) {
    assert(Date.now() < end, "the file is not deleted");
    await setTimeout(200);
  }
  assert(!sent[0].join().includes(key));
});
await step("a logout from elsewhere deletes the keys too", async () => {
  assert.match(await storedData(juliet), /identity_keypair/);
  const { iqCaller } = (await person(env.EIDER_JULIET.split("@")[0])).client;
  const xmlns = "urn:xmpp:cam:0";
  const list = await iqCaller.request(xml("iq", { type: "get" }, xml("list", { xmlns })));
  for (const client of list.getChild("clients").getChildren("client")) {
    if (String(client).includes("Web chat"))
      await iqCaller.set(xml("revoke", { xmlns, id: client.attrs.id }));
  }
  await shows(juliet, ".conn-feedback", "This device was logged out");
  assert.doesNotMatch(await storedData(juliet), /identity_keypair|still readable/);
});
await finish();
