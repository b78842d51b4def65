// A model of an app, with a real connection and a real ratchet. As Dino and Conversations do, it keeps a device list until an
// event about it arrives, or a key from a device that it lacks. As Dino does, it shows an empty message that transports a tag, and
// never answers by itself. As Conversations does, it repairs a broken session, and ignores a duplicate.
// Between two apps, a key is only a placeholder, which shows that the sender knew the device.
import assert from "node:assert/strict";
import { createHash, randomUUID } from "node:crypto";
import { once } from "node:events";
import { Directory, DEVICE_LIST } from "../../../web/client/omemo/directory.js";
import * as envelopes from "../../../web/client/omemo/envelope.js";
import { bundleOf, Picomemo } from "../../../web/client/omemo/picomemo.js";
import { readKeyMessage } from "../../../web/client/omemo/protobuf.js";
import { decryptKey, encryptKey, startSession } from "../../../web/client/omemo/sessions.js";
import { errorOf, expectReturn, ignoreRefusal } from "../../../web/client/src/errors.js";
import { parse } from "../../../web/client/vendor/xmpp.js";
import { WebSocket } from "../support/devices.js";
import { PASSWORD } from "../support/servers.js";
import { withIdsBelow } from "./counters.js";

const picomemo = await Picomemo.load();
const directory = new Directory({ expectReturn, ignoreRefusal });
const PLACEHOLDER = Uint8Array.of(0);
const FEATURE = `${DEVICE_LIST}+notify`;
const CAPS = createHash("sha1").update(`client/phone//<${FEATURE}<`).digest("base64");
const appIds = new Set();

const digestOf = (text = "") => createHash("sha256").update(text).digest("hex");

export class App {
  /** What a backup has. */
  state = { sessions: {}, lists: {}, positions: {}, usedPreKeys: [], read: new Set() };
  blankMessages = 0;
  frames = 0;
  #socket;
  #requests = new Map();
  #results = [];
  #work = Promise.resolve();
  #isBundleStale = true;

  constructor({ server, address, group, members }, id, boundary) {
    Object.assign(this, { server, address, account: address, group, members, id });
    this.state.store = withIdsBelow(picomemo.createStore(), boundary);
    appIds.add(id);
  }

  get isOnline() {
    return Boolean(this.#socket);
  }

  async open() {
    const socket = new WebSocket(`ws://127.0.0.1:${this.server.port}/ws`, "xmpp");
    const arrives = (pattern) =>
      new Promise((resolve) =>
        socket.on("message", function look(frame) {
          if (pattern.test(frame)) resolve(socket.off("message", look));
        }),
      );
    await once(socket, "open");
    socket.on("message", (frame) => this.#receive(String(frame)));
    this.#socket = socket;
    const user = this.address.split("@")[0];
    socket.send("<open xmlns='urn:ietf:params:xml:ns:xmpp-framing' to='localhost' version='1.0'/>");
    await arrives(/features/);
    socket.send(`<authenticate xmlns='urn:xmpp:sasl:2' mechanism='PLAIN'>
      <initial-response>${Buffer.from(`\0${user}\0${PASSWORD}`).toString("base64")}</initial-response>
      <bind xmlns='urn:xmpp:bind:0'/></authenticate>`);
    await arrives(/<bound/);
    this.#send(
      `<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example:app' ver='${CAPS}'/></presence>`,
    );
    this.#send(
      `<presence to='${this.group}/${user}'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x></presence>`,
    );
    await this.request(
      "set",
      `<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>
      <item id='${this.group}'><conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/></item></publish></pubsub>`,
    );
    this.#isBundleStale = true;
    await this.catchUp();
    const listed = await directory.devices(this, this.address);
    if (!listed.includes(this.id)) await directory.setDevices(this, [...listed, this.id]);
    this.state.lists[this.address] = [...listed, this.id];
  }

  async close() {
    await this.#work;
    this.#socket.send("<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>");
    await once(this.#socket, "close");
    this.#socket = undefined;
  }

  request(type, payload, to = this.address) {
    const id = randomUUID();
    this.#send(`<iq type='${type}' id='${id}' to='${to}'>${payload}</iq>`);
    return new Promise((resolve) => this.#requests.set(id, resolve)).then((answer) => {
      if (answer.attrs.type === "error") throw errorOf(answer.getChild("error"));
      return answer.getChildElements()[0];
    });
  }

