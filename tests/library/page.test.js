// The state of the web client in web/chat. It needs neither a browser nor a server.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { foldEvents, isLongText } from "../../web/chat/conversation/folding.js";
import { isTyping } from "../../web/chat/conversation/keyboard.js";
import { isStranger } from "../../web/chat/conversation/strangers.js";
import { newestTimeline } from "../../web/chat/conversation/timelines.js";
import { Unread } from "../../web/chat/conversation/unread.js";
import { mutedMentions, NewReactions, signalFor } from "../../web/chat/notifications/rules.js";
import { Layers, layers as pageLayers } from "../../web/chat/state/layers.js";
import { loadProfile, refreshProfile } from "../../web/chat/state/profiles.js";
import { openChat, route, startRouting } from "../../web/chat/state/route.js";
import { session } from "../../web/chat/state/session.js";
import { createChat } from "../../web/client/index.js";
import { parse } from "../../web/client/vendor/xmpp.js";
import { FakeClock } from "./support/fake-clock.js";
import { FakeTab } from "./support/fake-history.js";
import { ACCOUNT, FakeServer, JOINED, SUBSCRIBED } from "./support/fake-server.js";

describe("layers", () => {
  /** `closed` has the layers that Back or Escape has closed, and `followed` the fragments that the user has asked for. */
  async function start(tab = new FakeTab("https://example.org/chat/")) {
    const layers = new Layers(tab);
    const [closed, followed] = [[], []];
    tab.onPopState = () => layers.followHistory() && followed.push(tab.location.hash);
    tab.onPopState();
    await tab.settle();
    const open = (name, options) => layers.add({ close: () => closed.push(name), ...options });
    return { tab, layers, open, closed, followed };
  }

  test("Back and Escape close one at a time, and leave no entry behind", async () => {
    const { tab, layers, open, closed } = await start();
    for (const name of ["chat", "viewer", "menu"]) open(name);
    await tab.settle();
    await tab.go(-1);
    assert.deepEqual(closed, ["menu"]);
    assert(layers.closeTop());
    await tab.settle();
    assert.deepEqual([closed, tab.stepsBack], [["menu", "viewer"], 1]);
    await tab.go(-1);
    assert.deepEqual([closed, tab.stepsBack], [["menu", "viewer", "chat"], 0]);
    assert(!layers.closeTop());
  });

  test("a jump over several entries closes their layers from the top", async () => {
    const { tab, open, closed } = await start();
    for (const name of ["chat", "viewer", "menu"]) open(name);
    await tab.settle();
    await tab.go(-2);
    assert.deepEqual(closed, ["menu", "viewer"]);
  });

  test("a layer that opens while the page goes back stays open, and gets its entry", async () => {
    const { tab, open, closed, followed } = await start();
    const removeMenu = open("menu");
    await tab.settle();
    removeMenu();
    await null;
    open("dialog");
    await tab.settle();
    assert.deepEqual([closed, followed, tab.stepsBack], [[], [""], 1]);
    await tab.go(-1);
    assert.deepEqual(closed, ["dialog"]);
  });

  test("a layer can close below another", async () => {
    const { tab, layers, open, closed } = await start();
    const removeSearch = open("search");
    await tab.settle();
    open("chat");
    layers.setHash("#chat=bert");
    removeSearch();
    await tab.settle();
    assert.deepEqual([tab.stepsBack, tab.location.hash], [1, "#chat=bert"]);
    await tab.go(-1);
    assert.deepEqual(closed, ["chat"]);
  });

  test("Back passes over a reply, and Escape cancels it", async () => {
    const { tab, layers, open, closed } = await start();
    open("chat");
    open("edit", { ignoresBack: true });
    open("reply", { ignoresBack: true });
    await tab.settle();
    layers.closeTop();
    await tab.go(-1);
    assert.deepEqual([closed, tab.stepsBack], [["reply", "chat"], 0]);
  });

  test("a link becomes the list's entry, and Forward does not stay on a closed dialog's", async () => {
    const { tab, open, followed } = await start(new FakeTab("https://example.org/chat/#chat=bert"));
    assert.deepEqual([followed, tab.location.hash], [["#chat=bert"], ""]);
    open("dialog");
    await tab.settle();
    await tab.go(-1);
    await tab.go(1);
    assert.equal(tab.stepsBack, 0);
    await tab.follow("#chat=carla");
    assert.equal(followed.at(-1), "#chat=carla");
  });

  test("a reload gives up the entries of the layers that it has lost", async () => {
    const { tab, layers, open } = await start();
    for (const name of ["chat", "viewer"]) open(name);
    layers.setHash("#chat=bert");
    await tab.settle();
    const { followed } = await start(tab);
    assert.deepEqual([followed, tab.stepsBack], [["#chat=bert"], 0]);
  });
});

