// Lets the last release's library fill each kind of store, and writes them to a directory for tests/released.
import { mkdirSync, writeFileSync } from "node:fs";
import { launchChromium, serveLibrary } from "../support/chromium.js";
import { archivedTexts, Device, equals } from "../support/devices.js";
import { Puppet } from "../support/encrypted.js";
import { Proxy } from "../support/proxy.js";
import { Eider, eventually, PASSWORD } from "../support/servers.js";
import * as last from "./last.js";

const [output] = process.argv.slice(2);
const server = await new Eider().start();
const save = (name, value) =>
  writeFileSync(`${output}/${name}`, `${JSON.stringify(value, null, 2)}\n`);
const asTexts = (stored) =>
  Object.fromEntries(
    [...stored].flatMap(([key, value]) => (value ? [[key, `${Buffer.from(value)}`]] : [])),
  );

async function startDevice(address, options) {
  const encryption = last.omemo();
  const device = await Device.create(server, address, {
    library: last.library,
    encryption,
    ...options,
  });
  return Object.assign(device, { encryption });
}

const bert = await (
  await Device.create(server, await server.addUser("bert"), { library: last.library })
).online();
const carla = await (await startDevice(await server.addUser("carla"))).online();
/** By account, its OMEMO device and the ciphertexts of its chat with Carla. */
const accounts = {};

/** Like the next three functions, this also runs in the browser. */
async function logIn({ chat, encryption }) {
  while (chat.groups.invitations.get()[0]?.name !== "Trip" || !encryption.device.get())
    await new Promise((resolve) => setTimeout(resolve, 50));
  return encryption.device.get();
}

async function answer({ chat }) {
  const isListed = ({ name, latest }) => name === "Carla Ruiz" && latest.text === "Secret";
  while (!chat.conversations.get()?.some(isListed))
    await new Promise((resolve) => setTimeout(resolve, 50));
  await chat.conversation("carla@localhost").send({ text: "Answer" }, { waitUntilStored: true });
}

async function writeOffline({ chat }) {
  const conversation = chat.conversation("bert@localhost");
  await conversation.send({ text: "Waiting 🎉" });
  await conversation.send({
    text: "Look",
    file: new File(["content"], "note.txt", { type: "text/plain" }),
  });
  await conversation.setDraft("Unfinished");
  await chat.conversation("carla@localhost").send({ text: "Waiting secret" });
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

/** After 28 sessions, the ids of the prekeys differ in length. */
async function usePreKeys({ address, stored, encryption }) {
  const puppet = await new Puppet(server, await server.addUser("dora"), 7).publish();
  const used = () =>
    JSON.parse(Buffer.from(stored.get(`${address}/omemo/keys`))).usedPreKeys.length;
  for (let count = used(); count < 28; count++) {
    puppet.meet({ address, id: encryption.device.get().id, browser: { values: stored } });
    await puppet.say(address, "Hello");
    await equals(used, count + 1);
  }
}

/** `evaluate` calls a function with the client. */
async function fill(address, proxy, evaluate, beforeDisconnect) {
  const device = await evaluate(logIn);
  await carla.encryption.setEncrypted(address, true);
  await carla.say(address, "Secret");
  await evaluate(answer);
  await carla.sees(address, "Answer");
  await beforeDisconnect?.();
  proxy.isDown = true;
  proxy.cut();
  await evaluate(writeOffline);
  // The store has no key for this message, but the session that yields it.
  await carla.say(address, "Unread");

  const messages = await archivedTexts(
    server,
    address,
    address,
    /<forwarded.*(<message.*<\/encrypted>)/s,
  );
  const history = messages
    .map((message) => ({
      from: message.match(/from=.([^/"']+)/)[1],
      encrypted: message.match(/<encrypted.*/s)[0],
    }))
    .filter(({ from }) => from === address || from === carla.address);
  accounts[address] = { device, history };
}

mkdirSync(output, { recursive: true });
await carla.chat.people.setProfile({ name: "Carla Ruiz" });
await eventually(() => Boolean(carla.encryption.device.get()));

const files = await startDevice(await invited("files"), {
  store: last.fileStore(`${output}/files`),
});
await fill(
  files.address,
  files.proxy,
  (work) => work(files),
  async () => {
    const keys = await files.encryption.exportHistory();
    writeFileSync(`${output}/message-keys.json`, await keys.text());
  },
);

const custom = await startDevice(await invited("custom"));
await fill(
  custom.address,
  custom.proxy,
  (work) => work(custom),
  () => usePreKeys(custom),
);
save("custom.json", asTexts(custom.stored));

const browser = await launchChromium();
const page = await browser.newPage();
const proxy = await Proxy.start(() => server.port);
const address = await invited("browser");
await page.goto(serveLibrary(last.directory));
const client = await page.evaluateHandle(
  async (options) => {
    const { createChat, indexedDbStore } = await import("/index.js");
    const encryption = (await import("/omemo/index.js")).omemo();
    return { chat: createChat({ ...options, store: indexedDbStore(), encryption }), encryption };
  },
  { url: proxy.url, address, password: PASSWORD },
);
await fill(address, proxy, (work) => client.evaluate(work));
save("indexed-db.json", await page.evaluate(dumpDatabases));

await Promise.all([browser.close(), bert.chat.close(), carla.chat.close()]);
save("encryption.json", { accounts, carla: asTexts(carla.stored) });
