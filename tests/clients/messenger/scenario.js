// Uses the example messenger as three people would. It starts its own Eider, or uses a cluster in which a member is killed.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { connect, createServer } from "node:net";
import { dirname } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import {
  checkWindows,
  click,
  env,
  finish,
  freshWindow,
  ORIGIN,
  screenshot,
  shows,
  step,
} from "./browser.js";
import { answer, choose, lists, open, press, say, texts } from "./components.js";
import { useEveryDay } from "./everyday.js";
import { useManualScreen } from "./screen.js";

const TIMEOUT_MS = 90_000;
const idOf = (login) => createHash("sha256").update(login).digest("hex").slice(0, 20);
const directory = `${env.HOME}/messenger`;
const [binary, ...options] = JSON.parse(env.EIDER_COMMAND);
const membersFile = `${dirname(options.at(-1))}/members.json`;
const members = existsSync(membersFile) ? JSON.parse(readFileSync(membersFile)) : undefined;
const { startWebPush } = await import(`${env.REPOSITORY}/tests/clients/push/web-push.js`);
const pushService = await startWebPush();

async function run(program, ...words) {
  const ended = await promisify(execFile)(program, words, { cwd: directory }).catch((error) => {
    throw new Error(error.message + error.stdout);
  });
  return ended.stdout;
}

async function until(what, find, timeout = TIMEOUT_MS) {
  for (const deadline = Date.now() + timeout; Date.now() < deadline; await setTimeout(100)) {
    const found = await find();
    if (found) return found;
  }
  throw new Error(`timed out waiting for ${what}`);
}

/** An open connection keeps the kernel from giving the port to others, but a server can still listen on it. */
async function reservePort() {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const { port } = listener.address();
  connect(port, "127.0.0.1").unref();
  const [accepted] = await once(listener, "connection");
  accepted.unref();
  listener.close();
  return port;
}

const isSource = (path) => !/\/messenger\/(node_modules|data|dist)$/.test(path);
cpSync(`${env.REPOSITORY}/docs/examples/messenger`, directory, {
  recursive: true,
  filter: isSource,
});
const installed = `${env.REPOSITORY}/target/tools/messenger/node_modules`;
mkdirSync(`${directory}/node_modules`);
for (const name of readdirSync(installed))
  symlinkSync(`${installed}/${name}`, `${directory}/node_modules/${name}`);
symlinkSync(`${env.REPOSITORY}/web/client`, `${directory}/node_modules/eider-client`);
const config = readFileSync(`${directory}/eider.toml`, "utf8");
writeFileSync(
  `${directory}/eider.toml`,
  config.replace("[[push.services]]", "$&\nnetworks = ['127.0.0.1/32']"),
);

const [PORT, API_PORT, WEB_PORT] = await Promise.all([reservePort(), reservePort(), reservePort()]);
const APP = `http://localhost:${PORT}`;
const variables = {
  PATH: env.PATH,
  HOME: env.HOME,
  AWS_EC2_METADATA_DISABLED: "true",
  EIDER: binary,
  PORT,
  API_PORT,
  WEB_PORT,
};
const eider = (...words) =>
  run("env", "-i", "AWS_EC2_METADATA_DISABLED=true", binary, ...options, "--json", ...words);
let victim;
if (members) {
  const [home] = JSON.parse(await eider("cluster", "home", `${idOf("bert")}@localhost`));
  victim = members.find(({ id }) => id === home.member);
  Object.assign(variables, {
    NODE_EXTRA_CA_CERTS: env.EIDER_CA,
    CHAT_HOST: env.EIDER_HOST,
    CHAT_API_URL: members.find((member) => member !== victim).api,
    CHAT_API_TOKEN: JSON.parse(
      await eider("token", "add", "messenger", "--scope", "all", "--host", "localhost"),
    ).token,
    CHAT_WEB_URL: ORIGIN,
    CHAT_JWT_SECRET: env.EIDER_PASSWORD.repeat(2),
  });
}
const app = spawn("node", ["start.ts"], {
  cwd: directory,
  env: variables,
  stdio: ["ignore", "pipe", 2],
});
const appExit = once(app, "exit");
process.on("exit", () => app.kill());
let output = "";
app.stdout.on("data", (text) => (output += text));
function hasStarted() {
  assert.equal(app.exitCode, null, output);
  return output.includes(APP);
}
await until("the messenger to start", hasStarted, 3 * TIMEOUT_MS);

