// Calls with a peer that answers as Monal's source does (MLCall.m), and on platforms whose WebRTC differs from Chromium's.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { JingleSession } from "../../web/client/calls/session.js";
import { Signal } from "../../web/client/src/live.js";
import { parse } from "../../web/client/vendor/xmpp.js";
import { FakeClock, replace } from "./support/fake-clock.js";

const PUBLIC_ADDRESS = "203.0.113.7";
const CANDIDATES = {
  host: "192.168.0.2 5000 typ host",
  srflx: `${PUBLIC_ADDRESS} 5000 typ srflx raddr 192.168.0.2 rport 5000`,
  relay: `198.51.100.1 6000 typ relay raddr ${PUBLIC_ADDRESS} rport 5000`,
};
const SERVICES = `<services xmlns='urn:xmpp:extdisco:2'><service type='stun' host='example.org'/>
  <service type='turn' host='example.org' transport='tcp' username='u' password='p'/>
  <service type='turn' host='example.org' transport='udp' username='u' password='p'/></services>`;

/** Like that of react-native-webrtc, it has no `getConfiguration`, and does not hide a related address. */
class PeerConnection {
  connectionState = "new";
  #transceivers = [];

  setConfiguration(configuration) {
    this.configuration = configuration;
  }
  close() {}
  getTransceivers = () => this.#transceivers;
  addTransceiver(media) {
    const sender = { track: null, replaceTrack: (track) => (sender.track = track) };
    const mid = String(this.#transceivers.length);
    this.#transceivers.push({ media, mid, sender, receiver: {} });
    return this.#transceivers.at(-1);
  }
  createOffer = () => this.#describe("offer");
  createAnswer = () => this.#describe("answer");
  setRemoteDescription({ sdp }) {
    for (const [, media] of [...sdp.matchAll(/^m=(\w+)/gm)].slice(this.#transceivers.length))
      this.addTransceiver(media);
    this.signalingState = "stable";
  }
  setLocalDescription(description) {
    this.signalingState = description.type === "offer" ? "have-local-offer" : "stable";
    if (description.type === "rollback") return;
    if (!this.localDescription) setTimeout(() => this.gather());
    this.localDescription = description;
  }
  gather() {
    const { iceServers = [], iceTransportPolicy } = this.configuration ?? {};
    const types = iceTransportPolicy === "relay" ? [] : ["host", "srflx"];
    if (iceServers.some(({ credential }) => credential)) types.push("relay");
    for (const type of types) this.find(type);
  }
  find(type) {
    const candidate = `candidate:1 1 udp 1 ${CANDIDATES[type]}`;
    this.onicecandidate({ candidate: { candidate, sdpMid: "0" } });
  }
  #describe(type) {
    const sections = this.#transceivers.flatMap(({ media, mid }) => [
      `m=${media} 9 UDP/TLS/RTP/SAVPF 96`,
      `a=mid:${mid}`,
      "a=rtpmap:96 x/8000",
      "a=ice-ufrag:anna",
      "a=ice-pwd:secret",
      "a=fingerprint:sha-256 AB:CD",
      `a=setup:${type === "offer" ? "actpass" : "active"}`,
    ]);
    return { type, sdp: ["v=0", ...sections, ""].join("\r\n") };
  }
}

/**
 * It answers the first description, refuses a second one, and ignores other actions. The older version reads one candidate of a
 * request. The newer one reads all, and answers none.
 */
class Monal {
  account = "anna@example.org";
  requests = [];
  candidates = [];
  losesResult = false;
  #hasDescription = false;

