// Replaces the example's page with the screen of docs/integrate/react.md, and uses the components there.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { checkWindows, click, env, screenshot, shows, step, storedData } from "./browser.js";
import { answer, lists, open, press, say, texts } from "./components.js";

const ENTRY = `import { StrictMode } from "react";
import { hydrateRoot } from "react-dom/client";
import { Inbox } from "./web/Inbox.tsx";
import { logIn } from "./web/backend.ts";
const getToken = async () => (await logIn("anna")).token;
logIn("anna").then(({ address }) =>
  hydrateRoot(document.getElementById("root"), <StrictMode><Inbox address={address} getToken={getToken} /></StrictMode>));`;
const RENDERER = `import { renderToString } from "react-dom/server";
import { Inbox } from "./web/Inbox.tsx";
export const html = renderToString(<Inbox address="anna@localhost" getToken={async () => ""} />);`;

/** Renders the screen as a server would, and bundles the script that hydrates it. */
async function buildScreen(directory, app) {
  const manual = readFileSync(`${env.REPOSITORY}/docs/integrate/react.md`, "utf8");
  const [, source] = manual.match(/```tsx\n(.*?)```/s);
  assert.ok(source.trimEnd().split("\n").length <= 30);
  const local = source.replace("chat.example.org", new URL(app).host).replace("wss:", "ws:");
  writeFileSync(`${directory}/web/Inbox.tsx`, local);

  const require = createRequire(`${directory}/`);
  const bundle = (contents, outfile, platform) =>
    require("esbuild").build({
      stdin: { contents, loader: "tsx", resolveDir: directory },
      absWorkingDir: directory,
      jsx: "automatic",
      bundle: true,
      preserveSymlinks: true,
      outfile,
      platform,
    });
  await bundle(ENTRY, "dist/app.js", "browser");
  await bundle(RENDERER, "dist/render.cjs", "node");
  const { html } = require("./dist/render.cjs");
  assert.equal(html, "<p>Loading…</p>");
  const page = readFileSync(`${directory}/web/index.html`, "utf8");
  const body = `<body style="margin: 0"><div id="root">${html}</div>`;
  writeFileSync(`${directory}/dist/index.html`, page.replace("</html>", body));
}

