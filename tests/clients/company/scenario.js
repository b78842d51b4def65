// Employees from an LDAP directory find each other by name on their first day, and use the company's password everywhere.
// real_clients.rs fills the directory: e0 is in its group of administrators. With EIDER_TESTS_LONG, there are 2,000 employees.
import assert from "node:assert/strict";
import { administrator } from "./admin.js";
import {
  checkWindows,
  env,
  finish,
  follow,
  freshWindow,
  screenshot,
  step,
  storedData,
} from "./browser.js";
import { CHATS, login, visit } from "./chat.js";
import { address, person, xml } from "./people.js";

const EMPLOYEES = env.EIDER_TESTS_LONG === "1" ? 2000 : 6;
const admin = await administrator(address("e0"));
let bob, carla;

await step("the directory's administrator finds somebody who has never logged in", async () => {
  await admin.go("Groups");
  await admin.open("Read directory");
  await admin.go("Read groups");
  await admin.go("Accounts");
  assert.match((await admin.rows()).join("\n"), /Anna Berg \S+ Administrator/);
  await admin.fill({ "Name or user name": "stone" });
  await admin.go("Show");
  assert.equal((await admin.rows()).length, 1);
  await admin.go("Bob Stone");
  await admin.sees("company-account", "Staff");
});
await step(
  "at the first login, an app has all colleagues by name, and can search for them",
  async () => {
    bob = await person("e1");
    const contacts = await bob.contacts();
    assert.equal(contacts.length, EMPLOYEES - 1);
    assert(contacts.includes("Carla Diaz (Staff)"));
    const found = await bob.client.iqCaller.set(
      xml("query", { xmlns: "jabber:iq:search" }, xml("last", {}, "Diaz")),
      env.EIDER_HOST,
    );
    assert.deepEqual(
      found.getChildren("item").map((item) => item.attrs.jid),
      [address("e2")],
    );
  },
);
await step("a colleague logs in to the web client, and writes to a name", async () => {
  carla = await login(address("e2"));
  await carla.writeTo("stone bo", "Bob Stone");
  await carla.say("Lunch at noon?");
  await bob.hears("Lunch at noon?");
  await bob.say(address("e2"), "See you there");
  await carla.reads("See you there");
  await screenshot(carla.page, "company-chat");
});
await checkWindows();
await step(
  "a second tab needs no password, and the account page logs both out for good",
  async () => {
    const second = await visit(await carla.page.browserContext().newPage());
    await second.sees(CHATS, "See you there");
    await bob.client.stanza("the second tab", (one) => one.attrs.from?.includes("#tab2"));
    assert(
      !bob.client.seen.some(
        (one) => one.attrs.type === "unavailable" && one.attrs.from.includes("#tab1"),
      ),
    );
    assert(!(await storedData(second.page)).includes(env.EIDER_PASSWORD));
    await carla.fill("Message", "Half a thought");
    await second.open("Bob Stone");
    await second.page.waitForFunction(
      () => document.querySelector("textarea")?.value === "Half a thought",
    );
    await second.press("Your profile");

    const account = await freshWindow();
    await account.goto(await (await second.control("Your account")).evaluate((link) => link.href));
    await account.type("[name=address]", "e2");
    await account.type("[name=password]", env.EIDER_PASSWORD);
    await follow(account, "button");
    // A later list has her encryption keys.
    const devices = await account.$eval(".devices", (list) =>
      [...list.querySelectorAll("b")].map((one) => one.textContent),
    );
    assert.deepEqual(devices, ["Web chat, Chrome, Linux"]);
    // The first tab cannot connect again, so it only finds that the second has cleared the store.
    await carla.page.evaluate(() => (WebSocket.prototype.send = () => {}));
    await follow(account, ".devices button");
    for (const tab of [carla, second]) {
      await tab.page.bringToFront();
      await tab.sees("[role=status]", "This device was logged out");
    }
    await second.page.reload();
    await second.control("Username");
  },
);
await finish();
