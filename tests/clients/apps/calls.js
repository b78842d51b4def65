// Real Dino and /chat call each other. Dino has a microphone that plays a tone, a speaker that is recorded, and no camera.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { checkWindows, finish, step } from "./browser.js";
import { MESSAGES } from "./chat.js";
import { startDino } from "./dino.js";
import { ANNA, BERT, ROOM, createFamily } from "./family.js";
import { party, talk } from "./party.js";
import { startRelay } from "./relay.js";

// Neither side offers a loopback address for a call. The link leads nowhere.
const NETWORK = `link add calls up type veth peer name calls-peer
link set calls-peer up
address add 11.0.0.2/24 dev calls
route add default via 11.0.0.1`;
execFileSync("ip", ["-batch", "-"], { input: `${NETWORK}\n` });

await createFamily();
startRelay();
const [anna, dino] = await Promise.all([party(ANNA), startDino(BERT, { hasSound: true })]);
const bert = { address: BERT };
// Dino does not ring for a call that it finds in the archive. It is online once it has joined the group.
await dino.open(ROOM);

async function bothHear() {
  await talk(anna);
  await dino.hears();
}

for (const kind of ["Voice call", "Video call"]) {
  await step(`Dino takes her ${kind.toLowerCase()}, and both hear`, async () => {
    await anna.call(bert, kind, "Bert");
    await dino.acceptCall();
    await bothHear();
    if (kind === "Video call") await anna.sendsVideo();
    await anna.press("Hang up");
    await anna.isIdle();
    await dino.hasNoCall();
  });
}
await step("she takes Dino's call, and turns on her camera", async () => {
  await dino.call(ANNA);
  await anna.shows("Incoming voice call");
  await anna.press("Accept");
  await bothHear();
  await anna.press("Turn the camera on");
  await anna.sendsVideo();
  await bothHear();
  await dino.hangUp();
  await anna.isIdle();
});
await step("she declines, and her history has each call once", async () => {
  await dino.call(ANNA);
  await anna.press("Decline");
  await dino.showsDeclinedCall();
  await anna.reads("Declined");
  assert.equal((await anna.texts(`${MESSAGES} .call-row`)).length, 4);
});
await checkWindows();
await finish();
