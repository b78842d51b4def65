// Real Dino and Gajim chat with /chat by OMEMO. Bert and Clara also have the page open, beside their apps.
import { checkWindows, finish, screenshot, step } from "./browser.js";
import { CHATS, login } from "./chat.js";
import { startDino } from "./dino.js";
import { ANNA, BERT, CLARA, ROOM, attach, createFamily, seesPhoto, until } from "./family.js";
import { startGajim } from "./gajim.js";
import { startRelay } from "./relay.js";
import { assertServerLacks, messageKeysOf } from "./search.js";

const LABEL = "End-to-end encrypted";
const PLAIN_PHOTO = "[role=log] img[src^=https]";

await createFamily();
const hasKeys = new Set();
startRelay({
  sent(account, stanza) {
    if (stanza.getChild("pubsub")?.getChild("publish")?.attrs.node.includes("axolotl.bundles"))
      hasKeys.add(account);
  },
  received() {},
});
const [anna, bert, clara] = [await login(ANNA), await login(BERT), await login(CLARA)];
const [Dino, Gajim] = await Promise.all([
  startDino(BERT, { encrypts: true }),
  startGajim(CLARA, { encrypts: true }),
]);
await until("the apps have published their keys", () => hasKeys.size === 2);

let count = 0;
async function scene(name, work) {
  await step(name, work);
  count++;
  for (const app of [Dino, Gajim]) app.desktop.screenshot(`encrypted-${count}`);
  await screenshot(anna.page, `encrypted-${count}`);
}

/** Anna sends a photo, and these apps show it. Its name is random. */
async function sendPhotoTo(...apps) {
  const before = await Promise.all(apps.map((app) => app.photos()));
  await attach(anna, "garden");
  await anna.press("Send");
  for (const [index, app] of apps.entries()) {
    await until(
      "the app shows the photo",
      async () => (await app.photos()).length > before[index].length,
    );
  }
}

for (const [title, app, page, name] of [
  ["Dino", Dino, bert, "Bert"],
  ["Gajim", Gajim, clara, "clara"],
]) {
  await scene(`Anna reads ${title}, and so does the page on its account`, async () => {
    await app.open(ANNA);
    await app.say("Hello Anna");
    await anna.open(name);
    await page.open("Anna");
    for (const reader of [anna, page]) await reader.reads("Hello Anna", LABEL);
  });
  await scene(`${title} reads her, and the page on its account`, async () => {
    await anna.say("Come on Sunday");
    await app.shows("Come on Sunday");
    await page.reads("Come on Sunday", LABEL);
    await page.say("I bring cake");
    await app.shows("I bring cake");
    await anna.reads("I bring cake", LABEL);
  });
  await scene(`photos cross between the page and ${title}`, async () => {
    await sendPhotoTo(app);
    await seesPhoto(page, "Anna");
    await app.sendPhoto("cake");
    await seesPhoto(anna, name);
    await seesPhoto(page, "You");
    await anna.lacks(PLAIN_PHOTO);
  });
}
await scene("everybody reads everybody in the private group", async () => {
  for (const page of [anna, bert, clara]) await page.open("Family");
  for (const [app, text] of [
    [Dino, "Dino is here"],
    [Gajim, "Gajim is here"],
  ]) {
    await app.open(ROOM);
    await app.say(text);
    for (const page of [anna, bert, clara]) await page.reads(text, LABEL);
  }
  for (const [page, text] of [
    [anna, "Anna is here"],
    [bert, "The page of Bert is here"],
  ]) {
    await page.say(text);
    for (const app of [Dino, Gajim]) await app.shows(text);
    await clara.reads(text, LABEL);
  }
});
await scene("photos cross in the group", async () => {
  await sendPhotoTo(Dino, Gajim);
  for (const [app, name] of [
    [Dino, "Bert"],
    [Gajim, "clara"],
  ]) {
    await app.sendPhoto("boat");
    await seesPhoto(anna, name);
  }
  await anna.lacks(PLAIN_PHOTO);
});
await scene("she can still read it all after a reload", async () => {
  await anna.page.reload();
  for (const text of ["Dino is here", "Gajim is here", "Anna is here"])
    await anna.reads(text, LABEL);
  await seesPhoto(anna, "clara");
  for (const name of ["Bert", "clara"]) {
    await anna.open(name);
    for (const text of ["Hello Anna", "Come on Sunday", "I bring cake"])
      await anna.reads(text, LABEL);
  }
});
await step("the server's files and log have none of those texts and photos", async () => {
  await bert.writeTo("clara");
  await bert.say("Public greeting");
  await clara.sees(CHATS, "Public greeting");
  const secrets = /Hello Anna|Come on Sunday|I bring cake|(Dino|Gajim|Anna|Bert) is here/;
  await assertServerLacks(secrets, {
    unencrypted: /Public greeting/,
    account: ANNA,
    keys: await messageKeysOf(anna),
  });
});
await checkWindows();
await finish();
