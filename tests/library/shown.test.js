// Searches, mentions, previews and notifications judge a message as it is shown, against a real server.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { equals, people, plainSession } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

const server = await new Eider({ options: "federation.enabled = false" }).start();
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";

async function groupOf(owner, member) {
  const group = await owner.chat.groups.create({ name: "Choir", members: [member.address] });
  await member.chat.groups.join(group);
  return group;
}

async function edit(device, peer, message, text, options) {
  await device.with(peer).edit(message, text, options);
  await device.drained();
}

describe("the search", () => {
  for (const isGroup of [false, true]) {
    test(`finds a message once, by its newest text, in a ${isGroup ? "group" : "chat"}`, async (t) => {
      const [anna, bert] = await people(t, server, "anna", "bert");
      const group = isGroup && (await groupOf(bert, anna));
      const [his, hers] = group ? [group, group] : [anna.address, bert.address];
      const message = await bert.say(his, "Lunch on Monday");
      await bert.say(his, "Agreed", { replyTo: message });
      for (const day of ["Tuesday", "Friday"]) await edit(bert, his, message, `Lunch on ${day}`);
      await anna.sees(hers, "Lunch on Friday");

      const ways = [{}, { conversation: hers }, { conversation: hers, onDevice: true }];
      for (const options of ways) {
        const found = async (words) =>
          (await anna.chat.search(words, options)).map(({ text }) => text);
        for (const words of ["lunch", "friday"])
          assert.deepEqual(await found(words), ["Lunch on Friday"]);
        for (const words of ["monday", "tuesday"]) assert.deepEqual(await found(words), []);
      }

      const [around] = await anna.chat.search("friday");
      const timeline = anna.with(hers).timeline({ around });
      await equals(
        () => timeline.get().messages.map(({ text }) => text),
        ["Lunch on Friday", "Agreed"],
      );
    });
  }

  test("finds a file by its name, and not by its address", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const file = new File(["x"], "Mietvertrag Küche.pdf");
    await bert.with(anna).send({ file }, { waitUntilStored: true });
    const count = async (words, onDevice) =>
      (await anna.chat.search(words, { conversation: bert.address, onDevice })).length;
    for (const onDevice of [false, true])
      assert.deepEqual(
        [await count("kuche", onDevice), await count("localhost", onDevice)],
        [1, 0],
      );
    assert.equal(await count("vertrag", true), 1);
  });

  test("finds people whatever their accents", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    await server.command("user", "profile", bert.address, "--name", "Işık Großmüller");
    await groupOf(anna, bert);
    await equals(
      async () => (await anna.chat.people.find("isik grossmul")).map(({ address }) => address),
      [bert.address],
    );
  });
});

test("an edit changes the preview and the mention, and is reported", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const group = await groupOf(bert, anna);
  const edits = [];
  anna.chat.onEdit((message, previous) =>
    edits.push([previous, message].map((one) => anna.with(group).mentionsUser(one))),
  );
  const row = () => [anna.summary(group)?.latest?.text, anna.summary(group)?.mentioned];

  const message = await bert.say(group, "Hello");
  await equals(row, ["Hello", false]);
  const mentions = [{ address: anna.address, start: 6, end: 9 }];
  await edit(bert, group, message, "Hello you", { mentions });
  await equals(row, ["Hello you", true]);
  await edit(bert, group, message, "Hello all", { mentions: [] });
  await equals(row, ["Hello all", false]);
  await equals(
    () => edits,
    [
      [false, true],
      [true, false],
    ],
  );
});

test("a draft's mentions follow its text, and survive a restart", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const mention = { address: bert.address, start: 0, end: 5 };
  await anna.with(bert).setDraft("@Bert ", { mentions: [mention] });
  await anna.with(bert).setDraft("Hi @Bert!");
  await anna.chat.close();
  anna.start();
  await equals(() => anna.with(bert).draftMentions.get(), [{ ...mention, start: 3, end: 8 }]);
  await anna.with(bert).setDraft("Hi @Berta!");
  assert.deepEqual(anna.with(bert).draftMentions.get(), []);
});

test("deleting a chat spares a message that arrives after the device's own check", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  await bert.say(anna, "Seen");
  await anna.sees(bert, "Seen");

  // The request is held back until the server has the next message.
  let request;
  anna.intercept = (frame) => frame.includes('deleted="true"') && (request = frame) && PING;
  anna
    .with(bert)
    .delete()
    .catch(() => {});
  await eventually(() => Boolean(request));
  await bert.say(anna, "Later");
  const withoutNamespace = request.replace(' xmlns="jabber:client"', "");
  const frames = await plainSession(server, anna.address, (send) => send([withoutNamespace]));
  assert.match(frames.join(), /<conflict/);

  anna.intercept = () => undefined;
  await anna.sees(bert, "Later");
  await anna.with(bert).delete();
  await equals(() => anna.texts(bert), []);
});