test("only a trusted browser's history names the open chat", async (t) => {
  const tab = new FakeTab("https://example.org/chat/");
  globalThis.history = tab.history;
  globalThis.addEventListener = (_, listener) => (tab.onPopState = listener);
  globalThis.navigator ??= {};
  Object.defineProperty(globalThis, "location", { get: () => tab.location, configurable: true });
  t.after(() => {
    session.set(undefined);
    for (const name of ["history", "location", "addEventListener"]) delete globalThis[name];
  });
  startRouting();

  for (const [isTrusted, hash] of [
    [true, "#chat=bert%40example.org"],
    [false, ""],
  ]) {
    session.set({ isTrusted });
    openChat("bert@example.org");
    pageLayers.add({ close() {} });
    await tab.settle();
    // Forward to a closed dialog leaves the chat open.
    await tab.go(-1);
    await tab.go(1);
    assert.deepEqual([tab.location.hash, route.get().address], [hash, "bert@example.org"]);
    await tab.go(-1);
    assert.deepEqual(route.get(), {});
  }
});

describe("unread messages", () => {
  /** A chat whose screen holds ten messages. A message's key is its number, and the server counts from `read`. */
  class Screen {
    unread = new Unread();
    all = [];
    /** The range of `all` that is loaded, and the number of messages that the list knows. */
    loaded = { from: 0, to: Infinity };
    listed = Infinity;
    read = 0;
    top = 0;
    isFollowing = true;
    isAttentive = true;
    needs;

    add(count, fields) {
      for (const end = this.all.length + count; this.all.length < end;) {
        const number = this.all.length;
        this.all.push({ key: `${number}`, ids: {}, time: number + 1, ...fields });
      }
      return this;
    }

    /** Draws the chat, after the user has scrolled to `top`. */
    draw(top) {
      const messages = this.all.slice(this.loaded.from, this.loaded.to);
      const lastTop = Math.max(0, this.loaded.from + messages.length - 10);
      if (top !== undefined) Object.assign(this, { top, isFollowing: top >= lastTop });

      const known = this.all.slice(0, this.listed);
      const count = known.slice(this.read).filter((one) => !one.isOwn && !one.retracted).length;
      const { isAttentive, isFollowing } = this;
      const { needs, target, goesToEnd } = this.unread.update(
        { messages, isLoading: false, hasOlder: this.loaded.from > 0, hasNewer: false },
        { unread: Math.min(count, 100), latest: known.at(-1) },
        { isAttentive, isFollowing, mayLoad: true, topKey: `${this.top}` },
      );
      if (target) this.top = Math.min(Number(target), lastTop);
      else if (isFollowing || goesToEnd) this.top = lastTop;
      this.isFollowing = this.top === lastTop;
      this.needs = needs;

      const bottom = Math.min(this.top + 9, Number(messages.at(-1).key));
      const seen = isAttentive && this.unread.see(`${bottom}`, `${this.top}`);
      if (seen) this.read = Number(seen.message.key) + 1;
      return this;
    }

    /** Shows a search result or a quoted message. */
    jump(top) {
      this.unread.hold();
      return this.draw(top);
    }

    get state() {
      return { line: this.unread.line, top: this.top, read: this.read };
    }
  }
  const caughtUp = (count) => Object.assign(new Screen().add(count), { read: count }).draw();

  test("a chat opens at its line, and only the messages on the screen are read", () => {
    const screen = Object.assign(new Screen().add(60), { read: 20 });
    assert.deepEqual(screen.draw().state, { line: "20", top: 20, read: 30 });
    assert.deepEqual(screen.draw(25).state, { line: "20", top: 25, read: 35 });
    assert.deepEqual(screen.draw(0).state, { line: "20", top: 0, read: 35 });
    assert(screen.unread.isLineBelow("9"));
    assert.equal(screen.unread.unseen[0].key, "35");
    assert.deepEqual(screen.draw(50).state, { line: "20", top: 50, read: 60 });
  });

  test("a jump reads nothing until the view is at the first unread message or goes to the end", () => {
    const jumped = (top) => Object.assign(new Screen().add(100), { read: 10 }).jump(top);
    assert.deepEqual(jumped(60).draw(70).draw(30).state, { line: "10", top: 30, read: 10 });
    assert.equal(jumped(60).draw(8).draw(15).read, 25);
    assert.equal(jumped(60).draw(90).read, 100);
    assert.equal(jumped(0).draw(5).read, 15);

    const atEnd = jumped(90).draw().add(1).draw();
    assert.deepEqual(atEnd.state, { line: "10", top: 91, read: 10 });
    atEnd.unread.release();
    assert.equal(atEnd.draw().read, 101);
  });

  test("no jump skips a message, wherever it leads, and however late the list is", () => {
    for (let read = 0; read < 40; read += 3) {
      for (let top = 0; top <= 30; top++) {
        for (const listed of [read, read + 5, Infinity]) {
          const screen = Object.assign(new Screen().add(40), { read, listed }).jump(top).draw();
          screen.listed = Infinity;
          const isAdjacent = top <= read;
          assert.equal(screen.draw().read, isAdjacent ? Math.max(read, top + 10) : read);
        }
      }
    }
  });

  test("the line survives a look into another chat, and goes after a long absence or a reply", () => {
    const screen = Object.assign(new Screen().add(60), { read: 20 }).draw();
    screen.unread.reopen(true);
    assert.deepEqual(screen.draw().state, { line: "20", top: 20, read: 30 });
    screen.draw(50).unread.reopen(true);
    assert.equal(screen.draw().state.line, "20");
    screen.unread.reopen(false);
    assert.equal(screen.draw().state.line, "");
    assert.equal(screen.add(3).draw().state.line, "60");
    assert.equal(screen.add(1, { isOwn: true }).draw().state.line, "");
  });

  test("messages that are seen as they arrive get no line", () => {
    const screen = caughtUp(20);
    for (let count = 0; count < 40; count++) screen.add(1).draw();
    assert.deepEqual(screen.state, { line: "", top: 50, read: 60 });
  });

  test("a hidden window stops at the first new message, and reads nothing", () => {
    const screen = Object.assign(caughtUp(20), { isAttentive: false });
    for (let count = 0; count < 40; count++) screen.add(1).draw();
    assert.deepEqual(screen.state, { line: "20", top: 20, read: 20 });
    screen.isAttentive = true;
    assert.deepEqual(screen.draw().state, { line: "20", top: 20, read: 30 });
  });

  test("a hidden window follows what another device reads", () => {
    const screen = Object.assign(caughtUp(20), { isAttentive: false }).add(40).draw();
    screen.read = 35;
    assert.deepEqual(screen.draw().state, { line: "35", top: 35, read: 35 });
    screen.read = 60;
    assert.deepEqual(screen.draw().state, { line: "", top: 50, read: 60 });
  });

  test("after a reconnection, it does not matter whether the list or the history is first", () => {
    const historyFirst = Object.assign(caughtUp(20), { listed: 20 }).add(40).draw();
    assert.deepEqual(historyFirst.state, { line: "20", top: 20, read: 30 });

    const listFirst = caughtUp(20).add(40);
    listFirst.loaded.to = 20;
    assert.deepEqual(listFirst.draw().state, { line: "", top: 10, read: 20 });
    listFirst.loaded.to = Infinity;
    assert.deepEqual(listFirst.draw().state, { line: "20", top: 20, read: 30 });
  });

  test("a message for a reader amid the history gets a line, and moves nothing", () => {
    assert.deepEqual(caughtUp(40).draw(5).add(1).draw().state, { line: "40", top: 5, read: 40 });
  });

  test("a deleted message is not counted", () => {
    const screen = Object.assign(new Screen().add(22), { read: 20 });
    assert.equal(screen.add(1, { retracted: {} }).add(1).draw().state.line, "20");
  });

  test("of more than the server counts, nothing is read until the first is loaded", () => {
    const screen = Object.assign(new Screen().add(320), { read: 20 });
    screen.loaded.from = 270;
    assert.deepEqual([screen.draw().needs, screen.read], ["oldestKey", 20]);
    screen.unread.oldestKey = "20";
    screen.loaded.from = 150;
    assert.deepEqual([screen.draw().needs, screen.read], ["older", 20]);
    screen.loaded.from = 0;
    assert.deepEqual(screen.draw().state, { line: "20", top: 20, read: 30 });
    assert.equal(Object.assign(new Screen().add(320), { read: 20 }).draw().needs, "oldestKey");
  });
});

