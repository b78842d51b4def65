// Calls between pages in Chromium, on a server with the default configuration of its relay.
import assert from "node:assert/strict";
import { checkWindows, click, env, finish } from "./browser.js";
import { CHATS, MESSAGES } from "./chat.js";
import { disturbEachState } from "./disturbances.js";
import { createFamily, eider, operate } from "./operator.js";
import { CALL, address, all, connect, hangUp, party, step, talk, until } from "./party.js";

const IS_LONG = env.FORM === "long";
const LONG_NAME = "Maximiliane Freifrau von Oberhausen-Unterpfaffenhofen";

await createFamily("anna", "bert", "carla", "max");
await operate("add_account", "dora");
const [anna, bert] = await Promise.all([party("anna"), party("bert")]);
const rows = (one) => one.texts(`${MESSAGES} .call-row`);
const lastRow = (one, pattern) =>
  until(`the last call is ${pattern}`, async () => pattern.test((await rows(one)).at(-1)));
const hasCallScript = ({ page }) =>
  page.evaluate(() => performance.getEntries().some(({ name }) => name.includes("/chat/calls-")));

await step("a video call rings without revealing an address, and passes directly", async () => {
  assert(!(await hasCallScript(bert)));
  await anna.call(bert, "Video call");
  await bert.shows("Incoming video call");
  assert(await hasCallScript(bert));
  await anna.shows("Ringing");
  await until("it rings", bert.isRinging);
  await bert.inspect("call-ringing");
  assert.deepEqual(
    [await anna.count("connections"), await bert.count("connections"), await bert.count("tracks")],
    [0, 0, 0],
  );

  await bert.press("Accept");
  await talk(anna, bert);
  await all([anna, bert], "seesVideo");
  assert.notEqual(await anna.route(), "relay");
  assert(!(await bert.isRinging()));
  await bert.inspect("call-video");
});
await step(
  "she mutes, turns the camera off and on, chooses a device, and goes on chatting",
  async () => {
    await anna.press("Turn the microphone off");
    await bert.shows("has turned the microphone off");
    assert(
      await anna.page.evaluate(() =>
        window.probe.tracks.every((track) => track.enabled === (track.kind === "video")),
      ),
    );
    await anna.press("Turn the microphone on", "Turn the camera off");
    await bert.lacks(".call-video.peer");
    assert.deepEqual(await anna.liveTracks(), ["audio"]);
    await anna.press("Turn the camera on");
    await bert.seesVideo();

    await anna.press("Sound and camera");
    await anna.fill("Microphone", "Fake Audio Input 2");
    await until("it is in use", () =>
      anna.page.evaluate(
        () => window.probe.connections.at(-1).getSenders()[0].track?.label === "Fake Audio Input 2",
      ),
    );
    await anna.inspect("call-devices");
    await anna.press("Close", "Go on chatting");
    await anna.say("Look at this");
    await anna.seesVideo();
    await anna.inspect("call-bar");
    await talk(anna, bert);
    assert.deepEqual(await anna.liveTracks(), ["audio", "video"]);
  },
);
await step("hanging up ends every track, and the history has the call once", async () => {
  await hangUp(bert, anna);
  await bert.openChat(anna);
  await bert.reads("Look at this");
  for (const one of [anna, bert]) {
    await lastRow(one, /Video call \d+:\d\d/);
    assert.equal((await rows(one)).length, 1);
  }
});
await step("a voice call passes by the relay alone, and gains a screen and a camera", async () => {
  await all([anna, bert], "set", { relayOnly: true });
  await connect(bert, anna);
  assert.deepEqual(await all([anna, bert], "route"), ["relay", "relay"]);
  await anna.inspect("call-voice");
  await anna.press("Share the screen");
  await bert.seesVideo();
  await bert.press("Turn the camera on");
  await anna.seesVideo();
  await anna.press("Stop sharing the screen");
  await bert.lacks(".call-video.peer");
  await hangUp(anna, bert);
});
await step("both turn on their cameras at once", async () => {
  await connect(anna, bert);
  // Each offers before the other's offer has arrived.
  await all([anna, bert], "hold", "offer");
  await all([anna, bert], "press", "Turn the camera on");
  await all([anna, bert], "control", "Turn the camera off");
  await all([anna, bert], "release", "offer");
  await all([anna, bert], "seesVideo");
  await hangUp(anna, bert);
});
await step("a call passes without BUNDLE and without named sources, as with Dino", async () => {
  await all([anna, bert], "rewrite", /<(group|ssrc-group|source) xmlns.*?<\/\1>/g, "");
  await connect(anna, bert, "Video call");
  await all([anna, bert], "seesVideo");
  await hangUp(anna, bert);
  await all([anna, bert], "rewrite");
});
await step(
  "video that is added in one direction can be joined, and rejected video stops the camera",
  async () => {
    await connect(anna, bert);
    await anna.rewrite(/(content-add.*senders=)"both"/, '$1"initiator"');
    await anna.press("Turn the camera on");
    await bert.seesVideo();
    await bert.press("Turn the camera on");
    await anna.seesVideo();
    assert.equal((await bert.sent(/content-modify/)).length, 1);
    await hangUp(anna, bert);

    await connect(anna, bert);
    await bert.rewrite(/content-accept/, "content-reject");
    await anna.press("Turn the camera on");
    await until("he rejects it", async () => (await bert.sent(/content-reject/)).length > 0);
    await until("her camera stops", async () => (await anna.liveTracks()).join() === "audio");
    await talk(anna, bert);
    await hangUp(anna, bert);
    await all([anna, bert], "rewrite");
  },
);
await step(
  "a page that is opened by the notification's button answers that call only",
  async () => {
    await anna.call(bert);
    await bert.shows("Incoming");
    const [proposal] = (await anna.sent(/<propose/)).slice(-1);
    const tab = await bert.newTab();
    const answer = (answers, jid = anna.address) =>
      tab.page.evaluate(
        (data) => navigator.serviceWorker.dispatchEvent(new MessageEvent("message", { data })),
        { jid, answers },
      );
    const [, id] = proposal.match(/<propose[^>]* id="([^"]+)"/);
    await answer("an earlier call");
    await tab.shows("Incoming");
    await answer(id, address("carla"));
    await tab.shows("Incoming", "Accept");
    assert.equal(await tab.count("tracks"), 0);
    await answer(id);
    await talk(anna, tab);
    await hangUp(anna, tab, bert);
    await tab.page.close();
  },
);
await step("a call moves to the device from which she calls again", async () => {
  await connect(anna, bert);
  await bert.press("Share the screen");
  await anna.seesVideo();
  const tab = await anna.newTab();
  await tab.call(bert);
  await anna.isIdle();
  await talk(tab, bert);
  assert.deepEqual(await bert.liveTracks(), ["audio"]);
  await hangUp(tab, bert);
  await tab.page.close();
  await until("both have ended", async () =>
    (await rows(anna)).slice(-2).every((row) => /\d:\d\d/.test(row)),
  );
});
await step("two calls that cross become one", async () => {
  const before = (await rows(anna)).length;
  await all([anna, bert], "hold", "devices");
  await Promise.all([anna.call(bert), bert.call(anna)]);
  await all([anna, bert], "shows", "Waiting for the microphone");
  // Each proposes while the other's proposal is still on its way.
  await all([anna, bert], "cutSocket");
  await all([anna, bert], "release", "devices");
  await talk(anna, bert);
  await hangUp(anna, bert);
  await lastRow(anna, /\d:\d\d/);
  assert.equal((await rows(anna)).length, before + 1);
});
await step("only a missed call is unread, and a busy person misses one", async () => {
  await bert.page.keyboard.press("Escape");
  await bert.lacks("[role=log]");
  await anna.call(bert);
  await bert.press("Decline");
  await anna.shows("Declined");
  await anna.inspect("call-declined");
  await bert.sees(CHATS, "anna", "Voice call · Declined");
  await bert.lacks(CHATS, "unread");
  await anna.press("Call again");
  await bert.shows("Incoming");
  await hangUp(anna, bert);
  await bert.sees(CHATS, "anna", "Missed call", "1 unread");
  await anna.sees(CHATS, "bert", "Voice call · No answer");
  await bert.openChat(anna);
  await lastRow(bert, /Missed/);
  await bert.inspect("call-history");

  const carla = await party("carla");
  await bert.press("Call back");
  await anna.shows("Incoming");
  await anna.press("Accept");
  await talk(anna, bert);
  await carla.call(bert);
  await carla.shows("In another call");
  await hangUp(anna, bert);
  await bert.sees(CHATS, "anna", "call · Answered");
  await bert.sees(CHATS, "carla", "Missed call", "1 unread");
  await carla.press("Close");
  await carla.sees(CHATS, "bert", "Voice call · In another call");
  await carla.lacks(CHATS, "unread");
  await carla.page.close();
});
await step("a browser without keys asks while it cannot see behind a call", async () => {
  const carla = await party("carla", undefined, { isTrusted: false });
  await carla.sees(CHATS, "bert", "Voice call");
  await carla.cutSocket({ isNoticed: false });
  await carla.openChat(bert);
  await carla.say("Call me back");
  await carla.noticeCut();
  await carla.sees("p", "may be encrypted");
  await carla.press("Cancel");
  assert.deepEqual(await carla.sent(/Call me back/), []);

  await carla.reads("In another call");
  await carla.press("Send");
  await bert.sees(CHATS, "carla", "Call me back");
  await carla.page.close();
});
await step("a call stops a voice recording, which then waits", async () => {
  await bert.openChat(anna);
  await bert.record();
  await anna.call(bert);
  await bert.shows("Incoming");
  await until("the recording stops", async () => (await bert.liveTracks()).length === 0);

  // He can start another one while it rings.
  await bert.press("Go on chatting", "Remove");
  await bert.record();
  await bert.press("Accept");
  await talk(anna, bert);
  await bert.lacks(".recording");
  await hangUp(anna, bert);
  await bert.press("Remove");
});
await step("the duration leaves out the wait for the server", async () => {
  await anna.call(bert);
  await bert.shows("Incoming");
  const acceptedAt = performance.now();
  await bert.press("Accept");
  await talk(anna, bert);
  await anna.cutSocket({ isNoticed: false });
  await anna.press("Hang up");
  await anna.isIdle();
  const untilHangUp = Math.ceil((performance.now() - acceptedAt) / 1000);
  await bert.shows("Reconnecting");
  await anna.noticeCut();
  await bert.isIdle();

  const [, id] = (await anna.sent(/<propose/)).at(-1).match(/<propose[^>]* id="([^"]+)"/);
  async function statedSeconds(one) {
    const finish = await until("it sends its duration", async () =>
      (await one.sent(/<finish/)).find((frame) => frame.includes(id)),
    );
    return Number(finish.match(/(\d+)<\/seconds>/)[1]);
  }
  const [hers, his] = await Promise.all([anna, bert].map(statedSeconds));
  assert(hers <= untilHangUp, `she states ${hers} s, but hung up within ${untilHangUp} s`);
  // His is the shorter one if his page was slow to notice that the call had connected.
  const seconds = Math.min(hers, his);
  const shown = `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
  for (const one of [anna, bert]) await lastRow(one, new RegExp(` ${shown}$`));
});
await step("the controls fit small screens, also with a long name", async () => {
  await eider("user", "profile", address("max"), "--name", LONG_NAME);
  const max = await party("max");
  await max.call(bert, "Video call");
  await bert.shows("Incoming", LONG_NAME);
  await bert.fitsSmallScreens("ringing");
  await bert.press("Accept");
  await talk(max, bert);
  await bert.seesVideo();
  await bert.fitsSmallScreens("video");
  await bert.press("Go on chatting");
  await bert.fitsSmallScreens("bar");
  await hangUp(max, bert);
  await max.page.close();
});
await step("denied, missing and busy devices each have their message", async () => {
  for (const [error, microphone, camera] of [
    ["NotAllowedError", "microphone is blocked", "camera is blocked"],
    ["NotFoundError", "No microphone", "No camera"],
    ["NotReadableError", "microphone does not start", "camera does not start"],
  ]) {
    await anna.set({ errors: { audio: error } });
    await anna.call(bert);
    await anna.shows(microphone);
    await anna.press("Close");
    await anna.set({ errors: { video: error } });
    await anna.call(bert, "Video call");
    await anna.shows(camera);
    await bert.shows("Incoming");
    if (error === "NotFoundError") {
      await bert.press("Accept");
      await talk(anna, bert);
      await anna.seesVideo();
    }
    await hangUp(anna, bert);
  }
  await anna.set({ errors: {} });
});
await step("a stranger does not ring, but a member of his private group does", async () => {
  const dora = await party("dora");
  const told = (await bert.sent(/<ringing|<received/)).length;
  await dora.call(bert);
  await bert.sees(CHATS, "dora", "call");
  await dora.shows("Calling", "Calls ring only between contacts");
  await dora.fitsSmallScreens("stranger");
  await bert.lacks(CALL);
  assert.equal((await bert.sent(/<ringing|<received/)).length, told);
  await dora.press("Add to contacts");
  await dora.shows("Your contact request was sent");
  await hangUp(dora);

  const room = `cousins@conference.${env.EIDER_HOST}`;
  await eider(
    "room",
    "create",
    room,
    "membersonly=1",
    "whois=anyone",
    "--owner",
    address("dora"),
    "--member",
    bert.address,
  );
  await connect(dora, bert);
  await hangUp(dora, bert);

  // A block ends the ringing.
  await dora.call(bert);
  await bert.shows("Incoming");
  await dora.lacks(".call-stranger");
  await bert.press("Go on chatting");
  await bert.openChat(dora);
  await click(bert.page, ".chat-header h2 button");
  await bert.press("Block");
  await bert.sees("dialog .form", "Block");
  await bert.press("Block");
  await bert.isIdle();
  await bert.press("Close");
  await bert.lacks("dialog[open]");
  await hangUp(dora);
  await dora.page.close();
});

// A restart makes the browser log its refused connections.
await checkWindows();
await disturbEachState(anna, bert, IS_LONG);

if (IS_LONG) {
  await step("a call whose caller vanishes stops ringing, and is missed", async () => {
    const tab = await anna.newTab();
    await tab.call(bert);
    await bert.shows("Incoming");
    await tab.cutSocket();
    await tab.page.close();
    await until("it stops", async () => !(await bert.page.$(CALL)), 90_000);
    await bert.isIdle();
    await bert.openChat(anna);
    await lastRow(bert, /Missed/);
  });
  await step("without a relay, both pages say why the call has failed", async () => {
    await operate("restart", { relay: false });
    await all([anna, bert], "lacks", ".connection .note");
    await anna.call(bert);
    await bert.shows("Incoming");
    await bert.press("Accept");
    for (const one of [anna, bert]) {
      await until("it fails", async () => /no relay/.test(await one.texts(CALL)));
      await one.press("Close");
      await one.isIdle();
    }
  });
  await step("a host without calls has no button, and tells no caller that it rings", async () => {
    await operate("restart", { chat_calls: false });
    const tab = await bert.newTab();
    await anna.call(bert);
    await bert.shows("Incoming");
    await tab.open("anna");
    await tab.reads("Voice call");
    await tab.lacks(`${CALL}, .call-kind, ${MESSAGES} .link`);
    assert.deepEqual(await tab.sent(/<ringing|<received|jingle/), []);
    await hangUp(anna, bert);
  });
}
await finish();
