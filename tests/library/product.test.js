// A product's chat against a real server: the groups and the data of its backend, on a user's several devices.
import assert from "node:assert/strict";
import { createServer } from "node:http";
import { text as readText } from "node:stream/consumers";
import { describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { backendOf } from "./support/backend.js";
import { deviceOf, equals, people } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

/** The bodies of the requests to the push service and the hook. */
const received = { "/push": [], "/events": [] };
createServer(async (request, response) => {
  received[request.url].push(JSON.parse(await readText(request)));
  response.end();
})
  .listen(22001, "127.0.0.1")
  .unref();

const secret = `whsec_${"eHh4".repeat(8)}`;
const options = `federation.enabled = false
  push.services = [{ kind = "webhook", name = "fcm", url = "http://127.0.0.1:22001/push", key = "${secret}", include = ["text"] }]
  hooks = [{ name = "shop", events = ["room_message"], url = "http://127.0.0.1:22001/events", secret = "${secret}" }]`;
const server = await new Eider({
  options,
  host: "erase_retracted = true",
  hasBackend: true,
}).start();
const backend = await backendOf(server);
const shop = await server.addUser("shop");
const order = (members, more) =>
  backend.order(
    shop,
    members.map(({ address }) => address),
    more,
  );
const eventsIn = (group) =>
  received["/events"].flatMap(({ data }) => (data.room === group ? data : []));

/** Another device of the same account, which has had no invitation. */
async function freshDevice(t, device) {
  const fresh = await deviceOf(t, device);
  await equals(fresh.chat.isListCurrent.get, true);
  return fresh;
}

async function whileOffline({ chat, proxy }, work) {
  proxy.isDown = true;
  proxy.cut();
  await equals(() => chat.status.get().state, "offline");
  await work();
  proxy.isDown = false;
  chat.reconnect();
}

describe("a product", { concurrency: 3 }, () => {
  test("a device without the invitation gets the messages of an empty or deleted group", async (t) => {
    const [phone] = await people(t, server, "anna");
    const group = await order([phone], { subscribe: undefined });
    await equals(() => phone.chat.groups.invitations.get().length, 1);
    for (const text of ["First", "Second"]) {
      const laptop = await freshDevice(t, phone);
      assert.equal(laptop.summary(group)?.name, text === "First" ? "Order" : undefined);
      await eventually(() => !laptop.timeline(group).get().isLoading);
      await backend.say(shop, group, text);
      await equals(
        () => [laptop.texts(group), laptop.summary(group).latest.text, laptop.chat.unread.get()],
        [[text], text, 1],
      );
      await equals(() => phone.summary(group)?.latest?.text, text);
      await phone.with(group).delete();
      await equals(() => laptop.summary(group), undefined);
    }
  });

  test("the member list of a subscribed group follows additions, removals and mutes", async (t) => {
    const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
    const room = await order([anna, bert]);
    await eventually(() => Boolean(anna.summary(room)));
    let shown;
    anna.chat.groups.onMembers(async () => {
      const members = await anna.chat.groups.members(room).catch(() => []);
      shown = members.map(({ address, isMuted }) => (isMuted ? "muted" : address)).sort();
    });

    const set = (member, affiliation) =>
      backend.change("room-set", { room, affiliations: [[member.address, affiliation]] });
    await set(carla, "member");
    await equals(() => shown, [anna.address, bert.address, carla.address, shop]);
    await set(bert, "none");
    await equals(() => shown, [anna.address, carla.address, shop]);
    await backend.change("room-mute", { room, jid: anna.address });
    await equals(() => shown, [carla.address, "muted", shop]);
  });

  test("a message that is edited and then erased by its retraction is shown once", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const sent = await anna.say(bert, "Helo");
    await bert.sees(anna, "Helo");
    await anna.with(bert).edit(sent, "Hello");
    await anna.with(bert).retract(sent);
    await anna.say(bert, "Sorry");
    const fresh = await freshDevice(t, bert);
    await equals(() => fresh.texts(anna), ["", "Sorry"]);
    // The times become equal when the open timeline has read the archive again.
    await equals(() => bert.messages(anna), fresh.messages(anna));
  });

  test("a cleared history leaves the list, the badge and the open timelines", async (t) => {
    const [anna] = await people(t, server, "anna");
    const groups = [await order([anna]), await order([anna], { subscribe: undefined })];
    for (const peer of [...groups, shop]) {
      await backend.say(shop, peer === shop ? anna.address : peer, "Secret");
      await anna.sees(peer, "Secret");
    }
    await equals(anna.chat.unread.get, 3);

    for (const room of groups) await backend.change("room-clear-history", { room });
    await equals(
      () => groups.map((group) => [anna.texts(group), anna.summary(group).latest]),
      Array(2).fill([[], undefined]),
    );
    // A message that no device has acknowledged yet is kept.
    await equals(async () => {
      await backend.change("user-clear-history", { account: anna.address });
      return [anna.texts(shop), anna.summary(shop), anna.chat.unread.get()];
    }, [[], undefined, 0]);
  });

  test("an erasure reaches a timeline that was offline", async (t) => {
    const [anna] = await people(t, server, "anna");
    const erased = await server.addUser("erased");
    const group = await backend.order(shop, [anna.address, erased]);
    await backend.say(shop, group, "Welcome");
    await backend.say(erased, group, "Secret");
    await anna.sees(group, "Secret");
    await whileOffline(anna, () => server.command("user", "erase", erased, "--room-messages"));
    await equals(
      () => [anna.texts(group).filter(Boolean), anna.summary(group).latest.text],
      [["Welcome"], "Welcome"],
    );
    const fresh = await freshDevice(t, anna);
    await fresh.sees(group, "Welcome");
    await equals(() => anna.messages(group), fresh.messages(group));
  });

  test("a group from which the user is removed looks the same on all devices", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const group = await anna.chat.groups.create({ name: "Trip", members: [bert.address] });
    await bert.chat.groups.join(group);
    await bert.say(group, "Hello");
    await anna.chat.groups.setRole(group, bert.address, "none");
    await anna.chat.groups.setProfile(group, { name: "Without Bert" });
    const fresh = await freshDevice(t, bert);
    const shown = (device) => ["name", "left", "latest"].map((key) => device.summary(group)[key]);
    await equals(() => [bert, fresh].map(shown), Array(2).fill(["Trip", true, undefined]));
  });

  test("flags that are set offline show at once, and reach the other devices", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = await order([anna]);
    await eventually(() => Boolean(anna.summary(group)));
    const flags = (device) => [device.summary(group).pinned, device.summary(group).archived];
    await whileOffline(anna, async () => {
      await anna.with(group).setFlags({ pinned: true, archived: true });
      assert.deepEqual(flags(anna), [true, true]);
    });
    const laptop = await freshDevice(t, anna);
    await equals(() => flags(laptop), [true, true]);
  });

  test("the list carries a group's data, and follows it", async (t) => {
    const [anna] = await people(t, server, "anna");
    const data = { price: 120, item: "自行车 <red>" };
    const room = await order([anna], { data });
    await equals(() => anna.summary(room).data, data);
    await backend.change("room-set", { room, data: { status: "paid" } });
    await equals(() => anna.summary(room).data, { status: "paid" });
    await whileOffline(anna, () => backend.change("room-set", { room, data: {} }));
    await equals(() => anna.summary(room).data, undefined);
  });

  test("data and a described attachment reach the app, and a hook tells data from a marker", async (t) => {
    const [anna] = await people(t, server, "anna");
    const group = await order([anna]);
    const file = {
      name: "Bill.pdf",
      type: "application/pdf",
      size: 9,
      url: "https://example.org/9f8e?sig=1",
    };
    const { stanza_id: id } = await backend.say(shop, group, "Your bill", {
      data: { total: 5 },
      attachment: file.url,
      attachment_name: file.name,
      attachment_type: file.type,
      attachment_size: file.size,
    });
    const bill = await anna.sees(group, "Your bill");
    assert.deepEqual([bill.data, bill.file], [{ total: 5 }, file]);

    await equals(() => anna.summary(group).unread, 1);
    anna.with(group).markRead(bill);
    await equals(() => eventsIn(group).length, 2);
    await anna.with(group).send({ data: { offer: 4 } });
    await equals(
      () => eventsIn(group).map(({ data, marker, marked }) => data ?? [marker, marked]),
      [{ total: 5 }, ["read", id], { offer: 4 }],
    );
    await equals(() => anna.summary(group).latest.data, { offer: 4 });
  });

  for (const whois of ["anyone", "moderators"]) {
    test(`typing, reactions and previews have the addresses that whois=${whois} shows`, async (t) => {
      const [anna, bert] = await people(t, server, "anna", "bert");
      const group = await order([anna, bert], { whois });
      const nickname = bert.address.split("@")[0];
      const person = { address: whois === "anyone" ? bert.address : undefined, nickname };
      for (const device of [anna, bert]) await eventually(() => Boolean(device.summary(group)));
      const { typists } = anna.with(group);
      await anna.say(group, "Question");
      bert.with(group).setTyping(true);
      await equals(typists.get, [person]);

      await bert.say(group, "Answer");
      await bert.with(group).setReactions(await bert.sees(group, "Question"), ["👍"]);
      for (const device of [anna, await freshDevice(t, anna)]) {
        await equals(() => device.messages(group)[0].reactions[0].people, [person]);
        await equals(
          () =>
            ["latest", "reaction"].map((key) => {
              const { sender, nickname } = device.summary(group)[key];
              return { address: sender, nickname };
            }),
          [person, person],
        );
      }
    });
  }

  test("a picture's URL comes with the list, the members and the names", async (t) => {
    const [anna, bert] = await people(t, server, "anna", "bert");
    const url = "https://example.org/bert.jpg";
    await backend.change("profile-set", { account: bert.address, picture_url: url });
    await anna.chat.people.add(bert.address, "Robert");
    await bert.say(anna, "Hello");
    await equals(() => anna.summary(bert).pictureUrl, url);
    assert.deepEqual(
      await anna.chat.people.pictureUrls([bert.address, shop]),
      new Map([[bert.address, url]]),
    );
    const members = await anna.chat.groups.members(await order([anna, bert]));
    assert.equal(members.find(({ address }) => address === bert.address).pictureUrl, url);
  });

  test("a stranger's new name and picture are listed with her next message", async (t) => {
    const [anna] = await people(t, server, "anna");
    const account = await server.addUser(`writer-to-${anna.address.split("@")[0]}`);
    const picture = "https://example.org/carla.jpg";
    for (const [name, url] of [["Carla"], ["Carla Berg"], ["Carla Berg", picture]]) {
      await backend.change("profile-set", { account, name, picture_url: url });
      await backend.say(account, anna.address, "Hello");
      await equals(
        () => ["name", "pictureUrl"].map((key) => anna.summary(account)?.[key]),
        [name, url],
      );
    }
  });

  test("a token without access to the archive reads the unread counts", async (t) => {
    const [anna] = await people(t, server, "anna");
    const room = await order([anna]);
    for (const to of [room, room, anna.address]) await backend.say(shop, to, "Hello");
    const reader = await backendOf(server, "accounts:read");
    const counts = await reader.read("user-unread", { account: anna.address });
    assert.deepEqual(
      [counts.unread, counts.in_chats, counts.rooms.map((one) => [one.room, one.unread])],
      [3, 1, [[room, 2]]],
    );
    await equals(anna.chat.unread.get, counts.unread);
  });

  test("a paused phone gets a push, and the message says afterwards that it has waited", async (t) => {
    const [anna] = await people(t, server, "anna");
    await anna.chat.push.enable({ service: "fcm", token: "her-phone", silent: true });
    const heard = [];
    anna.chat.onMessage(({ text, isDelayed }) => heard.push([text, isDelayed]));
    await anna.chat.pause();
    await backend.say(shop, anna.address, "In the background");
    await eventually(() => JSON.stringify(received["/push"]).includes("In the background"));
    assert.deepEqual(heard, []);

    anna.chat.reconnect();
    await equals(() => heard.length, 1);
    await backend.say(shop, anna.address, "On the screen");
    await equals(
      () => heard,
      [
        ["In the background", true],
        ["On the screen", undefined],
      ],
    );
  });
});

