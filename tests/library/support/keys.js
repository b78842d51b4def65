// The steps that the tests of trust, history and backups share.
import { readdirSync, readFileSync } from "node:fs";
import { Tab } from "./encrypted.js";

let count = 0;

/** Each message's text, or what is wrong with it. */
export const shown = (tab, peer) =>
  tab.messages(peer).map(({ text, encryption }) => encryption?.problem ?? text);

export const deviceAs = async (tab, other) =>
  (await tab.omemo.devices(other.address)).find(({ id }) => id === other.id);

export async function trustIn(tab, other) {
  const { trust, isWaiting } = await deviceAs(tab, other);
  return isWaiting ? `${trust}, waiting` : trust;
}

export async function trust(tab, other, choice) {
  const device = await deviceAs(tab, other);
  await tab.omemo.setTrust(other.address, device, choice);
  return device;
}

export async function reload(tab, options) {
  await tab.crash();
  tab.start(options);
  await tab.online();
}

/** Reloads a tab right after its first write to a key that `matches`. Resolves when it is online again. */
export const reloadAfterWrite = (tab, matches) =>
  new Promise((resolve) => {
    tab.onWrite = (key) => {
      if (!matches(key)) return;
      tab.onWrite = () => {};
      resolve(reload(tab));
    };
  });

/** A device's message keys, by their names. */
export const keysOf = async ({ omemo }) =>
  JSON.parse(await (await omemo.exportHistory()).text()).keys;

/** The start of a secret in Base64, in the forms in which a file could have it. */
export const formsOf = (secret) =>
  ["latin1", "base64", "hex"].map((encoding) =>
    Buffer.from(secret, "base64").subarray(0, 15).toString(encoding),
  );

/** The path and content of all that a server has stored or logged. */
export async function filesOf(server) {
  // The database compresses stanzas, and an export does not.
  await server.command("export", `${server.directory}/export`);
  return readdirSync(server.directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => `${parentPath}/${name}`)
    .map((path) => [path, readFileSync(path, "latin1")]);
}

export function helpersFor(server) {
  const addUser = (name) => server.addUser(`${name}-${++count}`);

  async function open(t, address, browser) {
    const tab = await Tab.open(server, address, browser);
    t.after(() => tab.chat.close());
    return tab;
  }

  const people = (t, ...names) =>
    Promise.all(names.map(async (name) => open(t, await addUser(name))));

  async function encryptedChat(t) {
    const [anna, bert] = await people(t, "anna", "bert");
    await anna.omemo.setEncrypted(bert.address, true);
    await anna.say(bert, "first");
    await bert.say(anna, "second");
    await anna.sees(bert, "second");
    return [anna, bert];
  }

  return { addUser, open, people, encryptedChat };
}
