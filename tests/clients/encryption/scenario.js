// Anna has only /chat, Bert has an app with slixmpp-omemo and later /chat too, and Carla has no keys.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { checkWindows, env, finish, step, storedData, watch } from "./browser.js";
import { CHATS, MESSAGES, items, login, visit } from "./chat.js";
import { person, xml } from "./people.js";
import { CONFIG, assertServerLacks, messageKeysOf } from "./search.js";

// This file runs as a copy in another directory.
const { configure, succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const [ANNA, BERT, CARLA] = [env.EIDER_JULIET, env.EIDER_ROMEO, `carla@${env.EIDER_HOST}`];
const DORA = `dora@${env.EIDER_HOST}`;
const ROOM = `family@conference.${env.EIDER_HOST}`;
const LOCK = "End-to-end encrypted";
// Red, 2 by 2.
const PICTURE = Buffer.from(
  "iVBORw0KGgoAAAANSUhEUgAAAAIAAAACCAIAAAD91JpzAAAAEElEQVR4nGP4z8AARAwQCgAf7gP9i18U1AAAAABJRU5ErkJggg==",
  "base64",
);

await configure([], "[logging]\nlevel = 'debug'");
await succeed("user", "add", CARLA);
for (const [address, name] of [
  [ANNA, "Anna"],
  [BERT, "Bert"],
  [CARLA, "Carla"],
]) {
  await succeed("user", "profile", address, "--name", name);
}
await succeed("group", "add", `Family@${env.EIDER_HOST}`, ANNA, BERT, CARLA, "--room", ROOM);

function startApp() {
  const script = `${process.cwd()}/../../library/support/omemo_app.py`;
  const words = [
    "-W",
    "ignore",
    script,
    BERT,
    env.EIDER_PASSWORD,
    env.EIDER_PORT,
    env.EIDER_CA,
    ROOM,
    "Bert",
  ];
  const options = {
    stdio: ["pipe", "pipe", "inherit"],
    env: { ...env, SSL_CERT_FILE: env.EIDER_CA },
  };
  const child = spawn(env.EIDER_PYTHON, words, options);
  process.on("exit", () => child.kill());
  const lines = [];
  createInterface(child.stdout).on("line", (line) => lines.push(JSON.parse(line)));
  const find = (what, matches) => until(`the app has ${what}`, () => lines.find(matches));
  const write = (to, text, more) =>
    child.stdin.write(
      `${JSON.stringify({ to, readers: to === ROOM ? [ANNA, BERT] : [to], text, ...more })}\n`,
    );
  // The app takes a file as text, with Python's escapes for the bytes beyond ASCII.
  const picture = String.fromCharCode(
    ...[...PICTURE].map((byte) => (byte < 128 ? byte : 0xdc00 + byte)),
  );
  return {
    lines,
    find,
    write,
    sendPhoto: (to) => write(to, `${picture}Secret photo`, { is_photo: true }),
    reads: (text, from = ANNA) =>
      find(text, (line) => line.sender === from && line.text?.includes(text)),
    photos: () =>
      lines.filter((line) => line.sender === ANNA && /^.{1,8}(PNG|JFIF)/s.test(line.text)).length,
  };
}

const hasLoadedEncryption = ({ page }) =>
  page.evaluate(() =>
    performance.getEntries().some(({ name }) => name.includes("/chat/encryption-")),
  );
const showsPictures = ({ page }, selector, count) =>
  page.waitForFunction(
    (pictures, count) =>
      [...document.querySelectorAll(pictures)].filter((one) => one.naturalWidth).length === count,
    { polling: 50 },
    `${selector} img[src^="blob:"]`,
    count,
  );
const showsPhotos = (user, count) => showsPictures(user, `${MESSAGES} button.frame`, count);

/** The fingerprints in a list of the chat's dialog. */
async function fingerprints(user, list) {
  await user.press("Chat options", "Encryption");
  await user.sees(items(list));
  const found = await user.texts(`${items(list)} code`);
  await user.press("Close");
  return found;
}

async function allowDownloads({ page }) {
  const destination = {
    downloadPath: `${env.HOME}/downloads`,
    browserContextId: page.browserContext().id,
  };
  const devtools = await page.browser().target().createCDPSession();
  await devtools.send("Browser.setDownloadBehavior", { behavior: "allow", ...destination });
}

async function downloaded(pattern) {
  const saved = () =>
    readdirSync(env.HOME, { recursive: true }).find(
      (name) => name.startsWith("downloads/") && pattern.test(name),
    );
  return `${env.HOME}/${await until("the file is saved", saved)}`;
}

async function callBriefly(from, to) {
  const { client } = await person(from.split("@")[0]);
  const call = { xmlns: "urn:xmpp:jingle-message:0", id: `call-${from}` };
  const audio = xml("description", { xmlns: "urn:xmpp:jingle:apps:rtp:1", media: "audio" });
  for (const element of [xml("propose", call, audio), xml("retract", call)]) {
    const store = xml("store", { xmlns: "urn:xmpp:hints" });
    await client.send(xml("message", { to, type: "chat" }, element, store));
  }
  await client.stop();
}

async function saveCode(user) {
  await user.sees(".recovery-code code");
  await user.inspect("encryption-recovery-code");
  const [code] = await user.texts(".recovery-code code");
  await user.isTold("Your keys are backed up", () => user.press("I have saved it"));
  return code;
}

const codes = [];
const app = startApp();
const photo = `${env.HOME}/Secret name.png`;
writeFileSync(photo, PICTURE);
const anna = await visit();
let bert;
let dora;
let fingerprint;

await step("a trusted login loads the encryption, and shows the app's fingerprint", async () => {
  await anna.control("Username");
  assert(!(await hasLoadedEncryption(anna)));
  await anna.logIn(ANNA);
  assert(await hasLoadedEncryption(anna));
  ({ fingerprint } = await app.find("its keys", (line) => line.fingerprint));
  await anna.writeTo("Bert");
  await anna.say("Public greeting");
  await anna.reads("Public greeting", "Sent");
  await anna.lacks("section", LOCK);
  await anna.press("Chat options", "Encryption");
  await anna.sees(items("Bert"), fingerprint, "Trusted");
  await anna.sees(items("Your devices"), "This browser");
  await anna.control("Turn on encryption");
  await anna.press("It matches");
  await anna.sees(items("Bert"), fingerprint, "Verified");
  await anna.inspect("encryption-devices");
  await anna.press("Close");
});
await step(
  "the app's message turns encryption on, for text, replies, edits and photos",
  async () => {
    app.write(ANNA, "Secret question");
    await anna.reads("Secret question", LOCK);
    await anna.sees('textarea[placeholder="Encrypted message"]');
    await anna.reads("Public greeting", "Not encrypted");
    await anna.onMessage("Secret question", "Reply");
    await anna.say("Secret answer");
    await app.reads("> Secret question\nSecret answer");
    await anna.onMessage("Secret answer", "Edit");
    await anna.fill("Message", "Secret edit");
    await anna.press("Save");
    await app.reads("Secret edit");

    app.sendPhoto(ANNA);
    await showsPhotos(anna, 1);
    await anna.chooseFile("Attach a photo or file", photo);
    await anna.sees(`${items("Attachments")} img`);
    await anna.say("Secret caption");
    await app.reads("Secret caption");
    assert.equal(app.photos(), 1);
    await showsPhotos(anna, 2);
    await anna.inspect("encryption-chat");
  },
);
await step("an encrypted photo opens in the viewer, and is saved decrypted", async () => {
  await allowDownloads(anna);
  await (await anna.sees(`${MESSAGES} button.frame`)).evaluate((frame) => frame.click());
  await showsPictures(anna, "dialog", 1);
  await anna.press("Download", "Close");
  assert(readFileSync(await downloaded(/\.png$/)).includes(PICTURE));
});
await step("a reaction, and forwarding to an unencrypted chat, need her consent", async () => {
  await anna.onMessage("Secret question", "👍");
  await anna.sees("p", "Reactions cannot be encrypted");
  await anna.inspect("encryption-reaction");
  await anna.press("Send unencrypted");
  await anna.reads("Secret question", "👍");

  await anna.onMessage("Secret question", "Forward");
  await (await anna.sees("label", "Family")).evaluate((row) => row.click());
  await anna.press("Send");
  await anna.sees("p", "the chat “Family” is not");
  await anna.press("Cancel", "Close");
  await anna.press("Search this chat");
  await anna.sees("small", "The server does not see your words");
  await anna.fill("Search", "question");
  await anna.sees(items("Messages"), "Secret question");
  await anna.inspect("encryption-search");
  await anna.press("Close");
});
await step(
  "a group names the member without keys before sending, and works both ways",
  async () => {
    await anna.open("Family");
    app.write(ROOM, "Secret plan");
    await anna.reads("Secret plan", LOCK);
    await anna.sees("[role=status]", "Carla cannot read encrypted messages");
    await anna.say("Secret agreement");
    await anna.sees("p", "Carla cannot read");
    await anna.inspect("encryption-missing");
    await anna.lacks(MESSAGES, "Secret agreement");
    await anna.press("Send to the others");
    await app.reads("Secret agreement");

    app.sendPhoto(ROOM);
    await showsPhotos(anna, 1);
    await anna.chooseFile("Attach a photo or file", photo);
    await anna.chooseFile("Attach a photo or file", photo);
    await anna.sees(`${items("Attachments")}:nth-child(2) img`);
    await anna.press("Send");
    await until("the app has her album", () => app.photos() === 3);
    await showsPictures(anna, ".album", 2);
  },
);
await step("a photo is forwarded to another encrypted chat without a question", async () => {
  await anna.open("Bert");
  await anna.onMessage("Secret caption", "Forward");
  await (await anna.sees("label", "Family")).evaluate((row) => row.click());
  await anna.press("Send");
  await until("the app has the copy", () => app.photos() === 4);
  await anna.open("Family");
  await anna.reads("Forwarded", "Secret caption", LOCK);
});
await step("she reads everything after a reload, and writes from a second tab", async () => {
  await anna.page.reload();
  await anna.reads("Secret plan");
  await showsPhotos(anna, 4);
  const second = await visit(watch(await anna.page.browserContext().newPage()));
  await second.open("Bert");
  await second.reads("Secret edit");
  await second.say("Secret second tab");
  await app.reads("Secret second tab");
  // Her next messages would otherwise wait until the first tab has taken this one over.
  await until(
    "the outbox is empty",
    async () => !/attempt\\":/.test(await storedData(second.page)),
  );
  await second.page.close();
  await anna.open("Bert");
  await anna.reads("Secret second tab");
});
await step(
  "his new browser says what it cannot read, shares the chat with his app, and waits until she accepts it",
  async () => {
    bert = await login(BERT);
    await bert.open("Anna");
    await bert.reads("cannot read what was sent before you logged in");
    await bert.control(LOCK);
    await bert.say("Secret from his page");
    await Promise.all([
      anna.reads("Secret from his page"),
      app.reads("Secret from his page", BERT),
    ]);
    app.write(ANNA, "Secret from his app");
    await bert.reads("You", "Secret from his app");
    await anna.reads("Secret from his page", "Somebody else may have written this");
    // This look at his devices ends after the composer's. Without that one, the question would follow the sending.
    await anna.press(LOCK);
    await anna.sees(items("Bert"), "New device");
    await anna.press("Close");
    await anna.say("Secret for both");
    await anna.sees(items("Bert"), "New device");
    await anna.inspect("encryption-new-device");
    await anna.lacks(MESSAGES, "Secret for both");
    await anna.press("Trust");
    await anna.reads("Secret from his page", LOCK);
    await Promise.all([bert.reads("Secret for both"), app.reads("Secret for both")]);
    await anna.sees("[role=status]", "Bert has a new device");
    await anna.inspect("encryption-notice");
    assert.deepEqual(
      (await fingerprints(anna, "Bert")).sort(),
      (await fingerprints(bert, "Your devices")).sort(),
    );
  },
);
await step(
  "her second browser gets the history after she has compared its fingerprint",
  async () => {
    const second = await login(ANNA);
    // It is about noon there, so "Today" does not end during this step.
    const hours = new Date().getUTCHours() - 12;
    await second.page.emulateTimezone(`Etc/GMT${hours < 0 ? "" : "+"}${hours}`);
    await second.open("Bert");
    await second.reads("cannot read what was sent before you logged in");
    await second.lacks(MESSAGES, "Secret");
    await second.inspect("encryption-unreadable");
    await second.press("Get earlier messages");
    await second.sees(".fingerprint code");
    await second.inspect("encryption-get-history");
    const [shown] = await second.texts(".fingerprint code");

    await anna.control("Send my history");
    await anna.inspect("encryption-own-notice");
    await anna.press("Send my history");
    await anna.sees(".fingerprint", "Web chat", shown);
    await anna.inspect("encryption-send-history");
    await anna.press("It matches, send");
    await anna.sees("p", "Your history was sent");
    await anna.inspect("encryption-history-sent");
    await second.sees("p", "A device has sent you its history");
    await second.sees(".fingerprint", ...(await anna.texts(".fingerprint code")));
    await second.inspect("encryption-accept-history");
    await second.lacks(MESSAGES, "Secret");
    await anna.press("Close");
    await second.press("It matches");
    await second.reads("Secret edit", LOCK);
    await showsPhotos(second, 2);
    await second.press(LOCK);
    await second.sees(items("Your devices"), "Web chat", "Last used: Today");
    await second.inspect("encryption-own-devices");
    await second.press("Close");

    await allowDownloads(second);
    await second.press("Menu", "Log out", "Save keys as a file");
    const file = await downloaded(/message-keys\.json$/);
    await second.inspect("encryption-logout");
    await second.press("Cancel");
    await second.logOut();
    await second.logIn(ANNA);
    await second.open("Bert");
    await second.press("Get earlier messages");
    await second.chooseFile("Load keys from a file", file);
    await second.reads("Secret edit", LOCK);

    // Another account's logout leaves her keys alone.
    await second.page.evaluate(() => localStorage.removeItem("eiderAccount"));
    await second.hasLayers(1);
    await visit(second.page);
    await second.logIn(BERT);
    await second.logOut();
    await second.logIn(ANNA);
    await second.open("Bert");
    await second.reads("Secret edit", LOCK);
    await second.logOut();
    await second.page.close();
  },
);
await step("she is offered a recovery code, and reminded of it", async () => {
  await anna.sees(".backup-note", "If this browser loses its data");
  await anna.inspect("encryption-backup-offer");
  await (await anna.sees(".backup-note .icon-button")).evaluate((button) => button.click());
  await anna.page.reload();
  await anna.reads("Secret for both");
  await anna.press("Menu", "Log out");
  await anna.control("Create a recovery code");
  await anna.press("Cancel");
  await anna.lacks(".backup-note");
  await anna.page.evaluate(() =>
    localStorage.setItem("eiderBackupPostponed", `none ${Date.now()}`),
  );
  await anna.hasLayers(1);
  await anna.page.reload();
  await anna.press("Create a recovery code");
  codes.push(await saveCode(anna));
  await anna.lacks(".backup-note");
});
await step(
  "a new browser reads everything with the code, and knows whom she has verified",
  async () => {
    await anna.open("Family");
    app.write(ANNA, "Secret unread");
    await anna.sees(CHATS, "Secret unread");
    await anna.press("Menu", "Log out");
    // The toast of the previous step has the same text.
    await anna.sees(".form p", "Your keys are backed up");
    await anna.inspect("encryption-backup-logout");
    await anna.press("Cancel");

    const third = await login(ANNA);
    await third.sees(".backup-note", "needs your current recovery code");
    await third.open("Bert");
    await third.press("Get earlier messages");
    await third.fill("Recovery code", "0".repeat(32));
    await third.press("Get earlier messages");
    await third.sees("[role=alert]", "not your current recovery code");
    await third.inspect("encryption-enter-code");
    assert.match(await third.page.title(), /^\(\d+\)/);
    await third.fill("Recovery code", codes[0]);
    await third.press("Get earlier messages");
    await third.reads("Secret edit", LOCK);
    await third.reads("Secret unread", LOCK);
    await third.page.bringToFront();
    await third.page.waitForFunction(() => !document.title.startsWith("("), { polling: 50 });
    await third.press(LOCK);
    await third.sees(items("Bert"), fingerprint, "Verified");
    await third.press("Recovery code");
    await third.control("Delete the backup");
    await third.inspect("encryption-backup");
    await third.press("Replace the code");
    codes.push(await saveCode(third));
    await third.press("Close", "Close");

    // She has verified one of her own browsers, so this one waits too.
    await anna.open("Bert");
    await anna.say("Secret not for that browser");
    await anna.sees(items("Your devices"), "New device");
    await anna.press("Do not trust");
    await app.reads("Secret not for that browser");
    await third.reads("The sender may have to accept this browser");
    await anna.press("Enter the code");
    await anna.fill("Recovery code", codes[1]);
    await anna.isTold("Your history was loaded", () => anna.press("Get earlier messages"));
    await anna.lacks(".backup-note");
    await third.logOut();
    await third.page.close();
  },
);
await step("a logout without a connection stops, because the keys stay published", async () => {
  await bert.page.evaluate(() => {
    window.workingSend = WebSocket.prototype.send;
    WebSocket.prototype.send = function () {
      this.close();
    };
  });
  await bert.press("Menu", "Log out");
  await bert.sees("p", "never read your earlier encrypted messages again");
  await bert.press("Log out");
  await bert.sees("p", "The server does not answer");
  await bert.control("Log out anyway");
  await bert.inspect("encryption-logout-offline");
  await bert.press("Cancel");
  await bert.lacks("p", "The server does not answer");
  await bert.press("Cancel");
  assert.match(await storedData(bert.page), /token/);
  await bert.page.evaluate(() => (WebSocket.prototype.send = window.workingSend));
});
await step("a logout warns, and removes the browser's keys from the server", async () => {
  await bert.press("Menu", "Log out");
  await bert.sees("p", "never read your earlier encrypted messages again");
  await bert.press("Cancel");
  await bert.logOut();
  assert.deepEqual(await fingerprints(anna, "Bert"), [fingerprint]);
});
await step("an untrusted browser has no keys, and asks before it writes in the clear", async () => {
  const { client } = await person(BERT.split("@")[0]);
  await client.send(
    xml("message", { to: ANNA, type: "chat", id: "note" }, xml("body", {}, "Public note")),
  );
  // He has turned encryption on for Carla in another browser, and nobody has encrypted there yet.
  await client.send(xml("message", { to: CARLA, type: "chat" }, xml("body", {}, "Public hello")));
  const node = "urn:eider:omemo-conversations:0";
  const mark = xml("item", { id: CARLA }, xml("encrypted", { xmlns: node, since: Date.now() }));
  await client.iqCaller.set(
    xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, xml("publish", { node }, mark)),
  );
  await client.stop();
  // A call is never encrypted, so it says nothing about the chat.
  await callBriefly(BERT, ANNA);
  await callBriefly(ANNA, BERT);
  await bert.press("This is a trusted device");
  await bert.logIn(BERT);
  await bert.open("Anna");
  await bert.reads("log in with “This is a trusted device”");
  await bert.reads("Voice call", "Missed");
  await bert.press("Search this chat");
  await bert.sees("small", "The server does not see your words");
  await bert.press("Close");
  await bert.onMessage("Public note", "Forward");
  await (await bert.sees("label", "Anna")).evaluate((row) => row.click());
  await bert.press("Send");
  await bert.sees("p", "this browser cannot encrypt");
  await bert.press("Cancel", "Close");
  await bert.say("Secret that he keeps");
  await bert.press("Cancel");
  await bert.say("Public choice");
  await bert.press("Send unencrypted");
  await anna.reads("Public choice");
  await anna.lacks(MESSAGES, "Public choice", LOCK);
  await bert.open("Carla");
  await bert.say("Secret under his mark");
  await bert.sees("p", "is encrypted, but this browser cannot encrypt");
  await bert.press("Cancel");
  assert(!(await hasLoadedEncryption(bert)));
  await bert.page.close();
});
await step(
  "a tab that cannot load the encryption asks before it writes, and still warns of a logout",
  async () => {
    const page = await anna.page.browserContext().newPage();
    const devtools = await page.createCDPSession();
    await devtools.send("Network.enable");
    await devtools.send("Network.setBlockedURLs", { urls: ["*/chat/encryption-*"] });
    const tab = await visit(page);
    await tab.open("Bert");
    await tab.reads("Encryption could not start");
    await tab.sees("[role=status]", "Your other chats still work");
    await tab.inspect("encryption-failed");
    await tab.say("Secret that she keeps");
    await tab.sees("p", "this browser cannot encrypt");
    await tab.press("Cancel");
    // Forwarding sees only the newest message of the chat, which is not encrypted.
    await tab.onMessage("Public choice", "Forward");
    await (await tab.sees("label", "Bert")).evaluate((row) => row.click());
    await tab.press("Send");
    await tab.sees("p", "this browser cannot encrypt");
    await tab.press("Cancel", "Close", "Menu", "Log out");
    await tab.sees("p", "never read your earlier encrypted messages again");
    await page.close();
  },
);
await step(
  "a device that she does not trust gets nothing, and its messages have a warning",
  async () => {
    await anna.press(LOCK, "Stop trusting");
    await anna.sees(items("Bert"), "Not trusted");
    await anna.press("Close");
    app.write(ANNA, "Secret doubt");
    await anna.reads("Secret doubt", "Somebody else may have written this");
    await anna.sees("[role=status]", "Bert cannot read encrypted messages");
    await anna.say("Public decision");
    await anna.press("Turn off encryption and send");
    await anna.reads("Public decision", "Sent");
    await anna.lacks(MESSAGES, "Public decision", LOCK);
    await anna.press("Chat options", "Encryption", "Trust", "Turn on encryption");
    await anna.sees("p", "The search across chats will not find them");
    await anna.inspect("encryption-turn-on");
    await anna.press("Turn on encryption");
    await anna.sees(items("Bert"), "Trusted");
    await anna.press("Close");
  },
);
await step("a report has the text only if she agrees", async () => {
  app.write(ANNA, "Disclosed insult");
  await anna.reads("Disclosed insult");
  await anna.onMessage("Secret from his app", "Report and block", "Report and block", "Unblock");
  await anna.control("Message");
  await anna.onMessage("Disclosed insult", "Report and block", "Include the decrypted message");
  await anna.inspect("encryption-report");
  await anna.press("Report and block", "Unblock");
  const reports = (await succeed("report", "list", "--json"))
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const shown = (await Promise.all(reports.map(({ id }) => succeed("report", "show", id)))).join();
  assert.match(shown, /Disclosed insult/);
  assert.doesNotMatch(shown, /Secret/);
});
await step(
  "a device that turns up only while she sends is asked about, and her message then leaves",
  async () => {
    // She is no contact, so the server does not announce her devices.
    await succeed("user", "add", DORA);
    dora = await login(DORA);
    await until("Dora has keys", () =>
      dora.page.evaluate(() => localStorage.getItem("eiderHasKeys")),
    );
    await anna.writeTo(DORA, "dora");
    await anna.press("Chat options", "Encryption");
    await anna.sees(items("dora"), "Trusted");
    await anna.press("It matches");
    await anna.sees(items("dora"), "Verified");
    await anna.press("Turn on encryption");
    await anna.sees("p", "The search across chats will not find them");
    await anna.press("Turn on encryption");
    await anna.control("Turn off encryption");
    await anna.press("Close");
    await anna.say("Secret welcome");
    await anna.reads("Secret welcome", "Sent");

    const laptop = await login(DORA);
    await until("her laptop has keys", () =>
      laptop.page.evaluate(() => localStorage.getItem("eiderHasKeys")),
    );
    await anna.say("Secret for her laptop");
    await anna.sees(items("dora"), "New device");
    await anna.press("Trust");
    await laptop.sees(CHATS, "Secret for her laptop");
    await laptop.logOut();
    await laptop.page.close();
    await anna.fill("Search", "");
  },
);
await step(
  "she is told when a member has keys at last, and why a public group has none",
  async () => {
    await anna.open("Family");
    await anna.sees(".composer", "Carla cannot read encrypted messages");
    const carla = await login(CARLA);
    await anna.lacks(".composer", "Carla cannot read");
    await carla.logOut();
    await carla.page.close();

    await succeed("room", "set", ROOM, "announcemembers=1");
    await succeed("group", "set", `Family@${env.EIDER_HOST}`, "--add", DORA);
    await dora.open("Family");
    await dora.reads("It was sent before you joined the group");
    await dora.lacks(MESSAGES, "Get earlier messages");
    await dora.inspect("encryption-before-joining");
    await dora.logOut();
    await dora.page.close();

    await succeed("room", "set", ROOM, "membersonly=0", "whois=anyone");
    await anna.sees("[role=status]", "this group is now public");
    await succeed("room", "set", ROOM, "membersonly=1");
    await anna.open("Bert");
  },
);
await step("a new member does not write in the clear to a group whose past is hidden", async () => {
  const [erik, fritz] = ["erik", "fritz"].map((name) => `${name}@${env.EIDER_HOST}`);
  await succeed("room", "set", ROOM, "hidehistory=1");
  for (const account of [erik, fritz]) {
    await succeed("user", "add", account);
    await succeed("group", "set", `Family@${env.EIDER_HOST}`, "--add", account);
  }
  const untrusted = await visit();
  await untrusted.press("This is a trusted device");
  await untrusted.logIn(erik);
  await untrusted.open("Family");
  await untrusted.say("Secret that Erik keeps");
  await untrusted.sees("p", "is encrypted, but this browser cannot encrypt");
  await untrusted.inspect("encryption-hidden-past");
  await untrusted.page.close();

  const trusted = await login(fritz);
  await trusted.open("Family");
  await trusted.control(LOCK);
  await trusted.page.close();
});
await step("the server's files and log have none of the encrypted texts", async () => {
  assert.deepEqual(
    app.lines.filter((line) => line.error),
    [],
  );
  await assertServerLacks(new RegExp(["Secret( |%20)", ...codes].join("|")), {
    unencrypted: /Public greeting/,
    account: ANNA,
    keys: await messageKeysOf(anna),
  });
});
await step(
  "when the host turns encryption off, her browser withdraws its keys and says what app users must do",
  async () => {
    writeFileSync(
      CONFIG,
      readFileSync(CONFIG, "utf8").replace("[[hosts]]\n", "$&chat_encryption = false\n"),
    );
    await succeed("reload");
    await anna.page.reload();
    await anna.reads("Secret for both");
    await anna.say("Public again");
    await anna.reads("Public again", "Sent");
    await anna.lacks(MESSAGES, "Public again", LOCK);
    const { client } = await person("carla");
    const list = xml("items", { node: "eu.siacs.conversations.axolotl.devicelist" });
    const devices = () =>
      client.iqCaller.get(
        xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, list),
        ANNA,
      );
    await until(
      "her list of devices is empty",
      async () => !`${await devices()}`.includes("<device "),
    );

    const carla = await login(CARLA);
    await carla.open("Family");
    await carla.reads("has to turn off OMEMO");
    await carla.inspect("encryption-off");
    assert(!(await hasLoadedEncryption(carla)));
  },
);
await checkWindows();
await finish();
