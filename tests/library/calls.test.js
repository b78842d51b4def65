// Calls without a browser or a server: their states, their rows in the history, the mapping to SDP, and who may ring.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { Callers } from "../../web/client/calls/callers.js";
import { Capture } from "../../web/client/calls/capture.js";
import {
  readCandidates,
  readContent,
  readSdp,
  writeCandidate,
  writeContent,
  writeSdp,
} from "../../web/client/calls/contents.js";
import { calls } from "../../web/client/calls/index.js";
import { answer, Requests } from "../../web/client/calls/requests.js";
import { JingleSession } from "../../web/client/calls/session.js";
import { next } from "../../web/client/calls/states.js";
import { createChat } from "../../web/client/index.js";
import { FEATURES_WITH_CALLS } from "../../web/client/src/calls.js";
import { Signal } from "../../web/client/src/live.js";
import { fold } from "../../web/client/src/messages/fold.js";
import { Folder } from "../../web/client/src/messages/folder.js";
import { readRecord } from "../../web/client/src/messages/record.js";
import { capabilities } from "../../web/client/src/protocol/discovery.js";
import { parse } from "../../web/client/vendor/xmpp.js";
import { FakeClock } from "./support/fake-clock.js";
import { ACCOUNT, FakeServer } from "./support/fake-server.js";

const BERT = "bert@example.org";
const JMI = "xmlns='urn:xmpp:jingle-message:0'";
const RTP = "xmlns='urn:xmpp:jingle:apps:rtp:1'";
const propose = (id, media = "audio") =>
  `<propose ${JMI} id='${id}'><description ${RTP} media='${media}'/></propose>`;
const step = (name, id, inner = "") => `<${name} ${JMI} id='${id}'>${inner}</${name}>`;
const reason = (name) => `<reason xmlns='urn:xmpp:jingle:1'><${name}/></reason>`;

