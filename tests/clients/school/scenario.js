// The administrator of one host imports pupils from a Chinese workbook, prints their QR codes, limits whom they talk to, handles
// a report, and imports next year's list.
// With EIDER_TESTS_LONG, there are 600 pupils.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { administrator } from "./admin.js";
import { checkWindows, click, complaints, env, finish, shows, step } from "./browser.js";
import { CHATS, MESSAGES, items, login } from "./chat.js";
import { accept, address, person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { succeed } = await import(`${process.cwd()}/../push/eider.js`);

const PUPILS = env.EIDER_TESTS_LONG === "1" ? 600 : 6;
const CLASS_SIZE = 30;
/** The classes of the other pupils, when they are in this grade. */
function others(grade) {
  const classes = {};
  for (let n = 0; n < PUPILS - 3; n++)
    (classes[`${grade}年级${Math.floor(n / CLASS_SIZE) + 1}班`] ??= []).push(
      `s${2000 + n},学生${n}`,
    );
  return classes;
}
const FIRST_YEAR = {
  五1班: ["s1001,Zoë Müller", "s1002,王小明", "s1003,李娜"],
  教师: ["t1,Tina Weber"],
  ...others("八"),
};
const SECOND_YEAR = {
  五1班: ["s3001,李娜"],
  六1班: ["s1001,Zoë Müller", "s1002,王小明"],
  ...others("九"),
};
const GROUPS = Object.keys(FIRST_YEAR).length;
const INSULT = "You are all stupid";
const admin = await administrator(env.EIDER_ROMEO);
let zoe, bob, teacher, room, phone;

/** Writes a workbook with a title, each class in a merged cell, and a total. The row `hidden` is filtered out. Returns its path. */
function workbook(classes, hidden) {
  const rows = ["学生名单", "班级,学号,姓名"];
  let merged = "";
  for (const [name, people] of Object.entries(classes)) {
    merged += `<mergeCell ref="A${rows.length + 1}:A${rows.length + people.length}"/>`;
    rows.push(...people.map((one, at) => `${at ? "" : name},${one}`));
  }
  rows.push(`合计,${rows.length - 2}`);
  const cell = (text) => `<c t="inlineStr"><is><t>${text}</t></is></c>`;
  const start = (row) => (row === `,${hidden}` ? '<row hidden="1">' : "<row>");
  const data = rows
    .map((row) => `${start(row)}${row.split(",").map(cell).join("")}</row>`)
    .join("");
  const types = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
  const link = (type, target) =>
    `<Relationships><Relationship Id="r" Type="${types}/${type}" Target="${target}"/></Relationships>`;
  const parts = {
    "_rels/.rels": link("officeDocument", "xl/workbook.xml"),
    "xl/_rels/workbook.xml.rels": link("worksheet", "sheet.xml"),
    "xl/workbook.xml": `<workbook xmlns:r="${types}"><sheets><sheet name="名单" r:id="r"/></sheets></workbook>`,
    "xl/sheet.xml": `<worksheet><sheetData>${data}</sheetData><mergeCells>${merged}</mergeCells></worksheet>`,
  };
  for (const [name, content] of Object.entries(parts)) save(name, content);
  execFileSync("python3", ["-m", "zipfile", "-c", "pupils.xlsx", "_rels", "xl"], { cwd: env.HOME });
  return `${env.HOME}/pupils.xlsx`;
}

function save(name, content) {
  const path = `${env.HOME}/${name}`;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content);
  return path;
}

async function preview(path, choices = {}) {
  await admin.go("Accounts");
  await admin.open("Import spreadsheet");
  await admin.upload("Spreadsheet", path);
  await admin.fill(choices);
  await admin.go("Preview");
}

/** Takes the complaints about a form that was refused as expected. */
function expectRefusal(task) {
  const refusal = [...complaints].filter((one) =>
    new RegExp(`^422 .*/do/${task}|status of 422`).test(one),
  );
  assert.equal(refusal.length, 2);
  for (const one of refusal) complaints.delete(one);
}

/** The links on the printed cards. */
const cards = () => admin.page.$$eval(".codes small", (all) => all.map((one) => one.textContent));

/** Scans a printed code, chooses a password, and logs in with an app. */
async function enrol(name) {
  const path = `${env.HOME}/code.png`;
  await (
    await admin.page.$(`::-p-xpath(//li[contains(., "${address(name)}")])`)
  ).screenshot({ path });
  const link = execFileSync("zbarimg", ["--quiet", "--raw", "--nodbus", path]).toString().trim();
  await (await accept(link, { new_password: env.EIDER_PASSWORD }, false)).close();
  return person(name);
}