  /** It takes its messages from the archives, so that each is read once, and in order. */
  catchUp() {
    return (this.#work = this.#work.then(async () => {
      const rows = [...(await this.#page(this.address)), ...(await this.#page(this.group))];
      const stampOf = (row) => Date.parse(/stamp=.([^'"]+)/.exec(row)[1]);
      for (const row of rows.sort((one, other) => stampOf(one) - stampOf(other)))
        await this.#read(row);
      if (this.#isBundleStale) await directory.setBundle(this, this.id, bundleOf(this.state.store));
      this.#isBundleStale = false;
    }));
  }

  hasRead = ({ text }) => this.state.read.has(digestOf(text));

  async listOf(address) {
    return (this.state.lists[address] ??= await directory.devices(this, address));
  }

  async say(to, text) {
    const { key, iv, payload } = await envelopes.encryptText(text);
    const keys = [];
    for (const address of to === this.group ? this.members : [to, this.address]) {
      for (const id of await this.listOf(address))
        if (id !== this.id) keys.push(...(await this.#encryptFor(address, id, key)));
    }
    await this.#write(to, { iv, payload, keys }, digestOf(text));
  }

  async #encryptFor(address, device, key, isRepair = false) {
    if (appIds.has(device)) return [{ device, isExchange: false, bytes: PLACEHOLDER }];
    const sessions = (this.state.sessions[device] ??= []);
    if (isRepair || sessions.length === 0) {
      const bundle = await directory.bundle(this, address, device);
      if (!bundle) return [];
      sessions.unshift(startSession(picomemo, this.state, bundle, Date.now()));
    }
    return [{ device, ...encryptKey(picomemo, sessions[0], key) }];
  }

  /** Another app recognises the text by its hash in the id. */
  async #write(to, envelope, id = randomUUID()) {
    const content = `${envelopes.writeEnvelope({ ...envelope, device: this.id })}<store xmlns='urn:xmpp:hints'/>`;
    this.#send(
      `<message to='${to}' id='${id}' type='${to === this.group ? "groupchat" : "chat"}'>${content}</message>`,
    );
    await this.request("get", "<query xmlns='http://jabber.org/protocol/disco#info'/>", this.group);
  }

  #send(stanza) {
    this.#socket.send(stanza.replace(/^<\w+/, "$& xmlns='jabber:client'"));
  }

  #receive(frame) {
    if (frame.includes("queryid=") && frame.startsWith("<message"))
      return this.#results.push(frame);
    if (!frame.startsWith("<iq") && !frame.includes(DEVICE_LIST)) return;
    const stanza = parse(frame);
    const { id, type, from = this.address } = stanza.attrs;
    const list = stanza.getChild("event")?.getChild("items")?.getChild("item")?.getChild("list");
    if (list)
      this.state.lists[from] = list.getChildren("device").map(({ attrs }) => Number(attrs.id));
    if (stanza.is("iq") && type === "get") {
      const node = stanza.getChild("query")?.attrs.node;
      const info = `<query xmlns='http://jabber.org/protocol/disco#info' node='${node}'>
        <identity category='client' type='phone'/><feature var='${FEATURE}'/></query>`;
      this.#send(`<iq type='result' id='${id}' to='${from}'>${node ? info : ""}</iq>`);
    }
    this.#requests.get(id)?.(stanza);
    this.#requests.delete(id);
  }

  async #page(archive) {
    const { positions } = this.state;
    const isNew = !(archive in positions);
    for (;;) {
      const from = isNew ? "<max>1</max><before/>" : `<max>250</max>${positions[archive]}`;
      const query = `<query xmlns='urn:xmpp:mam:2' queryid='q'><set xmlns='http://jabber.org/protocol/rsm'>${from}</set></query>`;
      const fin = await this.request("set", query, archive);
      const last = fin.getChild("set")?.getChildText("last");
      positions[archive] = last ? `<after>${last}</after>` : (positions[archive] ?? "");
      if (isNew) this.#results = [];
      if (isNew || !last || fin.attrs.complete === "true") return this.#results.splice(0);
    }
  }

  async #read(row) {
    const othersKeys = new RegExp(`<key (?![^>]*rid=.${this.id}\\b)[^>]*>[^<]*</key>`, "g");
    const message = parse(row.replace(othersKeys, ""))
      .getChild("result")
      .getChild("forwarded")
      .getChild("message");
    const element = message.getChild("encrypted", envelopes.OMEMO);
    const envelope = element && envelopes.readEnvelope(element, this.id);
    if (!envelope?.keys.length) return;
    this.frames++;
    const [bare, nickname] = message.attrs.from.split("/");
    const sender = bare === this.group ? `${nickname}@localhost` : bare;
    if (!this.state.lists[sender]?.includes(envelope.device)) delete this.state.lists[sender];
    if (appIds.has(envelope.device)) return void this.state.read.add(message.attrs.id);

    const key = await this.#decryptKey(sender, envelope);
    if (key && envelope.payload)
      this.state.read.add(digestOf(await envelopes.decryptText(key, envelope)));
    else if (key && (await envelopes.decryptText(key, envelope)) !== undefined)
      this.blankMessages++;
  }

  async #decryptKey(sender, { device, keys: [{ bytes, isExchange }] }) {
    const { state } = this;
    const message = readKeyMessage(bytes, isExchange);
    assert.ok(message, "a browser has sent a malformed key");
    const options = { time: Date.now(), skipsMax: 2000 };
    const result = decryptKey(picomemo, state, state.sessions[device] ?? [], message, options);
    if (result === "duplicate") return undefined;
    if (typeof result === "string") {
      const { key, iv } = envelopes.emptyContent();
      await this.#write(sender, { iv, keys: await this.#encryptFor(sender, device, key, true) });
      return undefined;
    }

    state.sessions[device] = result.sessions;
    const id = message.exchange?.preKeyId;
    const replaced = id && picomemo.replacePreKey(state.store, id);
    if (replaced) {
      state.store = replaced.store;
      state.usedPreKeys.push({ id, pair: replaced.pair });
      this.#isBundleStale = true;
    }
    return result.key;
  }

  backUp = () => structuredClone(this.state);
  restore = (backup) => void (this.state = backup);
}
