// The backup of message keys under a recovery code, against real servers.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { describe, test } from "node:test";
import { equals, plainSession } from "./support/devices.js";
import { Puppet } from "./support/encrypted.js";
import { deviceAs, helpersFor, keysOf, reload, shown, trust, trustIn } from "./support/keys.js";
import { Eider, eventually } from "./support/servers.js";

const options = "federation.enabled = false\nlogin.iterations = 4096";
const SMALL_BYTES = 200_000;
const [server, small] = await Promise.all([
  new Eider({ options }).start(),
  new Eider({
    number: 1,
    options: `${options}\nlimits.pep_bytes = ${SMALL_BYTES}\nlimits.pep_items = 3`,
  }).start(),
]);
const { addUser, open, people, encryptedChat } = helpersFor(server);

const BACKUP = "urn:eider:omemo-backup:0";
const UNREADABLE = "not-for-this-device";

/** A request of another client, by default one that has only the account's password. */
async function request(tab, type, action, { as = tab.address, namespace = "" } = {}) {
  const iq = `<iq type='${type}' id='request' to='${tab.address}'>
    <pubsub xmlns='http://jabber.org/protocol/pubsub${namespace}'>${action}</pubsub></iq>`;
  return (await plainSession(tab.server, as, (exchange) => exchange([iq]))).at(-1);
}

async function itemsOf(tab, slot = "a") {
  const answer = await request(tab, "get", `<items node='${BACKUP}:${slot}'/>`);
  return [...answer.matchAll(/<item id=.([\w-]+).*?<\/item>/gs)].map(([xml, id]) => ({ id, xml }));
}

const put = (tab, item, node = `${BACKUP}:a`) =>
  request(tab, "set", `<publish node='${node}'>${item}</publish>`);
const retract = (tab, { id }) =>
  request(tab, "set", `<retract node='${BACKUP}:a'><item id='${id}'/></retract>`);

async function createCode(tab) {
  const { code, activate } = await tab.omemo.newRecoveryCode();
  await activate();
  return code;
}

async function recover(t, { server, address }, code) {
  const tab = await helpersFor(server).open(t, address);
  assert.deepEqual(await tab.omemo.restoreBackup(code), { isDamaged: false });
  return tab;
}

/** Imports keys of messages that no archive has, and returns their names. */
async function addKeys(tab, count) {
  const random = (bytes) => randomBytes(bytes).toString("base64");
  const keys = Object.fromEntries(
    Array.from({ length: count }, () => [random(18), { key: random(32), identity: random(33) }]),
  );
  const file = { format: "eider-message-keys-1", account: tab.address, keys };
  await tab.omemo.importHistory(new Blob([JSON.stringify(file)]));
  return Object.keys(keys);
}

async function assertHas(tab, names) {
  const keys = await keysOf(tab);
  assert.deepEqual(
    names.filter((name) => !keys[name]),
    [],
  );
}

/** Stops a tab at its first read of a stored value after it has sent such a frame. Resolves with the function that continues. */
function pause(tab, frame, name) {
  const { store } = tab.link;
  const { get } = store;
  const { promise, resolve } = Promise.withResolvers();
  tab.sent = [];
  store.get = async (key) => {
    if (key.endsWith(name) && tab.sent.some((one) => frame.test(one))) {
      store.get = get;
      await new Promise(resolve);
    }
    return get(key);
  };
  return promise;
}