describe("states", () => {
  const from = `${BERT}/phone`;
  const EVENTS = {
    start: { type: "start", id: "m", peer: BERT, isVideo: false },
    propose: { type: "propose", id: "m", from, isVideo: false },
    "propose lower": { type: "propose", id: "a", from, isVideo: false },
    "propose higher": { type: "propose", id: "z", from, isVideo: false },
    "propose by carla": { type: "propose", id: "c", from: "carla@example.org/x", isVideo: false },
    "reject busy": { type: "reject", from, isBusy: true },
    "reject late": { type: "reject", from, isUnanswered: true },
    "reject by another device": { type: "reject", from: `${BERT}/desk` },
    "reject tie": { type: "reject", from, isTieBreak: true },
    "retract tie": { type: "retract", from, isTieBreak: true },
    "finish by another device": { type: "finish", from: `${BERT}/desk` },
    "timeout without relay": { type: "timeout", lacksRelay: true },
    ...Object.fromEntries(
      ["ringing", "proceed", "reject", "retract", "finish"].map((type) => [type, { type, from }]),
    ),
    ...Object.fromEntries(
      `accept hang-up leave devices-ready devices-failed confirmed answered-elsewhere busy-elsewhere undeliverable initiated connected
        interrupted terminated timeout failed`
        .split(/\s+/)
        .map((type) => [type, { type }]),
    ),
  };
  const ANSWERED = ["propose", "accept", "devices-ready"];
  const PATHS = {
    idle: [],
    preparing: ["start"],
    calling: ["start", "devices-ready"],
    "connecting as the caller": ["start", "devices-ready", "proceed"],
    ringing: ["propose"],
    answering: ["propose", "accept"],
    "connecting as the callee": ANSWERED,
    "connecting and confirmed": [...ANSWERED, "confirmed"],
    "connecting with a session": [...ANSWERED, "initiated"],
    active: [...ANSWERED, "initiated", "connected"],
    reconnecting: [...ANSWERED, "initiated", "connected", "interrupted"],
    ended: ["start", "hang-up"],
  };

  const idle = {
    start: "preparing m: open-devices",
    propose: "ringing m: ringing m",
    "propose lower": "ringing a: ringing a",
    "propose higher": "ringing z: ringing z",
    "propose by carla": "ringing c: ringing c",
  };
  const busy = (state) => ({
    "propose by carla": `${state} m: reject c busy automatic, report-missed`,
  });
  const both = (names, result) => Object.fromEntries(names.map((name) => [name, result]));
  const crossed = { "propose lower": "answering a:", "propose higher": "answering z:" };
  const ringing = {
    "hang-up": "hung-up m: reject m busy",
    ...both(["leave", "answered-elsewhere", "retract tie"], "elsewhere m:"),
    ...both(
      [
        "retract",
        "finish",
        "finish by another device",
        "busy-elsewhere",
        "timeout",
        "timeout without relay",
      ],
      "missed m: report-missed",
    ),
  };
  const moved = (id) =>
    `connecting ${id}: terminate expired, finish m expired ${id}, open-session, proceed ${id}`;
  const inSession = (state, end, notice = "terminate") => ({
    ...busy(state),
    "propose lower": moved("a"),
    "propose higher": moved("z"),
    ...both(["finish", "terminated"], `peer-hung-up m: finish m ${end}`),
    ...both(["hang-up", "leave"], `hung-up m: ${notice} ${end}, finish m ${end}`),
  });
  const notConnected = (notice) => `m: ${notice} failed-transport, finish m failed-transport`;
  const connecting = (notice) => ({
    ...inSession("connecting", "cancel", notice),
    connected: "active m:",
    ...both(["timeout", "failed"], `failed ${notConnected(notice)}`),
    "timeout without relay": `no-relay ${notConnected(notice)}`,
  });
  const retracted = both(["retract", "retract tie"], "peer-hung-up m:");
  const lost = both(
    ["timeout", "timeout without relay", "failed"],
    "lost m: terminate connectivity-error, finish m connectivity-error",
  );

  /** The state or the ending, the call's id, and the effects. Every event that a state does not list must leave it as it is. */
  const TABLE = {
    idle,
    ended: idle,
    preparing: {
      ...busy("preparing"),
      ...crossed,
      "devices-ready": "calling m: propose m",
      "devices-failed": "no-microphone m:",
      ...both(["hang-up", "leave"], "hung-up m:"),
    },
    calling: {
      ...busy("calling"),
      "propose lower": "connecting a: retract m expired tie-break, open-session, proceed a",
      "propose higher": "calling m: reject z expired tie-break",
      proceed: "connecting m: open-session",
      ...both(["reject", "reject by another device"], "declined m:"),
      "reject late": "unanswered m:",
      "reject busy": "busy m:",
      undeliverable: "unreachable m: retract m cancel",
      ...both(["timeout", "timeout without relay"], "unanswered m: retract m cancel"),
      ...both(["hang-up", "leave"], "hung-up m: retract m cancel"),
    },
    ringing: {
      ...busy("ringing"),
      ...ringing,
      "propose lower": idle["propose lower"],
      "propose higher": idle["propose higher"],
      accept: "answering m: open-devices",
    },
    answering: {
      ...busy("answering"),
      ...ringing,
      ...crossed,
      "devices-ready": "connecting m: open-session, proceed m",
      "devices-failed": "ringing m:",
    },
    "connecting as the caller": {
      ...connecting("retract m"),
      ...both(["reject", "reject busy", "reject late"], "peer-hung-up m:"),
    },
    "connecting as the callee": {
      ...connecting("reject m"),
      ...retracted,
      ...both(["answered-elsewhere", "busy-elsewhere"], "elsewhere m:"),
    },
    "connecting and confirmed": { ...connecting("reject m"), ...retracted },
    "connecting with a session": { ...connecting("terminate"), ...retracted },
    active: { ...inSession("active", "success"), ...lost, interrupted: "reconnecting m:" },
    reconnecting: { ...inSession("reconnecting", "success"), ...lost, connected: "active m:" },
  };

  function summary({ call, effects }) {
    const words = (one) =>
      [
        one.do,
        one.send,
        one.id,
        one.reason,
        one.isTieBreak && "tie-break",
        one.isAutomatic && "automatic",
        one.migratedTo,
      ]
        .filter(Boolean)
        .join(" ");
    return `${call?.ending ?? call?.state} ${call?.id}: ${effects.map(words).join(", ")}`.trim();
  }
  const after = (names) =>
    names.reduce((call, name) => Object.freeze(next(call, EVENTS[name]).call), undefined);

  for (const [state, path] of Object.entries(PATHS)) {
    test(`${state} meets each event`, () => {
      const call = after(path);
      for (const [name, event] of Object.entries(EVENTS))
        assert.equal(
          summary(next(call, event)),
          TABLE[state][name] ?? summary({ call, effects: [] }),
          name,
        );
    });
  }

  test("a proposal goes to all of the callee's devices, and everything else to the one in the call", () => {
    const recipients = (path, name) =>
      next(after(path), EVENTS[name]).effects.flatMap(({ to }) => to ?? []);
    assert.deepEqual(recipients(PATHS.preparing, "devices-ready"), [BERT]);
    assert.deepEqual(recipients(PATHS.calling, "hang-up"), [BERT]);
    assert.deepEqual(recipients(PATHS["connecting as the caller"], "hang-up"), [from, from]);
    assert.deepEqual(recipients(PATHS.ringing, "hang-up"), [from]);
    assert.deepEqual(recipients(PATHS.active, "propose by carla"), ["carla@example.org/x"]);
    assert(after([...PATHS.calling, "ringing"]).isPeerRinging);
  });
});

