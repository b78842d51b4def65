// The screen shows what has happened: whom a mention means, edited messages, the device's time zone, and work that is not finished.
import assert from "node:assert/strict";
import { checkWindows, env, finish, step, storedData, watch } from "./browser.js";
import { CHATS, MESSAGES, visit } from "./chat.js";
import { allowNotifications, newTab, startOutage, toBackground } from "./device.js";
import { address, person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const NAMES = { carla: "Carla Ruiz", alex1: "Alex Berg", alex2: "Alex Berg", ivan: "Иван" };
const at = (user) => address(`shown-${user}`);
const [CHOIR, ROOM] = [address("Choir"), `choir@conference.${env.EIDER_HOST}`];
const rename = (user, name) => succeed("user", "profile", at(user), "--name", name);

for (const [user, name] of Object.entries(NAMES)) {
  await succeed("user", "add", at(user));
  await rename(user, name);
}
await succeed("group", "add", CHOIR, ...Object.keys(NAMES).map(at), "--room", ROOM);
const ivan = await person("shown-ivan");
await ivan.join(ROOM, NAMES.ivan);
await ivan.say(ROOM, "Welcome", "groupchat");
await ivan.say(at("carla"), "Hello");

await allowNotifications();
const carla = await visit(watch(await newTab()));
await carla.logIn("shown-carla");
const { page } = carla;
await carla.open("Choir");

async function choose(typed, detail) {
  await carla.fill("Message", typed);
  await (await carla.sees("[role=option]", detail)).evaluate((one) => one.click());
  await carla.lacks("[role=option]");
}
/** The references in the message with this text, each with the name that it covers. */
async function mentionsIn(text) {
  const stanza = await ivan.hears(text);
  return stanza
    .getChildren("reference")
    .map(({ attrs }) => [text.slice(attrs.begin, attrs.end), attrs.uri.slice("xmpp:".length)]);
}
async function showList() {
  await carla.hasLayers(1);
  await page.evaluate(() => history.back());
  await carla.lacks("[role=log]");
}
async function reload() {
  await carla.hasLayers(1);
  await page.reload();
}
const correct = (id, text) =>
  ivan.client.send(
    xml(
      "message",
      { to: ROOM, type: "groupchat", id: text },
      xml("body", {}, text),
      xml("replace", { xmlns: "urn:xmpp:message-correct:0", id }),
    ),
  );

await step("a typed name mentions a member only if it is whole, and only hers", async () => {
  await carla.fill("Message", "@al");
  await carla.sees("[role=option]", "Alex Berg", "shown-alex2");
  await carla.inspect("shown-namesakes");
  const text = "@Иванов, @Alex Berg, почта@Иван, @Иван!";
  await carla.say(`  ${text}`);
  assert.deepEqual(await mentionsIn(text), [["@Иван", at("ivan")]]);
});
await step("a chosen mention outlasts a reload, a new namesake and an edit", async () => {
  await choose("@ив", "Иван");
  await page.keyboard.type("and @al");
  await (await carla.sees("[role=option]", "shown-alex2")).evaluate((one) => one.click());
  await carla.fill("Message", "Dear @Иван and @shown-alex2.");
  await until("the draft is stored", async () => (await storedData(page)).includes("Dear @"));
  await rename("alex1", "Иван");
  await reload();
  await carla.sees(".growing[data-text^=Dear]");
  await carla.press("Send");
  const expected = [
    ["@Иван", at("ivan")],
    ["@shown-alex2", at("alex2")],
  ];
  assert.deepEqual(await mentionsIn("Dear @Иван and @shown-alex2."), expected);

  await carla.reads("Dear", "Sent");
  // A typed name is a mention only once the reloaded page has the members.
  await carla.fill("Message", "@ив");
  await carla.sees("[role=option]", "shown-alex1");
  await carla.fill("Message", "");
  await carla.onMessage("Dear", "Edit");
  await carla.fill("Message", "Hi @Иван, @shown-alex2 and @Alex Berg.");
  await carla.press("Save");
  assert.deepEqual(await mentionsIn("Hi @Иван, @shown-alex2 and @Alex Berg."), [
    ...expected,
    ["@Alex Berg", at("alex2")],
  ]);
  await rename("alex1", NAMES.alex1);
});
await step("the search finds the newest text, and an emoji, and leads to the message", async () => {
  await ivan.say(ROOM, "Rehearsal on Monday", "groupchat");
  await correct("Rehearsal on Monday", "Rehearsal on ＺＯＯＭ 🎹");
  await carla.reads("ＺＯＯＭ", "edited");
  await showList();
  await carla.fill("Search", "monday");
  await carla.sees(".placeholder", "Nothing found", "from their beginning");
  await carla.inspect("shown-nothing-found");
  await carla.fill("Search", "🎹");
  await carla.sees("mark", "🎹");
  await carla.fill("Search", "zoom");
  await carla.sees("mark", "ＺＯＯＭ");
  await carla.inspect("shown-found");
  await (await carla.sees("mark")).evaluate((one) => one.click());
  await carla.reads("ＺＯＯＭ", "edited");
  await carla.press("Clear");
});
await step("all times follow a change of the device's time zone", async () => {
  const times = () => carla.texts(`${MESSAGES} time, ${CHATS} time`);
  const minutes = (all) => all.map((time) => Number(time.match(/:(\d\d)/)?.[1]));
  await page.emulateTimezone("UTC");
  await reload();
  await carla.reads("ＺＯＯＭ");
  const inUtc = minutes(await carla.texts(`${MESSAGES} time`));
  await page.emulateTimezone("Asia/Kolkata");
  const expected = inUtc.map((minute) => (minute + 30) % 60).join();
  await until("the times have moved", async () =>
    minutes(await times())
      .join()
      .endsWith(expected),
  );
});
await step("an edit corrects a notification, and one that adds a mention notifies", async () => {
  const notifications = await toBackground(page);
  const shows = (text) =>
    until(`the notifications are "${text}"`, async () => {
      const shown = await notifications();
      return shown.map(({ body, silent }) => (silent ? `${body} (silent)` : body)).join() === text;
    });
  await ivan.say(ROOM, "Code 1234", "groupchat");
  await shows("Иван: Code 1234");
  await correct("Code 1234", "Code 4321");
  await shows("Иван: Code 4321 (silent)");

  await carla.press("Chat options", "Notify only of mentions");
  await carla.sees(`${CHATS}.muted`, "Choir");
  await ivan.say(ROOM, "Who sings?", "groupchat");
  await carla.sees(CHATS, "Who sings?", "unread");
  await correct("Who sings?", "Carla Ruiz sings");
  await shows("Иван: Carla Ruiz sings");
  await correct("Who sings?", "Alex sings");
  await shows("");
  await reload();
});
await step("an edit that a later member would see is refused, and its text is kept", async () => {
  await carla.open("Choir");
  await carla.say("Before Dora");
  await carla.reads("Before Dora", "Sent");
  await succeed("room", "set", ROOM, "hidehistory=1");
  await succeed("user", "add", at("dora"));
  await succeed("room", "affiliate", ROOM, "--member", at("dora"));

  await carla.onMessage("Before Dora", "Edit");
  await carla.fill("Message", "Reworded");
  await carla.press("Save");
  await carla.reads("Before Dora", "The original text remains", "Reworded");
  await carla.lacks("button", "Try again");
  await carla.inspect("shown-refused-edit");
  await carla.press("Discard");
  await carla.lacks(MESSAGES, "Reworded");
});
await step("a failure, a forward and a deletion are marked while they are open", async () => {
  await carla.writeTo(address("nobody"), "nobody");
  await carla.say("Anybody?");
  await carla.reads("Anybody?", "Not sent");
  await carla.sees(CHATS, "Anybody?", "Not sent");
  await carla.inspect("shown-failed");

  await carla.open("Choir");
  await carla.say("My mistake");
  await carla.reads("My mistake", "Sent");
  await startOutage(page);
  await carla.onMessage("My mistake", "Delete", "Delete for everyone");
  await carla.reads("Deleting…");
  await carla.onMessage("Welcome", "Forward", "Иван");
  await carla.isTold("Forwarding…", () => carla.press("Send"));
  await carla.inspect("shown-deleting");
  await carla.open("Иван");
  await carla.reads("Welcome", "Waiting");
  await carla.inspect("shown-forwarding");

  await showList();
  await carla.sees(CHATS, "Deleting…", "Waiting");
  await carla.sees(CHATS, "Welcome", "Waiting");
  await carla.inspect("shown-unsent");
  await carla.press("Menu", "Log out");
  await carla.sees("p", "You have unsent messages", "(3)");
  await carla.inspect("shown-logout");
});
await checkWindows();
await succeed("group", "remove", CHOIR);
await finish();
