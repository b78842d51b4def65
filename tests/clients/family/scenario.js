// The administrator of one host creates one link for five relatives. Each gives a name and a password, and is in the family's chat.
// One of them closes her browser, and returns to 500 messages and a new group. With EIDER_TESTS_FIREFOX, hers is the Firefox
// at that path.
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import puppeteer from "puppeteer-core";
import { administrator } from "./admin.js";
import {
  ORIGIN,
  checkWindows,
  discard,
  env,
  finish,
  follow,
  freshWindow,
  launch,
  screenshot,
  shows,
  step,
  watch,
} from "./browser.js";
import { CHATS, MESSAGES, items, login, user } from "./chat.js";
import { accept, address, person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { succeed } = await import(`${process.cwd()}/../push/eider.js`);

const OTHERS = ["Anna Berg", "Bert Berg", "Clara Berg", "David Berg"];
const password = env.EIDER_PASSWORD;
const admin = await administrator(env.EIDER_ROMEO);
const [ERIKA, WAITING] = [address("erika.berg"), 500];
let link, anna, room, phone;

/** Starts Erika's browser, which keeps its profile. */
async function startPhone() {
  const options = {
    userDataDir: `${env.HOME}/erika`,
    defaultViewport: { width: 390, height: 844 },
  };
  mkdirSync(options.userDataDir, { recursive: true });
  const firefox = {
    browser: "firefox",
    executablePath: env.EIDER_TESTS_FIREFOX,
    acceptInsecureCerts: true,
  };
  const browser = await (env.EIDER_TESTS_FIREFOX
    ? puppeteer.launch({ ...options, ...firefox })
    : launch(options));
  return user(watch(await browser.newPage()));
}

/** Puppeteer cannot switch Firefox's colour scheme. */
const inspect = (name) =>
  env.EIDER_TESTS_FIREFOX ? screenshot(phone.page, name) : phone.inspect(name);

await step("one form creates the link and the group", async () => {
  await admin.open("Invite");
  await admin.fill({
    "Number of people": "5",
    "Add them to a new group": "Family",
    "Your name": "Romeo Berg",
    Note: "Reunion",
  });
  await admin.sees("family-invite", "Add me to the new group");
  await admin.go("Create invitation");
  await admin.sees("family-link", "Family");
  link = await admin.page.$eval("#secret", (code) => code.textContent);
});
await step("four relatives accept, and an app finds the family's room", async () => {
  for (const name of OTHERS)
    await (await accept(link, { display_name: name, new_password: password }, false)).close();
  anna = await person("anna.berg");
  [room] = await anna.rooms();
  assert.equal(await anna.join(room, "Anna Berg"), undefined);
  await anna.say(room, "Who brings the cake?", "groupchat");
  await admin.go("Invitations");
  assert.match((await admin.rows())[0], /Reunion .* Family 1 /);
});
await step(
  "the fifth is in the chat without typing anything again, and sees everybody's name",
  async () => {
    phone = await startPhone();
    await phone.page.goto(link);
    await phone.page.type("[name=display_name]", "Erika Berg");
    await phone.page.type("[name=new_password]", password);
    await follow(phone.page, "button");
    await follow(phone.page, "[name=login] + button");
    await phone.reads("Anna Berg", "Who brings the cake?");
    await phone.say("I do");
    assert.equal((await anna.hears("I do")).attrs.from, `${room}/Erika Berg`);
    await screenshot(phone.page, "family-chat");
    await phone.page.evaluate(() => history.back());
    for (const name of [...OTHERS, "Romeo Berg"]) await phone.sees(items("People"), name);
    assert((await anna.contacts()).includes("Erika Berg (Family)"));
  },
);
await step("the console shows names, roles, pictures and who is online", async () => {
  const photo = await admin.page.screenshot({
    encoding: "base64",
    clip: { x: 18, y: 19, width: 28, height: 28 },
  });
  await anna.client.iqCaller.set(
    xml("vCard", { xmlns: "vcard-temp" }, xml("PHOTO", {}, xml("BINVAL", {}, photo))),
  );
  await admin.go("Accounts");
  const rows = (await admin.rows()).join("\n");
  for (const row of [
    /Anna Berg \S+ User Online/,
    /Bert Berg \S+ User Offline/,
    /romeo\S+ Administrator/,
  ])
    assert.match(rows, row);
  await admin.page.waitForFunction(() => document.querySelector("img.avatar").naturalWidth === 28);
  await admin.sees("family-accounts", "Erika Berg");
});
await step(
  "she closes her browser, and returns logged in to 500 messages and a new group",
  async () => {
    await succeed(
      "group",
      "add",
      address("Chess"),
      ERIKA,
      env.EIDER_JULIET,
      "--room",
      `chess@conference.${env.EIDER_HOST}`,
    );
    await phone.sees(CHATS, "Chess");
    await phone.sees(items("People"), env.EIDER_JULIET);
    await phone.page.browser().close();
    await succeed("group", "set", address("Chess"), "--remove", ERIKA);
    const choir = `choir@conference.${env.EIDER_HOST}`;
    await succeed("group", "add", address("Choir"), ERIKA, address("anna.berg"), "--room", choir);
    for (let number = 1; number <= WAITING; number++) {
      await anna.say(ERIKA, `line ${number}`);
      // One wait would have to cover the storing of all of them.
      if (number % 50 === 0) await anna.client.iqCaller.get(xml("ping", "urn:xmpp:ping"));
    }
    await anna.join(choir, "Anna Berg");
    await anna.say(choir, "Rehearsal at six", "groupchat");
    await anna.hears("Rehearsal at six");

    phone = await startPhone();
    await phone.page.goto(`${ORIGIN}/chat/`);
    await phone.sees(CHATS, "Choir", "Rehearsal at six");
    await phone.sees(CHATS, "Anna Berg", `line ${WAITING}`, "99+ unread");
    await shows(phone.page, "title", "(99+)");
    await phone.open("Anna Berg");
    await phone.reads("line");
    await phone.say("Hi");
    await anna.hears("Hi");
    await phone.reads("Hi", "Sent");
    const texts = (await phone.texts(`${MESSAGES} .text`)).slice(0, -1);
    assert(texts.length >= 20);
    assert.deepEqual(
      texts,
      texts.map((_, index) => `line ${WAITING - texts.length + 1 + index}`),
    );
    await phone.press("Back");
  },
);
await step("the group that she left meanwhile is gone, with its contacts", async () => {
  await phone.sees(items("People"), "Bert Berg");
  assert.doesNotMatch((await phone.texts("li")).join(), /chess|juliet/i);
});
await step("a search result opens at its message", async () => {
  await phone.fill("Search", "123");
  await phone.sees(items("Messages"), "line 123");
  await inspect("family-search");
  await phone.open("Anna Berg", "Messages");
  assert(await (await phone.reads("line 123")).isIntersectingViewport());
  await phone.press("Back", "Clear");
});
await step(
  "each member is listed once, and an open page follows the changes of groups",
  async () => {
    await phone.open("Family");
    const bert = await person("bert.berg");
    await bert.join(room, "Bertie");
    await bert.say(room, "I am online", "groupchat");
    await phone.reads("I am online");
    await phone.press("Chat options", "Group info");
    await phone.sees(items("Members"), "David Berg");
    await inspect("family-members");
    assert.equal((await phone.texts(items("Members"))).length, 6);

    await succeed("group", "set", address("Family"), "--remove", address("david.berg"));
    await phone.lacks(items("Members"), "David Berg");
    await phone.press("Close", "Back");
    await succeed(
      "group",
      "add",
      address("Garden"),
      ERIKA,
      "--room",
      `garden@conference.${env.EIDER_HOST}`,
    );
    await phone.sees(CHATS, "Garden");
    await succeed("group", "set", address("Choir"), "--remove", ERIKA);
    await phone.lacks(CHATS, "Rehearsal at six");
  },
);
await step(
  "she leaves a shared group's room and joins it again, and a relative logs in with his name",
  async () => {
    await phone.open("Family");
    await phone.press("Chat options", "Leave group", "Leave group");
    await phone.lacks("[role=log]");
    await phone.sees(CHATS, "Family", "no longer in this group");
    await phone.open("Family");
    await phone.press("Join again");
    await phone.say("Back again");
    await phone.reads("Back again", "Sent");
    await (await login("Bert Berg")).page.close();
  },
);
await step("the list names a group's writer by his profile, and not by his nickname", async () => {
  await phone.press("Back");
  const bert = await person("bert.berg");
  await bert.join(room, "Bertie");
  await bert.say(room, "Who drives?", "groupchat");
  await phone.sees(CHATS, "Who drives?");
  await phone.hasLayers(0);
  await phone.page.reload();
  await phone.sees(CHATS, "Bert Berg: Who drives?");
  await phone.fill("Search", "rives");
  await phone.sees(".placeholder", "Nothing found", "from their beginning");
  await inspect("family-nothing-found");
  await phone.press("Clear");
});
await step("two members with the same name can be told apart", async () => {
  const clara = await person("clara.berg");
  await clara.client.iqCaller.set(xml("vCard", "vcard-temp", xml("FN", {}, "Anna Berg")));
  await phone.press("New chat", "New group");
  await phone.fill("Name of the group", "Picnic");
  await phone.press("Create group");
  await phone.sees("h2 button", "Picnic");
  const chat = () => new URLSearchParams(location.hash.slice(1)).get("chat");
  const picnic = await (await phone.page.waitForFunction(chat, { polling: 50 })).jsonValue();
  for (const name of ["anna.berg", "clara.berg"])
    await succeed("room", "affiliate", picnic, "--member", address(name));
  await phone.page.reload();
  await phone.sees("h2 button", "Anna Berg, Anna Berg");
  await clara.join(picnic, "Clara");

  await phone.fill("Message", "@Anna");
  await phone.sees("[role=option]", "Anna Berg", "anna.berg");
  await inspect("family-namesakes");
  await (
    await phone.sees("[role=option]", "Anna Berg", "clara.berg")
  ).evaluate((one) => one.click());
  await phone.sees('.growing[data-text="@clara.berg "]');
  await phone.press("Send");
  const { uri } = (await clara.hears("@clara.berg")).getChild("reference").attrs;
  assert.equal(uri, `xmpp:${address("clara.berg")}`);

  await phone.press("Chat options", "Leave group");
  await phone.sees("select", `Anna Berg (${address("clara.berg")})`);
  await inspect("family-successor");
  await phone.press("Cancel");
});
await step("an album's caption is selected by itself, and an empty edit deletes it", async () => {
  const path = `${env.HOME}/sunday.png`;
  await admin.page.screenshot({ path, clip: { x: 0, y: 0, width: 200, height: 200 } });
  for (const count of [1, 2, 3]) {
    await phone.chooseFile("Attach a photo or file", path);
    await phone.sees(`${items("Attachments")}:nth-child(${count}) img`);
  }
  await phone.say("All from Sunday");
  await phone.reads("All from Sunday", "Sent");
  await phone.page.$$eval(".album [aria-haspopup]", (menus) => menus.at(-1).click());
  await phone.press("Select");
  await phone.sees("h2", "1 selected");
  await inspect("family-selection");
  await phone.press("Delete", "Delete for everyone");
  await phone.lacks(".select");
  await phone.lacks("dialog");
  await phone.reads("All from Sunday");

  await phone.chooseFile("Attach a photo or file", path);
  await phone.sees(`${items("Attachments")} img`);
  await phone.say("One more");
  await phone.reads("One more", "Sent");
  await phone.onMessage("One more", "Edit");
  await phone.sees(".intent");
  await phone.fill("Message", "");
  await phone.press("Save");
  await phone.sees("p", "the file stays");
  await inspect("family-empty-edit");
  await phone.press("Delete for everyone");
  await phone.lacks(MESSAGES, "One more");
  await phone.lacks(".intent");
  assert.equal((await phone.texts(`${MESSAGES} .frame`)).length, 3);
});
await step("a group that she leaves on another device stays a group on her phone", async () => {
  const desktop = await login("erika.berg");
  await desktop.open("Picnic");
  await desktop.press("Chat options", "Leave group");
  await desktop.sees("select");
  await desktop.press("Leave group");
  await phone.lacks(CHATS, "Picnic");
  await phone.sees(".chat", "Picnic", "no longer in this group");
  await phone.page.reload();
  await phone.sees(".chat", "Picnic", "no longer in this group");
  await phone.lacks(".chat button", "Call");
  await inspect("family-left");
  await desktop.page.close();
});
await step("a deleted group says so", async () => {
  await phone.press("Back");
  await phone.open("Family");
  await succeed("room", "destroy", room);
  await phone.sees(".read-only", "has been deleted");
  await inspect("family-deleted");
  await phone.press("Back");
  await phone.sees(CHATS, "Family", "has been deleted");
});
await discard(phone?.page.browser());
await checkWindows();
await step("the link does not admit a sixth person", async () => {
  assert(!(await (await freshWindow()).goto(link)).ok());
});
await finish();
