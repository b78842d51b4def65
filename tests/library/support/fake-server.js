// A model of the server for one account, behind a WebSocket with delays. It keeps each conversation both as archive rows and as
// the messages that they amount to, so a test can tell what a screen must show.
import { createHash } from "node:crypto";
import { parse } from "../../../web/client/vendor/xmpp.js";

export const ACCOUNT = "anna@example.org";
export const SUBSCRIBED = "subscribed@rooms.example.org";
export const JOINED = "joined@rooms.example.org";
const MUC_USER = "xmlns='http://jabber.org/protocol/muc#user'";
const EVENT = "xmlns='http://jabber.org/protocol/pubsub#event'";
const BOOKMARKS = "urn:xmpp:bookmarks:1";
const ROOM_FEATURES = [
  "http://jabber.org/protocol/muc",
  "urn:xmpp:mam:2",
  "muc_membersonly",
  "muc_nonanonymous",
];
const REFUSAL = "<error type='cancel'><service-unavailable/></error>";

const isGroup = (address) => address.includes("@rooms.");
const wrap = (from, content) => `<message from='${from}'>${content}</message>`;
const delay = (time) => `<delay xmlns='urn:xmpp:delay' stamp='${new Date(time).toISOString()}'/>`;
const result = (queryid, id, time, stanza) =>
  `<result xmlns='urn:xmpp:mam:2' queryid='${queryid}' id='${id}'><forwarded>${delay(time)}${stanza}</forwarded></result>`;

export class FakeServer {
  /** The delay of the next frame, in either direction. */
  latency = () => 1;
  /** False stands for Eider 0.4, which returns only the whole list. */
  hasVersions = true;
  /** The affiliations in the joined group, by user name, and who is in it. */
  members = new Map([["anna", "owner"]]);
  present = new Set();
  #conversations = new Map();
  #sockets = new Set();
  #clock;
  #count = 0;

  constructor(clock) {
    this.#clock = clock;
    const server = this;
    this.WebSocket = class {
      handled = 0;
      #due = { up: 0, down: 0 };

      constructor() {
        server.#sockets.add(this);
        this.#later("down", () => this.onopen());
      }

      send = (frame) => this.#later("up", () => server.#receive(this, parse(frame)));
      write = (data) => this.#later("down", () => this.onmessage({ data }));
      close = () => server.#sockets.delete(this);

      #later(direction, work) {
        this.#due[direction] = Math.max(this.#due[direction], clock.now + server.latency());
        setTimeout(() => server.#sockets.has(this) && work(), this.#due[direction] - clock.now);
      }
    };
  }

  /** Ends all connections, and loses what is on its way. */
  cut() {
    for (const socket of this.#sockets) socket.onclose();
  }

  conversation(address) {
    if (!this.#conversations.has(address))
      this.#conversations.set(address, { rows: [], messages: [], read: 0, pinned: false });
    return this.#conversations.get(address);
  }

  /**
   * `user` writes in a conversation, on another device. Returns the stanza's id.
   * `isMissed` stands for a copy that a full queue has dropped.
   */
  write(address, user, content, { id = `m${++this.#count}`, isMissed = false } = {}) {
    const conversation = this.conversation(address);
    const isOwn = user === "anna";
    const chat = isOwn
      ? `from='${ACCOUNT}/other' to='${address}'`
      : `from='${address}/phone' to='${ACCOUNT}'`;
    const envelope = isGroup(address)
      ? `type='groupchat' from='${address}/${user}'`
      : `type='chat' ${chat}`;
    const sender = isGroup(address) ? `<x ${MUC_USER}><item jid='${user}@example.org'/></x>` : "";
    const occupant = isGroup(address)
      ? `<occupant-id xmlns='urn:xmpp:occupant-id:0' id='${user}'/>`
      : "";
    const origin = content.includes("origin-id")
      ? ""
      : `<origin-id xmlns='urn:xmpp:sid:0' id='${id}'/>`;
    const stanza = (more) =>
      `<message xmlns='jabber:client' ${envelope} id='${id}'>${content}${origin}${occupant}${more}</message>`;

    let stanzaId = "";
    if (!content.includes("<no-store")) {
      // Each row has a time of its own, as the server's microseconds ensure.
      const row = { id: `row${++this.#count}`, time: ++this.#clock.now, stanza: stanza(sender) };
      conversation.rows.push(row);
      this.#apply(conversation, user, parse(row.stanza), row);
      stanzaId = `<stanza-id xmlns='urn:xmpp:sid:0' by='${isGroup(address) ? address : ACCOUNT}' id='${row.id}'/>`;
    }
    if (!isMissed)
      this.#deliver(address, isOwn, stanza(stanzaId + (address === SUBSCRIBED ? sender : "")));
    return id;
  }

  pin(address, pinned) {
    this.conversation(address).pinned = pinned;
    const change = `<conversation xmlns='urn:eider:conversations:0' jid='${address}' pinned='${pinned}'/>`;
    this.#broadcast(`<message type='headline' from='${ACCOUNT}'>${change}</message>`);
    if (address === JOINED)
      this.#broadcast(wrap(ACCOUNT, `<event ${EVENT}>${this.#bookmarks()}</event>`));
  }

  setMember(user, affiliation, isPresent) {
    const wasPresent = this.present.delete(user);
    if (affiliation === "none") this.members.delete(user);
    else this.members.set(user, affiliation);
    if (isPresent) this.present.add(user);
    const notice = `<message from='${JOINED}'><x ${MUC_USER}><item jid='${user}@example.org'/></x></message>`;
    this.#broadcast(
      isPresent || wasPresent ? this.#presence(user) : notice,
      (socket) => socket.hasJoined,
    );
  }

  /** The conversation list, in its order. */
  list() {
    const entries = [...this.#conversations].flatMap(([address, { messages, read, pinned }]) => {
      const latest = messages.findLast(({ isRetracted }) => !isRetracted);
      const unread = messages.slice(read).filter(({ isRetracted }) => !isRetracted).length;
      return latest ? { address, latest, unread, pinned } : [];
    });
    return entries.sort(
      (one, other) => other.pinned - one.pinned || other.latest.row.time - one.latest.row.time,
    );
  }

  #apply(conversation, user, stanza, row) {
    const { messages } = conversation;
    const named = (name) =>
      messages.find((one) => [one.id, one.row.id].includes(stanza.getChild(name).attrs.id));
    const text = stanza.getChildText("body");
    if (stanza.getChild("retract")) named("retract").isRetracted = true;
    else if (stanza.getChild("replace")) Object.assign(named("replace"), { text, shown: row });
    else if (text) messages.push({ id: stanza.attrs.id, user, text, row, shown: row });
    if (user !== "anna") return;

    if (stanza.getChild("displayed"))
      conversation.read = Math.max(conversation.read, messages.indexOf(named("displayed")) + 1);
    else if (messages.at(-1)?.row === row) conversation.read = messages.length;
  }

