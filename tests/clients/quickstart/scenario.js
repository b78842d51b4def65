// A new server prints a link. From there, three people get to a chat and a group with nothing but their browsers.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { discard, env, finish, follow, launch, shows, step } from "./browser.js";
import { CHATS, items, user } from "./chat.js";

// This file runs as a copy in another directory.
const { until } = await import(`${process.cwd()}/../push/eider.js`);

// The tests' own server has accounts already. This one takes its ports on another loopback address.
const [program] = JSON.parse(env.EIDER_COMMAND);
const [file, ADDRESS] = [`${env.HOME}/eider.toml`, "127.0.0.99"];
const configure = (host) =>
  writeFileSync(
    file,
    `
  data_directory = "${env.HOME}/data"
  hosts = [{ name = "localhost" ${host} }]
  federation.enabled = false
  listeners.http.enabled = false
  listeners.c2s = [{ address = "${ADDRESS}", port = ${env.EIDER_PORT} }]
  listeners.web = [{ address = "${ADDRESS}", port = ${env.EIDER_WEB_PORT} }]`,
  );
configure("");
// Only a terminal gets the link.
const clean = { env: { PATH: env.PATH } };
const terminal = spawn(
  "script",
  ["-qfc", `exec '${program}' --config '${file}' serve`, "/dev/null"],
  clean,
);
const exited = once(terminal, "exit");
let output = "";
terminal.stdout.on("data", (data) => (output += data));
const browser = await launch(
  { acceptInsecureCerts: true, defaultViewport: { width: 1440, height: 900 } },
  ADDRESS,
);

async function signUp(link, name) {
  const page = await (await browser.createBrowserContext()).newPage();
  await page.goto(link);
  await page.type("[name=display_name]", name);
  await page.type("[name=new_password]", env.EIDER_PASSWORD);
  await follow(page, "button");
  await follow(page, "[name=login] + button");
  const newcomer = user(page);
  await newcomer.hasList();
  return newcomer;
}

async function createLink(inviter) {
  await inviter.press("Create link");
  const link = await (await inviter.sees("p", "/invite/")).evaluate((one) => one.textContent);
  await inviter.press("Close");
  return link;
}

let anna, bert;
await step("the first account invites a second", async () => {
  anna = await signUp(
    await until("the first link", () => output.match(/(https:\S+\/invite\/\S+)\s/)?.[1]),
    "Anna",
  );
  await anna.control("Invite someone");
  await anna.inspect("quickstart-welcome");
  await anna.press("Invite someone");
  bert = await signUp(await createLink(anna), "Bert");
});
await step("he lands in her chat, she is told, and he may not invite", async () => {
  await bert.sees("h2 button", "Anna");
  await anna.sees(CHATS, "Bert", "Accepted your invitation");
  await bert.say("Hello");
  await shows(anna.page, "title", "(2)");
  await anna.open("Bert");
  await anna.reads("Accepted your invitation");
  await anna.inspect("quickstart-accepted");
  await anna.say("Welcome");
  await bert.reads("Welcome");
  await bert.press("Menu");
  await bert.control("Log out");
  assert(!(await bert.texts("[role=menuitem]")).includes("Invite someone"));
  await bert.page.keyboard.press("Escape");
});
await step("she starts a group with him", async () => {
  await anna.press("Menu", "New group", "Bert");
  await anna.fill("Name of the group", "家人");
  await anna.inspect("quickstart-group");
  await anna.press("Create group");
  await bert.sees(items("Invitations and requests"), "家人", "Anna has invited you");
  await bert.press("Accept");
  await bert.sees("h2", "家人");
  await bert.say("Here");
  await anna.reads("Bert", "Here");
});
await step(
  "a link leads a third into the group, where she finds him by name, and leaves",
  async () => {
    await anna.press("Chat options", "Group info", "Invite someone new by link");
    const carla = await signUp(await createLink(anna), "Carla");
    await anna.press("Close");
    await carla.say("Me too");
    await bert.reads("Carla", "Me too");
    await carla.writeTo("Bert");
    await carla.say("Psst");
    await bert.sees(CHATS, "Carla", "Psst");

    await carla.open("家人");
    await carla.press("Chat options", "Leave group", "Leave group");
    await carla.lacks(CHATS, "Me too");
  },
);
await step(
  "one link with a QR code admits a new and an existing account, and nobody else",
  async () => {
    await anna.press("Menu", "Invite someone");
    const dora = await signUp(await createLink(anna), "Dora");

    await anna.open("家人");
    await anna.press("Chat options", "Group info", "Invite someone new by link");
    await anna.fill("Number of people (up to 47)", "2");
    await anna.fill("Valid for", "1 day");
    await anna.inspect("quickstart-group-link");
    await anna.press("Create link");
    await anna.page.waitForFunction(() => document.querySelector(".qr-code")?.naturalWidth > 0);
    const link = await (await anna.sees("p", "/invite/")).evaluate((one) => one.textContent);
    await anna.inspect("quickstart-qr-code");
    await anna.press("Close", "Close");

    await dora.page.goto(link);
    await follow(dora.page, "a[href*='#invitation=']");
    await dora.sees("form", "anna@localhost", "you will join the group");
    await dora.inspect("quickstart-accept");
    await dora.press("Accept");
    await dora.sees("h2 button", "家人");
    await dora.say("Dora is here");
    await (await signUp(link, "Emil")).say("Emil is here");
    await bert.reads("Dora is here");
    await bert.reads("Emil is here");
    assert.equal((await dora.page.goto(link)).status(), 404);
  },
);
await step("a removed member returns by a new link", async () => {
  // His browser's stored list still has him in the group when he accepts, because it connects only after that.
  await bert.page.goto("about:blank");
  await bert.page.evaluateOnNewDocument(() => {
    const { send } = WebSocket.prototype;
    const accepted = new Promise((resolve) => addEventListener("submit", resolve));
    WebSocket.prototype.send = function (data) {
      accepted.then(() => send.call(this, data));
    };
  });
  await anna.press("Chat options", "Group info");
  const member = await anna.sees(items("Members"), "Bert");
  await member.evaluate((one) => one.querySelector("button").click());
  await anna.press("Remove from group", "Remove from group");
  await anna.lacks(items("Members"), "Bert");
  await anna.press("Invite someone new by link");
  const link = await createLink(anna);
  await anna.press("Close");

  await bert.page.goto(link);
  await follow(bert.page, "a[href*='#invitation=']");
  await bert.sees("form", "you will join the group");
  await bert.hasList();
  await bert.press("Accept");
  await bert.sees("h2 button", "家人");
  await bert.say("Back again");
  await anna.reads("Back again");
});
await step("her right to invite ends when the host gets an administrator", async () => {
  await anna.press("Menu", "Invite someone");
  configure(', admins = ["bert@localhost"]');
  execFileSync(program, ["--config", file, "reload"], clean);
  await anna.press("Create link");
  await anna.sees("[role=alert]", "not allowed");
});
await discard(browser);
terminal.stdin.write("\x03");
await exited;
await finish();