describe("folding", () => {
  test("three or more events of one day are one row, with the key of the last", () => {
    const joined = (key, time = 0) => ({ key, time, event: { type: "joined" } });
    const nextDay = 86_400_000;
    const messages = [...["a", "b", "c"].map((key) => joined(key)), { key: "text", time: 0 }];
    messages.push(joined("d"), joined("e"), joined("f", nextDay));
    assert.deepEqual(
      foldEvents(messages).map(({ key, run }) => [key, run?.length]),
      [["c", 3], ...["text", "d", "e", "f"].map((key) => [key, undefined])],
    );
  });

  test("a text is long by its lines, of which Chinese needs twice as many", () => {
    for (const text of ["word ".repeat(2000), "\n".repeat(20), "字".repeat(700)])
      assert(isLongText(text));
    for (const text of ["x".repeat(700), "line\n".repeat(10)]) assert(!isLongText(text));
  });
});

describe("typing", () => {
  test("characters and pasting are for the message field, and shortcuts are not", () => {
    const typed = [{ key: "s" }, { key: " " }, { key: "Dead" }, { key: "v", metaKey: true }];
    typed.push({ key: "@", ctrlKey: true, altKey: true });
    for (const event of typed) assert(isTyping(event, false), event.key);
    for (const event of [
      { key: "c", ctrlKey: true },
      { key: "PageUp" },
      { key: "Enter" },
      { key: " " },
    ])
      assert(!isTyping(event, true), event.key);
  });
});