test("ordinary messages and their marks cause no request for an entry", async (t) => {
  const [phone, bert] = await people(t, server, "anna", "bert");
  const group = await order([phone]);
  await backend.say(shop, group, "First");
  await bert.with(phone).send({ text: "First" });
  await backend.say(shop, phone.address, "First");
  await equals(() => phone.chat.unread.get(), 3);
  // A device that is told of a new group compares its whole list soon afterwards.
  await phone.chat.close();
  const anna = await freshDevice(t, phone);
  /** Whatever is stale is read together with this entry, or before it. */
  async function settle(pinned) {
    const earlier = anna.sent.length;
    await backend.change("conversation-set", { account: anna.address, with: shop, pinned });
    // Until the entry has been read for the first time, the flag shows without a request.
    const isRequest = (frame) => frame.includes("<inbox") && frame.includes(`jid="${shop}"`);
    await eventually(() => anna.sent.slice(earlier).some(isRequest));
    await equals(() => anna.summary(shop)?.pinned, pinned);
  }
  await equals(() => anna.chat.unread.get(), 3);
  await settle(true);
  await settle(false);

  anna.sent.length = 0;
  await backend.say(shop, group, "Second");
  await bert.with(anna).send({ text: "Second" });
  await equals(() => anna.chat.unread.get(), 5);
  for (const peer of [group, bert]) anna.with(peer).markRead(anna.summary(peer).latest);
  await equals(() => anna.stored.get(`${anna.address}/marks`)?.length ?? 0, 0);
  // A stale entry would be requested within this time.
  await setTimeout(500);
  await settle(true);
  assert.equal(anna.chat.unread.get(), 1);
  assert.deepEqual(
    anna.sent.filter((frame) => frame.includes("<inbox") && !frame.includes(`jid="${shop}"`)),
    [],
  );
});

for (const subscribe of [true, undefined]) {
  test(`a ${subscribe ? "subscriber" : "member"} reads the member list once, and applies its changes`, async (t) => {
    const [anna] = await people(t, server, "anna");
    const other = await server.addUser(`other-of-${anna.address.split("@")[0]}`);
    const room = await order([anna], { subscribe });
    await eventually(() => Boolean(anna.summary(room)));
    const listed = async () =>
      (await anna.chat.groups.membersAndRights(room)).members.find(
        ({ address }) => address === other,
      );
    await listed();

    anna.sent.length = 0;
    for (const role of ["member", "admin", "none", "member"]) {
      await backend.change("room-set", { room, affiliations: [[other, role]] });
      await equals(async () => (await listed())?.role ?? "none", role);
    }
    assert.doesNotMatch(anna.sent.join(), /muc#admin/);

    await server.command("room", "mute", room, other);
    await equals(async () => (await listed()).isMuted, true);
  });
}
