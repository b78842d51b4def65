// What the conversation list and a group's history cost on the wire, for accounts with many conversations.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { backendOf, forEach } from "./support/backend.js";
import { deviceOf, equals, people, plainSession } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

const [CHATS, GROUPS, ORDERS] = [2000, 200, 1000];
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
/** Longer than any wait of the library before it reads something again. */
const QUIET_MS = 12_000;
// The customers have a host of their own, because accounts without a password are created much faster.
const host = `rooms.per_account = ${2 * ORDERS}
  rooms.changes_per_minute = ${10 * GROUPS}
  [[hosts]]
  name = "shop.localhost"
  source = { kind = "jwt", jwt.secret = "${"s".repeat(40)}" }`;
const server = await new Eider({ host, hasBackend: true }).start();
const address = await server.addUser("agent");
const customers = Array.from({ length: CHATS }, (_, number) => `customer${number}@shop.localhost`);
const groups = Array.from({ length: GROUPS }, (_, number) => `order${number}@conference.localhost`);

const backend = await backendOf(server);
await forEach(customers, (account) => backend.change("user-add", { account }));

const BODY = "<body>Your order is on its way, and will arrive on Monday.</body>";
const SUBSCRIBE =
  "<subscribe xmlns='urn:xmpp:mucsub:0' nick='Agent'><event node='urn:xmpp:mucsub:nodes:messages'/></subscribe>";

/** Sends the stanzas through several sessions at once. */
async function sendAll(stanzas) {
  async function work(exchange) {
    while (stanzas.length > 0)
      assert.doesNotMatch(
        (await exchange([...stanzas.splice(0, 25), PING], /id=.p\b/)).join(),
        /<error/,
      );
  }
  await Promise.all(Array.from({ length: 4 }, () => plainSession(server, address, work)));
}
await plainSession(server, address, async (exchange) => {
  for (const to of groups)
    assert.doesNotMatch(
      (await exchange([`<iq type='set' id='s' to='${to}'>${SUBSCRIBE}</iq>`])).join(),
      /<error/,
    );
});
await sendAll(groups.map((to) => `<message type='groupchat' to='${to}'>${BODY}</message>`));
await sendAll(customers.map((to) => `<message type='chat' to='${to}'>${BODY}</message>`));

test("with 2,200 conversations", async (t) => {
  const [bert] = await people(t, server, "bert");
  const agent = await (await deviceOf(t, { server, address })).online();
  await equals(() => agent.chat.conversations.get().length, CHATS + GROUPS);

  async function quiet() {
    for (let before; before !== agent.proxy.bytes; await setTimeout(QUIET_MS))
      before = agent.proxy.bytes;
  }
  async function costs(name, bytesMax, work) {
    await t.test(`${name} costs at most ${bytesMax} bytes`, async (t) => {
      const before = agent.proxy.bytes;
      await work();
      await setTimeout(QUIET_MS);
      t.diagnostic(`${agent.proxy.bytes - before} bytes`);
      assert.ok(agent.proxy.bytes - before <= bytesMax, `${agent.proxy.bytes - before} bytes`);
    });
  }
  async function reconnect(whileOffline) {
    agent.proxy.isDown = true;
    agent.proxy.cut();
    await equals(() => agent.chat.status.get().state, "offline");
    await whileOffline?.();
    agent.proxy.isDown = false;
    agent.chat.reconnect();
    await agent.online();
  }

  await bert.say(agent, "first");
  await quiet();
  t.diagnostic(`the first screen costs ${agent.proxy.bytes} bytes`);
  await costs("a new message", 3000, async () => {
    await bert.say(agent, "Where is my order?");
    await equals(() => agent.summary(bert).unread, 2);
  });
  await costs("a reconnection without changes", 20_000, reconnect);
  await costs("a reconnection with three changes", 30_000, async () => {
    await reconnect(() =>
      plainSession(server, address, async (exchange) => {
        const change = (jid, flag) =>
          `<iq type='set' id='c'><conversation xmlns='urn:eider:conversations:0' jid='${jid}' ${flag}/></iq>`;
        await exchange([change(groups[7], "pinned='true'")]);
        await exchange([change(customers[7], "deleted='true'")]);
        await exchange([change(bert.address, "read='true'")]);
      }),
    );
    await eventually(
      () =>
        agent.summary(groups[7]).pinned &&
        !agent.summary(customers[7]) &&
        !agent.summary(bert).unread,
    );
  });

  await t.test(
    "after so many changes that they need several requests, a restarted app equals a new one",
    async () => {
      await agent.chat.close();
      await plainSession(server, address, (exchange) =>
        exchange([
          ...customers
            .slice(0, 600)
            .map((to) => `<message type='chat' to='${to}'><body>News</body></message>`),
          PING,
        ]),
      );
      agent.start();
      const fresh = await (await deviceOf(t, agent)).online();
      assert.equal(fresh.chat.conversations.get().length, CHATS + GROUPS + 1);
      // A diff of the whole lists takes a minute or more, during which the app cannot catch up.
      await eventually(() => {
        const [restarted, expected] = [agent, fresh].map(({ chat }) => chat.conversations.get());
        assert.equal(restarted?.length, expected.length);
        for (const [index, summary] of expected.entries())
          assert.deepEqual(restarted[index], summary);
      }, 1000);
    },
  );
});

