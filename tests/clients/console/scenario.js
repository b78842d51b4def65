// An administrator logs in with `eider console`, works by keyboard, and visits every page of a server with hostile users.
import { execFileSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { request } from "node:https";
import { connect } from "node:tls";
import { inspect as inspectPage } from "./admin.js";
import {
  checkWindows,
  complaints,
  env,
  finish,
  freshWindow,
  screenshot,
  shows,
  step,
} from "./browser.js";

/** @typedef {import("puppeteer-core").Page} Page */
/** @typedef {(xml: string, until?: RegExp) => Promise<string>} Send */

const HOST = env.EIDER_HOST;
const [ROMEO, JULIET] = [env.EIDER_ROMEO, env.EIDER_JULIET];
const [ROOM, PUBSUB] = [`balcony@conference.${HOST}`, `pubsub.${HOST}`];
const MARKUP = "<img src=x onerror=alert(1)>";
const HOSTILE = `\u2069\u202e${MARKUP} gpj.exe`;
const HOSTILE_XML = HOSTILE.replace("<", "&lt;");
const ca = readFileSync(env.EIDER_CA);

/** @param {string} words */
function eider(words) {
  const [program, ...options] = JSON.parse(env.EIDER_COMMAND);
  return JSON.parse(execFileSync(program, [...options, "--json", ...words.split(" ")]).toString());
}

/** @param {string} options of `eider console` */
function loginLink(options) {
  const url = new URL(eider(`console ${options}`).url);
  url.hostname = HOST;
  return url;
}

const link = loginLink("--scope all,archive:read");
const { token } = eider("token add deployment --scope all");

/**
 * @param {string} operation
 * @param {object} input
 */
async function api(operation, input) {
  const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
  const url = `http://127.0.0.1:${link.port}/api/v1/${operation}`;
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(input) });
  if (!response.ok) throw new Error(`${operation}: ${await response.text()}`);
}

/**
 * Logs in with SASL2, so that the account gets a device.
 * @param {string} account
 * @param {string} software
 * @returns {Promise<Send>} sends XML, and waits for a pattern in the answer
 */
async function client(account, software) {
  const socket = connect({
    host: "127.0.0.1",
    port: Number(env.EIDER_DIRECT_PORT),
    servername: HOST,
    ca,
  });
  const send = (xml, until = /<iq [^>]*type=.result/) =>
    new Promise((resolve, reject) => {
      let received = "";
      socket.removeAllListeners("data").on("data", (data) => {
        received += data;
        if (/<(failure|error|stream:error)/.test(received)) reject(new Error(received));
        if (until.test(received)) resolve(received);
      });
      socket.write(xml);
    });
  const header = `<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='${HOST}' version='1.0'>`;
  await send(header, /<\/stream:features>/);
  const secret = Buffer.from(`\0${account.split("@")[0]}\0${env.EIDER_PASSWORD}`).toString(
    "base64",
  );
  await send(
    `<authenticate xmlns='urn:xmpp:sasl:2' mechanism='PLAIN'><initial-response>${secret}</initial-response>
     <user-agent id='${randomUUID()}'><software>${software}</software><device>${software}</device></user-agent>
     <bind xmlns='urn:xmpp:bind:0'><tag>phone</tag></bind></authenticate>`,
    /<\/stream:features>|<stream:features\/>/,
  );
  return send;
}

