// The property of drift.test.js against the real server: after random changes, two devices show what a new one shows.
// SEED selects the changes, although their timing differs between runs.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { backendOf } from "./support/backend.js";
import { deviceOf, equals, people } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

const isLong = process.env.EIDER_TESTS_LONG === "1";
const { SEED = isLong ? Date.now() : 1 } = process.env;
const [ROUNDS, STEPS] = [isLong ? 10 : 2, 60];
const server = await new Eider({ host: "erase_retracted = true", hasBackend: true }).start();
const backend = await backendOf(server);

let count = 0;
const random = (limit) =>
  createHash("sha256").update(`${SEED} ${count++}`).digest().readUInt32BE() % limit;
const pick = (list) => list[random(list.length || 1)];
const text = () => `text${count}`;

/** A message can be gone, or have no id yet, by the time that an action names it. A new one stops a deletion. */
const tolerate = (error) => assert.match(error.code, /^(invalid|item-not-found|conflict)$/);

/** `writer` is a third device of Anna's. Its outbox can have failed changes, which no other device shows. */
function actions({ devices, writer, bert, shop, groups }) {
  const byAnybody = (work) => (address) => {
    const [device, peer] = random(3)
      ? [bert, address === bert.address ? writer : address]
      : [writer, address];
    const message = pick(device.messages(peer).slice(-4));
    return work(device.with(peer), message);
  };
  const onDevice = (work) => (address) => {
    const device = pick(devices);
    return work(device.with(address), pick(device.messages(address).slice(-3)), device);
  };
  const send = (conversation) => conversation.send({ text: text() });
  const read = (conversation, message) => message && conversation.markRead(message);
  const isOwn = (message) => message?.isOwn && !message.retracted;

  return [
    byAnybody(send),
    byAnybody(send),
    (address) =>
      groups.includes(address) &&
      backend.say(shop, address, pick([text(), `${text()} ${writer.address.split("@")[0]}`])),
    byAnybody((conversation, replyTo) => conversation.send({ text: text(), replyTo })),
    byAnybody(read),
    byAnybody((conversation, message) => isOwn(message) && conversation.edit(message, text())),
    byAnybody(async (conversation, message) => {
      if (!isOwn(message)) return;
      if (random(2)) await conversation.edit(message, text());
      await conversation.retract(message);
    }),
    byAnybody(
      (conversation, message) =>
        message && conversation.setReactions(message, [pick(["👍", "🎉"])]),
    ),
    onDevice(read),
    onDevice((conversation) =>
      conversation.setFlags({ [pick(["pinned", "muted", "archived"])]: random(2) > 0 }),
    ),
    onDevice(async (conversation, message, { chat, proxy }) => {
      if (random(2)) return proxy.cut();
      await chat.pause();
      setTimeout(random(2000)).then(chat.reconnect);
    }),
    () => backend.change("room-set", { room: pick(groups), data: { price: random(100) } }),
    async function rewrite() {
      const room = pick(groups);
      const choice = random(6);
      if (choice === 0) await backend.change("room-clear-history", { room });
      if (choice === 1) await backend.change("user-clear-history", { account: writer.address });
      if (choice === 2) await writer.with(room).delete();
      if (choice < 5) return;

      const guest = await server.addUser(`guest${count}`);
      await backend.change("room-set", { room, affiliations: [[guest, "member"]] });
      await backend.say(guest, room, text());
      await backend.say(shop, room, text());
      await server.command("user", "erase", guest, "--room-messages");
    },
  ];
}

async function screensOf(device, addresses) {
  const timelines = addresses.map((address) => device.timeline(address));
  for (const timeline of timelines) while (timeline.get().hasOlder) await timeline.loadOlder();
  assert.ok(device.chat.isListCurrent.get());
  assert.ok(timelines.every((timeline) => !timeline.get().isLoading));
  return {
    list: device.chat.conversations.get(),
    timelines: timelines.map((timeline) => timeline.get()),
  };
}

test(`seed ${SEED}`, async (t) => {
  const [writer, bert] = await people(t, server, "anna", "bert");
  const shop = await server.addUser("shop");
  const members = [writer.address, bert.address];
  const groups = [
    await backend.order(shop, members),
    await backend.order(shop, members, { subscribe: undefined }),
  ];
  const addresses = [bert.address, ...groups];
  const devices = [await deviceOf(t, writer), await deviceOf(t, writer)];
  for (const device of devices) await eventually(() => screensOf(device, addresses));
  const table = actions({ devices, writer, bert, shop, groups });

  for (let round = 0; round < ROUNDS; round++) {
    for (let step = 0; step < STEPS; step++) {
      await Promise.resolve(pick(table)(pick(addresses))).catch(tolerate);
      await setTimeout(pick([0, 0, 20, 200]));
    }
    for (const { chat } of [writer, bert])
      await equals(() => chat.unsent.get().filter(({ state }) => state === "queued"), []);

    // The reference is opened after the last change, so it has only read, and followed nothing.
    await eventually(async () => {
      const fresh = await deviceOf(t, writer);
      try {
        const expected = await eventually(() => screensOf(fresh, addresses));
        for (const device of devices)
          assert.deepEqual(await screensOf(device, addresses), expected);
      } finally {
        await fresh.chat.close();
      }
    }, 3000);
  }
});
