// Two windows of /chat share photos, a voice message, and files that would steal the login, and run a group.
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { ORIGIN, TIMEOUT_MS, checkWindows, env, finish, step } from "./browser.js";
import { CHATS, MESSAGES, items, login } from "./chat.js";
import { findThings } from "./finding.js";

// Red, 2 by 2.
const PICTURE =
  "iVBORw0KGgoAAAANSUhEUgAAAAIAAAACCAIAAAD91JpzAAAAEElEQVR4nGP4z8AARAwQCgAf7gP9i18U1AAAAABJRU5ErkJggg==";
// A JPEG segment that turns the picture by 90 degrees, and has the GPS area "Mantua".
const EXIF =
  "ffe1004e457869660000" +
  "4d4d002a00000008" +
  "0002011200030000000100060000882500040000000100000026" +
  "00000000" +
  "0001001c00070000000e0000003800000000" +
  Buffer.from("ASCII\0\0\0Mantua").toString("hex");
// Reads what the chat client keeps of its session, and shows how much that is.
const THIEF = `(async () => {
  const kept = [...Object.keys(localStorage), ...(await indexedDB.databases()).map((one) => one.name)];
  document.documentElement.setAttribute("data-stolen", kept.length);
})()`;
const THIEVES = {
  "thief.html": `<!DOCTYPE html><html><body><script>${THIEF}</script></body></html>`,
  "thief.svg": `<svg xmlns="http://www.w3.org/2000/svg"><script><![CDATA[${THIEF}]]></script></svg>`,
};

function save(name, content) {
  writeFileSync(`${env.HOME}/${name}`, content);
  return `${env.HOME}/${name}`;
}

/** Has a window see files without these headers. */
async function strip(devtools, without) {
  await devtools.send("Fetch.enable", { patterns: [{ requestStage: "Response" }] });
  devtools.on(
    "Fetch.requestPaused",
    async ({ requestId, responseStatusCode: responseCode, responseHeaders }) => {
      const kept = responseHeaders?.filter(({ name }) => !without.includes(name.toLowerCase()));
      const got =
        kept &&
        (await devtools.send("Fetch.getResponseBody", { requestId }).catch(() => undefined));
      if (!got) return devtools.send("Fetch.continueRequest", { requestId }).catch(() => {});
      const body = got.base64Encoded ? got.body : Buffer.from(got.body).toString("base64");
      // The window may be gone before its icon has come.
      const fulfilled = { requestId, responseCode, responseHeaders: kept, body };
      await devtools.send("Fetch.fulfillRequest", fulfilled).catch(() => {});
    },
  );
}

/** Opens a file in a window beside the chat client's own; how much it has read there within a time. */
async function stolen(beside, address, without, patience) {
  const page = await beside.browserContext().newPage();
  try {
    const devtools = await page.createCDPSession();
    if (without.length) await strip(devtools, without);
    const failure = await page.goto(address).then(
      () => "",
      (error) => error.message,
    );
    if (failure) return failure.includes("ERR_ABORTED") ? "a download" : failure;
    for (
      const end = Date.now() + patience;
      Date.now() < end;
      await new Promise((next) => setTimeout(next, 100))
    ) {
      // Without a script: where pages may run none, ours would not either.
      const { root } = await devtools.send("DOM.getDocument", { depth: 1 });
      const attributes = root.children?.at(-1)?.attributes ?? [];
      const at = attributes.indexOf("data-stolen");
      if (at >= 0) return `${attributes[at + 1]} names`;
    }
    return "nothing";
  } finally {
    await page.close();
  }
}

/** The dimensions and the content of a picture's file. */
const download = (image) =>
  image.evaluate(async ({ src }) => {
    const file = await (await fetch(src)).blob();
    const { width, height } = await createImageBitmap(file);
    return { size: [width, height], content: await file.text() };
  });

/** A JPEG of 2400 by 1800 pixels, with `EXIF`. */
async function cameraPhoto(page) {
  const draw = () =>
    Object.assign(document.createElement("canvas"), { width: 2400, height: 1800 }).toDataURL(
      "image/jpeg",
    );
  const plain = Buffer.from((await page.evaluate(draw)).split(",")[1], "base64");
  return Buffer.concat([plain.subarray(0, 2), Buffer.from(EXIF, "hex"), plain.subarray(2)]);
}