describe("the history", () => {
  const anna = (content) => `from='${ACCOUNT}/a' to='${BERT}'>${content}`;
  const bert = (content) => `from='${BERT}/b'>${content}`;
  /** The stanzas are ten seconds apart. */
  const records = (stanzas) =>
    stanzas.map((stanza, index) =>
      readRecord(parse(`<message type='chat' id='${index}' ${stanza}</message>`), {
        account: ACCOUNT,
        now: () => index * 10_000,
        find() {},
      }),
    );
  const seconds = (count) => `<seconds xmlns='urn:eider:client:0'>${count}</seconds>`;
  const call = bert(propose("c"));
  const answered = [call, anna(step("ringing", "c")), anna(step("proceed", "c"))];

  for (const [name, stanzas, ...expected] of [
    ["a call that rings", [call], "undefined"],
    ["a cancelled call", [call, bert(step("retract", "c"))], "missed"],
    ["a declined call", [call, anna(step("reject", "c", reason("busy")))], "declined"],
    [
      "a busy device",
      [call, anna(`${step("reject", "c")}<automatic xmlns='urn:eider:conversations:0'/>`)],
      "busy",
    ],
    ["an early rejection without a reason", [call, anna(step("reject", "c"))], "declined"],
    [
      "a phone that stops ringing",
      [call, ...Array(2).fill(anna(step("ringing", "c"))), anna(step("reject", "c"))],
      "missed",
    ],
    ["an app that reports no end", answered, "answered"],
    [
      "two ends",
      [...answered, anna(step("finish", "c", reason("success"))), bert(step("finish", "c"))],
      "answered 10",
    ],
    [
      "an end that reaches the server late",
      [
        ...answered,
        bert(step("finish", "c", `${reason("connectivity-error")}${seconds(9)}`)),
        anna(step("finish", "c", `${reason("success")}${seconds(4)}`)),
      ],
      "answered 4",
    ],
    ...[999, -1, "soon"].map((stated) => [
      `an end that states ${stated} seconds`,
      [...answered, bert(step("finish", "c", seconds(stated)))],
      "answered 10",
    ]),
    [
      "no connection",
      [...answered, bert(step("finish", "c", reason("failed-transport")))],
      "failed",
    ],
    ["a caller who answers himself", [call, bert(step("proceed", "c"))], "undefined"],
    ["a repeated proposal", [call, call, bert(step("retract", "c"))], "missed"],
    ["two calls", [call, bert(propose("d")), anna(step("reject", "d"))], "undefined", "declined"],
    [
      "calls that cross",
      [
        anna(propose("z")),
        call,
        anna(step("retract", "z", "<tie-break/>")),
        anna(step("proceed", "c")),
      ],
      "answered",
    ],
  ]) {
    test(name, () => {
      const all = records(stanzas);
      const messages = fold(all);
      assert.deepEqual(
        messages.map(({ call }) => `${call.outcome} ${call.seconds ?? ""}`.trim()),
        expected,
      );

      const folder = new Folder();
      const results = all.map((_, index) =>
        folder.fold(all.slice(0, index + 1), { hasOlder: false }),
      );
      assert.deepEqual(results.at(-1), messages);
    });
  }

  test("a proposal without media is no call", () => {
    const [video, file] = fold(records([bert(propose("c", "video")), bert(step("propose", "f"))]));
    assert.deepEqual(
      [video.call, video.unsupported, file.call],
      [{ id: "c", isVideo: true }, "call", undefined],
    );
  });
});

