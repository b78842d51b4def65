// A person who calls in /chat, and what can be seen of her browser: its connections, its tracks and its ringtone.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { problemsOf } from "./admin.js";
import {
  TIMEOUT_MS,
  click,
  env,
  finish,
  freshWindow,
  screenshot,
  step as report,
  watch,
} from "./browser.js";
import { visit } from "./chat.js";

export const CALL = ".call[open], .call-bar";
export const address = (name) => `${name}@${env.EIDER_HOST}`;

export async function until(what, holds, timeoutMs = 2 * TIMEOUT_MS) {
  for (const end = performance.now() + timeoutMs; performance.now() < end; await sleep(100)) {
    const result = await holds();
    if (result) return result;
  }
  throw new Error(`not in time: ${what}`);
}

/** A failed step leaves a call behind, so each later one would only wait for its timeout. */
export async function step(name, work) {
  let hasPassed = false;
  await report(name, () => work().then(() => (hasPassed = true)));
  if (!hasPassed) await finish();
}

/** Runs in the page. It only observes, until a test changes one of the fields of `probe`. */
function installProbe() {
  const probe = {
    connections: [],
    tracks: [],
    tones: [],
    sockets: [],
    sent: [],
    relayOnly: false,
    /** By `audio` and `video`, the name of the error that the device gives. */
    errors: {},
    /** While one is set, the permission prompt or the offer waits for it. */
    holds: {},
    /** While this is an array, it collects the sending of frames. */
    delayed: undefined,
    isGoingBack: false,
    rewrite: (frame) => frame,
  };
  window.probe = probe;

  window.RTCPeerConnection = class extends RTCPeerConnection {
    constructor(configuration) {
      super({ ...configuration, ...(probe.relayOnly && { iceTransportPolicy: "relay" }) });
      probe.connections.push(this);
    }

    async createOffer(options) {
      await probe.holds.offer?.promise;
      return super.createOffer(options);
    }
  };

  for (const name of ["getUserMedia", "getDisplayMedia"]) {
    const request = navigator.mediaDevices[name].bind(navigator.mediaDevices);
    navigator.mediaDevices[name] = async (constraints) => {
      await probe.holds.devices?.promise;
      const error = Object.keys(constraints).find((kind) => probe.errors[kind]);
      if (error) throw new DOMException("The test says so.", probe.errors[error]);
      // A small picture saves the CPU time of encoding it.
      const video = constraints.video && {
        ...constraints.video,
        width: 320,
        height: 180,
        frameRate: 10,
      };
      const stream = await request({ ...constraints, video });
      probe.tracks.push(...stream.getTracks());
      return stream;
    };
  }

  const { start } = AudioBufferSourceNode.prototype;
  AudioBufferSourceNode.prototype.start = function (...times) {
    probe.tones.push(this.context);
    start.apply(this, times);
  };

  const { send } = WebSocket.prototype;
  WebSocket.prototype.send = function (frame) {
    if (!probe.sockets.includes(this)) probe.sockets.push(this);
    const rewritten = probe.rewrite(frame);
    probe.sent.push(rewritten);
    if (this.isCut) return;
    if (!probe.delayed) send.call(this, rewritten);
    else probe.delayed.push(() => this.readyState === WebSocket.OPEN && send.call(this, rewritten));
  };

  const { go } = History.prototype;
  History.prototype.go = function (steps) {
    probe.isGoingBack = true;
    go.call(this, steps);
  };
  addEventListener("popstate", () => (probe.isGoingBack = false));
}

/** Runs in the page. */
async function readStatistics() {
  const all = [...((await window.probe.connections.at(-1)?.getStats())?.values() ?? [])];
  const sum = (field) =>
    all.reduce((total, one) => total + ((one.type === "inbound-rtp" && one[field]) || 0), 0);
  const selected = all.find((one) => one.type === "transport")?.selectedCandidatePairId;
  const pair = all.find((one) => one.id === selected || one.selected);
  const local = all.find((one) => one.id === pair?.localCandidateId);
  return {
    energy: sum("totalAudioEnergy"),
    packets: sum("packetsReceived"),
    frames: sum("framesDecoded"),
    isVideoReceived: all.some(
      ({ type, kind }) => type === "remote-inbound-rtp" && kind === "video",
    ),
    route: local?.candidateType,
  };
}

/** Runs in the page. The parts of a call that are out of view, cut off or broken into lines. */
function findHidden(selector) {
  const parts = document.querySelector(selector).querySelectorAll("button, p, [role=timer]");
  const isHidden = (part) => {
    const { left, top, right, bottom } = part.getBoundingClientRect();
    const frames = [part.parentElement, part.closest(selector), document.documentElement];
    const isInside = (frame) =>
      left >= frame.left - 1 && right <= frame.right + 1 && bottom <= frame.bottom + 1 && top >= 0;
    return (
      part.getClientRects().length > 1 ||
      !frames.every((frame) => isInside(frame.getBoundingClientRect()))
    );
  };
  return [...parts].filter(isHidden).map((part) => part.ariaLabel ?? part.textContent.trim());
}

