// What Eider's plugins keep Converse.js from revealing: locations, a profile, plain text, an IP address, and deleted data.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { ORIGIN, click, env, freshWindow, shows, step, storedData } from "./browser.js";
import { chatWith, enterChat, retractFile, say } from "./converse.js";
import { closeDeadSockets, endOutage, newTab, startOutage } from "./device.js";
import { address, person, xml } from "./people.js";
import { picture } from "./picture.js";

// This file runs as a copy in another directory.
const { succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const CLASSIC = `${ORIGIN}/chat/classic`;
/** While a dialog fades in, it cannot be dismissed. At the end, it takes the focus. */
const OPEN_DIALOG = ".modal.show[aria-hidden=false]";
const bytesOf = (text) => Buffer.from(text, "latin1");
/** The chunk of EXIF data comes before the last one. */
function photo() {
  const plain = picture(8, 8);
  const exif = bytesOf("\0\0\0\x06eXIfMantua\0\0\0\0");
  return Buffer.concat([plain.subarray(0, -12), exif, plain.subarray(-12)]);
}
const FILES = {
  "photo.png": photo(),
  "clip.webm": bytesOf("\x1a\x45\xdf\xa3\x80\x12\x54\xc3\x67\x8cnear Mantua."),
  "unknown.avi": bytesOf("RIFF....AVI Mantua"),
  "letter.pdf": bytesOf("%PDF-1.7 exif:GPSLatitude"),
  "holiday.7z": bytesOf("7z"),
};

async function choose(page, input, name) {
  writeFileSync(`${env.HOME}/${name}`, FILES[name]);
  await (await page.waitForSelector(input)).uploadFile(`${env.HOME}/${name}`);
}

async function logIn(name, page) {
  await succeed("user", "add", address(name));
  // The page asks if it is left before the server has acknowledged a message.
  page.on("dialog", (dialog) => dialog.accept());
  await page.goto(CLASSIC);
  await enterChat(page, address(name));
  return page;
}

const confirm = (page) => click(page, "converse-confirm-modal.show [type=submit]");
const asksBeforeClosing = (page) =>
  page.evaluate(() => !dispatchEvent(new Event("beforeunload", { cancelable: true })));
const isDeleted = async (url) => (await fetch(url)).status === 404;

export async function checkFiles(romeo) {
  const page = await logIn("converse-nurse", await newTab());
  const attach = (name) => choose(page, ".chatbox:not(.hidden) input.fileupload", name);
  async function received(name) {
    const has = (stanza) => stanza.getChildText("body")?.endsWith(`/${name}`);
    return (await romeo.client.stanza(name, has)).getChildText("body");
  }
  const urls = [];

  await step("photos and videos from Converse.js lose their location, or it asks", async () => {
    await chatWith(page, address("converse-romeo"));
    for (const name of ["photo.png", "clip.webm"]) {
      await attach(name);
      urls.push(await received(name));
      const response = await fetch(urls.at(-1));
      assert.equal(response.status, 200);
      assert.doesNotMatch(await response.text(), /Mantua/);
    }
    await attach("unknown.avi");
    await shows(page, "converse-confirm-modal.show", "may reveal where it was recorded");
    assert.doesNotMatch(await succeed("upload", "list", address("converse-nurse")), /unknown/);
    await confirm(page);
    assert.match(await (await fetch(await received("unknown.avi"))).text(), /Mantua/);
  });
  await step("it asks about documents that can have a location", async () => {
    for (const [name, question] of [
      ["letter.pdf", "may reveal where it was recorded"],
      ["holiday.7z", "may contain photos"],
    ]) {
      await page.waitForSelector("converse-confirm-modal.show", { hidden: true });
      await attach(name);
      await shows(page, "converse-confirm-modal.show", question);
      await confirm(page);
      await received(name);
    }
    await page.waitForSelector("converse-confirm-modal.show", { hidden: true });
  });
  await step("only this server's media are loaded unasked", async () => {
    const network = await page.createCDPSession();
    await network.send("Network.enable");
    await network.send("Network.setBlockedURLs", { urls: ["*.invalid/*"] });
    const [plain, captioned] = ["a", "b"].map((name) => `https://elsewhere.invalid/${name}.mp3`);
    const to = address("converse-nurse");
    const file = xml("x", { xmlns: "jabber:x:oob" }, xml("url", {}, captioned));
    await romeo.say(to, plain);
    await romeo.client.send(xml("message", { to, type: "chat" }, xml("body", {}, "Listen"), file));
    for (const url of [plain, captioned]) await page.waitForSelector(`a[href="${url}"]`);
    assert.equal(await page.$("audio"), null);
    await page.waitForSelector(`img[src="${urls[0]}"]`);
  });
  await step("a retraction deletes the file, also after an outage", async () => {
    await retractFile(page, urls[0]);
    await until("the photo is deleted", () => isDeleted(urls[0]));
    assert(!(await isDeleted(urls[1])));

    await startOutage(page);
    await retractFile(page, urls[1]);
    await page.waitForFunction(() => window.lost.includes("<retract"));
    assert(await asksBeforeClosing(page));
    await endOutage(page);
    await closeDeadSockets(page);
    await until("the video is deleted", () => isDeleted(urls[1]));
    await until("the tab may be closed", async () => !(await asksBeforeClosing(page)));
  });
  await step("the same holds in a group", async () => {
    const group = `converse-kitchen@conference.${env.EIDER_HOST}`;
    const members = ["--owner", address("converse-romeo"), "--member", address("converse-nurse")];
    await succeed("room", "create", group, ...members);
    await romeo.join(group, "Romeo");
    await page.evaluate((group) => (location.hash = `#converse/room?jid=${group}`), group);
    FILES["group.png"] = photo();
    await choose(page, "converse-muc:not(.hidden) input.fileupload", "group.png");
    const url = await received("group.png");
    assert.doesNotMatch(await (await fetch(url)).text(), /Mantua/);
    await retractFile(page, url);
    await until("the photo is deleted", () => isDeleted(url));
  });
  await step(
    "a first profile photo has no location, and strangers get neither it nor a name",
    async () => {
      await click(page, ".show-profile");
      await click(page, "#profile-tab");
      await choose(page, "input[name=avatar_image]", "photo.png");
      await (await page.waitForSelector(`${OPEN_DIALOG} input[name=fn]`)).type("Angelica");
      const offered = await page.$$eval("#profile-tabpanel input[id^=vcard-]", (inputs) =>
        inputs.filter((input) => input.type !== "hidden").map((input) => input.name),
      );
      assert.deepEqual(offered, ["fn"]);
      await page.evaluate(() => {
        const { send } = WebSocket.prototype;
        WebSocket.prototype.send = function (text) {
          if (text.includes("Angelica</FN>")) window.savedCard = text;
          send.call(this, text);
        };
      });
      await click(page, "#profile-tabpanel [type=submit]");
      const card = () =>
        romeo.client.iqCaller.get(xml("vCard", { xmlns: "vcard-temp" }), address("converse-nurse"));
      const data = await until("her host sees the photo", async () =>
        (await card().catch(() => undefined))?.getChild("PHOTO")?.getChildText("BINVAL"),
      );
      assert.deepEqual(Buffer.from(data, "base64"), picture(8, 8));
      assert.match(
        await page.evaluate(() => window.savedCard),
        /restricted xmlns=.urn:eider:names:0/,
      );

      // The avatar of a public photo would be open to everybody.
      const items = xml("items", { node: "urn:xmpp:avatar:metadata" });
      const request = xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, items);
      await assert.rejects(romeo.client.iqCaller.get(request, address("converse-nurse")), {
        condition: "not-authorized",
      });
    },
  );
  await page.close();
}