  constructor(version) {
    this.version = version;
  }
  next = () => new Promise(() => {});
  async request(type, payload) {
    if (type === "get") return parse(SERVICES);
    this.requests.push(payload);
    const { action } = payload.attrs;
    if (action === "session-initiate" || action === "session-accept") {
      if (this.#hasDescription) throw { code: "conflict" };
      this.#hasDescription = true;
      if (!this.losesResult) return undefined;
    } else if (action === "transport-info") {
      const all = payload.getChild("content").getChild("transport").getChildren("candidate");
      const read = this.version === "older" ? all.slice(0, 1) : all;
      this.candidates.push(...read.map(({ attrs }) => attrs.type));
      if (this.version === "older") return undefined;
    }
    return this.next();
  }
  notices = () =>
    this.requests
      .filter(({ attrs }) => attrs.action === "session-info")
      .map((one) => one.getChildElements()[0].name);
}

function description(action, isVideo) {
  const contents = (isVideo ? ["audio", "video"] : ["audio"]).map(
    (media, name) => `<content creator='initiator' name='${name}'>
    <description xmlns='urn:xmpp:jingle:apps:rtp:1' media='${media}'><payload-type id='96' name='x'/></description>
    <transport xmlns='urn:xmpp:jingle:transports:ice-udp:1' ufrag='bert' pwd='secret'>
    <fingerprint xmlns='urn:xmpp:jingle:apps:dtls:0' hash='sha-256'>AB:CD</fingerprint></transport></content>`,
  );
  const group = "<group xmlns='urn:xmpp:jingle:apps:grouping:0' semantics='BUNDLE'/>";
  return parse(
    `<jingle xmlns='urn:xmpp:jingle:1' action='${action}' sid='c'>${group}${contents.join("")}</jingle>`,
  );
}

/** Returns 200 ms after the start of a session. The camera is off, which a video call announces with a notice. */
async function call(t, options = {}) {
  const { role = "initiator", isVideo = false, policy = "all" } = options;
  const { monal = new Monal("newer"), connection = new PeerConnection() } = options;
  const [clock, online, events] = [new FakeClock(t), new Signal(), []];
  const capture = { tracks: { microphone: {} }, stopVideo: () => (capture.video = undefined) };
  const session = new JingleSession({
    session: { connection: monal, stanzas: new Signal(), online },
    connection,
    configuration: { iceTransportPolicy: policy },
    capture,
    id: "c",
    device: "bert@example.org/phone",
    role,
    isVideo,
    report: ({ type }) => type !== "initiated" && events.push(type),
    onChange() {},
  });
  t.after(() => session.close());

  await clock.pass(100);
  const action = role === "initiator" ? "session-accept" : "session-initiate";
  session.receive(description(action, isVideo), () => {});
  await clock.pass(100);
  connection.connectionState = "connected";
  return { clock, online, events, capture, session, monal, connection };
}

describe("Monal", () => {
  for (const version of ["older", "newer"])
    for (const role of ["initiator", "responder"])
      for (const isVideo of [false, true])
        test(`${version}: learns each candidate of the ${role} of a ${isVideo ? "video" : "voice"} call at once`, async (t) => {
          const { monal, events } = await call(t, { monal: new Monal(version), role, isVideo });
          assert.deepEqual([monal.candidates, events], [["host", "srflx", "relay"], []]);
        });

  test("gets the latest notice last, and no endless repetitions", async (t) => {
    const { clock, online, capture, session, monal } = await call(t);
    for (const isMuted of [true, false]) {
      capture.isMuted = isMuted;
      session.update();
      await clock.pass(100);
    }
    assert.deepEqual(monal.notices(), ["mute", "unmute"]);
    await clock.pass(600_000);
    assert.deepEqual(monal.notices(), ["mute", "unmute", "unmute", "unmute"]);
    online.emit();
    await clock.pass(100);
    assert.equal(monal.notices().length, 5);
  });

  test("ignores added video, which holds nothing up and turns the camera off again", async (t) => {
    const { clock, capture, session, monal, connection, events } = await call(t);
    capture.video = {};
    session.update();
    await clock.pass(100);
    assert.equal(monal.requests.at(-1).attrs.action, "content-add");

    connection.find("relay");
    await clock.pass(2000);
    assert.equal(monal.candidates.length, 4);
    await clock.pass(30_000);
    assert.deepEqual([capture.video, connection.signalingState, events], [undefined, "stable", []]);
  });

  for (const role of ["initiator", "responder"])
    test(`refuses the ${role}'s repeated description, and the call goes on`, async (t) => {
      const monal = Object.assign(new Monal("older"), { losesResult: true });
      const { clock, events } = await call(t, { monal, role });
      await clock.pass(2000);
      assert.deepEqual(monal.candidates, ["host", "srflx", "relay"]);
      await clock.pass(10_000);
      assert.match(monal.requests.at(-1).attrs.action, /^session-/);
      assert.deepEqual(events, []);
    });
});

describe("relays", () => {
  function refusing(t, pattern) {
    replace(t, console, "warn", () => {});
    return new (class extends PeerConnection {
      setConfiguration(configuration) {
        if (configuration.iceServers.some(({ urls }) => pattern.test(urls)))
          throw new SyntaxError();
        super.setConfiguration(configuration);
      }
    })();
  }

  test("an entry that the platform refuses does not take the others with it", async (t) => {
    const { connection, session } = await call(t, { connection: refusing(t, /\?/) });
    const urls = connection.configuration.iceServers.map((one) => one.urls);
    assert.deepEqual([urls, session.lacksRelay], [["stun:example.org", "turn:example.org"], false]);
  });

  test("the session lacks a relay if the platform refuses all of them", async (t) => {
    const { session } = await call(t, { connection: refusing(t, /^turn/) });
    assert(session.lacksRelay);
  });

  test("relayOnly reveals no address, and fails on a platform that ignores it", async (t) => {
    const { clock, monal, connection, events } = await call(t, { policy: "relay" });
    assert.deepEqual([monal.candidates, events], [["relay"], []]);
    connection.find("srflx");
    await clock.pass(100);
    assert.deepEqual(events, ["failed"]);
    assert(!monal.requests.join().includes(PUBLIC_ADDRESS));
  });
});