describe("notifications", () => {
  const elsewhere = { hasFocus: true, isChatOpen: false, mayNotify: true };
  const away = { ...elsewhere, hasFocus: false, isChatOpen: true };

  test("another chat makes a sound, and a page without the focus notifies if it may", () => {
    assert.equal(signalFor({}, false, elsewhere), "sound");
    assert.equal(signalFor({}, false, { ...elsewhere, isChatOpen: true }), undefined);
    assert.equal(signalFor({}, false, away), "notification");
    assert.equal(signalFor({}, false, { ...away, mayNotify: false }), "sound");
  });

  test("a mention gets through to a group for mentions only, but not through a mute", () => {
    assert.equal(signalFor({ mentionsOnly: true }, false, away), undefined);
    assert.equal(signalFor({ mentionsOnly: true }, true, away), "notification");
    for (const situation of [elsewhere, away])
      assert.equal(signalFor({ muted: true }, true, situation), undefined);
    assert.equal(
      mutedMentions([{ muted: true, mentioned: true }, { muted: true }, { mentioned: true }]),
      1,
    );
  });

  test("a reaction is announced once, unless the first list has it", () => {
    const reactions = new NewReactions();
    const count = (id) => reactions.find([{}, { reaction: { id } }]).length;
    assert.deepEqual(["old", "new", "new", "old"].map(count), [0, 1, 0, 0]);
  });
});

