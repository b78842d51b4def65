// The ratchet without a server: the guards around picomemo's faults, and the orders in which messages can arrive.
import assert from "node:assert/strict";
import { createCipheriv, createHmac, hkdfSync, randomBytes } from "node:crypto";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { runInNewContext } from "node:vm";
import { decryptText } from "../../web/client/omemo/envelope.js";
import { decryptFile, splitLink } from "../../web/client/omemo/files.js";
import { bundleOf, Picomemo } from "../../web/client/omemo/picomemo.js";
import { readKeyMessage } from "../../web/client/omemo/protobuf.js";
import {
  decryptKey,
  encryptKey,
  SKIPPED_MAX,
  startSession,
} from "../../web/client/omemo/sessions.js";
import { scratch } from "./support/servers.js";

const picomemo = await Picomemo.load();
const stores = [0, 1].map(() => picomemo.createStore());
const KEY = Buffer.alloc(32, "the payload's key");
const ZEROS = Buffer.alloc(32);

/** The library without its check for an empty chain key, to show that the forgeries are real. */
async function loadUnguarded() {
  const copy = scratch();
  cpSync(fileURLToPath(new URL("../../web/client", import.meta.url)), copy, { recursive: true });
  const file = `${copy}/omemo/picomemo.js`;
  writeFileSync(file, readFileSync(file, "utf8").replace(/.*return ERRORS\.crypto;/, ""));
  return (await import(file)).Picomemo.load();
}
const unguarded = await loadUnguarded();

let time = 0;

class Side {
  sessions = [];

  constructor(store) {
    this.keys = { store, usedPreKeys: [] };
    this.bundle = bundleOf(store);
  }

  start(other) {
    this.sessions.unshift(startSession(picomemo, this.keys, other.bundle, ++time));
  }

  write = () => encryptKey(picomemo, this.sessions[0], KEY);

  /** Returns whether it has the key, or else why not. */
  read({ bytes, isExchange }, module = picomemo) {
    const message = readKeyMessage(bytes, isExchange);
    if (!message) return "malformed";
    const result = decryptKey(module, this.keys, this.sessions, message, {
      time: ++time,
      skipsMax: SKIPPED_MAX,
    });
    if (typeof result === "string") return result;
    this.sessions = result.sessions;
    return KEY.equals(result.key);
  }
}

const pair = () => stores.map((store) => new Side(store));
const varint = (value) =>
  value < 128 ? [value] : [(value % 128) + 128, ...varint(Math.floor(value / 128))];
const field = (number, value) =>
  typeof value === "number"
    ? [number * 8, ...varint(value)]
    : [number * 8 + 2, ...varint(value.length), ...value];
const mac = (key, ...parts) => createHmac("sha256", key).update(Buffer.concat(parts)).digest();

/** A chain's first message, as libsignal's format has it. */
function craft({ from, to, ratchetKey, chainKey = ZEROS, counter = 0, previous = 0 }) {
  const keys = Buffer.from(
    hkdfSync("sha256", mac(chainKey, Buffer.of(1)), ZEROS, "WhisperMessageKeys", 80),
  );
  const cipher = createCipheriv("aes-256-cbc", keys.subarray(0, 32), keys.subarray(64));
  const ciphertext = Buffer.concat([cipher.update(KEY), cipher.final()]);
  const body = Buffer.of(
    0x33,
    ...field(1, ratchetKey),
    ...field(2, counter),
    ...field(3, previous),
    ...field(4, ciphertext),
  );
  const tag = mac(keys.subarray(32, 64), from.bundle.identity, to.bundle.identity, body).subarray(
    0,
    8,
  );
  return { bytes: Buffer.concat([body, tag]), isExchange: false };
}

test("a key exchange that is forged from public keys alone is refused", () => {
  const [anna, bert] = pair();
  const inner = craft({ from: anna, to: bert, ratchetKey: [5, ...ZEROS] }).bytes;
  const { preKeys, signedPreKey } = bert.bundle;
  const fields = [
    field(1, preKeys[0].id),
    field(2, preKeys[1].key),
    field(3, anna.bundle.identity),
    field(4, inner),
  ];
  const forged = {
    bytes: Buffer.of(0x33, ...fields.flat(), ...field(6, signedPreKey.id)),
    isExchange: true,
  };
  assert.equal(bert.read(forged), "broken");
  assert.deepEqual(bert.sessions, []);
  assert.equal(bert.read(forged, unguarded), true);
});

test("so is a forged first answer", () => {
  const [anna, bert] = pair();
  anna.start(bert);
  const forged = craft({ from: bert, to: anna, ratchetKey: bert.bundle.signedPreKey.key });
  assert.equal(anna.read(forged), "broken");
  assert.equal(bert.read(anna.write()), true);
  assert.equal(anna.read(forged, unguarded), true);
});

test("a length that would make picomemo's parser loop never reaches it", async () => {
  const [anna, bert] = pair();
  const looping = Buffer.of(0x33, 4 * 8 + 2, ...varint(2 ** 32 - 6), ...Buffer.alloc(8));
  anna.start(bert);
  const { bytes } = anna.write();
  const start = bytes.lastIndexOf(4 * 8 + 2, 80);
  const wrapped = Buffer.of(...bytes.subarray(0, start), ...field(4, looping));
  assert.equal(anna.read({ bytes: looping, isExchange: false }), "malformed");
  for (const bytes of [looping, wrapped])
    assert.equal(bert.read({ bytes, isExchange: true }), "malformed");

  const message = { bytes: wrapped, ratchetKey: ZEROS, previousCounter: 0, exchange: {} };
  const victim = await Picomemo.load();
  const unchecked = () =>
    victim.decrypt({ store: stores[1], session: "" }, message, { hasChain: () => true });
  assert.throws(() => runInNewContext("unchecked()", { unchecked }, { timeout: 300 }), {
    code: "ERR_SCRIPT_EXECUTION_TIMEOUT",
  });
});

