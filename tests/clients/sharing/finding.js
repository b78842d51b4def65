// Juliet finds old messages and photos again, and selects several.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { TIMEOUT_MS, env, step } from "./browser.js";
import { MESSAGES, items } from "./chat.js";
import { person, xml } from "./people.js";

/** More than the chat loads at first. */
const TEXTS_BETWEEN = 70;

/** The elements of a file that has this name, whatever its URL says. */
function file(name, url) {
  const data = { xmlns: "urn:xmpp:reference:0", type: "data" };
  const details = xml(
    "file",
    { xmlns: "urn:xmpp:jingle:apps:file-transfer:5" },
    xml("name", {}, name),
  );
  const sources = xml("sources", {}, xml("reference", { ...data, uri: url }));
  const share = xml("media-sharing", { xmlns: "urn:xmpp:sims:1" }, details, sources);
  return [xml("body", {}, url), xml("reference", data, share)];
}

/** The content of a file that the browser is saving. */
async function downloaded(path) {
  for (const end = Date.now() + TIMEOUT_MS; !existsSync(path) && Date.now() < end;)
    await sleep(100);
  return readFileSync(path, "utf8");
}

const check = async (user, text, rows = MESSAGES) =>
  (await user.sees(`${rows}:has(.select)`, text)).evaluate((row) =>
    row.querySelector(".select input").click(),
  );

/** Her chat with Romeo must be open and empty. `url` is that of an uploaded picture. */
export async function findThings(juliet, url) {
  await step("the search ignores accents, and finds the beginning of a word", async () => {
    const { client, say } = await person(env.EIDER_ROMEO.split("@")[0]);
    const share = (name, link = url) =>
      client.send(xml("message", { to: env.EIDER_JULIET, type: "chat" }, file(name, link)));
    await share("far.png", "https://far.example/far.png");
    await share("oldest.png");
    await share("letter.pdf");
    await say(env.EIDER_JULIET, "Birthdays at the Café");
    for (let count = 0; count < TEXTS_BETWEEN; count++) {
      await say(env.EIDER_JULIET, `Verse ${count}`);
      // One wait would have to cover the drawing of all of them.
      if (count % 10 === 9) await juliet.reads(`Verse ${count}`);
    }
    await share("newest.png");
    await say(env.EIDER_JULIET, "Farewell");
    await juliet.reads("Farewell");
    await client.stop();
    // Her answer marks everything as read, so the chat opens at its end.
    await juliet.say("Good night");
    await juliet.reads("Good night");
    await juliet.lacks(MESSAGES, "Waiting");
    await juliet.page.reload();
    await juliet.reads("Good night");

    await juliet.press("Search this chat");
    await juliet.fill("Search", "cafe birthday");
    await juliet.sees(`${items("Messages")} mark`, "Café");
    await juliet.fill("Search", "vers");
    await juliet.sees(items("Messages"), `Verse ${TEXTS_BETWEEN - 1}`);
    await juliet.inspect("finding-search");
    await juliet.press("Search older messages");
    await juliet.lacks("button", "Search older messages");
    assert.equal((await juliet.texts(`dialog ${items("Messages")}`)).length, TEXTS_BETWEEN);
    await juliet.press("Close");
  });

  await step(
    "the viewer reaches an old photo, and asks before it loads another site's",
    async () => {
      await juliet.sees(`${MESSAGES} button.frame`);
      await juliet.page.$$eval(`${MESSAGES} button.frame`, (frames) => frames.at(-1).click());
      await juliet.sees('img[alt="newest.png"]');
      await juliet.press("Previous photo");
      await juliet.sees('img[alt="oldest.png"]');
      await juliet.press("Previous photo");
      await juliet.control("Load from far.example");
      await juliet.inspect("finding-viewer");
      await juliet.press("Close");
    },
  );

  await step("the gallery has all photos and files, and leads to their messages", async () => {
    await juliet.press("Chat options", "Photos and files");
    await juliet.sees(".tiles li:nth-child(2) img");
    await juliet.sees(".tiles li:nth-child(3)", "Load from far.example");
    await juliet.inspect("finding-gallery");
    await juliet.press("Files");
    await juliet.sees(".gallery li", "letter.pdf");
    await juliet.inspect("finding-files");
    await juliet.press("Options for letter.pdf", "Show in chat");
    await juliet.reads("Birthdays");
  });

  await step(
    "she saves two messages and a file as one archive, but cannot delete them",
    async () => {
      const downloadPath = `${env.HOME}/saved`;
      const devtools = await juliet.page.browser().target().createCDPSession();
      await devtools.send("Browser.setDownloadBehavior", {
        behavior: "allow",
        downloadPath,
        browserContextId: juliet.page.browserContext().id,
      });
      await juliet.onMessage("Birthdays", "Select");
      await check(juliet, "letter.pdf");
      await check(juliet, "Verse 0");
      await juliet.sees("h2", "3 selected");
      await juliet.inspect("finding-selection");
      await juliet.isTold("only your own messages", () => juliet.press("Delete"));
      await juliet.press("Save");
      assert.match(await downloaded(`${downloadPath}/Romeo.zip`), /Café.*Verse 0.*letter\.pdf/s);
      await juliet.lacks(".select");
    },
  );

  await step("she forwards two messages in their order, and deletes the copies", async () => {
    await juliet.onMessage("Verse 0", "Select");
    await juliet.sees("h2", "1 selected");
    await juliet.page.keyboard.press("Escape");
    await juliet.lacks(".select");
    await juliet.onMessage("Verse 0", "Select");
    await check(juliet, "Birthdays");
    await juliet.sees("h2", "2 selected");
    await juliet.press("Forward", "Romeo", "Send");
    await juliet.lacks(".select");

    await juliet.press("Go to the newest message");
    const copies = `${MESSAGES}.own`;
    await juliet.sees(copies, "Forwarded", "Verse 0");
    assert.match((await juliet.texts(copies)).join(), /Birthdays.*Verse 0/s);
    await juliet.lacks(copies, "Waiting");
    await (await juliet.sees(copies, "Birthdays")).$eval("[aria-haspopup]", (menu) => menu.click());
    await juliet.press("Select");
    await check(juliet, "Verse 0", copies);
    await juliet.sees("h2", "2 selected");
    await juliet.press("Delete", "Delete for everyone");
    await juliet.lacks(copies, "Forwarded");
    await juliet.lacks(".select");
  });
}
