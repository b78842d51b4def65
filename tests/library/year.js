// A class of 30 uses encryption for a year, against a real server on a fake clock. Nobody is anybody's contact. Apps and browsers
// come, go, stay away, lose their storage and are restored from backups. A new browser gets the history by the recovery code.
// The seed decides the story, but not the keys.
//
//   year.js [--seed N] [--steps N]    fewer steps skip more days at once
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { listedDevices } from "./support/encrypted.js";
import { filesOf, formsOf, keysOf } from "./support/keys.js";
import { Clock, Eider, eventually, PASSWORD } from "./support/servers.js";
import { App } from "./year/app.js";
import { Browser } from "./year/browser.js";
import { BOUNDARIES, counterOf, RECEIVED, SENT, withCounter } from "./year/counters.js";

const { values: options } = parseArgs({
  options: { seed: { type: "string", default: "1" }, steps: { type: "string", default: "10" } },
});
const STEPS = Number(options.steps);
const STEP_DAYS = Math.ceil(365 / STEPS);
/** The first browsers stay until they have replaced their signed prekeys, after 30 days. */
const QUIET_STEPS = Math.floor(30 / STEP_DAYS) + 1;
/** After 90 days, a device counts as abandoned. */
const AWAY_DAYS_MAX = 80;
/** These pupils use browsers, and the first two have no app. */
const BROWSER_USERS = 4;
console.log(`seed ${options.seed}, ${STEPS} steps of ${STEP_DAYS} days`);

let seed = Number(options.seed);
function random() {
  seed = (Math.imul(seed, 1_664_525) + 1_013_904_223) >>> 0;
  return (Math.imul(seed ^ (seed >>> 15), 0x2c1b3c6d) >>> 0) / 2 ** 32;
}
const pick = (all) => all[Math.floor(random() * all.length)];

const clock = new Clock();
const server = await new Eider({
  env: clock.env,
  options: "federation.enabled = false\nlogin.iterations = 4096",
}).start();
const members = Array.from({ length: 30 }, (_, number) => `pupil${number}@localhost`);
const group = "class@conference.localhost";
const rows = members.map((address) => `${address.split("@")[0]},${PASSWORD}\n`);
writeFileSync(`${server.directory}/class.csv`, `User name,Password\n${rows.join("")}`);
await server.command("user", "import", "localhost", `${server.directory}/class.csv`);
await server.command(
  "room",
  "create",
  group,
  "membersonly=1",
  "whois=anyone",
  "--owner",
  members[0],
);
await server.command(
  "room",
  "set",
  group,
  ...members.slice(1).flatMap((address) => ["--member", address]),
);

let day = 0;
/** Those that have their keys. */
let devices = [];
const abandoned = [];
const messages = [];
/** After a restore, two devices lose messages until one has noticed that, and both have been online. */
let doubts = [];
const owners = new Map(members.map((address) => [address, { codes: [], saved: new Set() }]));
const counts = { read: 0, excused: 0, recovered: 0 };
const passed = { preKey: new Set(), signedPreKey: new Set() };

const isBrowser = (device) => device instanceof Browser;
const online = () => devices.filter((device) => device.isOnline);
const nameOf = (device) =>
  `${isBrowser(device) ? "browser" : "app"} ${device.id} of ${device.address}`;

async function add(device) {
  await device.open();
  devices.push(Object.assign(device, { unread: [], history: [], returnsOn: 0 }));
  return device;
}

const addApp = (address) =>
  add(
    new App(
      { server, address, group, members },
      1 + Math.floor(random() * (2 ** 31 - 1)),
      pick(BOUNDARIES),
    ),
  );

async function addBrowser(address, boundary) {
  const owner = owners.get(address);
  const browser = new Browser({ server, address, group, owner });
  if (boundary) {
    await browser.open();
    await browser.close();
    browser.moveIdsBelow(boundary);
  }
  await add(browser);
  browser.firstIds = browser.ids;
  browser.unread = [...owner.saved].map((message) => ({ message }));
  counts.recovered += owner.saved.size;
  return browser;
}