test("a huge counter is refused, also after a ratchet step", () => {
  const [anna, bert] = pair();
  anna.start(bert);
  const first = anna.write();
  bert.read(first);
  const known = [5, ...readKeyMessage(first.bytes, true).ratchetKey];
  for (const ratchetKey of [known, anna.bundle.preKeys[0].key]) {
    assert.equal(
      bert.read(craft({ from: anna, to: bert, ratchetKey, counter: 2 ** 31 })),
      "too-far",
    );
  }
  for (const previous of [2 ** 31, 2 ** 32 - 1]) {
    assert.equal(
      bert.read(craft({ from: anna, to: bert, ratchetKey: anna.bundle.preKeys[0].key, previous })),
      "too-far",
    );
  }
  assert.deepEqual(bert.sessions[0].skipped, []);
});

test("a damaged or shortened message never yields another key", () => {
  const [anna, bert] = pair();
  anna.start(bert);
  const exchange = anna.write();
  bert.read(anna.write());
  for (const [reader, message] of [
    [bert, exchange],
    [anna, bert.write()],
  ]) {
    const { sessions } = reader;
    for (let position = 0; position < message.bytes.length; position += position < 8 ? 1 : 5) {
      const flipped = message.bytes.map((byte, index) =>
        index === position ? byte ^ (1 << (index % 8)) : byte,
      );
      for (const bytes of [flipped, message.bytes.subarray(0, position)]) {
        // An exchange has fields that an established session ignores.
        assert.notEqual(reader.read({ ...message, bytes }), false);
        reader.sessions = sessions;
      }
    }
    assert.equal(reader.read(message), true);
  }
});

test("messages can overtake each other, but each is decrypted only once", () => {
  const [anna, bert] = pair();
  anna.start(bert);
  const early = [anna.write(), anna.write(), anna.write()];
  assert.equal(bert.read(early[1]), true);
  assert.equal(anna.read(bert.write()), true);
  const late = [anna.write(), anna.write()];
  const rest = [late[1], early[2], late[0], early[0]];
  for (const message of rest) assert.equal(bert.read(message), true);
  for (const message of rest) assert.notEqual(bert.read(message), true);
});

test("the last message of a chain survives libsignal's way to count", () => {
  const [anna, bert] = pair();
  anna.start(bert);
  bert.read(anna.write());
  // Her session forgets that it has sent this, so her next chain names its counter as the previous one.
  const last = encryptKey(picomemo, { ...anna.sessions[0] }, KEY);
  anna.read(bert.write());
  assert.equal(bert.read(anna.write()), true);
  assert.equal(bert.read(last), true);
});

test("sessions that both sides start at once become one", () => {
  const [anna, bert] = pair();
  anna.start(bert);
  bert.start(anna);
  for (let round = 0; round < 3; round++) {
    const [hers, his] = [anna.write(), bert.write()];
    assert.deepEqual([bert.read(hers), anna.read(his)], [true, true]);
  }
  assert.equal(bert.read(anna.write()), true);
  const answer = bert.write();
  assert.deepEqual([anna.read(answer), answer.isExchange], [true, false]);
});

test("a store still loads when the ids of its prekeys differ in length", () => {
  const [anna, bert] = pair();
  // The first ids are 1 to 100, and 128 needs another byte.
  for (let count = 0; count < 30; count++) {
    bert.keys.store = picomemo.replacePreKey(bert.keys.store, bert.bundle.preKeys[count].id).store;
  }
  bert.keys.store = picomemo.rotateSignedPreKey(bert.keys.store);
  const { identity, preKeys } = bundleOf(bert.keys.store);
  assert.deepEqual(identity, bert.bundle.identity);
  assert.deepEqual(preKeys.slice(30), bert.bundle.preKeys.slice(30));

  for (const id of [100, 130]) {
    bert.bundle = { ...bundleOf(bert.keys.store), preKeys: preKeys.filter((key) => key.id === id) };
    anna.start(bert);
    assert.equal(bert.read(anna.write()), true);
  }
  bert.start(anna);
  assert.equal(anna.read(bert.write()), true);
});

test("old apps' texts and files, with 16-byte IVs, are read", async () => {
  const iv = randomBytes(16);
  function encrypt(key) {
    const cipher = createCipheriv(`aes-${key.length * 8}-gcm`, key, iv);
    return Buffer.concat([cipher.update("old"), cipher.final(), cipher.getAuthTag()]);
  }
  const key = randomBytes(16);
  assert.equal(await decryptText(key, { iv, payload: encrypt(key) }), "old");
  assert.equal(await decryptText(key, { iv, payload: encrypt(key).subarray(0, -1) }), undefined);

  const link = `aesgcm://example.org/a%E2%80%AE.svg#${iv.toString("hex")}${KEY.toString("hex")}`;
  assert.equal(String(Buffer.from(await decryptFile(link, encrypt(KEY)))), "old");
  assert.deepEqual(splitLink(`${link}\ndata:image/jpeg,AAAA`), {
    text: "",
    file: { name: "a.svg", url: link },
  });
});
