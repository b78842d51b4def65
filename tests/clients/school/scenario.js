// The administrator of one host imports pupils, prints their QR codes, limits whom they talk to, handles a report and renames a class.
// With EIDER_TESTS_LONG, there are 600 pupils.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { administrator } from "./admin.js";
import { ORIGIN, checkWindows, click, enterChat, env, finish, freshWindow, shows, step } from "./browser.js";
import { accept, address, person, xml } from "./people.js";

const PUPILS = env.EIDER_TESTS_LONG === "1" ? 600 : 6;
const CLASS_SIZE = 30;
const ROWS = [
  "s1001;Zoë;Müller;5a",
  "s1002;Bob;Stone;5A",
  "t1;Tina;Weber;Teachers",
  ...Array.from({ length: PUPILS - 2 }, (_, n) => `s${2000 + n};Pupil;No ${n};7-${Math.floor(n / CLASS_SIZE) + 1}`),
];
const GROUPS = 2 + Math.ceil((PUPILS - 2) / CLASS_SIZE);
const INSULT = "You are all stupid";
const admin = await administrator(env.EIDER_ROMEO);
let zoe, bob, teacher, room;

/** Uploads the rows as Excel saves them in Germany. */
async function preview(rows) {
  const path = `${env.HOME}/pupils.csv`;
  writeFileSync(path, ["Pupils;;;", "", "USER NAME;First name;Last name;Class", ...rows, ";;;"].join("\r\n"), "latin1");
  await admin.go("Accounts");
  await admin.open("Import spreadsheet");
  await admin.upload("CSV file", path);
  await admin.go("Preview");
}

/** Scans a printed code, chooses a password, and logs in with an app. */
async function enrol(name) {
  const path = `${env.HOME}/code.png`;
  await (await admin.page.$(`::-p-xpath(//li[contains(., "${address(name)}")])`)).screenshot({ path });
  const link = execFileSync("zbarimg", ["--quiet", "--raw", "--nodbus", path]).toString().trim();
  await (await accept(link, { new_password: env.EIDER_PASSWORD }, false)).close();
  return person(name);
}

/** Reports a message of the class's room on a phone. */
async function reportInWebClient(name, text) {
  const page = await freshWindow();
  await page.setViewport({ width: 390, height: 844 });
  await page.goto(`${ORIGIN}/chat`);
  await enterChat(page, address(name));
  const message = `::-p-xpath(//converse-chat-message[contains(., "${text}")])`;
  await page.locator(`${message} converse-message-actions .dropdown-toggle`).click();
  await page.locator(`${message} .chat-msg__action-report`).click();
  await click(page, "converse-confirm-modal [type=submit]");
  await shows(page, ".modal", "The report was sent");
  await page.close();
}

async function editGroup(name, values) {
  await admin.go("Groups");
  await admin.go(name);
  await admin.open("Edit or rename");
  await admin.fill(values);
}

await step("a spreadsheet is previewed and imported", async () => {
  await preview(ROWS);
  await admin.sees("school-preview", "Zoë Müller");
  await admin.go("Import");
  await shows(admin.page, "#summary", `New accounts: ${PUPILS + 1}. Changed: 0. Unchanged: 0. New groups: ${GROUPS}.`);
});
await step("each class gets a sheet of QR codes, with which people choose their passwords", async () => {
  await admin.open("Print QR codes");
  await admin.go("Create codes");
  await admin.sees("school-codes", "Bob Stone");
  const sizes = await admin.page.$$eval(".sheet", (sheets) => sheets.map((sheet) => sheet.querySelectorAll(".qr").length));
  assert.deepEqual([sizes.length, sizes[0], sizes.reduce((sum, size) => sum + size)], [GROUPS, 2, PUPILS + 1]);
  if (env.EIDER_TESTS_SCREENSHOTS) await admin.page.pdf({ path: `${env.EIDER_TESTS_SCREENSHOTS}/school-codes.pdf`, format: "A4" });
  [zoe, bob, teacher] = [await enrol("s1001"), await enrol("s1002"), await enrol("t1")];
});
await step("the same file changes nothing", async () => {
  await preview(ROWS);
  await shows(admin.page, "h1", "Nothing to import");
});
await step("pupils see the teachers, and only teachers talk to the outside", async () => {
  await admin.go("Overview");
  await admin.open("Edit settings");
  await admin.fill({ "Users may talk to": "Only people of the same domain" });
  await admin.go("Save");
  await editGroup("Teachers", { "Show its members to everybody": true, "Members may talk to": "Everyone, also on other servers" });
  await admin.sees("school-edit-group", "keeps its members");
  await admin.go("Save");
  assert.deepEqual(await zoe.contacts(), ["Bob Stone (5a)", "Tina Weber (Teachers)"]);
  await zoe.say(address("t1"), "Good morning");
  await teacher.hears("Good morning");
  const ping = (who) => who.client.iqCaller.get(xml("ping", { xmlns: "urn:xmpp:ping" }), "outside.test");
  await ping(teacher);
  await assert.rejects(ping(zoe), { name: "StanzaError" });
});
await step("a report leads to the writer, the retraction and a ban", async () => {
  [room] = await zoe.rooms();
  await zoe.join(room, "Zoë");
  await bob.join(room, "Phantom");
  await bob.say(room, "Homework is on page 12", "groupchat");
  await bob.say(room, INSULT, "groupchat");
  const id = (await zoe.hears(INSULT)).getChild("stanza-id");
  await reportInWebClient("s1001", INSULT);
  await admin.go("Overview");
  await admin.sees("school-overview", address("s1002"));
  await admin.go("View");
  await admin.sees("school-report", "Bob Stone");
  await admin.open("Retract and ban");
  await admin.sees("school-resolve", address("s1002"));
  await admin.go("Apply");
  await shows(admin.page, "tbody", "Retracted");
  const retraction = await zoe.client.stanza("the retraction", (one) => one.getChild("retract"));
  assert.equal(retraction.getChild("retract").attrs.id, id.attrs.id);
  assert.equal(await bob.join(room, "Ghost"), "forbidden");
});
await step("5a becomes 6a, and keeps its room with the history and the ban", async () => {
  await editGroup("5a", { Name: "6a" });
  await admin.go("Save");
  assert((await zoe.contacts()).includes("Bob Stone (6a)"));
  assert.deepEqual(await zoe.rooms(), [room]);
  assert.equal(await bob.join(room, "Spirit"), "forbidden");
  await admin.open("Add members");
  await admin.fill({ Members: "t1" });
  await admin.go("Add members");
  await admin.sees("school-group", "Tina Weber");
  await teacher.join(room, "Ms Weber");
  await teacher.hears("Homework is on page 12");
  await teacher.client.stanza("the end of the history", (one) => one.getChild("subject"));
  assert(!teacher.client.seen.some((one) => one.getChildText("body") === INSULT));
  await admin.go(room);
  await admin.sees("school-room", "Ms Weber");
});
await step("next year's 5a gets another room", async () => {
  await preview(["s3001;Nina;Neu;5a"]);
  await admin.go("Import");
  await admin.go("Groups");
  assert.deepEqual((await admin.rows()).filter((row) => row.includes(room)).map((row) => row.trim().split(" ")[0]), ["6a"]);
});
await checkWindows();
await step("a bad row is named with its line", async () => {
  await preview(["s4001;Ole;Olsen;5a", "s4001;Pia;Paul;5a"]);
  await admin.sees("school-mistake", `line 5: ${address("s4001")} is also in line 4`);
});
await finish();