/** The bytes that a device receives during `work`, and until it has nothing more to ask for. */
async function download({ proxy }, work, quietMs = 2000) {
  const start = proxy.downloaded;
  await work();
  for (let before; before !== proxy.downloaded; await setTimeout(quietMs))
    before = proxy.downloaded;
  return proxy.downloaded - start;
}

test("with 1,000 groups, a start and a reconnection after a new one cost at most 20 KB each", async (t) => {
  const [shop, account] = await Promise.all(["shop", "seller"].map((name) => server.addUser(name)));
  const newOrder = async (number) => {
    const group = await backend.order(shop, [account], { data: { number } });
    await backend.say(shop, group, "A new order");
  };
  await forEach([...Array(ORDERS).keys()], newOrder);
  const seller = await deviceOf(t, { server, address: account });
  const lists = (count) =>
    equals(() => [seller.chat.isListCurrent.get(), seller.chat.unread.get()], [true, count]);
  await download(seller, () => lists(ORDERS));

  seller.proxy.isDown = true;
  seller.proxy.cut();
  await equals(() => seller.chat.status.get().state, "offline");
  await newOrder(ORDERS);
  const reconnection = await download(seller, () => {
    seller.proxy.isDown = false;
    seller.chat.reconnect();
    return lists(ORDERS + 1);
  });

  await seller.chat.close();
  const start = await download(seller, () => {
    seller.start();
    return lists(ORDERS + 1);
  });
  t.diagnostic(`a reconnection costs ${reconnection} bytes, and a start ${start}`);
  assert.ok(reconnection <= 20_000 && start <= 20_000);
  assert.doesNotMatch(seller.sent.join(), /<subscriptions/);
});

test("opening a group of 30 who have read everything costs at most 40 KB", async (t) => {
  const [shop, account] = await Promise.all(["owner", "late"].map((name) => server.addUser(name)));
  const readers = [];
  await forEach([...Array(28).keys()], async (number) =>
    readers.push(await server.addUser(`reader${number}`)),
  );
  const group = await backend.order(shop, [account, ...readers]);
  for (let number = 0; number < 30; number++) {
    const { stanza_id: id } = await backend.say(shop, group, `Message ${number}`);
    const xml = `<displayed xmlns='urn:xmpp:chat-markers:0' id='${id}'/><store xmlns='urn:xmpp:hints'/>`;
    await forEach(readers, (from) => backend.change("message-send", { from, to: group, xml }));
  }

  const late = await deviceOf(t, { server, address: account });
  await download(late, () => late.online());
  const bytes = await download(late, () => late.sees(group, "Message 29"));
  t.diagnostic(`${bytes} bytes`);
  assert.ok(bytes <= 40_000);
  assert.ok(late.messages(group).length >= 20);
  for (const { readBy } of late.messages(group))
    assert.deepEqual(readBy.map((reader) => reader.address).sort(), [...readers].sort());
});
