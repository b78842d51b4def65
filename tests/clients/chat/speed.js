// Measures /chat: the time until 200 chats are listed, beside Converse.js, and its fluency after paging through 10,000 messages.
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { ORIGIN, env, finish, launch, step } from "./browser.js";
import { CHATS, MESSAGES, login, user } from "./chat.js";
import { enterChat } from "./converse.js";
import { address, person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { succeed } = await import(`${process.cwd()}/../push/eider.js`);

const [CONVERSATIONS, HISTORY, ROUND_TRIP_MS, ROUNDS] = [200, 10_000, 100, 5];
const DISTANT = "127.0.0.98";
const CLIENTS = [
  { path: "/chat/", row: CHATS, logIn: (page) => user(page).logIn(env.EIDER_JULIET) },
  {
    path: "/chat/classic",
    row: ".recent-chats button",
    logIn: (page) => enterChat(page, env.EIDER_JULIET),
  },
];
const sockets = [];
const juliet = await person("chat-juliet");
const settled = () => juliet.client.iqCaller.get(xml("ping", "urn:xmpp:ping"), env.EIDER_HOST);

function report(name, values) {
  const sorted = values.map(Math.round).sort((one, other) => one - other);
  console.log(
    `        ${name}: median ${sorted[sorted.length >> 1]} ms, ${sorted[0]} to ${sorted.at(-1)}`,
  );
}

/** Forwards a connection with a delay, after one round trip for the TCP handshake. */
function delay(browser) {
  const server = connect({ host: "127.0.0.1", port: env.EIDER_WEB_PORT, noDelay: true });
  sockets.push(browser);
  for (const [from, to] of [
    [browser, server],
    [server, browser],
  ]) {
    from.on("error", () => {}).on("close", () => setTimeout(() => to.end(), ROUND_TRIP_MS / 2));
    setTimeout(
      () => from.on("data", (data) => setTimeout(() => to.write(data), ROUND_TRIP_MS / 2)),
      ROUND_TRIP_MS,
    );
  }
}

/** Opens the client on new connections, and returns the time from the navigation to the first frame with the list. */
async function timeToList({ browser, path, row, logIn }, visit) {
  for (const socket of sockets.splice(0)) socket.destroy();
  const page = await browser.newPage();
  if (visit === "empty cache")
    await (await page.createCDPSession()).send("Network.clearBrowserCache");
  await page.evaluateOnNewDocument((row) => {
    const afterFrame = () => setTimeout(() => (window.listed = performance.now()));
    new MutationObserver((_, observer) => {
      if (!document.querySelector(row)) return;
      observer.disconnect();
      requestAnimationFrame(afterFrame);
    }).observe(document, { childList: true, subtree: true });
  }, row);

  await page.goto(ORIGIN + path);
  if (visit === "login") await logIn(page);
  const time = await (
    await page.waitForFunction(() => window.listed, { polling: 100 })
  ).jsonValue();
  if (visit === "login") {
    const bytes = await page.evaluate(() =>
      performance.getEntries().reduce((sum, one) => sum + (one.encodedBodySize ?? 0), 0),
    );
    console.log(`        ${path}: ${bytes} bytes`);
  }
  await page.close();
  return time;
}

/** The duration of each of 200 frames in which the user types a letter, or scrolls down. */
const frames = (page, action) =>
  page.evaluate(async (action) => {
    const durations = [];
    document.querySelector("textarea").focus();
    for (let frame = 0; frame < 200; frame++) {
      const start = performance.now();
      if (action === "typing") document.execCommand("insertText", false, "a");
      else document.querySelector("[role=log]").scrollTop += 60;
      await new Promise((resolve) => requestAnimationFrame(() => setTimeout(resolve)));
      durations.push(performance.now() - start);
    }
    return durations;
  }, action);

await step("the time to the list", async () => {
  const names = Array.from({ length: CONVERSATIONS }, (_, number) => `friend${number}`);
  writeFileSync(
    `${env.HOME}/friends.csv`,
    `User name,Name\n${names.map((name) => `${name},The ${name}\n`).join("")}`,
  );
  await succeed("user", "import", env.EIDER_HOST, `${env.HOME}/friends.csv`);
  for (const name of names) await juliet.say(address(name), `Hello, ${name}`).then(settled);
  await once(
    createServer({ noDelay: true }, delay).listen(env.EIDER_WEB_PORT, DISTANT),
    "listening",
  );

  for (const client of CLIENTS) {
    client.browser = await launch({}, DISTANT);
    await timeToList(client, "login");
  }
  for (const visit of ["empty cache", "full cache"]) {
    const times = CLIENTS.map(() => []);
    for (let round = 0; round < ROUNDS; round++) {
      for (const [at, client] of CLIENTS.entries()) times[at].push(await timeToList(client, visit));
    }
    CLIENTS.forEach(({ path }, at) => report(`${path}, ${visit}`, times[at]));
  }
  for (const { browser } of CLIENTS) await browser.close();
});
await step("a long history", async () => {
  // The greeting was the first. One more would exceed the limit of offline messages.
  for (let number = 2; number <= HISTORY; number++) {
    await juliet.say(address("friend0"), `This is message ${number}.`);
    if (number % 100 === 0) await settled();
  }
  const reader = await login(env.EIDER_JULIET);
  await reader.open("The friend0");
  await reader.reads(`message ${HISTORY}.`);
  report("a frame while typing, before paging", await frames(reader.page, "typing"));

  await reader.page.waitForFunction(
    () => {
      const log = document.querySelector("[role=log]");
      log.scrollTop = 0;
      return log.textContent.includes("Hello, friend0");
    },
    { timeout: 0 },
  );
  for (const action of ["typing", "scrolling"])
    report(`a frame while ${action}`, await frames(reader.page, action));
  console.log(`        ${(await reader.texts(MESSAGES)).length} messages are in the document`);
});
await finish();
