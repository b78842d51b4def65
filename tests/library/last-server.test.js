// The current library against the server of the last release, which `tests/install last-release` builds.
import assert from "node:assert/strict";
import { test } from "node:test";
import { backendOf } from "./support/backend.js";
import { deviceOf, equals, people, REPOSITORY } from "./support/devices.js";
import { Eider, eventually } from "./support/servers.js";

const binary = `${REPOSITORY}/target/tools/last-release/eider`;
const server = await new Eider({ binary, hasBackend: true }).start();
const backend = await backendOf(server);
const shop = await server.addUser("shop");

test("chats, subscribed groups and joined ones have messages, ticks and flags on each device", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const members = [anna.address, bert.address];
  const subscribed = await backend.order(shop, members);
  const joined = await backend.order(shop, members, { subscribe: undefined });
  await equals(
    () => bert.chat.groups.invitations.get().some(({ group }) => group === joined),
    true,
  );

  for (const group of [undefined, subscribed, joined]) {
    const [to, from] = [group ?? bert, group ?? anna];
    await anna.say(to, "Hello", { data: { offer: 5 } });
    await equals(
      () => [bert.summary(from).latest.data, bert.summary(from).unread],
      [{ offer: 5 }, 1],
    );
    bert.with(from).markRead(await bert.sees(from, "Hello"));
    await bert.with(from).setFlags({ pinned: true, archived: true });

    const laptops = await Promise.all([anna, bert].map((device) => deviceOf(t, device)));
    for (const device of [anna, laptops[0]]) {
      await eventually(() => {
        const { isOwn, state, readBy } = device.messages(to).at(-1);
        return isOwn && (group ? readBy[0].address === bert.address : state === "read");
      });
    }
    for (const device of [bert, laptops[1]])
      await equals(
        () => ["unread", "pinned", "archived"].map((key) => device.summary(from)[key]),
        [0, true, true],
      );
  }
  assert.doesNotMatch(bert.sent.join("\n"), new RegExp(`<presence[^>]*${subscribed}`));
});