test("a deletion warns of the administrators' copy if one of the accounts' hosts may keep it", async (t) => {
  globalThis.location = new URL("https://example.org/chat/");
  t.after(() => delete globalThis.location);
  t.mock.method(globalThis, "fetch", async () => Response.json({ domain: "example.org" }));
  const settings = await import("../../web/chat/state/settings.js");
  await settings.settingsLoaded;
  const warns = (isKeptHere, isKeptAnywhere, addresses) => {
    const flags = { keeps_deleted: isKeptHere, any_keeps_deleted: isKeptAnywhere };
    Object.assign(settings.serverSettings, flags);
    return settings.mayKeepDeleted(addresses);
  };
  assert(warns(true, true, ["anna@example.org"]));
  assert(!warns(false, true, ["anna@example.org", "bert@example.org"]));
  assert(warns(false, true, ["anna@example.org", "carl@other.example.org"]));
  assert(!warns(false, false, ["carl@other.example.org"]));

  session.set({ chat: { address: "anna@example.org" } });
  t.after(() => session.set(undefined));
  assert(!settings.mayKeepGroup("club@conference.far.example"));
  settings.serverSettings.keeps_remote_groups = true;
  assert(settings.mayKeepGroup("club@conference.far.example"));
  assert(!settings.mayKeepGroup("club@conference.example.org"));
});

