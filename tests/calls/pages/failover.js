// A relayed call on three members, each of which is killed in turn. That hits the relay, the homes and the WebSockets.
import { finish, step } from "./browser.js";
import { createFamily, operate } from "./operator.js";
import { all, connect, hangUp, party, talk } from "./party.js";

const SOUND_WITHIN_MS = 10_000;

await createFamily("carla", "dora");
const both = await Promise.all([party("carla"), party("dora")]);
await all(both, "set", { relayOnly: true });
await step("a call passes by the members' relays", () => connect(...both));

for (const member of [0, 1, 2]) {
  await step(
    `it has sound within 10 seconds of the takeover from member ${member + 1}`,
    async () => {
      const start = performance.now();
      await operate("kill", member);
      const takeover = performance.now();
      await all(both, "hears");
      const ms = Math.round(performance.now() - takeover);
      console.log(
        `        takeover after ${Math.round(takeover - start)} ms, sound ${ms} ms later`,
      );
      if (ms > SOUND_WITHIN_MS) throw new Error(`it took ${ms} ms`);
      await talk(...both);
    },
  );
  await operate("start", member);
}
await step("it ends on both sides", () => hangUp(...both));
await finish();