/** Waits until no device has anything left to do. */
async function settle() {
  const frames = () => devices.reduce((sum, device) => sum + device.frames, 0);
  for (let before = -1; before !== frames();) {
    before = frames();
    await Promise.all(online().map((device) => device.catchUp()));
    // The library collects changes for 200 ms.
    for (let round = 0; round < 3; round++) {
      await sleep(150);
      await Promise.all(
        online()
          .filter(isBrowser)
          .map((browser) => browser.catchUp()),
      );
    }
  }
}

async function say(from, to) {
  const readers = devices.filter(
    (one) => one !== from && (to === group || [to, from.address].includes(one.address)),
  );
  if (!isBrowser(from)) {
    for (const reader of readers) {
      await eventually(async () =>
        assert.ok(
          (await from.listOf(reader.address)).includes(reader.id),
          `${nameOf(from)} never learns of ${nameOf(reader)}`,
        ),
      );
    }
  }
  const message = { from, to, text: `message-${messages.length}-of-day-${day}`, time: Date.now() };
  messages.push(message);
  await from.say(to, message.text);
  for (const reader of readers) {
    const doubt = doubts.find((one) => one.from === from && one.reader === reader);
    reader.unread.push({ message, doubt });
  }
  if (isBrowser(from)) from.unread.push({ message });
}

/** Each device that is online must read all that was sent while it had its keys. */
async function check() {
  await settle();
  for (const reader of online()) {
    for (const { message, doubt } of reader.unread.splice(0)) {
      if (doubt && !(await reader.hasRead(message))) {
        doubt.isNoticed = true;
        counts.excused++;
        continue;
      }
      await eventually(async () =>
        assert.ok(
          await reader.hasRead(message),
          `${message.text} from ${nameOf(message.from)} is unreadable for ${nameOf(reader)}`,
        ),
      );
      reader.history.push(message);
      counts.read++;
    }
    assert.equal(reader.blankMessages, 0, `${nameOf(reader)} shows an empty message`);
  }
  doubts = doubts.filter(
    ({ from, reader, isNoticed }) => !(isNoticed && from.isOnline && reader.isOnline),
  );
  for (const browser of devices.filter(isBrowser)) noteIds(browser);
}

function noteIds({ firstIds, ids }) {
  for (const [name, boundaries] of Object.entries(passed)) {
    for (const boundary of BOUNDARIES)
      if (firstIds[name] < boundary && ids[name] >= boundary) boundaries.add(boundary);
  }
}

async function lose(device) {
  if (device.isOnline) await device.close();
  devices = devices.filter((one) => one !== device);
  abandoned.push({ device, day });
}

async function restore(device) {
  if (device.isOnline) await device.close();
  device.restore(device.backup);
  Object.assign(device, { backup: undefined, unread: [], history: [], returnsOn: 0 });
  for (const other of devices) {
    if (other === device || !(isBrowser(device) || isBrowser(other))) continue;
    doubts.push({ from: other, reader: device });
    // A browser notices that it was restored, and an app does not.
    if (!isBrowser(device)) doubts.push({ from: device, reader: other });
  }
  await device.open();
}

/** Only the backup then has the keys that her new browser needs. */
async function loseAllBrowsers(address) {
  for (const device of devices)
    if (device.address === address && isBrowser(device)) await lose(device);
  const { unread } = await addBrowser(address);
  assert.ok(unread.some(({ message }) => message === messages[0]));
}