let subscription;
async function logIn(user) {
  const page = await freshWindow();
  page.setDefaultTimeout(TIMEOUT_MS);
  await page.setViewport({ width: 900, height: 560 });
  await page.goto(APP);
  await screenshot(page, "messenger-login");
  await click(page, `#login [value=${user}]`);
  await shows(page, "#status", "Connected");
  return page;
}

const anna = await logIn("anna");
let bert, carla;

await step("messages wait for a user's first login, and count as unread", async () => {
  await open(anna, "Bert");
  await say(anna, "Is Saturday fine?");
  await say(anna, "The door code is <b>1234</b>");
  await lists(anna, "Bert||The door code is <b>1234</b>");
  bert = await logIn("bert");
  await lists(bert, "Anna|2|The door code is <b>1234</b>");
  await shows(anna, ".chat-online", "Bert");
  await screenshot(bert, "messenger-unread");
  assert.equal(await anna.$("[data-state=read]"), null);
  await open(bert, "Anna");
  await shows(bert, ".chat-message p", "<b>1234</b>");
  await lists(bert, "Anna||The door code is <b>1234</b>");
  await anna.waitForSelector(".chat-message:last-child [data-state=read]");
});

await step("a deleted message disappears on both sides", async () => {
  await choose(anna, "The door code is <b>1234</b>", "Delete");
  await answer(anna, true);
  for (const [page, other] of [
    [anna, "Bert"],
    [bert, "Anna"],
  ]) {
    await lists(page, `${other}||Is Saturday fine?`);
    await shows(page, ".chat-message em", "deleted");
    assert.deepEqual(await texts(page), ["Is Saturday fine?"]);
  }
});

await step("a new group reaches its members without a join", async () => {
  await click(anna, "#new-group summary");
  await anna.type("#group [name=name]", "Hiking");
  for (const member of ["bert", "carla"]) await click(anna, `#group [value="${idOf(member)}"]`);
  await click(anna, "#group button");
  await lists(bert, "Hiking|1|Welcome to Hiking!");
  await open(bert, "Hiking");
  // Typing is announced once, so both must be in the group by then.
  for (const page of [anna, bert]) await shows(page, ".chat-message p", "Welcome to Hiking!");
  await bert.type("textarea", "Where are");
  await shows(anna, ".chat-activity", "Bert is typing");
  await say(bert, " we going?");
  await shows(anna, ".chat-message p", "Where are we going?");
});

await step("a reaction is shown, and can be taken back", async () => {
  await choose(anna, "Where are we going?", "😮");
  await bert.waitForSelector(".chat-reaction[title=Anna]");
  await press(bert, "Where are we going?", "😮 1");
  await press(anna, "Where are we going?", "😮 2");
  await bert.waitForFunction(
    () => document.querySelector(".chat-reaction[aria-pressed=true]")?.textContent === "😮 1",
  );
});

await step("a photo is shown as a reply, and its sender learns who has seen it", async () => {
  await choose(anna, "Where are we going?", "Reply");
  await shows(anna, ".chat-reply", "Where are we going?");
  const picture = await anna.evaluate(() => {
    const canvas = document.createElement("canvas");
    const context = canvas.getContext("2d");
    for (const [colour, path] of [
      ["#bfe0f5", "M0 0H300V150H0"],
      ["#4d7c68", "M0 150L90 40L150 105L210 60L300 150"],
    ]) {
      context.fillStyle = colour;
      context.fill(new Path2D(path));
    }
    return canvas.toDataURL().split(",")[1];
  });
  writeFileSync(`${env.HOME}/hills.png`, picture, "base64");
  await (await anna.$(".chat-composer [type=file]")).uploadFile(`${env.HOME}/hills.png`);
  await bert.waitForFunction(
    () => document.querySelector(".chat-message img")?.naturalWidth === 300,
  );
  await lists(bert, "Hiking||Photo");
  await shows(bert, ".chat-message:has(img) blockquote", "Where are we going?");
  await shows(bert, ".chat-message:has(img) strong", "Anna");
  await anna.waitForSelector(".chat-message:has(img) [title='Read by Bert']");
  await screenshot(bert, "messenger-group");
});