describe("strangers", () => {
  const [CONTACT, STRANGER] = ["bert@example.org", "sam@example.org"];
  const REMOTE = "romeo@far.example";

  async function start(t) {
    const clock = new FakeClock(t);
    const server = Object.assign(new FakeServer(clock), { contacts: [CONTACT] });
    const login = { url: "wss://example.org/ws", address: ACCOUNT, password: "secret" };
    const [chat, laptop] = [0, 1].map(() => createChat({ ...login, WebSocket: server.WebSocket }));
    session.set({ chat });
    t.after(() => session.set(undefined));
    await clock.pass(2000);

    /** Checks that `read` clears a new message on both devices. Returns whether it sends a marker. */
    async function sendsMarker(address, content, read) {
      server.write(address, "bert", content);
      await clock.pass(2000);
      assert.equal(laptop.summary(address).unread, 1);
      server.received.length = 0;
      await clock.wait(Promise.resolve(read(chat.summary(address).latest)));
      await clock.pass(2000);
      assert.deepEqual([chat.summary(address).unread, laptop.summary(address).unread], [0, 0]);
      return server.received.some((frame) => frame.includes("urn:xmpp:chat-markers:0"));
    }
    return { clock, server, chat, sendsMarker };
  }

  test("a non-contact gets no read marker until the user has written to him", async (t) => {
    const { clock, server, chat, sendsMarker } = await start(t);
    const isTold = (address) => {
      newestTimeline(address);
      return sendsMarker(address, "<body>Hello</body>", (message) =>
        chat.conversation(address).markRead(message, { isPrivate: isStranger(address) }),
      );
    };
    assert.equal(await isTold(STRANGER), false);
    assert.equal(await isTold(CONTACT), true);
    assert.equal(await isTold(SUBSCRIBED), true);

    server.write(STRANGER, "anna", "<body>Who are you?</body>");
    await clock.pass(2000);
    assert.equal(await isTold(STRANGER), true);
  });

  test("answering an invitation sends a read marker only to a contact", async (t) => {
    const { chat, sendsMarker } = await start(t);
    const party = "party@rooms.example.org";
    const invitation = `<x xmlns='jabber:x:conference' jid='${party}'/><body>Come</body>`;
    const decline = () => chat.groups.leave(party);
    assert.equal(await sendsMarker(STRANGER, invitation, decline), false);
    assert.equal(await sendsMarker(CONTACT, invitation, decline), true);
  });

  test("only a contact's invitation to a local group is declined aloud", async (t) => {
    const { clock, server, chat } = await start(t);
    async function isTold(inviter, group) {
      server.write(inviter, "bert", `<x xmlns='jabber:x:conference' jid='${group}'/>`);
      await clock.pass(2000);
      assert.equal(chat.groups.invitations.get().length, 1);
      server.received.length = 0;
      await clock.wait(chat.groups.leave(group));
      assert.deepEqual(chat.groups.invitations.get(), []);
      return server.received.some((frame) => frame.includes("<decline"));
    }
    assert.equal(await isTold(REMOTE, "one@rooms.far.example"), false);
    assert.equal(await isTold(REMOTE, "two@rooms.example.org"), false);
    assert.equal(await isTold(CONTACT, "three@rooms.far.example"), false);
    assert.equal(await isTold(CONTACT, "four@rooms.example.org"), true);
  });

  test("a remote one is asked for his profile only once the user has written", async (t) => {
    const { clock, server, chat } = await start(t);
    const isAsked = (address) => server.received.some((frame) => frame.includes(`to="${address}"`));
    t.after(chat.people.onProfile(refreshProfile));
    server.write(REMOTE, "bert", "<body>Hello</body>");
    await clock.wait(Promise.all([loadProfile(REMOTE), loadProfile(STRANGER)]));
    await clock.pass(2000);
    assert.deepEqual([isAsked(REMOTE), isAsked(STRANGER)], [false, true]);

    server.write(REMOTE, "anna", "<body>Who are you?</body>");
    await clock.pass(2000);
    assert.equal(isAsked(REMOTE), true);
  });

  test("their requests are refused, also during the login and if the user has written", async (t) => {
    const clock = new FakeClock(t);
    const server = Object.assign(new FakeServer(clock), { contacts: [CONTACT] });
    const PEN_PAL = "pia@far.example";
    server.write(PEN_PAL, "anna", "<body>Written yesterday</body>");
    server.write(REMOTE, "bert", "<body>Hello</body>");
    const expected = {
      "example.org": "result",
      [`${ACCOUNT}/laptop`]: "result",
      [`${CONTACT}/phone`]: "result",
      [`${PEN_PAL}/phone`]: "error",
      [`${JOINED}/anna`]: "result",
      [`${STRANGER}/phone`]: "error",
      [`${REMOTE}/phone`]: "error",
      "far.example": "error",
      "sub.example.org": "error",
    };
    const answers = { ping: {}, query: {} };
    const payloads = {
      ping: "<ping xmlns='urn:xmpp:ping'/>",
      query: "<query xmlns='http://jabber.org/protocol/disco#info'/>",
    };
    let ask;
    class WebSocket extends server.WebSocket {
      constructor() {
        super();
        const { send } = this;
        ask = (id) => {
          for (const from of Object.keys(expected))
            this.write(`<iq type='get' id='${id}' from='${from}'>${payloads[id]}</iq>`);
        };
        this.send = (frame) => {
          const { name, attrs } = parse(frame);
          if (name === "presence" && !attrs.to) ask("query");
          if (!(attrs.id in answers)) return send(frame);
          answers[attrs.id][attrs.to] = attrs.type;
          this.handled++;
        };
      }
    }
    createChat({ url: "wss://example.org/ws", address: ACCOUNT, password: "secret", WebSocket });
    await clock.pass(2000);
    ask("ping");
    await clock.pass(2000);
    assert.deepEqual(answers, { ping: expected, query: expected });
  });
});