describe("descriptions", () => {
  const lines = (text) => `${text.trim().replace(/\n\s*/g, "\r\n")}\r\n`;
  const asSdp = (content) =>
    writeSdp([readContent(parse(content))], { role: "initiator", isBundled: false, version: 1 });
  const content = (description, attributes = "ufrag='abcd' pwd='secret'", candidates = "") =>
    `<content xmlns='urn:xmpp:jingle:1' name='audio' senders='initiator'><description ${RTP} media='audio'>${description}</description>
    <transport xmlns='urn:xmpp:jingle:transports:ice-udp:1' ${attributes}>${candidates}
    <fingerprint xmlns='urn:xmpp:jingle:apps:dtls:0' hash='sha-256' setup='actpass'> AB:CD </fingerprint></transport></content>`;

  test("a content gets the fingerprint and the msid that Firefox states elsewhere", () => {
    const [own] = readSdp(
      lines(`v=0
      a=fingerprint:sha-256 AB:CD
      a=ice-ufrag:abcd
      a=ice-pwd:secret
      m=audio 9 UDP/TLS/RTP/SAVPF 109 101
      a=recvonly
      a=mid:0
      a=msid:{stream} {track}
      a=setup:active
      a=extmap:1 urn:ietf:params:rtp-hdrext:ssrc-audio-level
      a=rtpmap:109 opus/48000/2
      a=fmtp:109 stereo=1;useinbandfec=1
      a=rtcp-fb:109 nack pli
      a=rtpmap:101 telephone-event/8000
      a=fmtp:101 0-15
      a=ssrc:7 cname:{name}`),
      "responder",
    );
    const element = String(writeContent(own, "initiator"));
    for (const part of [
      'senders="initiator"',
      'name="msid" value="{stream} {track}"',
      'setup="active">AB:CD<',
      'name="" value="0-15"',
    ])
      assert(element.includes(part), part);

    const again = asSdp(element);
    for (const line of [
      "fmtp:109 stereo=1;useinbandfec=1",
      "fmtp:101 0-15",
      "rtpmap:109 opus/48000/2",
      "rtcp-fb:109 nack pli",
      "extmap:1 urn:",
      "ssrc:7 cname:{name}",
    ])
      assert(again.includes(`\r\na=${line}`), line);
  });

  test("SDES keys are ignored, and neither sources nor the names of static payload types are needed", () => {
    const sdp = asSdp(
      content(
        "<payload-type id='0'/><encryption><crypto key-params='inline:key' tag='1'/></encryption>",
      ),
    );
    assert.match(
      sdp,
      /a=rtpmap:0 PCMU\/8000\r\n.*a=sendonly\r\n.*a=fingerprint:sha-256 AB:CD\r\n/s,
    );
    assert.doesNotMatch(sdp, /crypto|ssrc|BUNDLE/);
  });

  test("no value can add a line or a field, and a fingerprint is required", () => {
    const codec = "<payload-type id='0'/>";
    for (const bad of [
      content(codec, "ufrag='a&#13;&#10;a=crypto:1' pwd='x'"),
      content(
        "<payload-type id='96' name='x'><parameter name='a' value='1&#10;m=application'/></payload-type>",
      ),
      content(codec).replace("name='audio'", "name='a b'"),
      content(codec).replace("media='audio'", "media='application'"),
      content(codec).replace(/<fingerprint.*<\/fingerprint>/, ""),
    ])
      assert.throws(() => asSdp(bad), /not a valid value|neither audio nor video/);
  });

  test("only UDP candidates are sent, and an invalid one is not passed on", () => {
    const relayed =
      "candidate:1 1 UDP 41885439 192.0.2.1 50000 typ relay raddr 192.0.2.7 rport 4000";
    assert.equal(
      writeCandidate("candidate:2 1 tcp 1518280447 192.0.2.7 9 typ host tcptype active", 0),
      undefined,
    );
    const element = String(writeCandidate(relayed, 0));
    const both = element + element.replace("192.0.2.1", "192.0.2.1 typ host");
    assert.deepEqual(readCandidates(parse(content("", "", both))), [relayed]);
  });
});

