// Plays the scenes with real Dino and Gajim, and records what they send.
import { checkWindows, env, finish, screenshot, step } from "./browser.js";
import { login } from "./chat.js";
import { versionOf } from "./desktop.js";
import { startDino } from "./dino.js";
import { ANNA, BERT, CLARA, createFamily } from "./family.js";
import { startGajim } from "./gajim.js";
import { Recorder } from "./recording.js";
import { startRelay } from "./relay.js";
import { SCENES } from "./scenes.js";

await createFamily();
const recorder = new Recorder();
recorder.begin(SCENES[0].name);
startRelay(recorder);
const [anna, Dino, Gajim] = await Promise.all([
  login(ANNA),
  startDino(BERT, {}),
  startGajim(CLARA, {}),
]);

let passed = 0;
for (const [index, { name, page, apps, result }] of SCENES.entries()) {
  if (index > 0) recorder.begin(name);
  await step(name, async () => {
    await page?.(anna);
    await apps({ Dino, Gajim });
    await result(anna);
    passed++;
  });
  for (const app of [Dino, Gajim]) app.desktop.screenshot(`apps-${index}`);
  await screenshot(anna.page, `apps-${index}`);
}
await checkWindows();
if (env.RECORD && passed === SCENES.length)
  recorder.save(`Dino ${versionOf("dino-im")} and Gajim ${versionOf("gajim")}`);
await finish();
