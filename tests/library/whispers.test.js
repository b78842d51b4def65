// The private messages between two occupants of a group are a conversation of their own.
import assert from "node:assert/strict";
import { test } from "node:test";
import { archivedTexts, deviceOf, equals, people } from "./support/devices.js";
import { Eider } from "./support/servers.js";

const server = await new Eider().start();

test("deleting them reaches all the user's devices, and nothing else", async (t) => {
  const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
  const group = "open@conference.localhost";
  await server.command("room", "create", group, "membersonly=0", "--owner", anna.address);
  for (const [nickname, { chat }] of Object.entries({ anna, bert, carla }))
    await chat.groups.join(group, { nickname });
  const [laptop, phone] = [await deviceOf(t, anna), await deviceOf(t, anna)];
  for (const [index, device] of [laptop, phone].entries()) {
    await device.online();
    await device.say(group, `here ${index}`);
  }
  const whispers = `${group}/bert`;
  await bert.say(`${group}/anna`, "secret");
  await anna.say(whispers, "answer");
  await carla.say(`${group}/anna`, "other");
  for (const device of [anna, laptop, phone])
    await equals(() => device.summary(whispers)?.latest.text, "answer");

  phone.proxy.isDown = true;
  phone.proxy.cut();
  await anna.with(whispers).delete();
  phone.proxy.isDown = false;

  for (const device of [anna, laptop, phone]) {
    await equals(() => [device.summary(whispers), device.texts(whispers)], [undefined, []]);
    await device.sees(`${group}/carla`, "other");
  }
  assert.deepEqual(await archivedTexts(server, anna.address), ["other"]);
  assert.deepEqual(await archivedTexts(server, bert.address), ["secret", "answer"]);

  await bert.say(`${group}/anna`, "later");
  await equals(() => anna.texts(whispers), ["later"]);
});