/** A box of an MP4 file. */
function box(type, ...parts) {
  const whole = Buffer.concat(["size", type, ...parts].map((part) => Buffer.from(part)));
  whole.writeUInt32BE(whole.length);
  return whole;
}

let romeo;
let juliet;
const openJuliet = () => romeo.open(env.EIDER_JULIET.split("@")[0]);
await step("two windows log in", async () => {
  [romeo, juliet] = [await login(env.EIDER_ROMEO), await login(env.EIDER_JULIET)];
});
const picture = save("picture.png", Buffer.from(PICTURE, "base64"));
await step("he chooses a name and a photo, and she accepts his contact request", async () => {
  await romeo.press("Your profile", "Change name");
  await romeo.fill("Name", "Romeo");
  await romeo.press("Save");
  await romeo.chooseFile("Change photo", picture);
  await romeo.sees("img[src^='blob:']");
  await romeo.inspect("sharing-profile");
  await romeo.press("Close");
  await romeo.writeTo(env.EIDER_JULIET);
  await romeo.press("Chat options", "Contact info", "Add to contacts", "Close");

  await juliet.sees(items("Invitations and requests"), env.EIDER_ROMEO);
  await juliet.press("Accept");
  await juliet.say("Hello");
  await romeo.reads("Hello");
  await juliet.sees(`${CHATS}:has(img)`, "Romeo");
});
await step("photos are attached by button, paste and drop, and are seen", async () => {
  await romeo.chooseFile("Attach a photo or file", picture);
  // A file that is still being prepared could be overtaken.
  await romeo.sees('img[alt="picture.png"]');
  for (const type of ["paste", "drop"]) {
    await (
      await romeo.control("Message")
    ).evaluate(
      (field, type, base64) => {
        const data = new DataTransfer();
        data.items.add(
          new File([Uint8Array.from(atob(base64), (byte) => byte.charCodeAt())], `${type}.png`, {
            type: "image/png",
          }),
        );
        const Kind = type === "paste" ? ClipboardEvent : DragEvent;
        field.dispatchEvent(
          new Kind(type, {
            clipboardData: data,
            dataTransfer: data,
            bubbles: true,
            cancelable: true,
          }),
        );
      },
      type,
      PICTURE,
    );
    await romeo.sees(`img[alt="${type}.png"]`);
  }
  await romeo.say("From the garden");
  await juliet.reads("From the garden");
  const isLoaded = () =>
    [...document.querySelectorAll(".album img")].filter((one) => one.naturalWidth).length === 3;
  await juliet.page.waitForFunction(isLoaded);
});
await step("she browses the album, and zooms", async () => {
  const shows = (name) => juliet.sees(`img[alt="${name}"]`);
  await (await juliet.sees(".album .frame")).click();
  await shows("picture.png");
  await juliet.press("Next photo");
  await shows("paste.png");
  await juliet.page.keyboard.press("ArrowRight");
  await juliet.sees("p", "From the garden");
  await juliet.press("Previous photo");
  const width = async () => (await (await shows("paste.png")).boundingBox()).width;
  const before = await width();
  await juliet.press("Zoom in");
  assert.equal(await width(), 2 * before);
  await juliet.press("Zoom out");
  await juliet.inspect("sharing-viewer");
  await juliet.press("Close");
});
await step(
  "he listens to his voice message before sending it, and she plays it faster",
  async () => {
    await romeo.record();
    await romeo.press("Stop and listen");
    await romeo.page.waitForFunction(() => document.querySelector(".composer audio")?.duration > 0);
    await romeo.inspect("sharing-recorded");
    await romeo.press("Send");
    await juliet.press("Speed 1×");
    await juliet.page.waitForFunction(() => document.querySelector("audio").duration > 0);
    const src = await juliet.page.$eval("[role=log] audio", (audio) => audio.src);
    assert.equal(await juliet.page.$eval("audio.player", (player) => player.playbackRate), 1.5);
    // Debian's Chromium cannot write AAC, and older iPhones cannot play its Opus.
    assert.match(src, /\.wav$/);
    await juliet.inspect("sharing-media");
  },
);
for (const [name, content] of Object.entries(THIEVES)) {
  await step(`${name} reads nothing of the session`, async () => {
    await romeo.chooseFile("Attach a photo or file", save(name, content));
    await romeo.press("Send");
    const link = await juliet.sees(`a[href$="${name}"]`);
    const address = await link.evaluate((one) => one.href);
    const disposition = "content-disposition";
    const got = [
      await stolen(juliet.page, address, [], 1_000),
      await stolen(juliet.page, address, [disposition], 1_000),
      // Where it is neither a download nor in a sandbox it reads: else the lines above show nothing.
      await stolen(juliet.page, address, [disposition, "content-security-policy"], TIMEOUT_MS),
    ];
    // Members name their own port in addresses, where there is nothing to read.
    const could =
      new URL(address).origin === new URL(ORIGIN).origin
        ? /^a download,nothing,[1-9]\d* names$/
        : /^a download,nothing,0 names$/;
    if (!could.test(got.join())) throw new Error(got.join());
  });
}
await step(
  "a chosen photo waits while he creates a group, and arrives upright, smaller and without its location",
  async () => {
    const photo = await cameraPhoto(romeo.page);
    await romeo.chooseFile("Attach a photo or file", save("exile.jpg", photo));
    await romeo.press("New chat", "New group");
    await romeo.fill("Name of the group", "Feast");
    await romeo.press("Create group");
    await romeo.sees("h2 button", "Feast");
    await romeo.sees("[role=log] button", "Add members");
    await romeo.lacks(items("Attachments"));
    await (
      await romeo.sees(`${CHATS} > button`, "Draft:", "exile.jpg")
    ).evaluate((row) => row.click());
    await romeo.say("In exile");

    const image = await juliet.sees("img[src$='exile.jpg']");
    const { size, content } = await download(image);
    assert.deepEqual(size, [1500, 2000]);
    assert(!content.includes("Mantua"));
    await juliet.sees(`${MESSAGES}:has(img)`, "In exile");
    const frame = await image.boundingBox();
    assert(Math.abs(frame.width / frame.height - 3 / 4) < 0.01, JSON.stringify(frame));

    await romeo.chooseFile("Attach a photo or file", save("original.jpg", photo));
    await romeo.press("Send the original files");
    await romeo.inspect("sharing-tray");
    await romeo.press("Send");
    assert.deepEqual(
      (await download(await juliet.sees("img[src$='original.jpg']"))).size,
      [1800, 2400],
    );
  },
);
await step(
  "her reply from the viewer shows the photo and its caption, and both lose them when he deletes them",
  async () => {
    await (await juliet.sees("img[src$='exile.jpg']")).click();
    await juliet.sees(".viewer-caption", "In exile");
    await juliet.press("Message options", "Reply");
    await juliet.sees(".composer", "Reply", "In exile");
    await juliet.say("Come back");
    await romeo.sees(`${MESSAGES}:has(.quote img)`, "In exile", "Come back");
    await romeo.onMessage("In exile", "Forward", "Feast", "Send");
    await romeo.open("Feast");
    await romeo.sees(`${MESSAGES}:has(img[src$='exile.jpg'])`, "Forwarded", "In exile");

    await openJuliet();
    await romeo.onMessage("In exile", "Delete", "Delete for everyone");
    await juliet.reads("Come back", "This message was deleted");
    await juliet.lacks(MESSAGES, "In exile");
    await juliet.lacks("img[src$='exile.jpg']");
  },
);
await step("a reply, an edit and a recording wait while he is in another chat", async () => {
  const returns = () => romeo.open("Feast").then(openJuliet);
  await romeo.onMessage("Come back", "Reply");
  await returns();
  await romeo.sees(".composer", "Reply", "Come back");

  await romeo.onMessage("From the garden", "Edit");
  await romeo.fill("Message", "From the orchard");
  await returns();
  await romeo.press("Save");
  await juliet.reads("From the orchard", "edited");

  await romeo.record();
  await returns();
  await romeo.sees(items("Attachments"), "Voice message");
  await romeo.press("Remove");
});
await step(
  "she can join his group only while it is public, and is told when she is muted",
  async () => {
    await romeo.open("Feast");
    const [address] = new URLSearchParams(await romeo.page.evaluate(() => location.hash)).values();
    await juliet.press("New chat", "Join a group");
    await juliet.fill("Address of the group", address);
    await juliet.fill("Your name in this group", "Juliet");
    await juliet.press("Join");
    await juliet.sees("[role=alert]");
    await romeo.press("Chat options", "Group info");
    for (const action of ["Show history to new members", "Hide history from new members"])
      await romeo.press(action, action);
    await romeo.control("Show history to new members");
    await romeo.press("Make group public");
    await romeo.sees(
      "p",
      "without end-to-end encryption",
      "a neutral name",
      "Only admins see addresses",
    );
    await romeo.inspect("make-public");
    await romeo.press("Make group public");
    await romeo.sees("h3", "Anybody with the address can join");
    await romeo.lacks("button", "Show history to new members");
    await juliet.press("Join");
    await juliet.control("Message");

    await romeo.press("Close");
    await romeo.sees(".chat .note", "you appear as “anon-");
    await romeo.inspect("neutral-name");
    await romeo.say("Guess who");
    await juliet.reads("anon-", "Guess who");
    await romeo.press("Choose name");
    await romeo.fill("Anybody who joins can see this name", "The host");
    await romeo.inspect("choose-name");
    await romeo.press("Save");
    await romeo.lacks(".chat .note", "you appear as");
    await romeo.say("It is me");
    await juliet.reads("The host", "It is me");

    await juliet.say("May I come?");
    await romeo.reads("May I come?");
    // He knows her address, which the others must not learn.
    await romeo.page.type("textarea", "@Ju");
    await romeo.sees("[role=option]", "Juliet");
    await romeo.lacks("[role=option]", env.EIDER_JULIET);
    await romeo.fill("Message", "");

    // The group does not announce its visitors, so the list is read when it opens.
    await romeo.press("Chat options", "Group info");
    await (await romeo.sees(`${items("Members")} button`)).evaluate((menu) => menu.click());
    await romeo.press("Stop from writing");
    await juliet.sees("[role=status]", "only when an admin allows it");
    await romeo.press("Make group private");
    await romeo.inspect("make-private");
    await romeo.press("Make group private");
    await juliet.sees("[role=status]", "no longer in this group");
    await romeo.sees("h3", "Only invited people can join");
    await romeo.press("Close");
  },
);
await step(
  "as a member she is offered only what she may do, takes over when he leaves, and deletes the group",
  async () => {
    await romeo.press("Chat options", "Group info", "Add members", env.EIDER_JULIET, "Add");
    // She has no name, and beside her address the group does not show the nickname under which she wrote anonymously.
    await romeo.press(`Options for ${env.EIDER_JULIET}`, "Allow to write", "Close");
    await juliet.control("Message");
    await romeo.sees("[role=log] .event", env.EIDER_JULIET.split("@")[0], "was added");
    await romeo.say("Welcome");
    await juliet.reads("Welcome");
    await romeo.reads("Welcome", "Read");

    await romeo.press(
      "Chat options",
      "Group info",
      "Let only admins write",
      "Let only admins write",
    );
    await juliet.sees("[role=status]", "Only admins can write here");
    await romeo.press("Let all members write", "Let all members write");
    await juliet.control("Message");
    await romeo.press("Close");

    await juliet.press("Chat options", "Group info");
    await juliet.sees(items("Members"), "Romeo", "Owner");
    assert.doesNotMatch((await juliet.texts("dialog")).join(), /Add members|Delete group/);
    await romeo.press("Chat options", "Leave group");
    await romeo.sees("form", "Only members can see its earlier messages", "Who takes over?");
    await romeo.inspect("sharing-successor");
    await romeo.press("Leave group");
    await juliet.lacks(items("Members"), "Romeo");
    await juliet.press("Close");
    await juliet.sees("[role=log] .event", "Romeo left");
    await juliet.inspect("sharing-group");
    await juliet.press("Chat options", "Group info", "Delete group", "Delete group");
    await juliet.lacks("[role=log]");
  },
);
await step("she accepts an invitation by writing in the group", async () => {
  await romeo.press("New chat", "New group", env.EIDER_JULIET);
  await romeo.fill("Name of the group", "Plot");
  await romeo.press("Create group");
  await romeo.sees("h2 button", "Plot");
  await romeo.say("At the tomb");
  await juliet.sees(items("Invitations and requests"), "Plot");
  await juliet.open("Plot");
  await juliet.say("I will wait");
  await juliet.lacks(items("Invitations and requests"));
  await romeo.reads("I will wait");
});
await step(
  "his open group shows her new name, and its messages leave her open page when he deletes it",
  async () => {
    await juliet.press("Your profile", "Change name");
    await juliet.fill("Name", "Jules");
    await juliet.press("Save");
    await juliet.chooseFile("Change photo", picture);
    await juliet.press("Close");
    await romeo.reads("Jules", "I will wait");
    await romeo.press("Chat options", "Group info", "Delete group", "Delete group");
    await juliet.sees("[role=status]", "has been deleted");
    await juliet.lacks(MESSAGES);
  },
);
await step("a username that the search does not know is offered as an address", async () => {
  await romeo.press("New chat");
  await romeo.fill("Name or username", "Rosaline");
  await romeo.press(`Try rosaline@${env.EIDER_HOST}`);
  await romeo.sees("h2 button", `rosaline@${env.EIDER_HOST}`);
  await romeo.press("New chat");
  await romeo.fill("Name or username", "Frère Laurent");
  await romeo.press(`Try frere.laurent@${env.EIDER_HOST}`);
});
await step("Enter opens the first search result", async () => {
  await romeo.fill("Search", env.EIDER_JULIET);
  await romeo.control("Clear");
  await romeo.page.keyboard.press("Enter");
  await romeo.reads("Hello");
});
await step("the browser's word that it is offline counts until the server answers", async () => {
  const shown = await romeo.page.evaluate(async () => {
    dispatchEvent(new Event("offline"));
    // The page redraws in a microtask, before any answer can arrive.
    await Promise.resolve();
    return document.body.textContent;
  });
  assert.match(shown, /No connection/);
  await romeo.lacks("[role=status]", "No connection");
});
await step("a video loses its location, and a RAW photo gets a warning", async () => {
  await juliet.open("Romeo");
  const track = box("trak", box("mdia", box("hdlr", Buffer.alloc(8), "vide")));
  const movie = box("moov", box("mvhd"), track, box("udta", "Mantua"));
  const video = Buffer.concat([box("ftyp", "qt  "), box("mdat", "frames"), movie]);
  await romeo.chooseFile("Attach a photo or file", save("clip.mov", video));
  await romeo.control("Send the original files");
  await romeo.press("Send");
  // It has no real frames, so the page offers it as a download.
  const link = await juliet.sees("a[href$='clip.mov']");
  const copy = await link.evaluate(async ({ href }) => (await fetch(href)).text());
  assert(copy.includes("frames") && !copy.includes("Mantua"), copy);

  const tiff = Buffer.from(EXIF.slice(EXIF.indexOf("4d4d")), "hex");
  await romeo.chooseFile("Attach a photo or file", save("raw.dng", tiff));
  await romeo.control("Send the original files");
  await romeo.lacks(".composer [role=alert]");
  await romeo.press("Remove");

  await romeo.chooseFile("Attach a photo or file", save("raw.raf", Buffer.from(EXIF, "hex")));
  await romeo.sees(".composer [role=alert]", "raw.raf", "where it was taken");
  await romeo.inspect("sharing-location");
  await romeo.press("Remove");
  await romeo.lacks(".composer [role=alert]");
});
await step("an empty file and a dropped folder are refused with the reason", async () => {
  await romeo.chooseFile("Attach a photo or file", save("nothing.txt", ""));
  await romeo.sees(".composer [role=alert]", "nothing.txt", "is empty");

  mkdirSync(`${env.HOME}/Letters`);
  const devtools = await romeo.page.createCDPSession();
  const data = { items: [], files: [`${env.HOME}/Letters`], dragOperationsMask: 1 };
  const drag = (type) => devtools.send("Input.dispatchDragEvent", { type, x: 900, y: 400, data });
  await drag("dragEnter");
  await drag("dragOver");
  // Chromium drops only after the page has accepted the drag, and the commands do not wait for that.
  await romeo.sees(".drop-target");
  await drag("dragOver");
  await drag("drop");
  await romeo.sees(".composer [role=alert]", "Letters", "is a folder");
  await romeo.lacks(items("Attachments"));
});
await step(
  "with a canvas that lies, a photo arrives whole, upright and without its location",
  async () => {
    const photo = save("honest.jpg", await cameraPhoto(romeo.page));
    // As Firefox does with privacy.resistFingerprinting. The next step loads the page again.
    await romeo.page.evaluate(() => {
      const { toBlob } = HTMLCanvasElement.prototype;
      HTMLCanvasElement.prototype.toBlob = function (...options) {
        const context = Object.assign(this.getContext("2d"), { fillStyle: "orange" });
        context.fillRect(0, 0, this.width, this.height);
        toBlob.apply(this, options);
      };
    });
    await romeo.chooseFile("Attach a photo or file", photo);
    await romeo.control("Send the original files");
    await romeo.press("Send");
    const { size, content } = await download(await juliet.sees("img[src$='honest.jpg']"));
    assert.deepEqual(size, [1800, 2400]);
    assert(!content.includes("Mantua"));

    await romeo.press("Your profile");
    await romeo.isTold("privacy settings", () => romeo.chooseFile("Change photo", picture));
    await romeo.press("Close");
  },
);
await step("another app's share waits in the chat that he chooses", async () => {
  /** Submits the form that the manifest describes, as the system does. */
  async function share() {
    const submit = async () => {
      const { action, method, enctype, params } = (await (await fetch("manifest.json")).json())
        .share_target;
      const form = Object.assign(document.createElement("form"), { action, method, enctype });
      const transfer = new DataTransfer();
      transfer.items.add(new File(["Two households"], "prologue.txt"));
      const file = { type: "file", name: params.files[0].name, files: transfer.files };
      for (const field of [file, { name: params.text, value: "Read this" }])
        form.append(Object.assign(document.createElement("input"), field));
      document.body.append(form);
      form.submit();
    };
    await Promise.all([romeo.page.waitForNavigation(), romeo.page.evaluate(submit)]);
  }

  // The page is not installed, so the first share finds no service worker.
  await romeo.hasLayers(1);
  await romeo.isTold("share it again", share);
  await romeo.page.waitForFunction(async () => {
    const registration = await navigator.serviceWorker.getRegistration("share");
    return registration?.active?.scriptURL.endsWith("share-worker.js");
  });
  await share();
  await romeo.sees(".shared", "prologue.txt", "Read this");
  await romeo.inspect("sharing-received");
  await romeo.press(env.EIDER_JULIET);
  await romeo.sees(items("Attachments"), "prologue.txt");
  await romeo.press("Send");
  await juliet.reads("Read this");
  await juliet.sees("a[href$='prologue.txt']");
  assert.equal(await romeo.page.evaluate(() => caches.has("share")), false);
});
await step("she blocks him, and deletes the chat", async () => {
  await romeo.press("New chat", env.EIDER_JULIET);
  await romeo.reads("Hello");
  await juliet.open("Romeo");
  await juliet.press("Chat options", "Block", "Block");
  await juliet.control("Unblock");
  await romeo.say("Why?");
  await romeo.reads("Why?", "Not sent");
  await juliet.press("Chat options", "Delete chat", "Delete chat");
  await juliet.lacks(CHATS, "Romeo");
});
let pictureUrl;
await step("she unblocks him, and their chat is empty", async () => {
  pictureUrl = await romeo.page.$eval(".album img", ({ src }) => src);
  await juliet.hasLayers(0);
  await juliet.page.evaluate((chat) => (location.hash = `chat=${chat}`), env.EIDER_ROMEO);
  await juliet.press("Unblock");
  await juliet.control("Message");
  await juliet.sees("[role=status]", "No messages yet");
});
await findThings(juliet, pictureUrl);
await checkWindows();
await finish();