await step("reading a group and changing its flags reach the user's other device", async () => {
  const act = (label) =>
    shows(bert, "#actions button", label).then(() =>
      bert.$$eval(
        "#actions button",
        (all, label) => all.find((one) => one.textContent === label).click(),
        label,
      ),
    );
  const laptop = await logIn("bert");
  await lists(laptop, "Hiking||Photo", "Anna||Is Saturday fine?", "Company|1|Welcome to Company!");
  await open(bert, "Company");
  await lists(laptop, "Hiking||Photo", "Anna||Is Saturday fine?", "Company||Welcome to Company!");
  await act("Pin");
  await lists(laptop, "Company||Welcome to Company!");
  await act("Mute");
  await shows(laptop, ".chat-muted strong", "Company");
  await act("Mark unread");
  await lists(laptop, "Company|1|Welcome to Company!");
  await open(bert, "Company");
  await lists(laptop, "Company||Welcome to Company!");
  await act("Archive");
  await lists(laptop, "Hiking||Photo");
  await click(laptop, "#archive");
  await lists(laptop, "Company||Welcome to Company!");
  await act("Delete chat");
  await answer(bert, true);
  await bert.waitForSelector(".chat-view", { hidden: true });
  await laptop.waitForFunction(() => !document.querySelector("nav button"));
  await click(laptop, "#logout");
  await open(bert, "Hiking");
  await shows(bert, ".chat-message p", "Where are we going?");
});

await step("a member who was offline finds the group, and enables notifications", async () => {
  carla = await logIn("carla");
  await lists(carla, "Hiking|3|Photo");
  await carla.browserContext().overridePermissions(APP, ["notifications"]);
  // Headless Chromium has no push service, so the mock provides the subscription.
  await carla.exposeFunction("subscribeAtMock", async (applicationServerKey) => {
    return (subscription = await pushService.subscribe({ applicationServerKey }));
  });
  await carla.evaluate(() => {
    PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
      const created = await window.subscribeAtMock(applicationServerKey);
      return { toJSON: () => created };
    };
  });
  await click(carla, "#notify");
  await carla.waitForSelector("#notify[hidden]");
  // The reloaded page then stays at the login, like a closed one.
  await carla.evaluate(() => sessionStorage.clear());
  await carla.reload();
});
await checkWindows();

if (members && env.EIDER_TESTS_LONG) {
  await step("the manual's calls work with Smack", async () => {
    const page = readFileSync(`${env.REPOSITORY}/docs/integrate/messenger.md`, "utf8");
    const frame = readFileSync(`${env.REPOSITORY}/tests/clients/messenger/Android.java`, "utf8");
    const [, imports, statements] = page.match(/```java\n((?:import [^\n]*\n)*)(.*?)```/s);
    writeFileSync(
      `${directory}/Android.java`,
      imports + frame.replace("// The manual's code", statements),
    );
    const classpath = readFileSync(
      `${env.REPOSITORY}/target/clients/smack/classpath`,
      "utf8",
    ).trim();
    const { token } = await (await fetch(`${APP}/login?user=anna`, { method: "POST" })).json();
    const headers = { Authorization: `Bearer ${variables.CHAT_API_TOKEN}` };
    const rooms = await (
      await fetch(`${variables.CHAT_API_URL}/api/v1/room-list?host=localhost`, { headers })
    ).json();
    const group = rooms.result.find(({ name }) => name === "Hiking");
    const printed = await run(
      "java",
      "-cp",
      classpath,
      "Android.java",
      token,
      group.room,
      idOf("anna"),
    );
    assert.match(printed, new RegExp(`${idOf("bert")}@localhost 0 Is Saturday`));
    assert.match(printed, /history Where are we going/);
    await shows(bert, ".chat-message a", "Android.java");
  });
}