test("a device that is allowed after the end of the call is stopped at once", async () => {
  const track = { kind: "audio", stop: () => (track.isStopped = true) };
  let allow;
  const getUserMedia = () => new Promise((resolve) => (allow = resolve));
  const capture = new Capture({ getUserMedia }, {}, () => {});
  const opening = capture.open(false);
  await null;
  capture.close();
  allow({ getTracks: () => [track] });
  assert.deepEqual([await opening, track.isStopped], [false, true]);
});

test("presence repeats a request only if the device may have reconnected", async () => {
  const [stanzas, device] = [new Signal(), `${BERT}/phone`];
  let sent = 0;
  const connection = { request: () => new Promise(() => sent++) };
  const requests = new Requests({ connection, stanzas, online: new Signal() }, "c", device);
  requests.send(() => requests.compose("session-initiate"));
  const counts = [];
  for (const rest of ["/>", "type='unavailable'/>", "/>", "/>", `>${capabilities()}</presence>`]) {
    await setImmediate();
    stanzas.emit(parse(`<presence from='${device}' ${rest}`));
    await setImmediate();
    counts.push(sent);
  }
  requests.close();
  assert.deepEqual(counts, [1, 1, 2, 2, 3]);
});

describe("the responder's session", () => {
  const content = (name, media) =>
    `<content creator='initiator' name='${name}'><description ${RTP} media='${media}'><payload-type id='96' name='x'/></description>
    <transport xmlns='urn:xmpp:jingle:transports:ice-udp:1' ufrag='abcd' pwd='secret'>
    <fingerprint xmlns='urn:xmpp:jingle:apps:dtls:0' hash='sha-256' setup='actpass'>AB:CD</fingerprint></transport></content>`;

  /** It answers with the offer itself, and its own offer adds video. */
  class PeerConnection {
    connectionState = "connected";
    setConfiguration() {}
    close() {}
    getTransceivers = () => [];
    addTransceiver = () => ({ mid: "1" });
    createAnswer = () => ({ type: "answer", sdp: this.remote });
    createOffer() {
      const audio = this.remote.slice(this.remote.indexOf("m=audio"));
      return {
        type: "offer",
        sdp: this.remote + audio.replace("m=audio", "m=video").replace("mid:0", "mid:1"),
      };
    }
    setRemoteDescription({ sdp }) {
      this.remote = sdp;
    }
    setLocalDescription(description) {
      this.localDescription = description;
      this.signalingState = description.type === "offer" ? "have-local-offer" : "stable";
    }
  }

  /** An audio call. `beforeResult` runs while one of its requests waits for the result. */
  async function start(t, beforeResult = () => {}) {
    const [sent, events] = [[], []];
    const capture = { tracks: {}, stopVideo: () => (capture.video = undefined) };
    const connection = {
      account: ACCOUNT,
      next: () => new Promise(() => {}),
      async request(type, payload) {
        if (type === "get") return undefined;
        sent.push(payload);
        await beforeResult(payload.attrs.action);
      },
    };
    const session = new JingleSession({
      session: { connection, stanzas: new Signal(), online: new Signal() },
      connection: new PeerConnection(),
      configuration: {},
      capture,
      id: "c",
      device: `${BERT}/phone`,
      role: "responder",
      report: ({ type }) => events.push(type),
      onChange() {},
    });
    t.after(() => session.close());

    /** Returns the conditions of the error. */
    async function receive(action, inner = "") {
      const jingle = parse(
        `<jingle xmlns='urn:xmpp:jingle:1' action='${action}' sid='c'>${inner}</jingle>`,
      );
      const refusal = await new Promise((reply) => session.receive(jingle, reply));
      await setImmediate();
      const error = answer({ attrs: {} }, refusal).getChild("error");
      return error?.getChildElements().map(({ name }) => name) ?? [];
    }
    await receive("session-initiate", content("0", "audio"));
    const requests = () =>
      sent.map((one) => {
        const { creator, name } = one.getChild("content").attrs;
        return `${one.attrs.action} ${creator} ${name}`;
      });
    return { session, capture, receive, requests, events };
  }

  test("refuses unknown actions and notices with the conditions of XEP-0166", async (t) => {
    const { receive } = await start(t);
    for (const action of ["dance", "content-dance", "session-dance"])
      assert.deepEqual(await receive(action), ["bad-request"]);
    for (const action of ["session-info", "description-info"])
      assert.deepEqual(await receive(action, "<dance xmlns='urn:example'/>"), [
        "feature-not-implemented",
        "unsupported-info",
      ]);
    for (const known of ["", "<ringing xmlns='urn:xmpp:jingle:apps:rtp:info:1'/>"])
      assert.deepEqual(await receive("session-info", known), []);
  });

  test("rejects an addition that is neither audio nor video, and goes on", async (t) => {
    const { receive, requests, events } = await start(t);
    assert.deepEqual(await receive("content-add", content("file", "application")), []);
    assert.deepEqual(requests().slice(1), ["content-reject initiator file"]);

    for (let count = 0; count < 30; count++) await receive("content-add", content("file", "text"));
    assert.equal(requests().slice(1).length, 20);
    assert.deepEqual(events, ["initiated"]);
  });

  test("does not offer video again that the other side has removed", async (t) => {
    const { capture, receive, requests } = await start(t);
    await receive("content-add", content("1", "video"));
    capture.video = {};
    await receive("content-remove", "<content creator='initiator' name='1'/>");
    assert.deepEqual(
      [capture.video, requests().slice(1)],
      [undefined, ["content-accept initiator 1"]],
    );
  });

  test("names the initiator as the creator if both add video at once", async (t) => {
    const { session, capture, receive, requests } = await start(t, async (action) => {
      if (action === "content-add") await new Promise((_, reject) => (refuse = reject));
    });
    let refuse;
    capture.video = {};
    session.update();
    await setImmediate();
    await receive("content-add", content("1", "video"));
    refuse({ code: "conflict" });
    await setImmediate();
    assert.deepEqual(requests().slice(1), [
      "content-add responder 1",
      "content-accept initiator 1",
    ]);
  });
});