export async function checkStrangers(romeo) {
  const account = address("converse-lawrence");
  await succeed("user", "add", account);
  const phone = await person("converse-lawrence");
  const node = "urn:eider:omemo-conversations:0";
  const mark = xml("encrypted", { xmlns: node, since: Date.now() });
  const publish = xml("publish", { node }, xml("item", { id: address("converse-romeo") }, mark));
  await phone.client.iqCaller.set(
    xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, publish),
  );
  // One more than the page that the plugin reads.
  for (let id = 0; id <= 50; id++) {
    const marker = xml("displayed", { xmlns: "urn:xmpp:chat-markers:0", id: `read-${id}` });
    const attrs = { to: address("converse-nurse"), type: "chat", id: `marker-${id}` };
    await phone.client.send(
      xml("message", attrs, marker, xml("store", { xmlns: "urn:xmpp:hints" })),
    );
  }
  // The answer follows the markers.
  await phone.contacts();
  await phone.client.stop();

  const page = await freshWindow();
  await page.goto(CLASSIC);
  await enterChat(page, account);
  const session = await page.evaluate(() => sessionStorage.getItem("conversejs-session-jid"));
  const ping = (to) => romeo.client.iqCaller.get(xml("ping", { xmlns: "urn:xmpp:ping" }), to);
  /** A link does not replace the chat that is open. */
  async function openChat(jid) {
    await page.$eval("converse-chat", (chat) => chat.close().then(() => {}));
    await page.waitForSelector("converse-chat", { hidden: true });
    await page.evaluate((jid) => (location.hash = `#converse/chat?jid=${jid}`), jid);
    return page.waitForSelector(`converse-chat[jid="${jid}"] .chat-textarea`, { visible: true });
  }
  async function decline() {
    await shows(page, "converse-confirm-modal.show", "may be encrypted");
    await click(page, `converse-confirm-modal${OPEN_DIALOG} [data-bs-dismiss=modal]`);
    await page.waitForSelector("converse-confirm-modal.show", { hidden: true });
  }

  await step("a stranger's request is refused like one for an absent session", async () => {
    assert(session.startsWith(`${account}/`));
    for (const to of [session, `${account}/absent`])
      await assert.rejects(ping(to), { condition: "service-unavailable", type: "cancel" });
  });
  await step(
    "a chat that is encrypted at /chat asks first, and a refusal keeps the draft",
    async () => {
      await chatWith(page, address("converse-romeo"));
      const request = xml("request", { xmlns: "urn:xmpp:receipts" });
      const attrs = { to: account, type: "chat", id: "knock" };
      await romeo.client.send(xml("message", attrs, xml("body", {}, "Knock"), request));
      await shows(page, ".chat-msg__text", "Knock");

      const picker = await page.waitForSelector("converse-reaction-picker");
      await picker.evaluate((picker) => void picker.onEmojiSelected("👍"));
      await decline();
      assert.equal(await page.$(".chat-msg__reaction"), null);

      await say(page, "In the clear");
      await decline();
      const field = await page.waitForSelector(".chat-textarea:enabled");
      assert.equal(await field.evaluate(({ value }) => value), "In the clear");

      await field.press("Enter");
      await confirm(page);
    },
  );
  await step("until then, the stranger has got no receipt and no chat state", async () => {
    const isHis = (stanza) => stanza.is("message") && stanza.attrs.from?.startsWith(account);
    const first = await romeo.client.stanza("his first message", isHis);
    assert.equal(first.getChildText("body"), "In the clear");
  });
  await step("it also asks if markers fill the archive's last page", async () => {
    await page.waitForSelector("converse-confirm-modal.show", { hidden: true });
    const field = await openChat(address("converse-nurse"));
    await field.type("Unsure");
    await field.press("Enter");
    await decline();
  });
  await step("a remote stranger's profile is requested only when the user opens it", async () => {
    const stranger = "stranger@elsewhere.invalid";
    // These stanzas do not reach the server, which would look for his domain.
    await page.evaluate((stranger) => {
      const { send } = WebSocket.prototype;
      window.toStranger = [];
      WebSocket.prototype.send = function (text) {
        if (text.includes(`to="${stranger}"`)) window.toStranger.push(text);
        else send.call(this, text);
      };
    }, stranger);
    await openChat(stranger);
    const button = await page.waitForSelector(
      `converse-chat[jid="${stranger}"] .show-user-details-modal`,
    );
    assert.deepEqual(await page.evaluate(() => window.toStranger), []);

    await button.evaluate((button) => button.click());
    await page.waitForFunction(() => window.toStranger.some((text) => text.includes("<vCard")));
  });
  await step("her message gets him no answers, but being her contact does", async () => {
    await assert.rejects(ping(session), { condition: "service-unavailable" });

    const other = await person("converse-lawrence");
    await other.client.send(xml("presence", { to: address("converse-romeo"), type: "subscribe" }));
    await until("he is answered", () =>
      ping(session).then(
        () => true,
        () => false,
      ),
    );

    const item = xml("item", { jid: address("converse-romeo"), subscription: "remove" });
    await other.client.iqCaller.set(xml("query", { xmlns: "jabber:iq:roster" }, item));
    await until("he is refused", () =>
      ping(session).then(
        () => false,
        () => true,
      ),
    );
    await other.client.stop();
  });
  await page.browserContext().close();
}

