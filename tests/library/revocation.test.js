// The store has the only copy of a device's keys, so the library clears it only if the server proves a logout of that very login.
import assert from "node:assert/strict";
import { test } from "node:test";
import { deviceOf, equals } from "./support/devices.js";
import { omemo } from "./support/encrypted.js";
import { Eider, eventually, PASSWORD } from "./support/servers.js";

const server = await new Eider().start();
let count = 0;

/** A logged-in device with encryption keys. */
async function loggedIn(t) {
  const address = await server.addUser(`anna-${++count}`);
  const anna = await deviceOf(t, { server, address }, { encryption: omemo() });
  await anna.online();
  await eventually(() => hasKeys(anna));
  return anna;
}

const hasKeys = (anna) => Boolean(anna.stored.get(`${anna.address}/omemo/keys`));

/** Opens the page again, with only what it has stored. */
async function reopen(anna, options) {
  await anna.chat.close();
  anna.start({ ...options, encryption: omemo() });
}

async function endsWith(anna, code) {
  await equals(() => anna.chat.status.get().state, "logged-out");
  assert.equal(anna.chat.status.get().error.code, code);
}

async function revoke(anna) {
  const [{ id }] = await server.command("client", "list", anna.address);
  await server.command("client", "revoke", anna.address, id);
}

test("a logout and an erasure clear the store, also of a page that was closed", async (t) => {
  for (const end of [revoke, (anna) => server.command("user", "erase", anna.address)]) {
    for (const isClosed of [false, true]) {
      const anna = await loggedIn(t);
      if (isClosed) await anna.chat.close();
      await end(anna);
      if (isClosed) await reopen(anna);
      await endsWith(anna, "revoked");
      assert.deepEqual(
        [...anna.stored].filter(([, value]) => value),
        [],
      );
    }
  }
});

test("a new password keeps the store, until the device is logged out too", async (t) => {
  const anna = await loggedIn(t);
  await server.command("user", "passwd", anna.address);
  await endsWith(anna, "credentials-expired");
  assert.ok(hasKeys(anna));

  await revoke(anna);
  await reopen(anna);
  await endsWith(anna, "revoked");
  assert.ok(!hasKeys(anna));
});

test("disabling or removing the account keeps the store, also after an earlier logout", async (t) => {
  const anna = await loggedIn(t);
  await anna.chat.close();
  await revoke(anna);
  // She types her password before the page has learned of the logout.
  await reopen(anna, { password: PASSWORD });
  await anna.online();

  await server.command("user", "disable", anna.address);
  await endsWith(anna, "account-disabled");
  await server.command("user", "remove", anna.address);
  await reopen(anna);
  await endsWith(anna, "credentials-expired");
  assert.ok(hasKeys(anna));
});