test("a subscription counts only if the conversation list says that no user has made it", () => {
  const mayRing = (facts) => {
    const group = {
      takesPart: true,
      isSubscribed: true,
      info: {},
      occupants: new Map([["b", { address: BERT }]]),
      ...facts,
    };
    const groups = { all: () => [group], membersChanged: new Signal() };
    return new Callers({ groups, contacts: new Set(), session: { options: {} } }).isKnown(BERT);
  };
  assert(mayRing({ isListed: true }));
  assert(mayRing({ isLocal: true, isAddedByUser: true, bookmark: {} }));
  assert(!mayRing({ isListed: true, isAddedByUser: true }));
  assert(!mayRing({}));
  assert(!mayRing({ isLocal: false, bookmark: {} }));
});

test("the announced hash is that of the features", () => {
  const { names, hash } = FEATURES_WITH_CALLS;
  assert.equal(
    createHash("sha1")
      .update(["client/web//", ...names, ""].join("<"))
      .digest("base64"),
    hash,
  );
});

describe("ringing", () => {
  const PLATFORM = { RTCPeerConnection: class {}, mediaDevices: {} };
  const ASKS = "<request xmlns='urn:xmpp:receipts'/>";

  /** Bert is an absent member of Anna's private group. */
  async function start(t, source) {
    const clock = new FakeClock(t);
    const server = new FakeServer(clock);
    server.members.set("bert", "member");
    const chat = createChat({
      url: "wss://example.org/ws",
      address: ACCOUNT,
      password: () => "secret",
      WebSocket: server.WebSocket,
      calls: source,
    });
    await clock.pass(1000);
    const answers = (user) =>
      server
        .conversation(`${user}@example.org/phone`)
        .rows.map(({ stanza }) => parse(stanza).getChildElements()[0].name);
    const write = (user, content) => (
      server.write(`${user}@example.org`, user, content),
      clock.pass(1000)
    );
    return { clock, server, chat, answers, write };
  }

  test("the code is loaded for the first call, which rings for a minute if a member of a group calls", async (t) => {
    const ringer = calls(PLATFORM);
    const [loads, missed] = [[], []];
    ringer.onMissed(({ id }) => missed.push(id));
    const { clock, chat, answers, write } = await start(t, async () => (loads.push(1), ringer));
    await write("bert", "<body>I will call</body>");
    assert.equal(loads.length, 0);

    await write("mallory", propose("m") + ASKS);
    assert.deepEqual([loads.length, ringer.current.get(), answers("mallory")], [1, undefined, []]);
    await write("bert", propose("b") + ASKS);
    assert.deepEqual(
      [ringer.current.get().state, answers("bert")],
      ["ringing", ["ringing", "received"]],
    );

    await write("mallory", step("finish", "b"));
    await clock.pass(55_000);
    assert.equal(ringer.current.get().state, "ringing");
    await clock.pass(5000);
    assert.deepEqual([ringer.current.get().ending, missed], ["missed", ["b"]]);
    await clock.wait(chat.close());
  });

  test("the latest caller's requests are refused once he is removed from the contacts", async (t) => {
    const clock = new FakeClock(t);
    const BERT = "bert@example.org";
    const server = Object.assign(new FakeServer(clock), { contacts: [BERT] });
    let socket;
    class WebSocket extends server.WebSocket {
      constructor() {
        socket = super();
      }
    }
    const login = { url: "wss://example.org/ws", address: ACCOUNT, password: "secret" };
    const chat = createChat({ ...login, WebSocket, calls: calls(PLATFORM) });
    await clock.pass(1000);
    server.write(BERT, "bert", propose("b"));
    await clock.pass(70_000);

    const answers = [];
    socket.send = (frame) => frame.includes('id="ping"') && answers.push(parse(frame).attrs.type);
    const ping = `<iq type='get' id='ping' from='${BERT}/phone'><ping xmlns='urn:xmpp:ping'/></iq>`;
    const item = `<item jid='${BERT}' subscription='remove'/>`;
    const removal = `<iq type='set' id='push'><query xmlns='jabber:iq:roster'>${item}</query></iq>`;
    for (const frame of [ping, removal, ping]) socket.write(frame);
    await clock.pass(1000);
    assert.deepEqual(answers, ["result", "error"]);
    await clock.wait(chat.close());
  });

  /** Whether each of the client's presences has announced calls. */
  const announcements = ({ received }) =>
    received
      .filter((frame) => /^<presence.*ver=/.test(frame))
      .map((frame) => frame.includes(FEATURES_WITH_CALLS.hash));

  test("calls are not announced while their code cannot be loaded", async (t) => {
    t.mock.method(console, "warn", () => {});
    const ringer = calls(PLATFORM);
    let load = () => Promise.reject(new Error("offline"));
    const { clock, server, chat, answers, write } = await start(t, () => load());
    await write("bert", propose("b") + ASKS);
    assert.deepEqual([announcements(server), answers("bert")], [[true, false], []]);
    await assert.rejects(chat.calls(), /offline/);

    load = async () => ringer;
    server.cut();
    await clock.pass(5000);
    assert.deepEqual(announcements(server), [true, false, false, true]);
    assert.equal(ringer.current.get().state, "ringing");
    await clock.wait(chat.close());
  });

  test("calls are not announced if their object belongs to another client", async (t) => {
    t.mock.method(console, "warn", () => {});
    const ringer = calls(PLATFORM);
    t.mock.method(ringer, "attach", () => assert.fail("taken"));
    const { clock, server, chat } = await start(t, ringer);
    assert.equal(announcements(server).at(-1), false);
    await assert.rejects(chat.calls(), /taken/);
    await clock.wait(chat.close());
  });

  test("a platform without WebRTC neither rings nor confirms", async (t) => {
    const { clock, chat, answers, write } = await start(t, calls());
    await write("bert", propose("b") + ASKS);
    assert.deepEqual(answers("bert"), []);
    await assert.rejects(chat.calls(), { code: "unsupported" });
    await clock.wait(chat.close());
  });
});
