// Each state of a relayed call meets each disturbance. Afterwards the call goes on or has ended, and nothing rings or records.
import assert from "node:assert/strict";
import { operate } from "./operator.js";
import { CALL, all, hangUp, step, talk, until } from "./party.js";

/** Each step leads to the next state. The probes hold the call there. */
const STATES = {
  async preparing(caller, callee) {
    await all([caller, callee], "hold", "devices");
    await caller.hold("offer");
    await caller.call(callee, "Video call");
    await caller.shows("Waiting for the microphone");
  },
  // The caller is `calling` in this state and the next.
  async ringing(caller, callee) {
    await caller.release("devices");
    await callee.shows("Incoming");
  },
  async answering(caller, callee) {
    await callee.press("Accept");
    await callee.shows("Waiting for the microphone");
  },
  async connecting(caller, callee) {
    await callee.release("devices");
    await all([caller, callee], "shows", "Connecting");
  },
  async active(caller, callee) {
    await caller.release("offer");
    await talk(caller, callee);
  },
  async reconnecting(caller, callee) {
    await operate("block_relay", true);
    await all([caller, callee], "shows", "Reconnecting");
  },
};
const ORDER = Object.keys(STATES);
const isRinging = (state) => state === "ringing" || state === "answering";

/** Each gets the state, the two pages, and a function that takes the call to `active`. */
const DISTURBANCES = {
  async "a second tab"(state, caller, callee, goOn) {
    const tabs = await all([caller, callee], "newTab");
    // It has not received the proposal, and finds it in the archive.
    if (isRinging(state)) await tabs[1].shows("Incoming");
    if (state === "ringing") {
      await until("one rings", async () =>
        (await all([callee, tabs[1]], "isRinging")).includes(true),
      );
      assert((await all([callee, tabs[1]], "isRinging")).includes(false), "both tabs ring");
    }
    await goOn();
    await all(tabs, "isIdle");
    for (const { page } of tabs) await page.close();
    await talk(caller, callee);
    await hangUp(caller, callee);
  },

  async "an answer elsewhere"(state, caller, callee, goOn, elsewhere) {
    if (isRinging(state)) {
      await elsewhere.press("Accept");
      await callee.lacks(CALL);
      // The permission arrives after the call has ended here.
      await callee.release("devices");
      await caller.release("offer");
      await talk(caller, elsewhere);
      await callee.isIdle();
      return hangUp(caller, elsewhere);
    }
    // That device has not learned of the first answer, and sends its own when it is connected again.
    await elsewhere.press("Accept");
    await elsewhere.shows("Connecting");
    await elsewhere.noticeCut();
    await elsewhere.isIdle();
    await goOn();
    await talk(caller, callee);
    await hangUp(caller, callee);
  },

  async "a cut WebSocket"(state, caller, callee, goOn) {
    await all([caller, callee], "cutSocket");
    await goOn();
    await caller.press("Turn the microphone off");
    await callee.shows("has turned the microphone off");
    if (state === "active") await callee.cutSocket();
    await hangUp(callee, caller);
  },

  async "a restart"(state, caller, callee, goOn) {
    await operate("restart", {});
    await goOn();
    // The relay has lost its ports, so only a restart of ICE brings media again.
    await all([caller, callee], "seesVideo");
    await talk(caller, callee);
    await hangUp(caller, callee);
  },

  async "the caller's closed tab"(state, caller, callee) {
    await caller.page.close();
    await callee.lacks(CALL);
    await callee.release("devices");
    await callee.isIdle();
  },

  async "the callee's closed tab"(state, caller, callee) {
    await callee.page.close();
    if (!isRinging(state)) return caller.isIdle();
    // His other devices go on ringing.
    await caller.shows("Ringing");
    await hangUp(caller);
  },

  async "a denied permission"(state, caller, callee, goOn) {
    if (!isRinging(state)) {
      await callee.press("Turn the camera off");
      await callee.set({ errors: { video: "NotAllowedError" } });
      await callee.press("Turn the camera on");
      await callee.shows("camera is blocked");
      await goOn();
    } else {
      await callee.set({ errors: { audio: "NotAllowedError" } });
      if (state === "ringing") await callee.press("Accept");
      await callee.release("devices");
      await callee.shows("Incoming", "microphone is blocked");
      await callee.set({ errors: {} });
      await callee.press("Accept");
      await STATES.active(caller, callee);
    }
    await callee.set({ errors: {} });
    await hangUp(caller, callee);
  },
};

/** Nobody else knows of a call that is being prepared, and scenario.js denies its permission. */
const applies = (state, disturbance) =>
  state !== "preparing" || !/elsewhere|callee's|denied/.test(disturbance);
/** The short form tries each disturbance in one state. A browser takes several seconds to get to `reconnecting`. */
const SHORT_FORM = {
  "a second tab": "ringing",
  "an answer elsewhere": "answering",
  "a cut WebSocket": "connecting",
  "a restart": "active",
  "the caller's closed tab": "active",
  "the callee's closed tab": "connecting",
  "a denied permission": "answering",
};

async function meet(state, disturbance, anna, bert) {
  const caller = disturbance.includes("caller's") ? await anna.newTab() : anna;
  const callee = disturbance.includes("callee's") ? await bert.newTab() : bert;
  const elsewhere = disturbance.includes("elsewhere") ? await bert.newTab() : undefined;
  await all([caller, callee, elsewhere].filter(Boolean), "set", { relayOnly: true });
  const reached = ORDER.indexOf(state) + 1;
  for (const name of ORDER.slice(0, reached)) {
    await STATES[name](caller, callee);
    if (name !== "ringing" || !elsewhere || isRinging(state)) continue;
    await elsewhere.shows("Incoming");
    await elsewhere.cutSocket({ isNoticed: false });
  }

  async function goOn() {
    for (const name of ORDER.slice(reached, ORDER.indexOf("active") + 1))
      await STATES[name](caller, callee);
    if (state !== "reconnecting") return;
    await operate("block_relay", false);
    await talk(caller, callee);
  }
  await DISTURBANCES[disturbance](state, caller, callee, goOn, elsewhere);
  await elsewhere?.page.close();
  await all([anna, bert], "isIdle");
}

export async function disturbEachState(anna, bert, isLong) {
  for (const disturbance of Object.keys(DISTURBANCES)) {
    for (const state of ORDER) {
      if (!applies(state, disturbance) || !(isLong || SHORT_FORM[disturbance] === state)) continue;
      await step(`${state}, and ${disturbance}`, () => meet(state, disturbance, anna, bert));
      if (state === "reconnecting") await operate("block_relay", false);
    }
  }
}