  #deliver(address, isOwn, stanza) {
    if (address === JOINED) return this.#broadcast(stanza, (socket) => socket.hasJoined);
    const event = `<event ${EVENT}><items node='urn:xmpp:mucsub:nodes:messages'>`;
    if (address === SUBSCRIBED)
      return this.#broadcast(wrap(address, `${event}<item>${stanza}</item></items></event>`));
    const carbon = `<sent xmlns='urn:xmpp:carbons:2'><forwarded>${stanza}</forwarded></sent>`;
    this.#broadcast(isOwn ? wrap(ACCOUNT, carbon) : stanza);
  }

  #broadcast(frame, gets = (socket) => socket.isAvailable) {
    for (const socket of this.#sockets) if (gets(socket)) socket.write(frame);
  }

  #presence(user) {
    const type = this.present.has(user) || user === "anna" ? "" : "type='unavailable'";
    const item = `<item jid='${user}@example.org/phone' affiliation='${this.members.get(user) ?? "none"}' role='participant'/>`;
    const occupant = `<occupant-id xmlns='urn:xmpp:occupant-id:0' id='${user}'/>`;
    const own = user === "anna" ? "<status code='110'/>" : "";
    return `<presence from='${JOINED}/${user}' ${type}><x ${MUC_USER}>${item}${own}</x>${occupant}</presence>`;
  }

  #receive(socket, element) {
    const { name, attrs } = element;
    if (["iq", "message", "presence"].includes(name)) socket.handled++;
    if (name === "open")
      socket.write("<features><authentication xmlns='urn:xmpp:sasl:2'/></features>");
    if (name === "close") socket.write("<close/>");
    if (name === "r") socket.write(`<a xmlns='urn:xmpp:sm:3' h='${socket.handled}'/>`);
    if (name === "authenticate") {
      const bound = "<bound xmlns='urn:xmpp:bind:0'><enabled xmlns='urn:xmpp:sm:3'/></bound>";
      socket.write(`<success xmlns='urn:xmpp:sasl:2'>${bound}</success>`);
      socket.write("<features/>");
    }
    if (name === "presence" && !attrs.to) socket.isAvailable = true;
    if (name === "presence" && attrs.to) {
      socket.hasJoined = true;
      for (const user of [...this.present, "anna"]) socket.write(this.#presence(user));
    }
    if (name === "message")
      this.write(attrs.to, "anna", element.children.join(""), { id: attrs.id });
    if (name === "iq") {
      const payload = this.#answer(socket, attrs, element.getChildElements()[0]);
      socket.write(
        `<iq type='${payload === undefined ? "error" : "result"}' id='${attrs.id}'>${payload ?? REFUSAL}</iq>`,
      );
    }
  }

  /** Returns nothing for a request that it refuses. */
  #answer(socket, { id, to }, request) {
    switch (request.getNS().replace("http://jabber.org/protocol/", "")) {
      case "urn:xmpp:time":
        return `<time><utc>${new Date(this.#clock.now).toISOString().replace(/\.\d+/, "")}</utc></time>`;
      case "disco#items":
        return "<query><item jid='rooms.example.org'/></query>";
      case "disco#info": {
        const features = [...ROOM_FEATURES, "urn:xmpp:occupant-id:0"].map(
          (feature) => `<feature var='${feature}'/>`,
        );
        return `<query><identity category='conference' type='text'/>${features.join("")}</query>`;
      }
      case "urn:xmpp:mucsub:0":
        return `<subscriptions><subscription jid='${SUBSCRIBED}' nick='anna'/></subscriptions>`;
      case "muc#admin": {
        const users = [...this.members].filter(
          ([, affiliation]) => affiliation === request.getChild("item").attrs.affiliation,
        );
        return `<query>${users.map(([user]) => `<item jid='${user}@example.org'/>`).join("")}</query>`;
      }
      case "pubsub":
        return this.#pubsub(request);
      case "urn:xmpp:mam:2":
        return request.is("prefs")
          ? "<prefs default='always'/>"
          : this.#history(socket, id, to, request);
      case "urn:eider:conversations:0":
        return this.hasVersions && request.is("compare")
          ? this.#compare(request.text().split(" "))
          : undefined;
      case "urn:xmpp:inbox:1":
        return this.#inbox(socket, id, request);
    }
  }

  #pubsub(request) {
    const item = request.getChild("publish")?.getChild("item");
    if (item) {
      const conversation = this.conversation(item.attrs.id);
      const { id } = item.getChild("displayed").getChild("stanza-id").attrs;
      conversation.read = Math.max(
        conversation.read,
        conversation.messages.findIndex(({ row }) => row.id === id) + 1,
      );
      return "";
    }
    if (request.getChild("items").attrs.node === BOOKMARKS)
      return `<pubsub>${this.#bookmarks()}</pubsub>`;
  }

  #bookmarks() {
    const extensions = this.conversation(JOINED).pinned ? "<extensions><pinned/></extensions>" : "";
    const bookmark = `<conference xmlns='${BOOKMARKS}' autojoin='true'><nick>anna</nick>${extensions}</conference>`;
    return `<items node='${BOOKMARKS}'><item id='${JOINED}'>${bookmark}</item></items>`;
  }

  #history(socket, id, to, query) {
    const fields = query.getChild("x").getChildren("field");
    const { rows } = this.conversation(
      fields.find(({ attrs }) => attrs.var === "with")?.getChildText("value") ?? to,
    );
    const [max, before, after] = ["max", "before", "after"].map((name) =>
      query.getChild("set").getChildText(name),
    );
    const position = (wanted) => rows.findIndex((row) => row.id === wanted);
    const range =
      before === null
        ? rows.slice(position(after) + 1)
        : rows.slice(0, before ? position(before) : undefined);
    for (const row of before === null ? range.slice(0, max) : range.slice(-max)) {
      socket.write(wrap(to, result(id, row.id, row.time, row.stanza)));
    }
    return `<fin complete='${range.length <= max}'/>`;
  }

  /** Two buckets make entries share them. */
  #version({ address, latest, unread, pinned }) {
    const hash = createHash("sha256").update(
      [address, latest.row.id, latest.shown.id, unread, pinned].join(),
    );
    return `0${Number(isGroup(address))}${hash.digest("hex").slice(0, 12)}`;
  }

  #compare(sums) {
    const buckets = ["00", "01"].map((id) => {
      const entries = this.list().filter((entry) => this.#version(entry).startsWith(id));
      const sum = entries.reduce(
        (total, entry) => total + BigInt(`0x${this.#version(entry).slice(2)}`),
        0n,
      );
      const known = BigInt(`0x0${sums.find((one) => one.startsWith(id))?.slice(2) ?? ""}`);
      const items = entries.map(
        (entry) => `<item jid='${entry.address}' version='${this.#version(entry)}'/>`,
      );
      return BigInt.asUintN(48, sum) === known
        ? ""
        : `<bucket id='${id}'>${items.join("")}</bucket>`;
    });
    return `<compare>${buckets.join("")}</compare>`;
  }

  #inbox(socket, id, request) {
    const all = this.list();
    const select = this.hasVersions && request.getChild("select");
    const selected = select ? select.getChildren("item").map(({ attrs }) => attrs.jid) : [];
    const list = all.filter(({ address }) => selected.length === 0 || selected.includes(address));
    const own = "xmlns='urn:eider:conversations:0'";
    for (const one of list) {
      const { address, latest, unread, pinned } = one;
      const state = pinned ? `<conversation ${own} pinned='true'/>` : "";
      const version = select ? `<version ${own}>${this.#version(one)}</version>` : "";
      const entry = `<entry xmlns='urn:xmpp:inbox:1' jid='${address}' unread='${unread}'>${state}${version}</entry>`;
      socket.write(
        wrap(ACCOUNT, entry + result(id, latest.row.id, latest.row.time, latest.shown.stanza)),
      );
    }
    const totals = `total='${all.length}' all-unread='${all.reduce((sum, { unread }) => sum + unread, 0)}'`;
    return `<fin ${totals}>${select ? `<select ${own}/>` : ""}<set><count>${list.length}</count></set></fin>`;
  }
}
