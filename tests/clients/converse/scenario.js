// Converse.js in two windows: login, chat, a picture, files that would steal, a page that is loaded again, a room.
import { writeFileSync } from "node:fs";
import {
  ORIGIN, TIMEOUT_MS, chatWith, checkWindows, click, env, finish, login, say, screenshot, shows, step,
} from "./browser.js";

// Red, 2 by 2.
const PICTURE =
  "iVBORw0KGgoAAAANSUhEUgAAAAIAAAACCAIAAAD91JpzAAAAEElEQVR4nGP8z8AARAwQCgAf7gP9i18U1AAAAABJRU5ErkJggg==";
// Reads what the chat client keeps of its session, and shows how much that is.
const THIEF = `(async () => {
  const kept = [...Object.keys(localStorage), ...(await indexedDB.databases()).map((one) => one.name)];
  document.documentElement.setAttribute("data-stolen", kept.length);
})()`;
const THIEVES = {
  "thief.html": `<!DOCTYPE html><html><body><script>${THIEF}</script></body></html>`,
  "thief.svg": `<svg xmlns="http://www.w3.org/2000/svg"><script><![CDATA[${THIEF}]]></script></svg>`,
};

async function upload(page, name, content) {
  const file = `${env.HOME}/${name}`;
  writeFileSync(file, content);
  await (await page.waitForSelector(".fileupload")).uploadFile(file);
}

/** Has a window see files without these headers. */
async function strip(devtools, without) {
  await devtools.send("Fetch.enable", { patterns: [{ requestStage: "Response" }] });
  devtools.on("Fetch.requestPaused", async ({ requestId, responseStatusCode: responseCode, responseHeaders }) => {
    const kept = responseHeaders?.filter(({ name }) => !without.includes(name.toLowerCase()));
    const got = kept && (await devtools.send("Fetch.getResponseBody", { requestId }).catch(() => undefined));
    if (!got) return devtools.send("Fetch.continueRequest", { requestId }).catch(() => {});
    const body = got.base64Encoded ? got.body : Buffer.from(got.body).toString("base64");
    // The window may be gone before its icon has come.
    const fulfilled = { requestId, responseCode, responseHeaders: kept, body };
    await devtools.send("Fetch.fulfillRequest", fulfilled).catch(() => {});
  });
}

/** Opens a file in a window beside the chat client's own; how much it has read there within a time. */
async function stolen(beside, address, without, patience) {
  const page = await beside.browserContext().newPage();
  try {
    const devtools = await page.createCDPSession();
    if (without.length) await strip(devtools, without);
    const failure = await page.goto(address).then(() => "", (error) => error.message);
    if (failure) return failure.includes("ERR_ABORTED") ? "a download" : failure;
    for (const end = Date.now() + patience; Date.now() < end; await new Promise((next) => setTimeout(next, 100))) {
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

let romeo;
let juliet;
await step("two windows log in", async () => {
  [romeo, juliet] = [await login(env.EIDER_ROMEO), await login(env.EIDER_JULIET)];
});
await step("chat", async () => {
  await chatWith(romeo, env.EIDER_JULIET);
  await say(romeo, "one");
  await click(juliet, `#converse-roster .open-chat[data-jid="${env.EIDER_ROMEO}"], #converse-roster .unread-msgs`);
  await shows(juliet, ".chat-msg__text", "one");
  await say(juliet, "two");
  await shows(romeo, ".chat-msg__text", "two");
});
await step("a picture is sent and seen", async () => {
  await upload(romeo, "picture.png", Buffer.from(PICTURE, "base64"));
  await juliet.waitForFunction(() => document.querySelector("img.chat-image")?.naturalWidth === 2);
});
for (const [name, content] of Object.entries(THIEVES)) {
  await step(`${name} reads nothing of the session`, async () => {
    await upload(romeo, name, content);
    const link = await juliet.waitForSelector(`a[href$="${name}"]`);
    const address = await link.evaluate((one) => one.href);
    const disposition = "content-disposition";
    const got = [
      await stolen(juliet, address, [], 1_000),
      await stolen(juliet, address, [disposition], 1_000),
      // Where it is neither a download nor in a sandbox it reads: else the lines above show nothing.
      await stolen(juliet, address, [disposition, "content-security-policy"], TIMEOUT_MS),
    ];
    // Members name their own port in addresses, where there is nothing to read.
    const could = new URL(address).origin === new URL(ORIGIN).origin
      ? /^a download,nothing,[1-9]\d* names$/
      : /^a download,nothing,0 names$/;
    if (!could.test(got.join())) throw new Error(got.join());
  });
}
await step("a page that is loaded again resumes its session", async () => {
  const devtools = await juliet.createCDPSession();
  await devtools.send("Network.enable");
  const resumed = new Promise((resolve) => {
    devtools.on("Network.webSocketFrameReceived", ({ response }) => {
      if (response.payloadData.startsWith("<resumed ")) resolve(true);
    });
    setTimeout(resolve, TIMEOUT_MS, false);
  });
  await juliet.reload();
  await juliet.waitForSelector("converse-user-profile");
  if (!(await resumed)) throw new Error("it has a new session");
  await say(romeo, "three");
  await shows(juliet, ".chat-msg__text", "three");
});
await checkWindows();
// After the check for complaints: the client logs the error answers to its search for room names.
const name = `cave${Date.now()}`;
const setting = (field) => `.modal.show input[name="muc#roomconfig_${field}"]`;
await step("a new room is private and persistent", async () => {
  await romeo.waitForSelector("#chatrooms", { visible: true });
  await click(romeo, ".show-add-muc-modal");
  await (await romeo.waitForSelector(".modal.show input[name=chatroom]", { visible: true })).type(name);
  await romeo.type(".modal.show input[name=nickname]", "romeo");
  await romeo.keyboard.press("Enter");
  await (await romeo.waitForSelector("converse-muc .chat-textarea", { visible: true })).type("four\n");
  await shows(romeo, "converse-muc .chat-msg__text", "four");
  await click(romeo, ".configure-chatroom-button");
  await romeo.waitForSelector(`${setting("membersonly")}:checked`);
  await romeo.waitForSelector(`${setting("persistentroom")}:checked`);
  await romeo.waitForSelector(`${setting("publicroom")}:not(:checked)`);
});
await step("its owner opens it, and it is listed and joined", async () => {
  await click(romeo, setting("membersonly"));
  await click(romeo, setting("publicroom"));
  await romeo.$eval(setting("publicroom"), (input) => input.form.requestSubmit());
  await romeo.waitForSelector(setting("publicroom"), { hidden: true });
  await click(juliet, ".show-list-muc-modal");
  await click(juliet, ".modal.show input[name=list]");
  await click(juliet, `.available-room[data-room-jid^="${name}@"]`);
  await (await juliet.waitForSelector("converse-muc input[name=nick]", { visible: true })).type("juliet\n");
  await shows(juliet, "converse-muc .chat-msg__text", "four");
});
await screenshot(romeo, "romeo");
await screenshot(juliet, "juliet");
await finish();
