// The private messages between two occupants of a group are a conversation of their own.
import assert from "node:assert/strict";
import { test } from "node:test";
import { archivedTexts, deviceOf, equals, people, plainSession } from "./support/devices.js";
import { Eider } from "./support/servers.js";

const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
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

test("a new device lists them all, and they are deleted with the group's chat", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const group = "market@conference.localhost";
  await server.command("room", "create", group, "membersonly=0", "--owner", anna.address);
  await anna.chat.groups.join(group, { nickname: "anna" });
  await bert.chat.groups.join(group, { nickname: "bert" });
  await bert.say(group, "public");
  await anna.say(`${group}/bert`, "unanswered");
  const nicknames = Array.from({ length: 21 }, (_, number) => `guest${number}`);
  await plainSession(server, await server.addUser("guest"), async (exchange) => {
    for (const nickname of nicknames) {
      const join = `<presence to='${group}/${nickname}'><x xmlns='http://jabber.org/protocol/muc'/></presence>`;
      await exchange([join], new RegExp(`/${nickname}["'].*code=.110`));
      await exchange([`<message type='chat' to='${group}/anna'><body>psst</body></message>`, PING]);
      await equals(() => anna.summary(`${group}/${nickname}`)?.unread, 1);
    }
  });
  const unread = ({ chat }) =>
    Object.fromEntries(
      chat.conversations
        .get()
        .flatMap((one) => (one.address.includes("/") ? [[one.address, one.unread]] : [])),
    );
  const expected = Object.fromEntries(nicknames.map((nickname) => [`${group}/${nickname}`, 1]));
  expected[`${group}/bert`] = 0;
  const publishes = (count) =>
    plainSession(server, anna.address, (exchange) =>
      equals(async () => {
        const frames = await exchange([
          `<iq type='get' id='p'><pubsub xmlns='http://jabber.org/protocol/pubsub'>
          <items node='urn:eider:private-chats:0'/></pubsub></iq>`,
        ]);
        return frames.join().split("<item ").length - 1;
      }, count),
    );
  await equals(() => unread(anna), expected);
  await publishes(22);
  await anna.chat.logout();

  const laptop = await (await deviceOf(t, anna)).online();
  await equals(() => unread(laptop), expected);
  await laptop.sees(group, "public");
  await laptop.with(group).delete();
  await equals(() => unread(laptop), {});
  assert.deepEqual(await archivedTexts(server, anna.address), []);
  await publishes(0);
});

test("deleting the group's chat includes those that she exchanged in another app", async (t) => {
  const group = "fair@conference.localhost";
  const [bert, carla, anna] = await people(t, server, "bert", "carla", "anna");
  await anna.chat.logout();
  await server.command("room", "create", group, "membersonly=0", "--owner", bert.address);
  for (const [nickname, { chat }] of Object.entries({ bert, carla }))
    await chat.groups.join(group, { nickname });
  await plainSession(server, anna.address, async (exchange) => {
    const join = `<presence to='${group}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>`;
    await exchange([join], /code=.110/);
    const say = (to, text) => `<message type='chat' to='${to}'><body>${text}</body></message>`;
    await exchange([say(`${group}/bert`, "one"), say(`${group}/carla`, "two"), PING]);
    await exchange([say(bert.address, "direct"), PING]);
  });
  await equals(() => archivedTexts(server, anna.address), ["one", "two", "direct"]);

  const laptop = await (await deviceOf(t, anna)).online();
  await laptop.chat.groups.join(group, { nickname: "anna" });
  await laptop.say(group, "public");
  await laptop.sees(group, "public");
  assert.equal(laptop.summary(`${group}/bert`), undefined);
  await laptop.with(group).delete();

  assert.deepEqual(await archivedTexts(server, anna.address), ["direct"]);
  assert.deepEqual(await archivedTexts(server, carla.address), ["two"]);
});