/** A browser with a stored message. */
async function withData(name) {
  const page = await logIn(name, await freshWindow());
  await chatWith(page, address("converse-romeo"));
  await say(page, "A secret");
  await until("it is stored", async () => (await storedData(page)).includes("A secret"));
  return page;
}

async function revoke(account) {
  const { id } = JSON.parse(await succeed("client", "list", account, "--json"));
  await succeed("client", "revoke", account, id);
}

const showsLogout = (page) => shows(page, ".conn-feedback", "This device was logged out");

export async function checkLostDevices() {
  await step("a logout from elsewhere deletes the data of all tabs", async () => {
    const page = await withData("converse-paris");
    const tab = await page.browserContext().newPage();
    await tab.goto(CLASSIC);
    await tab.waitForSelector("converse-user-profile");
    await revoke(address("converse-paris"));
    for (const one of [page, tab]) {
      await one.bringToFront();
      await showsLogout(one);
    }
    // They share their database, to which the slower tab can write until it has noticed the logout.
    for (const one of [page, tab]) assert.doesNotMatch(await storedData(one), /secret|paris|token/);
    await enterChat(tab, address("converse-paris"));
    await page.browserContext().close();
  });
  await step("so does an erasure, when a closed page is opened again", async () => {
    const page = await withData("converse-tybalt");
    await page.goto("about:blank");
    await succeed("user", "erase", address("converse-tybalt"));
    await page.goto(CLASSIC);
    await showsLogout(page);
    assert.doesNotMatch(await storedData(page), /secret|tybalt|token/);
    await page.browserContext().close();
  });
  await step("a new password deletes nothing", async () => {
    const page = await withData("converse-peter");
    await succeed("user", "passwd", address("converse-peter"));
    await showsLogout(page);
    assert.match(await storedData(page), /A secret/);
    await page.browserContext().close();
  });
}
