// The administrator of one host creates one link for five relatives. Each gives a name and a password, and is in the family's chat.
// One of them closes her browser, and returns to 500 messages and a new group.
import assert from "node:assert/strict";
import { administrator, inspect } from "./admin.js";
import {
  ORIGIN, chatDialog, checkWindows, click, env, finish, follow, freshWindow, launch, say, screenshot, shows, step, storedData,
} from "./browser.js";
import { accept, address, person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const OTHERS = ["Anna Berg", "Bert Berg", "Clara Berg", "David Berg"];
const password = env.EIDER_PASSWORD;
const admin = await administrator(env.EIDER_ROMEO);
const [ERIKA, WAITING] = [address("erika.berg"), 500];
let link, anna, room, phone;

/** Starts Erika's browser, which keeps its profile. */
async function startPhone() {
  const browser = await launch({ userDataDir: `${env.HOME}/erika`, defaultViewport: { width: 390, height: 844 } });
  return (await browser.pages())[0];
}

await step("one form creates the link and the group", async () => {
  await admin.open("Invite");
  await admin.fill({ "Number of people": "5", "Add them to a new group": "Family", "Your name": "Romeo Berg", Note: "Reunion" });
  await admin.sees("family-invite", "Add me to the new group");
  await admin.go("Create invitation");
  await admin.sees("family-link", "Family");
  link = await admin.page.$eval("#secret", (code) => code.textContent);
});
await step("four relatives accept, and an app finds the family's room", async () => {
  for (const name of OTHERS) await (await accept(link, { display_name: name, new_password: password }, false)).close();
  anna = await person("anna.berg");
  [room] = await anna.rooms();
  assert.equal(await anna.join(room, "Anna Berg"), undefined);
  await anna.say(room, "Who brings the cake?", "groupchat");
  await admin.go("Invitations");
  assert.match((await admin.rows())[0], /Reunion .* Family 1 /);
});
await step("the fifth is in the chat without typing anything again, and sees everybody's name", async () => {
  phone = await startPhone();
  await phone.goto(link);
  await phone.type("[name=display_name]", "Erika Berg");
  await phone.type("[name=new_password]", password);
  await follow(phone, "button");
  await follow(phone, "[name=login] + button");
  await shows(phone, ".chat-msg__text", "Who brings the cake?");
  await say(phone, "I do");
  assert.equal((await anna.hears("I do")).attrs.from, `${room}/Erika Berg`);
  await screenshot(phone, "family-chat");
  for (const name of [...OTHERS, "Romeo Berg"]) await shows(phone, "#converse-roster", name);
  assert((await anna.contacts()).includes("Erika Berg (Family)"));
});
await step("the console shows names, roles, pictures and who is online", async () => {
  const photo = await admin.page.screenshot({ encoding: "base64", clip: { x: 18, y: 19, width: 28, height: 28 } });
  await anna.client.iqCaller.set(xml("vCard", { xmlns: "vcard-temp" }, xml("PHOTO", {}, xml("BINVAL", {}, photo))));
  await admin.go("Accounts");
  const rows = (await admin.rows()).join("\n");
  for (const row of [/Anna Berg \S+ User Online/, /Bert Berg \S+ User Offline/, /romeo\S+ Administrator/]) assert.match(rows, row);
  await admin.page.waitForFunction(() => document.querySelector("img.avatar").naturalWidth === 28);
  await admin.sees("family-accounts", "Erika Berg");
});
await step("she closes her browser, and returns logged in to 500 messages and a new group", async () => {
  await succeed("group", "add", address("Chess"), ERIKA, env.EIDER_JULIET, "--room", `chess@conference.${env.EIDER_HOST}`);
  for (const list of ["#chatrooms", "#converse-roster"]) await shows(phone, list, "Chess");
  const isChess = (stored) => stored?.bookmarked && stored.name === "Chess";
  await until("the room is cached", async () => JSON.parse(await storedData(phone)).flat().some(isChess));
  await phone.browser().close();
  await succeed("group", "set", address("Chess"), "--remove", ERIKA);
  const choir = `choir@conference.${env.EIDER_HOST}`;
  await succeed("group", "add", address("Choir"), ERIKA, address("anna.berg"), "--room", choir);
  for (let number = 1; number <= WAITING; number++) await anna.say(ERIKA, `line ${number}`);
  await anna.join(choir, "Anna Berg");
  await anna.say(choir, "Rehearsal at six", "groupchat");
  await anna.hears("Rehearsal at six");

  phone = await startPhone();
  const devtools = await phone.createCDPSession();
  let queries = 0;
  devtools.on("Network.webSocketFrameSent", ({ response }) => (queries += /<query [^>]*urn:xmpp:mam/.test(response.payloadData)));
  await devtools.send("Network.enable");
  const start = Date.now();
  await phone.goto(`${ORIGIN}/chat/`);
  await shows(phone, ".recent-name", "Choir");
  await shows(phone, ".recent-text", "Rehearsal at six");
  await shows(phone, "title", "(99+)");
  const listed = Date.now() - start;
  await click(phone, `.recent-chats [title="${address("anna.berg")}"]`);
  await shows(phone, ".chat-msg__text", `line ${WAITING}`);
  await say(phone, "Hi");
  await anna.hears("Hi");
  console.log(`        chats listed after ${listed} ms, newest message read and answered after ${Date.now() - start} ms`);
  await shows(phone, ".chat-msg__text", "Hi");
  const texts = await phone.$$eval(".chat-msg__text", (all) => all.map((one) => one.getAttribute("text")).slice(0, -1));
  assert(texts.length >= 50);
  assert.deepEqual(texts, texts.map((_, index) => `line ${WAITING - texts.length + 1 + index}`));
  assert(queries <= 9, `${queries} archive queries for three chats`);
});
await step("the group that she left meanwhile is gone, with its contacts", async () => {
  await phone.waitForFunction(() => !/chess/i.test(document.querySelector("#controlbox").textContent));
});
await step("she finds an old message, and an open page follows the changes of groups", async () => {
  await chatDialog(phone, "Search messages", "cake");
  await shows(phone, "dialog li", "Who brings the cake?");
  await inspect(phone, "family-search", "Family");
  await click(phone, "dialog li button");
  await shows(phone, ".chat-msg__text", "Who brings the cake?");
  await click(phone, "converse-muc-heading .fa-users");
  await shows(phone, ".occupant-list", "David Berg");
  await (await person("bert.berg")).join(room, "Bertie");
  await shows(phone, ".occupant-list", "Bertie");
  await shows(phone, "converse-muc-occupants", "6 Participants");
  await succeed("group", "set", address("Family"), "--remove", address("david.berg"));
  await phone.waitForFunction(() => !/david/i.test(document.querySelector(".occupant-list").textContent));
  await anna.client.send(xml("presence", { to: `${room}/Mum` }));
  await shows(phone, ".chat-info", "'s nickname has changed");
  await succeed("group", "add", address("Garden"), ERIKA, "--room", `garden@conference.${env.EIDER_HOST}`);
  await shows(phone, "#chatrooms", "Garden");
  await succeed("group", "set", address("Choir"), "--remove", ERIKA);
  await phone.waitForSelector("#chatrooms ::-p-text(Choir)", { hidden: true });
});
await phone?.browser().close();
await checkWindows();
await step("the link does not admit a sixth person", async () => {
  assert(!(await (await freshWindow()).goto(link)).ok());
});
await finish();
