// Erika follows her family's invitation on a narrow screen, and uses the chat for a day. Her sister Anna uses xmpp.js.
// EIDER_TESTS_PHOTOS can name a directory with at least four JPEG files, which she then sends instead of drawn pictures.
import assert from "node:assert/strict";
import { readdirSync, writeFileSync } from "node:fs";
import { xml } from "@xmpp/client";
import { body, check, env, finish, make } from "./client.js";
import { succeed } from "./eider.js";
import { picture } from "./picture.js";
import { startUser } from "./user.js";

const [ANNA, ERIKA] = ["anna", "erika.berg"].map((name) => `${name}@${env.EIDER_HOST}`);
const ROOM = `family@conference.${env.EIDER_HOST}`;
const [CHATS, MESSAGES] = ['ul[aria-label="Chats"] > li > button', "[role=log] article"];
const IS_LONG = env.EIDER_TESTS_LONG === "1";

function photos() {
  const directory = env.EIDER_TESTS_PHOTOS;
  if (directory) return readdirSync(directory).map((name) => `${directory}/${name}`);
  return [
    [1500, 2000],
    [400, 300],
    [300, 400],
    [400, 400],
  ].map((size, index) => {
    writeFileSync(`${env.HOME}/photo-${index}.png`, picture(...size));
    return `${env.HOME}/photo-${index}.png`;
  });
}

async function startAnna() {
  await succeed("user", "add", ANNA);
  await succeed("user", "profile", ANNA, "--name", "Anna Berg");
  await succeed("group", "add", `Family@${env.EIDER_HOST}`, ANNA, "--room", ROOM);
  // As in ../chromium/people.js.
  const password = Buffer.from(env.EIDER_PASSWORD).toString("latin1");
  const credentials = (authenticate) => authenticate({ username: "anna", password }, "PLAIN");
  const client = make(ANNA, "phone", undefined, { credentials, timeout: 30_000 });
  await client.start();
  await client.send(xml("presence"));
  await client.send(
    xml("presence", { to: `${ROOM}/Anna Berg` }, xml("x", "http://jabber.org/protocol/muc")),
  );
  await client.stanza("the subject", (one) => one.getChild("subject"));
  return client;
}

const [erika, anna] = await Promise.all([startUser(), startAnna()]);
const [UPRIGHT, ...ALBUM] = photos();
const say = (to, text) =>
  anna.send(
    xml(
      "message",
      { to, type: to === ROOM ? "groupchat" : "chat", id: text },
      xml("body", {}, text),
    ),
  );
const hears = (text) => anna.stanza(text, body(text));
const getsFile = async (type) => {
  const stanza = await anna.stanza(
    "a file",
    (one) => one.attrs.type === type && one.getChild("x", "jabber:x:oob"),
  );
  return fetch(stanza.getChildText("body"));
};

async function send(text) {
  await erika.fill("Message", text);
  await erika.press("Send");
}

async function step(name, work) {
  try {
    await work();
    check(name, true);
  } catch (error) {
    check(name, false, error.message);
    await erika.screenshot(`failed-${name.replace(/\W+/g, "-")}`);
    // The next step should not meet an open dialog.
    await erika.reload();
  }
}