if (members) {
  await step("nothing is lost when Bert's member is killed", async () => {
    const before = await texts(bert);
    process.kill(victim.pid, "SIGKILL");
    await say(anna, "Still there?");
    await say(bert, "Still here");
    for (const page of [anna, bert]) {
      await shows(page, ".chat-message p", "Still there?");
      await shows(page, ".chat-message p", "Still here");
      await shows(page, ".chat-message p", before[0]);
      assert.deepEqual(
        (await texts(page)).sort(),
        [...before, "Still there?", "Still here"].sort(),
      );
    }
    await screenshot(bert, "messenger-failover");
  });
}

await step("a message for a closed page becomes a notification", async () => {
  await say(bert, "We leave at nine");
  const isWanted = (text) => text.includes("We leave at nine");
  const data = await until("the push message", () =>
    pushService.getNotifications(subscription).messages.find(isWanted),
  );
  const devTools = await carla.createCDPSession();
  let registrationId;
  devTools.on(
    "ServiceWorker.workerRegistrationUpdated",
    (event) => (registrationId ??= event.registrations[0]?.registrationId),
  );
  await devTools.send("ServiceWorker.enable");
  await until("the service worker", () => registrationId);
  // Chromium stops a worker that is idle.
  await devTools.send("ServiceWorker.startWorker", { scopeURL: `${APP}/` });
  const worker = await (
    await carla.browserContext().waitForTarget((one) => one.type() === "service_worker")
  ).worker();
  // Asking Chromium for its notifications would cancel one that is about to appear.
  await worker.evaluate(
    () => (self.registration.showNotification = async (title, { body }) => (self.shown = body)),
  );
  await devTools.send("ServiceWorker.deliverPushMessage", { origin: APP, registrationId, data });
  assert.match(
    await until("the notification", () => worker.evaluate(() => self.shown)),
    /^Bert: We leave at nine/,
  );
});

await step("a logout ends the push subscription, also while the browser is offline", async () => {
  await carla.goto(APP);
  // Otherwise the login subscribes again, and the reloaded page has lost the mock.
  await carla.evaluate(() => localStorage.removeItem("pushUser"));
  await click(carla, "#login [value=carla]");
  await shows(carla, "#status", "Connected");
  await carla.evaluate(({ endpoint }) => {
    const unsubscribe = async () => (window.isUnsubscribed = true);
    PushManager.prototype.getSubscription = async () => ({ endpoint, unsubscribe });
  }, subscription);
  await carla.setOfflineMode(true);
  await click(carla, "#logout");
  await carla.waitForFunction(() => window.isUnsubscribed);
});

await step("a user who logs out is offline", async () => {
  await shows(anna, ".chat-online", "Bert");
  await click(bert, "#logout");
  await anna.waitForFunction(() =>
    [...document.querySelectorAll(".chat-online")].every((one) => one.textContent !== "Bert"),
  );
  await anna.setViewport({ width: 390, height: 760 });
  await screenshot(anna, "messenger-phone");
});

/** Calls the API of the example's own Eider. */
async function call(operation, request) {
  const token = readFileSync(`${directory}/data/api-token`, "utf8").trim();
  const response = await fetch(`http://127.0.0.1:${API_PORT}/api/v1/${operation}`, {
    method: "POST",
    headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json" },
    body: JSON.stringify(request),
  });
  assert.ok(response.ok, await response.text());
}

if (!members) {
  await useEveryDay({ bert, carla, app: APP, call, idOf });
  await useManualScreen({ page: anna, app: APP, call, directory, until });
  await step("the type checker and the linter accept the example and that screen", () =>
    run("npm", "run", "check"),
  );
  await step("a second start names the taken port", () =>
    assert.rejects(run("env", `PORT=${PORT}`, "node", "start.ts"), /Set PORT to a free port/),
  );
  await step("the start prints only the example's address, and Ctrl-C stops in order", async () => {
    assert.deepEqual(output.match(/https?:\S+/g), [APP]);
    // A terminal signals each of the processes.
    const children = readFileSync(`/proc/${app.pid}/task/${app.pid}/children`, "utf8");
    for (const pid of [app.pid, ...children.trim().split(" ")]) process.kill(Number(pid), "SIGINT");
    assert.deepEqual(await appExit, [0, null]);
  });
}
app.kill();
await appExit;
await finish();