/** The server has the backups, but nothing that opens them or a message. */
async function searchServer() {
  const browsers = devices.filter(isBrowser);
  const keys = (await Promise.all(browsers.map(keysOf)))
    .flatMap(Object.values)
    .map(({ key }) => key);
  const codes = [...owners.values()].flatMap(({ codes }) => codes);
  const digits = codes.map((code) => code.replaceAll("-", ""));
  const secrets = new Set([
    "-of-day-",
    "eider-message-keys",
    ...codes,
    ...digits,
    ...digits.flatMap((hex) => formsOf(Buffer.from(hex, "hex").toString("base64"))),
    ...[...keys, ...browsers.map(({ backupKey }) => backupKey)].flatMap(formsOf),
  ]);

  const files = await filesOf(server);
  const batches = files.flatMap(([, content]) => [
    ...content.matchAll(/<batch [^>]*>([\w+/=]+)</g),
  ]);
  assert.ok(batches.length > 0 && keys.length > 0, "there is nothing to search");
  files.push(["the decoded batches", batches.map(([, text]) => atob(text)).join()]);
  for (const [path, content] of files)
    for (const secret of secrets) assert.ok(!content.includes(secret), `${path} has ${secret}`);
  console.log(
    `${files.length} files have none of ${new Set(keys).size} message keys and ${codes.length} codes`,
  );
}

/** Each step has a chance for each event. The first steps make sure that all happen. */
async function changeDevices(step) {
  const happens = (first) => step === first || random() < 3 / STEPS;
  const changeable = (wantsBrowser) =>
    pick(devices.filter((one) => one !== steady && isBrowser(one) === wantsBrowser));
  const restored = devices.filter((device) => device.backup && random() < 0.6);
  for (const device of restored) await restore(device);

  for (const [wantsBrowser, create] of [
    [false, addApp],
    [true, (address) => addBrowser(address, pick(BOUNDARIES))],
  ]) {
    if (happens(1)) await create(pick(wantsBrowser ? members.slice(0, BROWSER_USERS) : members));
    if (happens(2)) {
      const device = changeable(wantsBrowser);
      await lose(device);
      await create(device.address);
    }
    if (happens(3)) {
      const device = changeable(wantsBrowser);
      device.backup = device.backUp();
    }
    if (happens(4)) {
      const device = changeable(wantsBrowser);
      if (device.isOnline)
        device.returnsOn = day + STEP_DAYS + random() * (AWAY_DAYS_MAX - 2 * STEP_DAYS);
    }
  }

  const leaving = online().find(
    (one) =>
      isBrowser(one) &&
      one !== steady &&
      devices.some((other) => other !== one && other.address === one.address),
  );
  if (leaving && devices.filter(isBrowser).length > BROWSER_USERS && happens(5)) {
    assert.ok(await leaving.chat.logout());
    devices = devices.filter((one) => one !== leaving);
  }
  return restored;
}

/** Both directions of a session pass each boundary, and then a ratchet step states the length of the long chain. */
async function passCounters(browser, app) {
  const changeApp = (change) =>
    (app.state.sessions[browser.id][0].state = change(app.state.sessions[browser.id][0].state));
  const changeBrowser = (change) => browser.changeSession(app, change);
  for (const [from, to, changeSender, changeReader] of [
    [app, browser, changeApp, changeBrowser],
    [browser, app, changeBrowser, changeApp],
    [app, browser, changeApp, changeBrowser],
  ]) {
    await say(from, to.address);
    for (const boundary of BOUNDARIES) {
      await check();
      changeSender((state) => withCounter(state, SENT, boundary - 1));
      changeReader((state) => withCounter(state, RECEIVED, boundary - 1));
      for (let count = 0; count < 2; count++) await say(from, to.address);
      changeSender((state) => (assert.equal(counterOf(state, SENT), boundary + 1), state));
    }
    await check();
  }
}

// This browser is there all year, and its ids start at 1. It never writes to the group.
const steady = await addBrowser(members[0]);
for (let number = 1; number < BROWSER_USERS; number++)
  await addBrowser(members[number], [128, 256, 65_536][number - 1]);
