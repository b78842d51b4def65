// What the conversation list costs on the wire, with 2,000 chats and 200 groups.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { deviceOf, equals, people, plainSession } from "./support/devices.js";
import { Eider, eventually, run } from "./support/servers.js";

const [CHATS, GROUPS] = [2000, 200];
const PING = "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>";
/** Longer than any wait of the library before it reads something again. */
const QUIET_MS = 12_000;
// The customers have a host of their own, because accounts without a password are created much faster.
const host = `rooms.per_account = ${GROUPS}
  rooms.changes_per_minute = ${10 * GROUPS}
  [[hosts]]
  name = "shop.localhost"
  source = { kind = "jwt", jwt.secret = "${"s".repeat(40)}" }`;
const server = await new Eider({ host, hasBackend: true }).start();
const address = await server.addUser("agent");
const customers = Array.from({ length: CHATS }, (_, number) => `customer${number}@shop.localhost`);
const groups = Array.from({ length: GROUPS }, (_, number) => `order${number}@conference.localhost`);

const token = await run(server.words[0], [
  ...server.words.slice(1),
  "token",
  "add",
  "backend",
  "--scope",
  "all",
]);
const headers = {
  authorization: `Bearer ${token.stdout.trim()}`,
  "content-type": "application/json",
};
const remaining = customers.values();
async function addCustomers() {
  for (const account of remaining) {
    const body = JSON.stringify({ account });
    const response = await fetch("http://127.0.0.1:5280/api/v1/user-add", {
      method: "POST",
      headers,
      body,
    });
    assert.ok(response.ok, await response.text());
  }
}
await Promise.all(Array.from({ length: 8 }, addCustomers));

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
      await eventually(
        () => assert.deepEqual(agent.chat.conversations.get(), fresh.chat.conversations.get()),
        1000,
      );
    },
  );
});