/** The request of docs/integrate/own-data.md that creates a group for an order. */
function manualOrder(members, picture) {
  const manual = readFileSync(`${env.REPOSITORY}/docs/integrate/own-data.md`, "utf8");
  const [, json] = manual.match(/## A group for each order.*?```json\n(.*?)```/s);
  const request = JSON.parse(json.replaceAll("example.org", "localhost"));
  return {
    ...request,
    affiliations: members.map((member) => [member, "member"]),
    data: { ...request.data, picture_url: picture },
  };
}

/** The other side of the chat, which is the library in Node.js. */
async function logInColleague(directory, app) {
  const logIn = async (user) =>
    (await fetch(`${app}/login?user=${user}`, { method: "POST" })).json();
  const { createChat } = await import(`${directory}/node_modules/eider-client/index.js`);
  const chat = createChat({
    url: `${app.replace("http", "ws")}/ws`,
    address: (await logIn("colleague 1")).address,
    password: async () => (await logIn("colleague 1")).token,
  });
  return { chat, conversation: chat.conversation((await logIn("anna")).address) };
}

/** The distance of a message from the top of the window. */
const topOf = (page, text) =>
  page.$$eval(
    ".chat-message p",
    (all, text) => all.find((one) => one.textContent === text).getBoundingClientRect().top,
    text,
  );

const isAtEnd = (page) =>
  page.waitForFunction(() => {
    const { scrollTop, scrollHeight, clientHeight } = document.querySelector(".chat-scroller");
    return scrollHeight - scrollTop - clientHeight < 2;
  });

export async function useManualScreen({ page, app, call, directory, until }) {
  const photoUrl = await page.$eval(".chat-message img", ({ src }) => src);
  const { chat, conversation } = await logInColleague(directory, app);
  const write = (text, content) =>
    conversation.send({ text, ...content }, { waitUntilStored: true });

  await step("the manual's screen has at most 30 lines, and opens a chat at its end", async () => {
    await buildScreen(directory, app);
    for (let number = 1; number <= 100; number++) await write(`Line ${number}`);
    await page.setViewport({ width: 900, height: 560 });
    await page.goto(app);
    await lists(page, "Colleague 1|99+|Line 100");
    await open(page, "Colleague 1");
    await lists(page, "Colleague 1||Line 100");
    await shows(page, ".chat-message p", "Line 100");
    await isAtEnd(page);
  });

  await step("a new message is followed, and renders no other message again", async () => {
    // Each render of a message formats its time.
    const start = await page.evaluate(() => {
      const format = Date.prototype.toLocaleTimeString;
      window.renderedTimes = [];
      Date.prototype.toLocaleTimeString = function (...options) {
        window.renderedTimes.push(this.getTime());
        return format.apply(this, options);
      };
      return Date.now();
    });
    await write("Line 101");
    await shows(page, ".chat-message p", "Line 101");
    await lists(page, "Colleague 1||Line 101");
    await isAtEnd(page);
    const times = await page.evaluate(() => window.renderedTimes);
    assert.ok(times.length > 0);
    assert.deepEqual(
      times.filter((time) => time < start),
      [],
    );
  });

  await step(
    "older and new messages leave a reader's place alone, and new ones unread",
    async () => {
      const [first] = await texts(page);
      assert.notEqual(first, "Line 1");
      const top = await page.$eval(".chat-scroller", (scroller) => {
        scroller.scrollTop = 0;
        return scroller.querySelector("p").getBoundingClientRect().top;
      });
      await page.waitForFunction(
        (first) => document.querySelector(".chat-message p").textContent !== first,
        {},
        first,
      );
      await write("Line 102");
      await shows(page, ".chat-message p", "Line 102");
      await lists(page, "Colleague 1|1|Line 102");
      assert.ok(Math.abs((await topOf(page, first)) - top) < 2);

      await click(page, ".chat-to-end");
      await isAtEnd(page);
      await lists(page, "Colleague 1||Line 102");
    },
  );

  await step(
    "a draft keeps every key and the caret, shows as typing, and outlasts a reload",
    async () => {
      const draft = () => page.$eval("textarea", (field) => field.value);
      await page.type("textarea", "Is the bike available?");
      await page.$eval("textarea", (field) => field.setSelectionRange(12, 12));
      await page.keyboard.type("still ");
      assert.equal(await draft(), "Is the bike still available?");
      await until("the typing notice", () => conversation.typing.get().length > 0);
      conversation.setTyping(true);
      await shows(page, ".chat-activity", "Colleague 1 is typing");

      await until("the stored draft", async () =>
        (await storedData(page)).includes("bike still available?"),
      );
      await page.reload();
      await open(page, "Colleague 1");
      await until("the draft", async () => (await draft()) === "Is the bike still available?");
      await click(page, ".chat-composer > button:last-child");
      await shows(page, ".chat-message p", "Is the bike still available?");
      await page.waitForSelector(".chat-message:last-child [data-state=sent]");
      assert.equal(await draft(), "");
    },
  );

  await step("a refused message can be retried or discarded", async () => {
    await chat.people.block(conversation.address);
    await say(page, "Never mind");
    await press(page, "Never mind", "Discard");
    await answer(page, true);
    await until("the discard", async () => !(await texts(page)).includes("Never mind"));
    await say(page, "Hello?");
    await page.waitForSelector(".chat-failure");
    await lists(page, "Colleague 1||Hello?");
    await shows(page, ".chat-unsent", "Not sent");
    await screenshot(page, "messenger-screen");
    await chat.people.unblock(conversation.address);
    await press(page, "Hello?", "Retry");
    await until("the message", () =>
      chat.conversations.get().some(({ latest }) => latest?.text === "Hello?"),
    );
    await page.waitForSelector(".chat-failure", { hidden: true });
  });

  await step("the backend's price and an offer's price are shown", async () => {
    await call("room-set", { room: "company@conference.localhost", data: { price: 120 } });
    await shows(page, ".chat-list b", "€120");
    await write("My offer", { data: { price: 90 } });
    await shows(page, ".chat-message b", "€90");
    await screenshot(page, "messenger-data");
  });

  await step("a photo on another site is not loaded", async () => {
    const url = "https://photos.invalid/bike.png";
    await write("", { attachment: { url, name: "bike.png", type: "image/png" } });
    await shows(page, ".chat-message", url);
    assert.equal(await page.$(".chat-message img"), null);
  });

  const order = manualOrder([conversation.address, chat.address], photoUrl);
  const { room } = order;
  await step(
    "the manual's order has its picture and price, and its senders' pictures",
    async () => {
      await call("profile-set", { account: chat.address, picture_url: photoUrl });
      // Nothing announces a new picture, so the library would need some minutes to find it.
      await page.reload();
      await open(page, "Colleague 1");
      await lists(page, "Colleague 1||Photo");
      await page.waitForFunction(
        () => document.querySelector(".chat-avatar img")?.naturalWidth === 300,
      );
      await call("user-add", { account: order.owner });
      await call("room-create", order);
      await call("message-send", {
        from: chat.address,
        to: room,
        attachment: `https://${new URL(app).host}/invoices/42`,
        attachment_name: "Invoice.pdf",
        attachment_type: "application/pdf",
        attachment_size: 48213,
      });
      await lists(page, "City bike|1|Invoice.pdf");
      await open(page, "City bike");
      await shows(page, ".chat-view > header b", "€120");
      await shows(page, ".chat-message", "Invoice.pdf 47.1 KiB");
      for (const parent of ["[aria-current=true]", ".chat-message"])
        await page.waitForSelector(`${parent} .chat-avatar img[src="${photoUrl}"]`);
      await screenshot(page, "messenger-order");
    },
  );

  await step(
    "a removed member keeps the open chat, and can write once she is added again",
    async () => {
      await call("room-set", { room, affiliations: [[conversation.address, "none"]] });
      await shows(page, ".chat-view > .chat-note", "not a member");
      await lists(page, "Colleague 1||Photo");
      await shows(page, ".chat-view h2", "City bike");
      await shows(page, ".chat-message strong", "Colleague 1");
      assert.equal(await page.$("textarea, .chat-error"), null);

      await call("room-set", {
        room,
        affiliations: [[conversation.address, "member"]],
        subscribe: true,
      });
      await page.waitForSelector("textarea");
    },
  );

  await step("a phone shows either the chat or the list", async () => {
    const widthOf = (selector) => page.$eval(selector, (one) => one.offsetWidth);
    await page.setViewport({ width: 390, height: 760 });
    assert.deepEqual([await widthOf(".chat-list"), await widthOf(".chat-view")], [0, 390]);
    await click(page, ".chat-back");
    await page.waitForSelector(".chat-view", { hidden: true });
    assert.equal(await widthOf(".chat-list"), 390);
  });

  await step("the list says why a login was refused, and hides the chats", async () => {
    await call("user-enable", { account: conversation.address, enabled: false });
    await shows(page, ".chat-list .chat-note", "disabled");
    assert.equal(await page.$(".chat-list > button"), null);
  });
  await checkWindows();
  await chat.close();
}
