// Lets the last release's library fill each kind of store, and writes them to a directory for tests/released.
import { mkdirSync, writeFileSync } from "node:fs";
import { launchChromium, serveLibrary } from "../support/chromium.js";
import { Device } from "../support/devices.js";
import { Proxy } from "../support/proxy.js";
import { Eider, PASSWORD } from "../support/servers.js";
import * as last from "./last.js";

const [output] = process.argv.slice(2);
const server = await new Eider().start();
const bert = await (
  await Device.create(server, await server.addUser("bert"), { library: last.library })
).online();
const save = (name, value) =>
  writeFileSync(`${output}/${name}`, `${JSON.stringify(value, null, 2)}\n`);

/** Like the next two functions, this also runs in the browser. */
async function logIn(chat) {
  while (chat.groups.invitations.get()[0]?.name !== "Trip")
    await new Promise((resolve) => setTimeout(resolve, 50));
}

async function writeOffline(chat) {
  const conversation = chat.conversation("bert@localhost");
  await conversation.send({ text: "Waiting 🎉" });
  await conversation.send({
    text: "Look",
    file: new File(["content"], "note.txt", { type: "text/plain" }),
  });
  await conversation.setDraft("Unfinished");
  await chat.close();
}

async function dumpDatabases() {
  const result = (request) =>
    new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const databases = [];
  for (const { name, version } of await indexedDB.databases()) {
    const database = await result(indexedDB.open(name));
    const tables = {};
    for (const table of database.objectStoreNames) {
      const store = database.transaction(table).objectStore(table);
      const [keys, values] = await Promise.all([store.getAllKeys(), store.getAll()].map(result));
      tables[table] = Object.fromEntries(
        keys.map((key, index) => [key, new TextDecoder().decode(values[index])]),
      );
    }
    databases.push({ name, version, tables });
  }
  return databases;
}

async function invited(name) {
  const address = await server.addUser(name);
  await bert.chat.groups.create({ name: "Trip", members: [address] });
  return address;
}

function disconnect(proxy) {
  proxy.isDown = true;
  proxy.cut();
}

async function inNode(name, options) {
  const device = await Device.create(server, await invited(name), {
    library: last.library,
    ...options,
  });
  await logIn(device.chat);
  disconnect(device.proxy);
  await writeOffline(device.chat);
  return device;
}

mkdirSync(output, { recursive: true });
await inNode("files", { store: last.fileStore(`${output}/files`) });

const { stored } = await inNode("custom");
save(
  "custom.json",
  Object.fromEntries(
    [...stored].flatMap(([key, value]) => (value ? [[key, `${Buffer.from(value)}`]] : [])),
  ),
);

const browser = await launchChromium();
const page = await browser.newPage();
const proxy = await Proxy.start(() => server.port);
await page.goto(serveLibrary(last.directory));
const chat = await page.evaluateHandle(
  async (options) => {
    const { createChat, indexedDbStore } = await import("/index.js");
    return createChat({ ...options, store: indexedDbStore() });
  },
  { url: proxy.url, address: await invited("browser"), password: PASSWORD },
);
await chat.evaluate(logIn);
disconnect(proxy);
await chat.evaluate(writeOffline);
save("indexed-db.json", await page.evaluate(dumpDatabases));
await Promise.all([browser.close(), bert.chat.close()]);