await step("the invitation leads into the family's chat, where she writes", async () => {
  await say(ROOM, "Who brings the cake?");
  const [link] = (await succeed("invite", "--group", "Family")).match(/https:\S+/);
  await erika.visit(link);
  await erika.click("[name=display_name]");
  await erika.type("Erika Berg");
  await erika.click("[name=new_password]");
  await erika.type("a-cake-for-sunday");
  await erika.click("form button");
  await erika.click("[name=login] + button");
  await erika.sees(MESSAGES, "Anna Berg", "Who brings the cake?");
  await send("I *do*, see www.example.org");
  await hears("I *do*, see www.example.org");
  await erika.sees(`${MESSAGES} a`, "www.example.org");
  await erika.inspect("chat");
});
await step("an upright photo keeps its shape, and a reply shows its thumbnail", async () => {
  await erika.chooseFiles([UPRIGHT]);
  await erika.sees('ul[aria-label="Attachments"] img');
  await erika.inspect("attachment");
  await send("The first attempt");
  assert((await getsFile("groupchat")).ok);
  await erika.until("the photo has its own shape", () => {
    const { naturalWidth, naturalHeight, offsetWidth, offsetHeight } =
      document.querySelector("[role=log] img[src^=https]") ?? {};
    return Math.abs(offsetWidth / offsetHeight - naturalWidth / naturalHeight) < 0.02;
  });
  // The menu offers a reply once the group has stored the message.
  await erika.sees(MESSAGES, "The first attempt", "Sent");
  await erika.press("Message options", "Reply");
  await send("It is better now");
  await erika.sees(`${MESSAGES} .quote img`);
  await erika.inspect("reply");
});
await step(
  "several photos form an album, and the viewer steps through them and zooms",
  async () => {
    await erika.chooseFiles(ALBUM);
    await erika.until(
      "all are attached",
      (count) => document.querySelectorAll(".composer li img").length === count,
      ALBUM.length,
    );
    await erika.press("Send");
    await erika.until(
      "the album is complete",
      (count) =>
        [...document.querySelectorAll(".album img[src^=https]")].filter(
          (image) => image.naturalWidth,
        ).length === count,
      ALBUM.length,
    );
    await erika.inspect("album");

    await erika.press("Photo");
    await erika.sees("dialog img");
    const last = await erika.evaluate(() => document.querySelector("dialog img").src);
    await erika.press("Previous photo");
    await erika.until(
      "another photo is shown",
      (source) => (document.querySelector("dialog img")?.src ?? source) !== source,
      last,
    );
    await erika.inspect("viewer");
    await erika.press("Next photo");
    await erika.until(
      "the last photo is shown",
      (source) => document.querySelector("dialog img")?.src === source,
      last,
    );
    await erika.press("Zoom in");
    await erika.until(
      "the photo is wider than the screen",
      () => document.querySelector("dialog img").offsetWidth > innerWidth,
    );
    await erika.inspect("zoom");
  },
);
await step("she forwards a photo to her sister", async () => {
  await erika.press("Forward", "Anna Berg");
  await erika.inspect("forward");
  await erika.press("Send");
  assert((await getsFile("chat")).ok);
  await erika.press("Close");
  await erika.until("the chat is still at its end", () => {
    const { scrollHeight, scrollTop, clientHeight } = document.querySelector("[role=log]");
    return scrollHeight - scrollTop - clientHeight < 2;
  });
});
await step("the search and the gallery find a message and the photos again", async () => {
  await erika.press("Search this chat");
  await erika.fill("Search", "bring");
  await erika.sees("dialog li", "Anna Berg", "the cake?");
  await erika.inspect("search");
  await erika.press("Close", "Chat options", "Photos and files");
  await erika.until(
    "all photos are shown",
    (count) =>
      [...document.querySelectorAll(".tiles img")].filter((image) => image.naturalWidth).length ===
      count,
    ALBUM.length + 1,
  );
  await erika.inspect("gallery");
  await erika.click(".tiles button");
  await erika.sees(".stage img");
  await erika.press("Close", "Close");
});
await step("she selects an album with one click", async () => {
  await erika.press("Message options", "Select");
  await erika.sees("h2", "1 selected");
  await erika.click(".album > .select input");
  await erika.sees("h2", `${ALBUM.length} selected`);
  await erika.inspect("selection");
  await erika.press("Cancel");
});
await step("she finds an emoji, and deletes the message for everyone", async () => {
  await erika.press("Emoji");
  await erika.sees(".emoji-grid button:first-child");
  await erika.inspect("emoji");
  await erika.fill("Search emoji", "birthday");
  await erika.press("birthday cake");
  await erika.type("\uE00C");
  await erika.press("Send");
  await hears("🎂");
  await erika.sees(MESSAGES, "🎂", "Sent");
  await erika.press("Message options");
  await erika.inspect("menu");
  await erika.press("Delete", "Delete for everyone");
  await erika.sees(MESSAGES, "This message was deleted");
});
await step(
  "without WebRTC, there is no button for calls, and a caller is not told that it rings",
  async () => {
    const audio = xml("description", { xmlns: "urn:xmpp:jingle:apps:rtp:1", media: "audio" });
    const proposal = xml("propose", { xmlns: "urn:xmpp:jingle-message:0", id: "call" }, audio);
    await anna.send(
      xml(
        "message",
        { to: ERIKA, type: "chat", id: "call" },
        proposal,
        xml("request", "urn:xmpp:receipts"),
      ),
    );
    // A closed dialog leaves the browser's history in a moment, which would undo this.
    const navigate = (address) =>
      history.state?.depth === 1 && (location.hash = `#chat=${address}`);
    const open = (address) => erika.until("it opens", navigate, address);
    await open(ANNA);
    await erika.sees(MESSAGES, "Voice call");
    await erika.until(
      "it has no button",
      () => !window.RTCPeerConnection && !document.querySelector(".call, .call-menu"),
    );
    await send("I cannot talk here");
    await hears("I cannot talk here");
    assert(
      !anna.seen.some(
        (one) => one.getChild("ringing") || one.getChild("received")?.attrs.id === "call",
      ),
    );
    await open(ROOM);
    await erika.sees(MESSAGES, "This message was deleted");
  },
);
if (IS_LONG) {
  await step("she listens to her voice message before she sends it", async () => {
    await erika.press("Record a voice message");
    await erika.until("it has recorded for a while", () =>
      /0:0[2-9]|0:[1-5]/.test(document.querySelector("[role=timer]")?.textContent),
    );
    await erika.press("Stop and listen");
    await erika.until(
      "the recording has a length",
      () => document.querySelector(".composer audio")?.duration > 0,
    );
    await erika.sees(".composer button", "Play");
    await erika.inspect("voice-preview");
    await erika.press("Send");
    await erika.until(
      "the message has a length",
      () => document.querySelector("[role=log] audio")?.duration > 0,
    );
    await erika.inspect("voice");
  });
}
await step("the group's details list its members", async () => {
  await erika.press("Chat options", "Group info");
  await erika.sees('ul[aria-label="Members"] > li', "Anna Berg");
  await erika.inspect("group");
  await erika.press("Close", "Back");
});
await step("she returns logged in to what she has missed", async () => {
  await erika.until("the address has no chat", () => !location.hash);
  const [count, address] = [IS_LONG ? 500 : 5, await erika.evaluate(() => location.href)];
  await erika.visit("about:blank");
  for (let number = 1; number <= count; number++) await say(ERIKA, `line ${number}`);
  await erika.visit(address);
  await erika.sees(CHATS, "Anna Berg", `line ${count}`, "unread");
  await erika.inspect("list");
  await erika.click(CHATS, "Anna Berg", `line ${count}`);
  await send("Hi");
  await hears("Hi");
  await erika.sees(MESSAGES, "Hi", "Sent");
  await erika.press("Back");
});
await step("a busy group opens at its line, keeps her place, and leads to a mention", async () => {
  for (let number = 10; number < 70; number++) {
    await say(ROOM, number === 50 ? "Erika Berg, will you come?" : `plan ${number}`);
    // One wait would have to cover all of them.
    if (number % 20 === 9) await erika.sees(CHATS, "Family", `plan ${number}`);
  }
  await say(ROOM, "Once upon a time. ".repeat(200));
  await erika.sees(CHATS, "Family", "You were mentioned", "61 unread");
  await erika.inspect("mention");
  await erika.click(CHATS, "Family", "Once upon");
  await erika.sees(".unread-line");
  await erika.inspect("line");

  await erika.press("Go to the mention");
  await erika.sees(MESSAGES, "will you come?");
  await erika.press("Back");
  await erika.click(CHATS, "Family", "Once upon");
  await erika.sees(MESSAGES, "will you come?");
  await erika.press("Go to the newest message");
  await erika.sees(`${MESSAGES} button`, "Read more");
  await erika.inspect("folded");
});
await step("she types after a click on the history, and mutes the group for an hour", async () => {
  await erika.click(`${MESSAGES} .text`, "plan 69");
  await erika.type("I will");
  await erika.press("Send");
  await hears("I will");

  await erika.press("Chat options", "Mute");
  await erika.sees("dialog button", "1 hour");
  await erika.inspect("mute");
  await erika.press("1 hour", "Back");
  await erika.sees(CHATS, "Family", "Muted until");
});
await step("she logs out", async () => {
  await erika.press("Menu", "Log out");
  await erika.sees("dialog button", "Cancel");
  await erika.inspect("logout");
  await erika.press("Log out");
  await erika.sees("[name=username]");
});
finish();
