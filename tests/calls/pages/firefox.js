// Calls between Firefox and Chromium, in both directions, directly and by the relay alone.
import puppeteer from "puppeteer-core";
import { discard, finish } from "./browser.js";
import { createFamily, operate } from "./operator.js";
import { all, connect, hangUp, party, step, talk } from "./party.js";

const firefox = await puppeteer.launch({
  browser: "firefox",
  executablePath: "/usr/bin/firefox-esr",
  acceptInsecureCerts: true,
  extraPrefsFirefox: {
    "media.navigator.streams.fake": true,
    "media.navigator.permission.disabled": true,
    "media.autoplay.default": 0,
  },
});
await createFamily("anna", "bert");
const [anna, bert] = await Promise.all([party("anna"), party("bert", await firefox.newPage())]);

for (const [name, caller, callee] of [
  ["Chromium calls Firefox", anna, bert],
  ["Firefox calls Chromium", bert, anna],
]) {
  await step(`${name} with video`, async () => {
    await all([anna, bert], "set", { relayOnly: false });
    await connect(caller, callee, "Video call");
    await all([anna, bert], "seesVideo");
    await hangUp(caller, callee);
  });
  await step(`${name} by the relay, video is added, and the server restarts`, async () => {
    await all([anna, bert], "set", { relayOnly: true });
    await connect(caller, callee);
    await callee.press("Turn the camera on");
    await caller.seesVideo();
    await operate("restart", {});
    await caller.seesVideo();
    await talk(anna, bert);
    await hangUp(callee, caller);
  });
}
await discard(firefox);
await finish();
