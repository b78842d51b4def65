// A cluster commits the recipient's copy first. Deleting the sender's row leaves what a failure between the two commits would.
import assert from "node:assert/strict";
import { test } from "node:test";
import { archivedTexts, equals, people } from "./support/devices.js";
import { Clock, DATABASE, run, startCluster } from "./support/servers.js";

const clock = new Clock();
const [server] = await startCluster({ options: "federation.enabled = false", env: clock.env });

async function deleteNewestRow({ address }) {
  const owner = `(SELECT id FROM account WHERE localpart = '${address.split("@")[0]}')`;
  const newest = `(SELECT max(pos) FROM archive WHERE owner = ${owner})`;
  await run("psql", [
    DATABASE,
    "-c",
    `DELETE FROM archive WHERE owner = ${owner} AND pos = ${newest}`,
  ]);
}

const RETURNS = {
  async "a day later"(device) {
    await clock.skipDay();
    device.start();
  },
  "in another tab"(device) {
    const { stored } = device;
    const store = {
      get: async (key) => stored.get(key),
      update: async (key, change) => void stored.set(key, change(stored.get(key))),
      share: async () => ({ tab: 2, close() {} }),
    };
    device.start({ store });
  },
};

for (const [name, comeBack] of Object.entries(RETURNS)) {
  test(`a message that only its recipient has is resent ${name}, and stored once`, async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const archived = ({ address }) => archivedTexts(server, address);
    await anna.say(bert, "anchor");
    await anna.drained();
    anna.intercept = (frame) => void (frame.includes("<body>") && anna.proxy.stall("down"));
    await anna.with(bert).send({ text: "half" });
    await equals(() => archived(anna), ["anchor", "half"]);
    await anna.crash();
    anna.intercept = () => undefined;
    await deleteNewestRow(anna);
    assert.deepEqual(await archived(anna), ["anchor"]);

    await comeBack(anna);
    await anna.online().then(anna.drained);
    for (const person of [anna, bert]) assert.deepEqual(await archived(person), ["anchor", "half"]);
  });
}