/** Bob corrects one of his messages in the class's room. */
function correct(id, text) {
  const replace = xml("replace", { xmlns: "urn:xmpp:message-correct:0", id });
  return bob.client.send(
    xml("message", { to: room, type: "groupchat", id: text }, xml("body", {}, text), replace),
  );
}

async function editGroup(name, values) {
  await admin.go("Groups");
  await admin.go(name);
  await admin.open("Edit or rename");
  await admin.fill(values);
}

await step("a spreadsheet is previewed and imported", async () => {
  await admin.go("Accounts");
  await admin.open("Import spreadsheet");
  await admin.sees("school-upload", "Excel workbook");
  await admin.page.keyboard.press("Escape");
  await preview(workbook(FIRST_YEAR));
  await admin.sees("school-preview", "Zoë Müller");
  await admin.go("Import");
  await shows(
    admin.page,
    "#summary",
    `New accounts: ${PUPILS + 1}. Changed: 0. Unchanged: 0. New groups: ${GROUPS}.`,
  );
});
await step(
  "each class gets a sheet of QR codes, with which people choose their passwords",
  async () => {
    await admin.open("Print QR codes");
    await admin.fill({ "Language of the cards": "简体中文" });
    await admin.sees("school-print", "Language of the cards");
    await admin.go("Create codes");
    await admin.sees("school-codes", "设置密码");
    const sizes = await admin.page.$$eval(".sheet", (sheets) =>
      sheets.map((sheet) => sheet.querySelectorAll(".qr").length),
    );
    assert.deepEqual(
      [sizes.length, sizes[0], sizes.reduce((sum, size) => sum + size)],
      [GROUPS, 3, PUPILS + 1],
    );
    if (env.EIDER_TESTS_SCREENSHOTS)
      await admin.page.pdf({
        path: `${env.EIDER_TESTS_SCREENSHOTS}/school-codes.pdf`,
        format: "A4",
      });
    [zoe, bob, teacher] = [await enrol("s1001"), await enrol("s1002"), await enrol("t1")];
  },
);
await step("the same file changes nothing", async () => {
  await preview(workbook(FIRST_YEAR));
  await shows(admin.page, "h1", "Nothing to import");
});
await step("a hidden row is imported or skipped as the administrator chooses", async () => {
  const hidden = "t2,Tom Former";
  const path = workbook({ ...FIRST_YEAR, 教师: [...FIRST_YEAR.教师, hidden] }, hidden);
  await preview(path);
  await admin.sees("school-hidden", "hidden or filtered out: 7.");
  await admin.fill({ "No, skip them": true });
  await admin.go("Preview");
  await shows(admin.page, "h1", "Nothing to import");

  await preview(path);
  await admin.fill({ "Yes, import them": true });
  await admin.go("Preview");
  await admin.go("Update preview");
  await admin.sees("school-hidden-preview", "Tom Former");
});
await step("an unknown status is refused until its column is left unused", async () => {
  await preview(save("statuses.csv", "User name,Name,Status\nt3,Ida Away,Abroad\n"));
  await admin.sees("school-status", 'line 2: "Abroad" in column 3');
  await admin.fill({ "3. Status": "Not used" });
  await admin.go("Update preview");
  await shows(admin.page, "#summary", "New accounts: 1.");
});
await step("pupils see the teachers, and only teachers talk to the outside", async () => {
  await admin.go("Overview");
  await admin.open("Edit settings");
  await admin.fill({ "Users may talk to": "Only people of the same domain" });
  await admin.go("Save");
  await editGroup("教师", {
    "Show its members to everybody": true,
    "Members may talk to": "Everyone, also on other servers",
  });
  await admin.sees("school-edit-group", "keeps its members");
  await admin.go("Save");
  assert.deepEqual(await zoe.contacts(), ["Tina Weber (教师)", "李娜 (五1班)", "王小明 (五1班)"]);
  await zoe.say(address("t1"), "Good morning");
  await teacher.hears("Good morning");
  const ping = (who) =>
    who.client.iqCaller.get(xml("ping", { xmlns: "urn:xmpp:ping" }), "outside.test");
  await ping(teacher);
  await assert.rejects(ping(zoe), { name: "StanzaError" });
});
await step(
  "a moderator removes an edited message, of which no version is left, and mutes its writer",
  async () => {
    [room] = await zoe.rooms();
    await zoe.join(room, "Zoë");
    await bob.join(room, "Phantom");
    await bob.say(room, "Maths is for loosers", "groupchat");
    await correct("Maths is for loosers", "Maths is for losers");
    assert.equal((await zoe.hears("Maths is for losers")).attrs.from, `${room}/王小明`);
    await succeed("room", "set", room, "--admin", env.EIDER_JULIET);

    const moderator = await login(env.EIDER_JULIET);
    await moderator.press("New chat", "Join a group");
    await moderator.fill("Address of the group", room);
    await moderator.press(
      "Join",
      "Chat options",
      "Group info",
      "Options for 王小明",
      "Stop from writing",
    );
    await moderator.sees(items("Members"), "王小明", "Muted");
    await bob.say(room, "Unfair", "groupchat");
    await bob.client.stanza(
      "the refusal",
      ({ attrs }) => attrs.id === "Unfair" && attrs.type === "error",
    );
    await moderator.press("Options for 王小明", "Allow to write");
    await moderator.lacks(items("Members"), "Muted");
    await moderator.press("Close");
    await moderator.onMessage("losers", "Delete", "Delete for everyone");
    await zoe.client.stanza("the moderation", (one) => one.getChild("retract"));
    await moderator.page.close();

    phone = await login(address("s1001"));
    await phone.page.setViewport({ width: 390, height: 844 });
    await phone.open("五1班");
    await phone.reads("An admin removed this message");
    assert.doesNotMatch((await phone.texts("body")).join(), /Maths/);
  },
);
await step(
  "a report of an edited message leads to its first text, the writer, the retraction and a ban",
  async () => {
    await bob.say(room, "Homework is on page 12", "groupchat");
    await bob.say(room, INSULT, "groupchat");
    const id = (await zoe.hears(INSULT)).getChild("stanza-id");
    await correct(INSULT, "You are all super");
    await phone.onMessage("You are all super", "Report and block", "Report and block");
    await phone.lacks("dialog[open]");
    await admin.go("Overview");
    await admin.sees("school-overview", address("s1002"));
    await admin.go("View");
    await admin.sees("school-report", "王小明");
    await shows(admin.page, "main", INSULT);
    await admin.open("Retract and ban");
    await admin.sees("school-resolve", address("s1002"));
    await admin.go("Apply");
    await shows(admin.page, "tbody", "Retracted");
    await zoe.client.stanza(
      "the retraction",
      (one) => one.getChild("retract")?.attrs.id === id.attrs.id,
    );
    // The block hides the text already, so wait for the notice that replaces the newest message.
    const isRemoved = (selector) =>
      [...document.querySelectorAll(selector)].at(-1).textContent.includes("An admin removed");
    await phone.page.waitForFunction(isRemoved, { polling: 100 }, MESSAGES);
    assert.equal(await bob.join(room, "Ghost"), "forbidden");
  },
);
await step("a teacher who is added to the class reads its history", async () => {
  await admin.go("Groups");
  await admin.go("五1班");
  await admin.open("Add members");
  await admin.fill({ Members: "t1" });
  await admin.go("Add members");
  await admin.sees("school-group", "Tina Weber");
  await teacher.join(room, "Ms Weber");
  await teacher.hears("Homework is on page 12");
  await teacher.client.stanza("the end of the history", (one) => one.getChild("subject"));
  assert(!teacher.client.seen.some((one) => one.getChildText("body") === INSULT));
  await admin.go(room);
  await admin.sees("school-room", "Tina Weber");
});
await step(
  "next year, the class moves up with its room and the ban, and the leaver is disabled",
  async () => {
    await preview(workbook(SECOND_YEAR));
    await admin.sees("school-warning", "looks like the list of a new year");
    await admin.go("Import");
    await shows(admin.page, ".confirmations", "confirm that you only want to add");
    await click(admin.page, ".columns [name=match_groups]");
    await shows(admin.page, ".confirmations", "changed settings");
    await admin.go("Update preview");
    await admin.sees("school-new-year", "五1班 becomes 六1班");
    await admin.go("Import");
    await admin.sees(
      "school-finished",
      `New groups: 1. Renamed groups: ${GROUPS - 1}. Disabled: 1.`,
    );
    assert.deepEqual(await zoe.contacts(), ["Tina Weber (六1班,教师)", "王小明 (六1班)"]);
    assert.deepEqual(await zoe.rooms(), [room]);
    assert.equal(await bob.join(room, "Spirit"), "forbidden");
    await phone.press("Back");
    await phone.sees(CHATS, "六1班");
    await phone.lacks("li", "李娜");
  },
);
await step("the new class gets another room, and cannot enter the old one", async () => {
  await admin.open("Print QR codes");
  await admin.go("Create codes");
  await admin.sees("school-codes-english", "choose a password");
  const newcomer = await enrol("s3001");
  assert.deepEqual(
    (await newcomer.rooms()).map((one) => one === room),
    [false],
  );
  assert.equal(await newcomer.join(room, "李娜"), "registration-required");
});
await step("a part of a Chinese name finds the pupil", async () => {
  await admin.go("Accounts");
  await admin.page.type(".filters [type=search]", "小明");
  await Promise.all([admin.page.waitForNavigation(), admin.page.keyboard.press("Enter")]);
  assert.deepEqual(
    (await admin.rows()).map((row) => row.includes("王小明")),
    [true],
  );
});
await step("the administrator chooses the encoding and the columns of a CSV file", async () => {
  const guests = save("guests.csv", Buffer.from("No;Guest\r\ng1;\xd5\xc5\xce\xb0", "latin1"));
  await preview(guests);
  await admin.sees("school-encoding", "Line 2 is not text in UTF-8");
  expectRefusal("import");
  await preview(guests, { "Encoding of a CSV file": "Simplified Chinese (gbk)" });
  await admin.sees("school-columns", "张伟");
  await admin.fill({ "1. No": "User name", "2. Guest": "Whole name" });
  await admin.go("Update preview");
  await admin.go("Import");
  assert.match((await admin.rows())[0], /g1@.* 张伟/);
});
await step("a bad row is named with its line", async () => {
  await preview(workbook({ 五1班: ["s4001,Ole Olsen", "s4001,Pia Paul"] }));
  await admin.sees("school-mistake", `line 4: ${address("s4001")} is also in line 3`);
});
await step("all doubts are asked, and stay until each is answered", async () => {
  const list = "Child,Name,Class,Section\nTim Roth,Petra Roth,V,A\nUte Sand,Olaf Sand,V,B";
  const questions = () => admin.page.$$eval(".radios", (all) => all.length);
  await preview(save("doubts.csv", list));
  await admin.sees("school-doubts", "may have a part of the class");
  await admin.go("Update preview");
  assert.equal(await questions(), 2);
  await admin.page.select("[name=column-1]", "name");
  await admin.go("Update preview");
  assert.equal(await questions(), 1);
  await admin.fill({ "3. Class: Grade": true });
  await admin.go("Update preview");
  await admin.go("Import");
  assert.match((await admin.rows()).join(), /^tim\.roth@.* VA .*ute\.sand@.* VB /);
});
await step("the cards after an import are for its newcomers, and cancel no others", async () => {
  await admin.open("Print QR codes");
  await admin.go("Create codes");
  const earlier = await cards();
  assert.equal(earlier.length, 2);
  await preview(save("newcomer.csv", "Name,Class\nTim Roth,VA\nVera Wolf,VA"));
  await admin.go("Import");
  await admin.open("Print QR codes");
  await admin.go("Create codes");
  await admin.sees("school-codes-newcomer", "People who keep their earlier code: 1.");
  assert.equal((await cards()).length, 1);
  assert.equal((await fetch(earlier[0])).status, 200);

  await admin.go("Groups");
  await admin.go("VA");
  await admin.open("Print QR codes");
  await admin.go("Create codes");
  await admin.sees("school-codes-valid", "has a valid one");
  expectRefusal("print-codes");
  await admin.fill({ "Replace codes": true });
  await admin.go("Create codes");
  assert.equal((await fetch(earlier[0])).status, 404);
  assert.equal((await fetch(earlier[1])).status, 200);
});
await step("an unchanged form does not accept a private address", async () => {
  const list = `Name,Email\nAl Ek,${address("al")}\nBo Ek,${address("bo")}\nTom Ek,t1@mail.example`;
  await preview(save("addresses.csv", list));
  await admin.go("Update preview");
  await shows(admin.page, ".columns .notice", "t1@mail.example");
});
await checkWindows();
await finish();
