// Searches everything that the server has stored or logged. All of that is beside its configuration file.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";

// This file runs as a copy in another directory.
const { succeed } = await import(`${process.cwd()}/../push/eider.js`);

export const CONFIG = JSON.parse(process.env.EIDER_COMMAND).find((word) => word.endsWith(".toml"));
const PHOTOS_AND_THEIR_KEYS = /IHDR|JFIF|aesgcm:/;

/** The message keys in a browser's store. */
export async function messageKeysOf({ page }) {
  const keys = await page.evaluate(async () => {
    const result = (request) =>
      new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const database = await result(indexedDB.open("eider-chat"));
    const table = database.transaction("values").objectStore("values");
    const [names, values] = await Promise.all([result(table.getAllKeys()), result(table.getAll())]);
    database.close();
    const parts = values.filter((_, index) => names[index].includes("/omemo/messages/"));
    return parts.flatMap((part) =>
      JSON.parse(new TextDecoder().decode(part)).map(([, { key }]) => key),
    );
  });
  assert.ok(keys.length > 0);
  return keys;
}

/** Matches the first 15 bytes of each key, as they are, in Base64 or in hexadecimal, and a file of keys that is not encrypted. */
function patternOf(keys) {
  const forms = keys.flatMap((key) => {
    const start = Buffer.from(key, "base64").subarray(0, 15);
    const hex = start.toString("hex");
    return [hex.replace(/../g, "\\x$&"), start.toString("base64").replaceAll("+", "\\+"), hex];
  });
  return new RegExp(["eider-message-keys", ...forms].join("|"));
}

/** The server removes a deleted upload in the background, so a listed file can be gone. */
function contentOf(path) {
  try {
    return readFileSync(path, "latin1");
  } catch (error) {
    if (error.code === "ENOENT") return "";
    throw error;
  }
}

/**
 * Checks that no file has `secrets`, one of the message `keys` or a photo.
 * The same search must find the `unencrypted` text, and `account` in the log.
 */
export async function assertServerLacks(secrets, { unencrypted, account, keys }) {
  // The database compresses stanzas, and an export does not.
  await succeed("export", `${dirname(CONFIG)}/export`);
  const files = readdirSync(dirname(CONFIG), { recursive: true, withFileTypes: true }).filter(
    (entry) => entry.isFile(),
  );
  const paths = files.map(({ parentPath, name }) => `${parentPath}/${name}`);
  const having = (pattern) => paths.filter((path) => pattern.test(path + contentOf(path)));
  assert.match(having(unencrypted).join(), /export/);
  assert.match(having(new RegExp(account)).join(), /\/log\b/);
  assert.deepEqual(
    [...having(secrets), ...having(PHOTOS_AND_THEIR_KEYS), ...having(patternOf(keys))],
    [],
  );
}