/** Gives every page something to show. */
async function populate() {
  const romeo = await client(ROMEO, HOSTILE_XML);
  await client(JULIET, "Conversations");
  const iq = (to, payload, type = "set") =>
    `<iq type='${type}' id='${randomUUID()}' to='${to}'>${payload}</iq>`;
  await romeo(
    iq(
      PUBSUB,
      `<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='${HOSTILE_XML}'/></pubsub>`,
    ),
  );
  const report = `<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'><text>${HOSTILE_XML}</text></report>`;
  await romeo(
    iq(
      ROMEO,
      `<block xmlns='urn:xmpp:blocking'><item jid='tybalt@${HOST}'>${report}</item></block>`,
    ),
  );
  const file = `<request xmlns='urn:xmpp:http:upload:0' filename='&lt;b>sonnet.txt' size='3000'/>`;
  const slot = await romeo(iq(`upload.${HOST}`, file, "get"), /<\/iq>/);
  const url = slot.match(/<put url=["']([^"']+)/)[1].replaceAll("&amp;", "&");
  await new Promise((resolve, reject) =>
    request(url, { method: "PUT", ca, family: 4 }, resolve)
      .on("error", reject)
      .end("x".repeat(3000)),
  );
  await api("roster-set", {
    account: ROMEO,
    contact: JULIET,
    name: HOSTILE,
    groups: ["Verona", "שלום"],
  });
  await api("room-create", { room: ROOM, owner: ROMEO });
  await api("room-set", {
    room: ROOM,
    fields: [["roomname", HOSTILE]],
    affiliations: [[JULIET, "member"]],
  });
  await api("message-send", {
    from: JULIET,
    to: ROMEO,
    body: `${HOSTILE} ${"wherefore".repeat(30)}`,
  });
  await api("group-add", { group: `${MARKUP}@${HOST}`, members: [JULIET] });
  await api("motd-set", { host: HOST, text: "Maintenance on Sunday at 02:00 UTC." });
  await api("host-add", { host: "verona.test", no_dns: true });
  await api("hook-add", { name: "moderators", events: ["report", "alert"], jid: JULIET });
  await api("component-add", {
    component: { name: `irc.${HOST}`, secret: randomUUID(), further_names: [] },
  });
  return romeo;
}

const page = await freshWindow();
const errors = [];
page.on("pageerror", (error) => errors.push(error.message));
await page.evaluateOnNewDocument(() => {
  document.addEventListener("securitypolicyviolation", (event) =>
    console.error(`CSP: ${event.violatedDirective}`),
  );
});

/** The path of the overview. After the login, it includes the session's key. */
let home = "/console";

/** @param {string} path below /console */
const visit = (path) => page.goto(`${link.origin}${home}${path}`);

/**
 * @param {string} name of the screenshot
 * @param {string} text
 */
const inspect = (name, text) => inspectPage(page, `console-${name}`, text);

/**
 * Presses Tab until a control with this text has the focus, and then Enter.
 * @param {string} text
 */
async function press(text) {
  for (let tabs = 0; tabs < 200; tabs++) {
    await page.keyboard.press("Tab");
    const focused = await page.evaluate(
      () => document.activeElement.matches("a, button") && document.activeElement.textContent,
    );
    if (focused && focused.trim() === text) return page.keyboard.press("Enter");
  }
  throw new Error(`the keyboard does not reach "${text}"`);
}

/** @param {string} text */
const follow = (text) => Promise.all([page.waitForNavigation(), press(text)]);

/** @param {string} text */
const open = (text) => press(text).then(() => page.waitForSelector("dialog[open]"));

let romeo;
await step("the server gets users, rooms and files", async () => {
  romeo = await populate();
});
await step("the login page explains how to log in", async () => {
  await visit("/login");
  await inspect("login", "eider console");
});
await step("the link of `eider console` opens the overview", async () => {
  await page.goto(link.href);
  await page.waitForSelector(".tile");
  home = new URL(page.url()).pathname;
});
await step("a bookmark and a URL from an earlier login find the session", async () => {
  for (const start of ["/console", "/console/~earlier"]) {
    await page.goto(`${link.origin}${start}/accounts?host=${HOST}`);
    await page.waitForSelector("#menu");
    if (page.url() !== `${link.origin}${home}/accounts?host=${HOST}`) throw new Error(page.url());
  }
});
await step("an account is added and removed by keyboard, after a confirmation", async () => {
  const account = `mercutio@${HOST}`;
  await follow("Accounts");
  await open("Add account");
  await page.keyboard.type("mercutio");
  await page.keyboard.press("Tab");
  await page.keyboard.type(env.EIDER_PASSWORD);
  await inspect("add-account", "Creates an account");
  await follow("Add account");
  await shows(page, "#status", "The account was created");
  await follow(account);
  await open("Remove");
  await inspect("remove-account", "cannot be undone");
  await page.keyboard.press("Escape");
  await page.waitForSelector("dialog", { hidden: true });
  await page.keyboard.press("Enter");
  await page.waitForSelector("dialog[open]");
  await follow("Remove account");
  await shows(page, "#status", "The account was removed");
  if ((await page.$eval("table", (table) => table.textContent)).includes(account))
    throw new Error("it is still listed");
});
await step(
  "an account is erased with its room messages, and the result says what remains",
  async () => {
    const account = `paris@${HOST}`;
    await api("user-add", { account, password: env.EIDER_PASSWORD });
    await visit(`/accounts/show?account=${account}`);
    await open("Erase");
    await page.select("dialog[open] select", "all");
    await inspect("erase-account", "Not even a backup");
    await follow("Erase account");
    await shows(page, "body", "\nits room messages, with their nickname");
    await inspect("erased-account", "other people's archives");
  },
);
await step("an invitation has a QR code with its link", async () => {
  await visit("/invitations");
  await open("Create invitation");
  await follow("Create invitation");
  const path = `${env.HOME}/code.png`;
  await page.screenshot({ path });
  const scanned = execFileSync("zbarimg", [
    "--quiet",
    "--raw",
    "--nodbus",
    "-Sdisable",
    "-Sqrcode.enable",
    path,
  ]);
  await inspect("invitation", scanned.toString().trim());
});
await step("a custom command runs with its argument", async () => {
  await visit("/operations");
  await open("Run: greet");
  await page.keyboard.type("Benvolio");
  await follow("Run command");
  await inspect("command", "Benvolio");
});
await step("a trace shows headers as they pass", async () => {
  await visit(`/sessions/trace?account=${ROMEO}`);
  await page.waitForSelector("#trace[data-started]");
  await romeo("<iq type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>");
  await inspect("trace", "urn:xmpp:ping");
});

const account = `/accounts/show?account=${ROMEO}`;
/** The name of each page, its path, and a text that it must show. */
const PAGES = [
  ["overview", "", "Closest to a limit"],
  ["charts", "/charts", "Commit time"],
  ["alerts", "/alerts", "open_files"],
  ["check", "/check", "Fix:"],
  ["accounts", "/accounts", JULIET],
  ["account", account, "Active"],
  ["devices", `${account}&tab=devices`, MARKUP],
  ["contacts", `${account}&tab=contacts`, MARKUP],
  ["archive", `/accounts/archive?account=${ROMEO}&reason=report+17&with=${JULIET}`, MARKUP],
  ["sessions", "/sessions", JULIET],
  ["messages", "/messages", "Message status"],
  ["message-status", `/messages?account=${ROMEO}&id=never-sent`, "Eider cannot tell"],
  ["groups", "/groups", MARKUP],
  ["group", `/groups/show?group=${encodeURIComponent(`${MARKUP}@${HOST}`)}`, JULIET],
  ["invitations", "/invitations", `Any name at ${HOST}`],
  ["reports", "/reports", MARKUP],
  ["announcements", "/announcements", "Maintenance on Sunday"],
  ["rooms", "/rooms", MARKUP],
  ["room", `/rooms/show?room=${ROOM}`, MARKUP],
  ["room-members", `/rooms/show?room=${ROOM}&tab=members`, JULIET],
  ["edit-room", `/do/edit-room?room=${ROOM}`, "Only members may join"],
  ["edit-account", `/do/edit-account?account=${ROMEO}`, MARKUP],
  ["pubsub", "/pubsub", MARKUP],
  ["node", `/pubsub/show?service=${PUBSUB}&node=${encodeURIComponent(HOSTILE)}`, ROMEO],
  ["uploads", "/uploads", ROMEO],
  ["files", `/uploads?account=${ROMEO}`, "sonnet.txt"],
  ["transfers", "/transfers", "SOCKS5 proxy"],
  ["federation", "/federation", "Federation is disabled"],
  ["components", "/components", `irc.${HOST}`],
  ["members", "/members", "Ready"],
  ["hosts", "/hosts", "verona.test"],
  ["host", "/hosts/show?host=verona.test&tab=options", "registration"],
  ["add-host", "/do/add-host", "Administrators"],
  ["add-token", "/do/add-token", "Manage accounts"],
  ["certificates", "/certificates", "Expires"],
  ["hooks", "/hooks", "moderators"],
  ["add-hook", "/run/hook-add", "offline_message"],
  ["tokens", "/tokens", "deployment"],
  ["audit", "/audit", "report 17"],
  ["operations", "/operations", "vcard-set"],
];
for (const [name, path, text] of PAGES) {
  await step(`the page "${name}" shows its data, and is accessible`, async () => {
    await visit(path);
    await inspect(name, text);
  });
}
await step("a report opens from the list", async () => {
  await visit("/reports");
  const link = await page.$eval(
    "a[href*='/reports/show']",
    (one) => one.getAttribute("href") ?? "",
  );
  await visit(link.replace(home, ""));
  await inspect("report", MARKUP);
});

const BALTHASAR = `balthasar@${HOST}`;

/**
 * Replaces the text of a field.
 * @param {string} name
 * @param {string} text
 */
const enter = (name, text) => page.locator(`[name="${name}"]`).fill(text);

await step("a reload shows the same invitation, and creates no second one", async () => {
  const shownLink = () => page.$eval("#secret", (one) => one.textContent);
  await visit("/accounts");
  await open("Invite");
  await enter("new_group", "Montagues");
  await follow("Create invitation");
  const first = await shownLink();
  await page.reload();
  if ((await shownLink()) !== first) throw new Error("the link is another one");
  await inspect("repeated-form", "had already been sent");
});
await step("an edit keeps the group that somebody else has added meanwhile", async () => {
  await api("user-add", { account: BALTHASAR, password: env.EIDER_PASSWORD });
  await visit(`/accounts/show?account=${BALTHASAR}`);
  await open("Edit");
  await api("group-set", { group: `Montagues@${HOST}`, add: [BALTHASAR] });
  await enter("name", "Balthasar Mantua");
  await follow("Save");
  await shows(page, ".details", "Balthasar Mantua");
  await shows(page, ".details", "Montagues");
});
await step("a credit needs a unit, and is listed as it was entered", async () => {
  await visit(`/accounts/show?account=${BALTHASAR}&tab=quotas`);
  await open("Add credit");
  await enter("size", "20");
  await enter("reference", "invoice-17");
  await follow("Add credit");
  await inspect("size-without-unit", "needs a unit");
  for (const one of complaints) if (one.includes("422")) complaints.delete(one);
  await enter("size", "20 GB");
  await follow("Add credit");
  await inspect("quotas", "+20\u00a0GB");
});
await step("destroying a group's room names the group", async () => {
  await visit(`/groups/show?group=Montagues@${HOST}`);
  await Promise.all([page.waitForNavigation(), page.click("a[href*='/rooms/show']")]);
  await open("Destroy");
  await inspect("destroy-room", "Room of the group");
  await follow("Destroy room");
  await shows(page, "#status", "The room was destroyed");
});
await step("deleting a file names it, and so does the audit log", async () => {
  await visit(`/uploads?account=${ROMEO}`);
  await open("Delete: <b>sonnet.txt");
  await shows(page, "dialog", "<b>sonnet.txt");
  await inspect("delete-file", "Owner");
  await follow("Delete file");
  await visit("/audit");
  await inspect("audit-file", `sonnet.txt" of ${ROMEO}`);
});
await step("a reported picture is a link, and its sender can be disabled", async () => {
  const picture = `https://${HOST}/upload/${"0123456789abcdef".repeat(2)}/picture.jpg`;
  const sender = await client(BALTHASAR, "Conversations");
  await sender(
    `<message type='chat' to='${ROMEO}'><body>${picture}</body></message>
     <iq type='get' id='sent'><ping xmlns='urn:xmpp:ping'/></iq>`,
  );
  // His first connection answers no pings, so the server may have closed it by now.
  const reporter = await client(ROMEO, "Conversations");
  const newest = await reporter(
    `<iq type='set' id='newest'><query xmlns='urn:xmpp:mam:2'>
     <set xmlns='http://jabber.org/protocol/rsm'><max>1</max><before/></set></query></iq>`,
    /<\/fin>/,
  );
  const [, id] = newest.match(/<last>([^<]+)/);
  await reporter(
    `<iq type='set' id='report'><block xmlns='urn:xmpp:blocking'><item jid='${BALTHASAR}'>
     <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'>
     <stanza-id xmlns='urn:xmpp:sid:0' by='${ROMEO}' id='${id}'/></report></item></block></iq>`,
  );
  await visit("/reports");
  await follow(`View: ${BALTHASAR}`);
  await page.waitForSelector(`a[href="${picture}"]`);
  await inspect("report-private", "Balthasar Mantua");
  await open(`Disable account: ${BALTHASAR}`);
  await follow("Disable account");
  await shows(page, "#status", "The account was disabled");
});
await step("every page of the menu has been visited, and a phone can open the menu", async () => {
  await page.setViewport({ width: 390, height: 900 });
  await visit("/tokens");
  await press("Menu");
  const paths = await page.$$eval("#menu a", (links) => links.map((one) => one.pathname));
  const missing = paths.filter((path) => !PAGES.some((one) => home + one[1] === path));
  if (missing.length) throw new Error(missing.join());
  await screenshot(page, "console-menu");
  await follow("Log out");
  await shows(page, "h1", "Log in");
});
await step("the administrator of one host gets their own overview", async () => {
  await page.goto(loginLink("--host verona.test").href);
  await page.waitForSelector("#menu");
  await inspect("host-overview", "You administer verona.test");
});
await step("no script has failed", async () => {
  if (errors.length) throw new Error(errors.join("; "));
});
await checkWindows();
// Later clients use the same server, and would wait for a component that never connects.
await api("component-remove", { name: `irc.${HOST}` });
await finish();