describe("the backup", { concurrency: 2 }, () => {
  test("the code opens it, and neither the password nor another account does", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await equals(() => anna.omemo.backup.get(), "none");
    await assert.rejects(anna.omemo.restoreBackup("0".repeat(32)), { code: "no-backup" });
    const code = await createCode(anna);
    assert.match(code, /^([\dA-F]{4}-){7}[\dA-F]{4}$/);
    const { length } = await itemsOf(anna);
    await bert.say(anna, "third");
    await eventually(async () => (await itemsOf(anna)).length > length, 500);
    await anna.crash();
    const read = await request(anna, "get", `<items node='${BACKUP}:a'/>`, { as: bert.address });
    assert.match(read, /type=.error/);

    const laptop = await open(t, anna.address);
    await equals(() => laptop.omemo.backup.get(), "locked");
    for (const wrong of ["", "0".repeat(32), code.slice(1), await createCode(bert)])
      await assert.rejects(laptop.omemo.restoreBackup(wrong), { code: "wrong-code" });
    await assert.rejects(createCode(laptop), { code: "backup-locked" });
    await equals(() => shown(laptop, bert), [UNREADABLE, UNREADABLE, UNREADABLE]);

    await laptop.omemo.restoreBackup(
      ` ${code.toLowerCase().replaceAll("0", "O").replaceAll("-", " ")}\n`,
    );
    await equals(() => shown(laptop, bert), ["first", "second", "third"]);
    assert.equal(laptop.omemo.backup.get(), "on");
    const stored = [...laptop.browser.values.values()].map((value) => Buffer.from(value)).join();
    assert.ok(!stored.includes(code));
  });

  test("all devices with the code append, each key once, and a logout saves the last ones", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    const laptop = await recover(t, anna, code);
    await bert.say(anna, "third");
    for (const tab of [anna, laptop]) await tab.sees(bert, "third");
    await anna.omemo.saveBackup();
    const before = await itemsOf(anna);
    await laptop.omemo.saveBackup();
    assert.deepEqual(await itemsOf(anna), before);

    await anna.chat.logout();
    await laptop.say(bert, "fourth");
    await laptop.chat.logout();
    assert.deepEqual(
      [...laptop.browser.values.keys()].filter((key) => key.includes("omemo")),
      [],
    );
    const after = await itemsOf(anna);
    assert.deepEqual(after.slice(0, before.length), before);
    const nonces = after.map(({ xml }) => />([\w+/]{16})/.exec(xml)[1]);
    assert.equal(new Set(nonces).size, after.length);
    const phone = await recover(t, anna, code);
    await equals(() => shown(phone, bert), ["first", "second", "third", "fourth"]);
  });

  test("small batches are merged, while another device is away", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    const laptop = await recover(t, anna, code);
    await anna.say(bert, "third");
    await laptop.sees(bert, "third");
    await laptop.omemo.saveBackup();
    await laptop.crash();
    for (let count = 0; count < 105; count++) {
      await anna.say(bert, `${count}`);
      await anna.omemo.saveBackup();
    }
    const items = await itemsOf(anna);
    assert.ok(items.length < 20, `${items.length} items`);

    laptop.sent = [];
    laptop.start();
    await laptop.omemo.saveBackup();
    const phone = await recover(t, anna, code);
    await phone.sees(bert, "104");
    while (phone.timeline(bert).get().hasOlder) await phone.timeline(bert).loadOlder();
    await equals(() => shown(phone, bert), anna.texts(bert));
    assert.ok(!laptop.sent.some((frame) => frame.includes("<batch")));
  });

  test("a device puts back what the server has lost, and damage is reported", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    await anna.say(bert, "third");
    await anna.omemo.saveBackup();
    await retract(anna, (await itemsOf(anna)).at(-1));
    await anna.omemo.saveBackup();
    await anna.crash();

    const first = (await itemsOf(anna))[0];
    await put(anna, first.xml.replace(/>[\w+/]{16}/, `>${"A".repeat(16)}`));
    const laptop = await open(t, anna.address);
    assert.deepEqual(await laptop.omemo.restoreBackup(code), { isDamaged: true });
    await equals(() => shown(laptop, bert), [UNREADABLE, UNREADABLE, "third"]);
  });

  test("a damaged queue stops neither a message nor its backup", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    await anna.say(bert, "third");
    await anna.crash();
    anna.browser.values.set(`${anna.address}/omemo/backup-queue`, Buffer.from("{"));
    anna.start();
    await anna.say(bert, "fourth");
    await anna.chat.logout();
    const laptop = await recover(t, anna, code);
    await equals(() => shown(laptop, bert), ["first", "second", "third", "fourth"]);
  });

  test("it keeps her decisions, which neither a replay nor a gap undoes", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const [known, stolen] = [await open(t, bert.address), await open(t, bert.address)];
    const code = await createCode(anna);
    for (const tab of [bert, stolen]) await trust(anna, tab, "verified");
    await anna.omemo.saveBackup();
    const verified = await itemsOf(anna);
    await trust(anna, stolen, "distrusted");
    await anna.omemo.saveBackup();
    const distrust = (await itemsOf(anna)).at(-1);
    await anna.say(bert, "third");
    await anna.omemo.saveBackup();
    await anna.crash();

    await retract(anna, distrust);
    for (const { id, xml } of verified)
      if (id !== "head") await put(anna, xml.replace(id, `${id}0`));
    const later = await open(t, bert.address);
    const laptop = await open(t, anna.address);
    assert.equal(await trustIn(laptop, later), "trusted");
    await laptop.omemo.restoreBackup(code);
    const trusts = [];
    for (const tab of [bert, known, stolen, later]) trusts.push(await trustIn(laptop, tab));
    assert.deepEqual(trusts, ["verified", "trusted", "distrusted", "distrusted, waiting"]);
  });

  test("a verification outlasts the removal of its batch", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const known = await open(t, bert.address);
    const code = await createCode(anna);
    await trust(anna, bert, "verified");
    await anna.omemo.saveBackup();
    const verification = (await itemsOf(anna)).at(-1);
    await anna.say(bert, "third");
    await anna.omemo.saveBackup();
    await anna.crash();

    await retract(anna, verification);
    const later = await open(t, bert.address);
    const laptop = await recover(t, anna, code);
    const trusts = [];
    for (const tab of [bert, known, later]) trusts.push(await trustIn(laptop, tab));
    assert.deepEqual(trusts, ["verified", "trusted", "distrusted, waiting"]);
  });

  test("a stranger's empty key spoils neither a batch nor a file", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const stranger = (await new Puppet(server, await addUser("stranger"), 7).publish()).meet(anna);
    await stranger.send(anna.address, await stranger.encrypt("x", undefined, new Uint8Array(0)));
    await equals(() => shown(anna, stranger), ["failed"]);
    const code = await createCode(anna);
    const laptop = await recover(t, anna, code);
    await equals(() => shown(laptop, bert), ["first", "second"]);

    // Version 0.6 refuses a file with such a key, and has written them.
    const file = JSON.parse(await (await anna.omemo.exportHistory()).text());
    assert.ok(Object.values(file.keys).every(({ key }) => key));
    Object.assign(file.keys, { empty: { key: "" }, nothing: null });
    const phone = await open(t, anna.address);
    await phone.omemo.importHistory(new Blob([JSON.stringify(file)]));
    await equals(() => shown(phone, bert), ["first", "second"]);
  });

  for (const [change, run, state] of [
    ["deletes the backup", (tab) => tab.omemo.deleteBackup(), "gone"],
    ["replaces the code", createCode, "locked"],
  ]) {
    test(`no key stays under the old code if a device saves while another ${change}`, async (t) => {
      const [anna, bert] = await encryptedChat(t);
      const laptop = await recover(t, anna, await createCode(anna));
      await laptop.omemo.saveBackup();
      const device = await deviceAs(laptop, bert);
      // It has read the backup to its end, and is about to append.
      const paused = pause(laptop, /backup:0:a.*<after/, "backup-queue");
      await laptop.omemo.setTrust(bert.address, device, "trusted");
      const resume = await paused;
      await run(anna);
      resume();
      await laptop.omemo.saveBackup();
      assert.ok(laptop.sent.some((frame) => frame.includes("<batch")));
      assert.deepEqual(await itemsOf(anna), []);
      assert.equal(laptop.omemo.backup.get(), state);
    });
  }

  test("a device that creates a code keeps the backup that another has just finished", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const laptop = await open(t, anna.address);
    await laptop.omemo.saveBackup();
    const paused = pause(laptop, /id=.head/, "omemo/backup");
    const refused = assert.rejects(createCode(laptop), { code: "backup-locked" });
    const resume = await paused;
    const code = await createCode(anna);
    resume();
    await refused;
    await laptop.omemo.restoreBackup(code);
    await equals(() => shown(laptop, bert), ["first", "second"]);
  });

  test("the head of a replaced code does not count when it is published again", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const old = await createCode(anna);
    const away = await recover(t, anna, old);
    const head = (await itemsOf(anna)).find(({ id }) => id === "head");
    const code = await createCode(anna);
    await away.omemo.saveBackup();

    await put(anna, head.xml.replace(/serial=.\d+./, `serial='${Number.MAX_SAFE_INTEGER}'`));
    await anna.omemo.saveBackup();
    assert.equal(anna.omemo.backup.get(), "on");
    const laptop = await open(t, anna.address);
    await assert.rejects(laptop.omemo.restoreBackup(old), { code: "wrong-code" });
    await laptop.omemo.restoreBackup(code);
    await equals(() => shown(laptop, bert), ["first", "second"]);

    await anna.omemo.deleteBackup();
    await put(anna, head.xml);
    for (const tab of [anna, laptop, away])
      await assert.rejects(tab.omemo.restoreBackup(old), { code: "wrong-code" });

    // A device that knows no earlier serial can still create a code for the others.
    const phone = await open(t, anna.address);
    await phone.omemo.deleteBackup();
    await anna.omemo.restoreBackup(await createCode(phone));
  });

  test("a replaced code stops working before its backup is deleted", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const old = await createCode(anna);
    const { code, activate } = await anna.omemo.newRecoveryCode();
    anna.intercept = (frame) => void (/<delete node=.[^>]*:a/.test(frame) && anna.crash());
    await assert.rejects(activate());
    assert.notDeepEqual(await itemsOf(anna), []);

    const laptop = await open(t, anna.address);
    await assert.rejects(laptop.omemo.restoreBackup(old), { code: "wrong-code" });
    await laptop.omemo.restoreBackup(code);
    await equals(() => shown(laptop, bert), ["first", "second"]);
  });

  test("it survives an export and an import", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    // These are more batches than `limits.pep_items` on the other server.
    const names = [];
    for (let count = 0; count < 5; count++) {
      names.push(...(await addKeys(anna, 20)));
      await anna.omemo.saveBackup();
    }
    await trust(anna, bert, "verified");
    await anna.omemo.saveBackup();

    for (const { address } of [anna, bert]) {
      const directory = `${server.directory}/export-${address}`;
      await server.command("export", address, directory);
      await small.command("import", directory);
    }
    const laptop = await recover(t, { server: small, address: anna.address }, code);
    await assertHas(laptop, names);
    await equals(() => shown(laptop, bert), ["first", "second"]);
    assert.equal(await trustIn(laptop, bert), "verified");
  });

  test("neither an item without the code nor a file can verify a device", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await createCode(anna);
    const { identity } = Object.values(await keysOf(anna)).find((key) => key.identity);
    const device = { id: bert.id, identity, choice: "verified", time: Date.now() };
    const forged = JSON.stringify({
      format: "eider-message-keys-1",
      account: anna.address,
      keys: {},
      decisions: [{ person: bert.address, device }],
    });
    await put(anna, `<item id='forged'><batch xmlns='${BACKUP}'>${btoa(forged)}</batch></item>`);
    await anna.omemo.saveBackup();
    await anna.omemo.importHistory(new Blob([forged]));
    assert.equal(await trustIn(anna, bert), "trusted");
  });

  test("a session advances although the backup has brought the key first", async (t) => {
    const [anna] = await people(t, "anna");
    const puppet = await new Puppet(server, await server.addUser("puppet"), 7).publish();
    const copy = new Map(anna.browser.values);
    await puppet.meet(anna).say(anna.address, "first");
    await anna.sees(puppet, "first");
    const file = await anna.omemo.exportHistory();
    await anna.crash();

    // The store is from before the message, and gets its key while there is no connection.
    anna.browser.values = copy;
    anna.start({ url: "ws://127.0.0.1:21998/ws" });
    assert.equal(await anna.omemo.importHistory(file), 1);
    await reload(anna);
    await anna.sees(puppet, "first");
    const sessions = () =>
      [...copy]
        .filter(([key]) => key.includes("/people/"))
        .map(([, value]) => Buffer.from(value))
        .join();
    await eventually(() => sessions().includes("heardAt"));
  });

  test("a new code counts only once its backup is whole, wherever the device crashes", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    const other = await recover(t, anna, code);
    const names = await addKeys(other, 1500);
    await other.omemo.saveBackup();

    let next;
    for (const stop of [/<create/, /backup:0:b.><item id=.[\da-f]{24}/, /<item id=.head.><batch/]) {
      next = await anna.omemo.newRecoveryCode();
      anna.intercept = (frame) => void (stop.test(frame) && anna.crash());
      await assert.rejects(next.activate());
      anna.intercept = () => undefined;
      anna.start();
      const witness = await recover(t, anna, code);
      await assertHas(witness, names);
      await witness.chat.logout();
    }

    const newCode = await createCode(anna);
    assert.deepEqual(await itemsOf(anna, "a"), []);
    await other.omemo.saveBackup();
    assert.equal(other.omemo.backup.get(), "locked");
    for (const old of [code, next.code])
      await assert.rejects(other.omemo.restoreBackup(old), { code: "wrong-code" });
    const laptop = await recover(t, anna, newCode);
    await assertHas(laptop, names);
    await equals(() => shown(laptop, bert), ["first", "second"]);
  });

  test("a deleted backup stays deleted, and her other devices are told", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const laptop = await recover(t, anna, await createCode(anna));
    await anna.omemo.deleteBackup();
    await laptop.say(bert, "third");
    await equals(() => [anna, laptop].map((tab) => tab.omemo.backup.get()), ["none", "gone"]);
    assert.deepEqual(await itemsOf(anna), []);
  });

  test("it survives a new password, and an erasure deletes it", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const code = await createCode(anna);
    await anna.crash();
    await server.command("user", "passwd", anna.address);
    const laptop = await recover(t, anna, code);
    await equals(() => shown(laptop, bert), ["first", "second"]);
    await laptop.crash();

    await server.command("user", "erase", anna.address);
    await server.command("user", "add", anna.address);
    assert.deepEqual(await itemsOf(anna), []);
  });

  test("it has a limit of its own, says when it is full, and drops nothing", async (t) => {
    const [anna, bert] = await helpersFor(small).encryptedChat(t);
    const filler = (id, bytes) =>
      put(
        anna,
        `<item id='current'><data xmlns='urn:example:data'>${"x".repeat(bytes)}</data></item>`,
        `urn:example:${id}`,
      );
    assert.match(await filler(1, SMALL_BYTES * 0.8), /type=.result/);
    const code = await createCode(anna);
    const names = [];
    for (let count = 0; count < 5; count++) {
      names.push(...(await addKeys(anna, 80)));
      await anna.omemo.saveBackup();
    }

    await addKeys(anna, 300);
    await assert.rejects(anna.omemo.saveBackup(), { code: "backup-full" });
    assert.equal(anna.omemo.backup.get(), "full");
    await assert.rejects(createCode(anna), { code: "backup-full" });
    assert.deepEqual(await itemsOf(anna, "b"), []);

    // A new device still has room for its bundle, and the account's own limit still holds.
    const laptop = await recover(t, anna, code);
    await assertHas(laptop, names);
    await equals(() => shown(laptop, bert), ["first", "second"]);
    assert.match(await filler(2, SMALL_BYTES * 0.2), /resource-constraint/);
  });
});
