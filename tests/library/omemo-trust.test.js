// What verifying a device means for the person's later devices, against a real server.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { equals } from "./support/devices.js";
import { listOf, publish, Puppet } from "./support/encrypted.js";
import { helpersFor, reload, reloadAfterWrite, shown, trust, trustIn } from "./support/keys.js";
import { Eider, eventually } from "./support/servers.js";

const server = await new Eider({
  options: "federation.enabled = false\nlogin.iterations = 4096",
}).start();
const { addUser, open, people, encryptedChat } = helpersFor(server);

const failed = (tab, peer) =>
  eventually(() => tab.messages(peer).find(({ state }) => state === "failed") ?? false);

/** Ends the tab, and removes what version 0.6 did not record. */
async function reduceToOldStore(tab) {
  await tab.crash();
  const added = ["verification", "metAt", "chosenAt"];
  for (const [key, value] of tab.browser.values) {
    if (!key.includes("/omemo/people/")) continue;
    const json = JSON.stringify(JSON.parse(Buffer.from(value)), (name, part) =>
      added.includes(name) ? undefined : part,
    );
    tab.browser.values.set(key, Buffer.from(json));
  }
}

describe("verified people", { concurrency: 3 }, () => {
  test("a later device gets no keys until the user accepts it, and an earlier one keeps them", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const earlier = await open(t, bert.address);
    await trust(anna, bert, "verified");
    const later = await open(t, bert.address);

    await anna.with(bert).send({ text: "held" });
    const held = await failed(anna, bert);
    assert.equal(held.error.code, "missing-keys");
    await anna.with(bert).discard(held);

    // The decision can wait in a group in which she has left him out.
    const group = await anna.chat.groups.create({ name: "Trip", members: [bert.address] });
    await anna.omemo.setEncrypted(group, true);
    await anna.omemo.leaveOut(group, [bert.address]);
    await anna.with(group).send({ text: "to the others" }, { waitUntilStored: true });

    await later.say(anna, "third");
    await equals(() => shown(anna, bert).slice(2), ["untrusted"]);
    const { missing, waiting } = await anna.omemo.checkKeys(bert.address);
    assert.deepEqual(
      [missing, waiting.map(({ person, id, trust }) => [person, id, trust])],
      [[], [[bert.address, later.id, "distrusted"]]],
    );
    assert.ok(!anna.sent.join().includes(`rid="${later.id}"`));

    await trust(anna, later, "trusted");
    await anna.say(bert, "fourth");
    for (const tab of [bert, earlier, later]) await tab.sees(anna, "fourth");
    await equals(() => shown(anna, bert).slice(2), ["third", "fourth"]);
  });

  test("distrusting the verified device does not let the next one in, nor its key under another id", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const stolen = await new Puppet(server, bert.address, 7).publish();
    await trust(anna, stolen, "verified");
    await trust(anna, stolen, "distrusted");
    await bert.chat.close();
    for (const next of [
      new Puppet(server, bert.address, 8),
      Object.assign(new Puppet(server, bert.address, 9), { store: stolen.store }),
    ]) {
      await next.publish();
      assert.equal(await trustIn(anna, next), "distrusted, waiting");
      assert.deepEqual(await anna.omemo.withoutKeys(bert.address), [bert.address]);
    }
  });

  test("the devices in a store of version 0.6 keep their trust", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const known = await open(t, bert.address);
    await trust(anna, bert, "verified");
    await reduceToOldStore(anna);
    anna.start();

    const later = await open(t, bert.address);
    const trusts = [];
    for (const tab of [bert, known, later]) trusts.push(await trustIn(anna, tab));
    assert.deepEqual(trusts, ["verified", "trusted", "distrusted, waiting"]);
  });

  test("a device that is not listed while she verifies waits when it returns", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    const { code, activate } = await anna.omemo.newRecoveryCode();
    await activate();
    const laptop = await open(t, anna.address);
    await laptop.omemo.restoreBackup(code);
    await bert.chat.close();
    const hidden = (await new Puppet(server, bert.address, 7).publish()).meet(anna);
    for (const tab of [anna, laptop]) assert.equal(await trustIn(tab, hidden), "trusted");
    await hidden.say(anna.address, "third");
    await anna.say(bert, "fourth");

    await publish(server, bert.address, "devicelist", listOf(bert.id));
    await trust(anna, bert, "verified");
    for (const tab of [anna, laptop]) await tab.omemo.saveBackup();
    await reload(anna);
    await equals(() => shown(anna, bert).sort(), ["first", "fourth", "second", "third"]);

    await publish(server, bert.address, "devicelist", listOf(bert.id, hidden.id));
    for (const tab of [anna, laptop]) {
      await reload(tab);
      await assert.rejects(tab.with(bert).send({ text: "fifth" }, { waitUntilStored: true }), {
        code: "missing-keys",
      });
      assert.equal(await trustIn(tab, hidden), "distrusted, waiting");
    }
  });

  test("a device that stays unlisted after she has verified writes with a warning", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await bert.chat.close();
    const hidden = (await new Puppet(server, bert.address, 7).publish()).meet(anna);
    assert.equal(await trustIn(anna, hidden), "trusted");
    await publish(server, bert.address, "devicelist", listOf(bert.id));
    await trust(anna, bert, "verified");
    await hidden.say(anna.address, "third");
    await equals(() => shown(anna, bert).slice(2), ["untrusted"]);
  });

  test("a new device's message has its warning in a tab that died as it stored the key", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await bert.chat.close();
    await trust(anna, bert, "verified");
    const restarted = reloadAfterWrite(anna, (key) => key.includes("/omemo/messages/"));
    await new Puppet(server, bert.address, 7).meet(anna).say(anna.address, "third");
    await restarted;
    await equals(() => shown(anna, bert).slice(2), ["untrusted"]);
  });

  test("a verification of version 0.6 outlasts the distrust of a device that has copied a message", async (t) => {
    const [anna] = await people(t, "anna");
    const author = (await new Puppet(server, await addUser("author"), 7).publish()).meet(anna);
    const copier = new Puppet(server, await addUser("copier"), 7);
    await Object.assign(copier, { store: author.store }).publish();
    await trust(anna, copier, "verified");
    const message = await author.encrypt("mine");
    await copier.send(anna.address, message);
    await anna.sees(copier, "mine");
    await reduceToOldStore(anna);

    // The copy was read first, but has the later time.
    const name = `${anna.address}/omemo/keys`;
    const keys = JSON.parse(Buffer.from(anna.browser.values.get(name)));
    for (const claim of keys.usedPreKeys.flatMap(({ claims }) => claims)) claim.time += 3_600_000;
    anna.browser.values.set(name, Buffer.from(JSON.stringify(keys)));
    await author.send(anna.address, message);
    anna.start();
    await anna.sees(author, "mine");
    assert.equal(await trustIn(anna, copier), "distrusted");
    const later = await new Puppet(server, copier.address, 8).publish();
    assert.equal(await trustIn(anna, later), "distrusted, waiting");
  });

  test("nothing is sent until she has decided, also about her own devices", async (t) => {
    const [anna, bert] = await encryptedChat(t);
    await trust(anna, await open(t, anna.address), "verified");
    const intruder = await open(t, anna.address);

    anna.sent = [];
    await anna.with(bert).send({ text: "third" });
    const message = await failed(anna, bert);
    assert.equal(message.error.code, "missing-keys");
    assert.ok(!anna.sent.join().includes("<payload"));

    await trust(anna, intruder, "distrusted");
    await anna.with(bert).retry(message);
    await bert.sees(anna, "third");
    await equals(() => shown(intruder, bert).slice(2), ["not-for-this-device"]);
  });

  for (const [reason, prepare] of [
    ["with asksUser", (_, laptop) => reload(laptop, { asksUser: true })],
    [
      "from a waiting device",
      async (t, laptop) => trust(laptop, await open(t, laptop.address), "verified"),
    ],
  ]) {
    test(`a history ${reason} is loaded only once its sender is accepted`, async (t) => {
      const [anna, bert] = await encryptedChat(t);
      const file = await anna.omemo.exportHistory();
      const laptop = await open(t, anna.address);
      await prepare(t, laptop);
      const sender = await open(t, anna.address);
      await sender.omemo.importHistory(file);
      await sender.omemo.sendHistory(await trust(sender, laptop, "verified"));

      const device = sender.omemo.device.get();
      await equals(() => laptop.omemo.waitingHistory.get(), device);
      await trust(laptop, sender, "distrusted");
      await equals(() => laptop.omemo.waitingHistory.get(), undefined);
      await equals(() => shown(laptop, bert), ["not-for-this-device", "not-for-this-device"]);

      await trust(laptop, sender, "trusted");
      await equals(() => shown(laptop, bert), ["first", "second"]);
    });
  }
});