/** Opens /chat in a page, by default in a fresh window. Without a name, the page's browser must be logged in. */
export async function party(name, page, { isTrusted = true } = {}) {
  page ??= await freshWindow();
  await page.evaluateOnNewDocument(installProbe);
  const user = await visit(page);
  if (!isTrusted) await user.press("This is a trusted device");
  await (name ? user.logIn(name) : user.hasList());

  const statistics = () => page.evaluate(readStatistics);
  async function grows(field, by) {
    let before;
    await until(`${name} receives ${field}`, async () => {
      const now = (await statistics())[field];
      before = Math.min(before ?? now, now);
      return now > before + by;
    });
  }

  const self = {
    ...user,
    address: name && address(name),
    set: (fields) => page.evaluate((fields) => void Object.assign(window.probe, fields), fields),
    hold: (what) =>
      page.evaluate((what) => void (window.probe.holds[what] = Promise.withResolvers()), what),
    release: (what) => page.evaluate((what) => window.probe.holds[what].resolve(), what),
    /** Changes what the page sends, to imitate another app. Without arguments, it changes nothing. */
    rewrite: ({ source, flags } = /^$/, replacement = "") =>
      page.evaluate(
        (source, flags, replacement) =>
          void (window.probe.rewrite = (frame) =>
            frame.replace(new RegExp(source, flags), replacement)),
        source,
        flags,
        replacement,
      ),
    count: (field) => page.evaluate((field) => window.probe[field].length, field),
    sent: (pattern) =>
      page.evaluate(
        (source) => window.probe.sent.filter((frame) => frame.match(source)),
        pattern.source,
      ),
    async shows(...texts) {
      let shown;
      await until(texts.join(), async () => {
        shown = (await user.texts(CALL)).join();
        return texts.every((text) => shown.includes(text));
      }).catch(() => assert.fail(`${name ?? "a tab"} shows "${shown}", and not "${texts}"`));
    },
    async fitsSmallScreens(screen) {
      const viewport = page.viewport();
      for (const [width, height] of [
        [320, 568],
        [390, 844],
        [720, 340],
        [1440, 900],
      ]) {
        await page.setViewport({ width, height });
        // The page takes its new height at the next frame's resize event.
        await page.waitForFunction(
          (height) => document.body.offsetHeight === height,
          { polling: 50 },
          height,
        );
        await screenshot(page, `call-${screen}-${width}x${height}`);
        const problems = [...(await page.evaluate(findHidden, CALL)), ...(await problemsOf(page))];
        assert.deepEqual(problems, [], `${screen} at ${width}x${height}: ${problems}`);
      }
      await page.setViewport(viewport);
    },
    route: async () => (await statistics()).route,
    /** The energy alone could be that of the noise with which a browser hides a gap. */
    hears: () => Promise.all([grows("packets", 0), grows("energy", 0)]),
    /** Waits until the other side reports video packets, for an app whose frames cannot be counted. */
    sendsVideo: () =>
      until(`${name} sends video`, async () => (await statistics()).isVideoReceived),
    /** Waits for decoded frames, and for a picture of them. */
    async seesVideo() {
      await grows("frames", 2);
      await page.waitForFunction(
        () => document.querySelector(".call-video:is(.peer, .floating)")?.videoWidth > 0,
        { polling: 50 },
      );
    },
    isRinging: () =>
      page.evaluate(() => window.probe.tones.some(({ state }) => state === "running")),
    liveTracks: () =>
      page.evaluate(() =>
        window.probe.tracks
          .filter(({ readyState }) => readyState === "live")
          .map(({ kind }) => kind)
          .sort(),
      ),

    async openChat(other, title = other.address.split("@")[0]) {
      // The screen of the last call leaves the browser's history in a moment, which can undo a navigation.
      const open = (address, title) => {
        if (document.querySelector(".chat")?.getAttribute("aria-label") === title) return true;
        if (!window.probe.isGoingBack) location.hash = `#chat=${address}`;
      };
      await until("the chat is open", () => page.evaluate(open, other.address, title));
    },
    async call(other, kind = "Voice call", title) {
      await self.openChat(other, title);
      await click(page, `.chat-header [aria-label="${kind}"]`);
    },
    /**
     * The connection dies without a notice to the server. Until the page notices, all that it sends is lost.
     * Without `isNoticed`, a new connection waits for `noticeCut`, because the page also gives up on a silent one by itself.
     */
    cutSocket: ({ isNoticed = true } = {}) =>
      page.evaluate((isNoticed) => {
        const socket = window.probe.sockets.at(-1);
        Object.assign(socket, { isCut: true, onmessage: null, close() {} });
        window.probe.noticeCut = socket.onclose;
        if (isNoticed) setTimeout(socket.onclose, 1000);
        else window.probe.delayed = [];
      }, isNoticed),
    noticeCut: () =>
      page.evaluate(({ probe } = window) => {
        for (const send of probe.delayed) send();
        probe.delayed = undefined;
        probe.noticeCut();
      }),
    /** Waits until nothing is left of a call: no screen, no tone, no track and no connection. */
    async isIdle() {
      await user.lacks(CALL);
      await until(`${name} is silent`, async () => !(await self.isRinging()));
      assert.deepEqual(await self.liveTracks(), []);
      const isOpen = ({ connections } = window.probe) =>
        connections.some(({ signalingState }) => signalingState !== "closed");
      assert(!(await page.evaluate(isOpen)), "a connection is open");
    },
    newTab: async () => ({
      ...(await party(undefined, watch(await page.browserContext().newPage()))),
      address: self.address,
    }),
  };
  return self;
}

export const all = (parties, method, ...values) =>
  Promise.all(parties.map((one) => one[method](...values)));

export async function talk(...parties) {
  await all(parties, "shows", "Connected");
  await all(parties, "hears");
}

export async function connect(caller, callee, kind) {
  await caller.call(callee, kind);
  await callee.shows("Incoming");
  await callee.press("Accept");
  await talk(caller, callee);
}

export async function hangUp(...parties) {
  await parties[0].press("Hang up");
  await all(parties, "isIdle");
}
