// Searches everything that the server has stored or logged. All of that is beside its configuration file.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { dirname } from "node:path";

// This file runs as a copy in another directory.
const { succeed } = await import(`${process.cwd()}/../push/eider.js`);

export const CONFIG = JSON.parse(process.env.EIDER_COMMAND).find((word) => word.endsWith(".toml"));
const PHOTOS_AND_THEIR_KEYS = /IHDR|JFIF|aesgcm:/;

/** Checks that no file has `secrets` or a photo. The same search must find the `unencrypted` text, and `account` in the log. */
export async function assertServerLacks(secrets, { unencrypted, account }) {
  // The database compresses stanzas, and an export does not.
  await succeed("export", `${dirname(CONFIG)}/export`);
  const files = readdirSync(dirname(CONFIG), { recursive: true, withFileTypes: true }).filter(
    (entry) => entry.isFile(),
  );
  const paths = files.map(({ parentPath, name }) => `${parentPath}/${name}`);
  const having = (pattern) =>
    paths.filter((path) => pattern.test(path + readFileSync(path, "latin1")));
  assert.match(having(unencrypted).join(), /export/);
  assert.match(having(new RegExp(account)).join(), /\/log\b/);
  assert.deepEqual([...having(secrets), ...having(PHOTOS_AND_THEIR_KEYS)], []);
}
