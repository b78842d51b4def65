// Clients for the tests: the library behind a proxy, and a plain connection that shares no code with it.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { Proxy } from "./proxy.js";
import { eventually, PASSWORD } from "./servers.js";

export const REPOSITORY = fileURLToPath(new URL("../../..", import.meta.url));
/** Unlike Node's own class, it can end a connection without a handshake, as a failing network does. */
export const WebSocket = createRequire(`${REPOSITORY}/target/tools/library/`)("ws");
export const LIBRARY = process.env.LIBRARY ?? `${REPOSITORY}/web/client`;
export const library = await import(`${LIBRARY}/index.js`);

// The library logs the exceptions that it survives. None is expected here.
console.error = (error) => {
  console.log(error);
  process.exitCode = 1;
};

export const equals = (read, expected) =>
  eventually(async () => assert.deepEqual(await read(), expected));

export class Device {
  stored = new Map();
  /** The frames that it has sent. */
  sent = [];
  /** Can return a frame that the client gets as the answer to one of its own, which the server then never sees. */
  intercept = () => undefined;

  /** `server.port` is read for each connection. */
  static async create(server, address, options) {
    const device = Object.assign(new Device(), {
      server,
      address,
      proxy: await Proxy.start(() => server.port),
    });
    device.start({ password: PASSWORD, ...options });
    return device;
  }

  /** `options.library` replaces the checkout's. */
  start({ library: { createChat } = library, ...options } = {}) {
    const device = this;
    const { stored } = this;
    class TappedSocket extends WebSocket {
      constructor(url, protocol) {
        super(url, protocol);
        device.receive = (data) => this.onmessage({ data });
      }

      send(frame) {
        if (stored !== device.stored) return;
        device.sent.push(frame);
        const data = device.intercept(frame);
        if (data) setImmediate(() => this.onmessage({ data }));
        else super.send(frame);
      }

      close() {
        this.terminate();
      }
    }
    this.timelines = new Map();
    this.chat = createChat({
      url: this.proxy.url,
      address: this.address,
      WebSocket: TappedSocket,
      store: {
        get: async (key) => stored.get(key),
        update: async (key, change) => void stored.set(key, change(stored.get(key))),
      },
      rewriteUploadUrl: (url) =>
        url.replace(/^https:\/\/[^/]+/, `http://127.0.0.1:${this.server.port}`),
      ...options,
    });
  }

  /** From now on, the client reaches neither the server nor the storage from which the next one starts. */
  crash() {
    this.stored = new Map(this.stored);
    this.proxy.cut("client");
    return this.chat.close();
  }

  async online() {
    await equals(() => this.chat.status.get(), { state: "online" });
    await eventually(() => Boolean(this.chat.conversations.get()));
    return this;
  }

  /** `peer` is an address or has one, here and below. */
  with = (peer) => this.chat.conversation(peer.address ?? peer);

  timeline(peer) {
    const conversation = this.with(peer);
    if (!this.timelines.has(conversation))
      this.timelines.set(conversation, conversation.timeline());
    return this.timelines.get(conversation);
  }

  messages = (peer) => this.timeline(peer).get().messages;
  texts = (peer) => this.messages(peer).map((message) => message.text);
  summary = (peer) =>
    this.chat.conversations.get()?.find(({ address }) => address === this.with(peer).address);
  drained = () => equals(() => this.chat.unsent.get(), []);
  hasWritten = (text) =>
    eventually(() => this.sent.some((frame) => frame.includes(`<body>${text}<`)));

  /** Waits for a message that is no longer queued. */
  sees = (peer, text) =>
    eventually(
      () =>
        this.messages(peer).find(
          (message) => message.text === text && message.state !== "queued",
        ) ??
        assert.fail(
          `${this.address} lacks "${text}": ${JSON.stringify(this.timeline(peer).get())}`,
        ),
    );

  async say(peer, text, content) {
    await this.with(peer).send({ text, ...content });
    return this.sees(peer, text);
  }
}

/** Logs in, and calls `work` with a function that sends XML and returns the frames up to the next answer to a request. */
export async function plainSession(server, address, work) {
  const socket = new WebSocket(`ws://127.0.0.1:${server.port}/ws`, "xmpp");
  const frames = [];
  socket.on("message", (frame) => frames.push(String(frame)));
  await once(socket, "open");
  async function exchange(stanzas, end = /^<iq/) {
    for (const stanza of stanzas)
      socket.send(stanza.replace(/^<(iq|message|presence)/, "$& xmlns='jabber:client'"));
    await eventually(
      () => frames.some((frame) => end.test(frame)) || socket.readyState !== WebSocket.OPEN,
    );
    assert.equal(socket.readyState, WebSocket.OPEN, frames.join());
    return frames.splice(0);
  }
  const response = Buffer.from(`\0${address.split("@")[0]}\0${PASSWORD}`).toString("base64");
  await exchange(
    ["<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='localhost' version='1.0'/>"],
    /features/,
  );
  await exchange(
    [
      `<authenticate xmlns='urn:xmpp:sasl:2' mechanism='PLAIN'><initial-response>${response}</initial-response>
    <bind xmlns='urn:xmpp:bind:0'/></authenticate>`,
    ],
    /<bound/,
  );
  return work(exchange).finally(() => socket.terminate());
}

/** Waits until an account's bookmark of a group no longer joins. */
export const stopsJoining = (server, address, group) =>
  plainSession(server, address, (exchange) =>
    eventually(async () => {
      const frames = await exchange([
        `<iq type='get' id='b'><pubsub xmlns='http://jabber.org/protocol/pubsub'>
        <items node='urn:xmpp:bookmarks:1'><item id='${group}'/></items></pubsub></iq>`,
      ]);
      assert.match(frames.join(), /autojoin=.false/);
    }, 250),
  );

/** The bodies in an archive, including the duplicates that a timeline would hide. `part` can select something else. */
export const archivedTexts = (
  server,
  address,
  archive = address,
  part = /queryid=.*<body>(.*?)<\/body>/s,
) =>
  plainSession(server, address, async (exchange) => {
    const texts = [];
    for (let after = ""; ;) {
      const frames = await exchange([
        `<iq type='set' id='q' to='${archive}'><query xmlns='urn:xmpp:mam:2' queryid='q'>
        <set xmlns='http://jabber.org/protocol/rsm'><max>250</max>${after}</set></query></iq>`,
      ]);
      texts.push(...frames.flatMap((frame) => frame.match(part)?.[1] ?? []));
      const answer = frames.find((frame) => frame.startsWith("<iq"));
      assert.match(answer, /<fin/);
      if (/complete=.true/.test(answer)) return texts;
      after = `<after>${answer.match(/<last>(.*?)</)[1]}</after>`;
    }
  });

let accounts = 0;

/** Another device of an account, which is closed after the test. */
export async function deviceOf(test, { server, address }, options) {
  const device = await Device.create(server, address, options);
  test.after(() => device.chat.close());
  return device;
}

/** New accounts, each with a device that is online. */
export const people = (test, server, ...names) =>
  Promise.all(
    names.map(async (name) => {
      const address = await server.addUser(`${name}${++accounts}`);
      return (await deviceOf(test, { server, address })).online();
    }),
  );