const apps = [];
for (const address of members.slice(2)) apps.push(await addApp(address));
for (const app of apps) await say(app, group);
await check();
// The browser answers a long run of messages with an empty one, unless they are a stranger's.
await say(steady, apps[5].address);
for (let count = 0; count < 55; count++) await say(apps[5], steady.address);
await check();
await passCounters(steady, apps[6]);
// Its owner loses this browser at once.
await lose(await addBrowser(members[0]));

for (let step = 1; step <= STEPS; step++) {
  await settle();
  for (const device of online())
    if (isBrowser(device) || device.returnsOn > day) await device.close();
  await clock.skipDay(STEP_DAYS);
  day += STEP_DAYS;
  // A device that has just left stays away for at least this step.
  for (const device of devices) if (!device.isOnline && device.returnsOn < day) await device.open();

  const restored = step > QUIET_STEPS ? await changeDevices(step - QUIET_STEPS) : [];
  if (step === Math.ceil(STEPS / 2)) await steady.replaceCode();
  if (step === STEPS) await loseAllBrowsers(members[1]);
  await settle();
  for (let round = 0; round < (restored.length > 0 ? 2 : 1); round++) {
    const writers = online().filter((device) => device !== steady);
    for (const from of [
      ...restored,
      ...writers.filter((one) => one.backup),
      pick(writers.filter(isBrowser)),
      pick(writers),
      pick(writers),
    ])
      if (from?.isOnline && devices.includes(from)) await say(from, group);
    const [browser, other] = [pick(online().filter(isBrowser)), pick(writers)];
    if (browser.address !== other.address) {
      await say(other, browser.address);
      await say(browser, other.address);
    }
    await check();
  }
  console.log(
    `day ${day}: ${devices.length} devices, ${online().length} online, ${messages.length} messages`,
  );
}

for (const device of devices) if (!device.isOnline) await device.open();
await check();
for (const browser of devices.filter(isBrowser)) {
  await browser.close();
  await browser.open();
  browser.unread = browser.history.map((message) => ({ message }));
  const { messageKeys, backup, rest } = browser.bytes;
  assert.ok(backup < 30_000, `${nameOf(browser)} stores ${backup} bytes about its backup`);
  const metDevices = devices.length + abandoned.length;
  // A browser that writes to a silent device starts a new session each week, and keeps the last ten.
  const { sessionCounts } = browser;
  assert.ok(Math.max(...sessionCounts) <= 10, `${nameOf(browser)} keeps ${sessionCounts} sessions`);
  const sessions = sessionCounts.reduce((sum, count) => sum + count, 0);
  assert.ok(
    rest < 30_000 + 500 * metDevices + 700 * sessions,
    `${nameOf(browser)} stores ${rest} bytes for ${metDevices} devices and ${sessions} sessions`,
  );
  const keysMax = messages.length + metDevices * STEPS;
  assert.ok(
    messageKeys < 150 * keysMax,
    `${nameOf(browser)} stores ${messageKeys} bytes of message keys`,
  );
}
await check();
await searchServer();

const listed = await listedDevices(server, steady.address);
for (const { device, day: lostOn } of abandoned) {
  const isDue = device.address === steady.address && day - lostOn > 120 + 3 * STEP_DAYS;
  assert.ok(!isDue || !listed.includes(device.id), `${nameOf(device)} is still listed`);
}
for (const name of Object.keys(passed))
  console.log(`${name} ids have passed ${[...passed[name]].sort((one, other) => one - other)}`);
for (const [name, boundaries] of Object.entries(passed)) {
  for (const boundary of [128, 256, 65_536])
    assert.ok(boundaries.has(boundary), `no ${name} id has passed ${boundary}`);
}
const { user, system } = process.cpuUsage();
console.log(
  `${counts.read} readings, ${counts.recovered} by a recovery code, ${counts.excused} lost after a restore; ${Math.round((user + system) / 1e6)} s of CPU`,
);
process.exit();
