// The hooks of eider-client/react, in React's StrictMode against a real server.
import assert from "node:assert/strict";
import { cpSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { equals, LIBRARY, people, REPOSITORY, WebSocket } from "./support/devices.js";
import { Eider, eventually, PASSWORD, scratch } from "./support/servers.js";

const server = await new Eider().start();

// The library finds React only from inside a project.
const project = scratch();
cpSync(LIBRARY, `${project}/library`, { recursive: true });
symlinkSync(`${REPOSITORY}/target/tools/library/node_modules`, `${project}/node_modules`);
const { useChat, useLive, useNames, usePictureUrls, useTimeline } = await import(
  `${project}/library/react/index.js`
);
const { memoryStore } = await import(`${project}/library/index.js`);
const { omemo } = await import(`${project}/library/omemo/index.js`);
const require = createRequire(`${project}/`);
const { Component, createElement, StrictMode } = require("react");
const { flushSync } = require("react-dom");
const { createRoot, hydrateRoot } = require("react-dom/client");
const { renderToString } = require("react-dom/server");
// Only React DOM gets a window. The hooks must work without `document`, as in React Native.
const { window } = new (require("jsdom").JSDOM)();
globalThis.window = window;

/** The options for a new account. `sockets` has its connections. */
async function account(name) {
  const sockets = [];
  class CountedSocket extends WebSocket {
    constructor(url, protocol) {
      super(url, protocol);
      sockets.push(this);
    }
  }
  const address = await server.addUser(name);
  const url = `ws://127.0.0.1:${server.port}/ws`;
  return { sockets, options: { url, address, password: PASSWORD, WebSocket: CountedSocket } };
}

/** Calls `useHook` with the properties of each `render`, and records its results. */
function mount(t, useHook, properties) {
  const root = createRoot(window.document.createElement("div"));
  t.after(() => root.unmount());
  const results = [];
  const Probe = (given) => void results.push(useHook(given));
  const render = (given, key) =>
    flushSync(() =>
      root.render(createElement(StrictMode, {}, createElement(Probe, { ...given, key }))),
    );
  render(properties);
  return { results, render, unmount: () => root.unmount(), latest: () => results.at(-1) };
}

const online = (hook) =>
  eventually(() => hook.latest()?.status.get().state === "online" && hook.latest());

test("useChat connects once, whatever is written inline, and closes with its component", async (t) => {
  const { options, sockets } = await account("once");
  let stores = 0;
  const countedStore = () => {
    const { get, update } = memoryStore();
    let isUsed = false;
    return { update, get: (key) => (isUsed || stores++, (isUsed = true), get(key)) };
  };
  const hook = mount(t, () =>
    useChat({ ...options, password: () => PASSWORD, store: countedStore() }),
  );
  assert.equal(hook.latest(), undefined);
  const chat = await online(hook);
  hook.render();
  await chat.ping();
  assert.equal(hook.latest(), chat);
  assert.deepEqual([stores, sockets.length], [1, 1]);

  hook.unmount();
  await equals(() => chat.status.get().state, "closed");
});

test("useChat reconnects with the password function of the latest render", async (t) => {
  const { options, sockets } = await account("latest");
  const asked = [];
  const hook = mount(
    t,
    ({ name }) => useChat({ ...options, password: () => (asked.push(name), PASSWORD) }),
    { name: "first" },
  );
  await online(hook);
  hook.render({ name: "second" });
  sockets[0].terminate();
  await equals(() => asked, ["first", "second"]);
});

test("useChat never returns the previous account's client, and takes a corrected password", async (t) => {
  const [first, second] = await Promise.all([account("first"), account("second")]);
  const hook = mount(t, ({ options }) => useChat(options), first);
  const previous = await online(hook);
  hook.results.length = 0;
  hook.render({ options: { ...second.options, password: "wrong" } });
  await equals(() => hook.latest()?.status.get().state, "logged-out");
  assert.equal(previous.status.get().state, "closed");
  assert.ok(!hook.results.includes(previous));

  hook.render(second);
  const chat = await online(hook);
  assert.equal(chat.address, second.options.address);
  hook.render({ options: undefined });
  assert.equal(hook.latest(), undefined);
  await equals(() => chat.status.get().state, "closed");
});

test("a component that is mounted again waits for its old client, and gets new encryption", async (t) => {
  const { options } = await account("again");
  const store = memoryStore();
  const created = [];
  let previous;
  function encryption() {
    created.push({ encryption: omemo(), previousState: previous?.status.get().state });
    return created.at(-1).encryption;
  }
  const hook = mount(t, () => useChat({ ...options, store, encryption }));
  previous = await online(hook);
  const { id } = await eventually(() => created[0].encryption.device.get() ?? false);

  hook.render({}, "another key");
  assert.notEqual(await online(hook), previous);
  assert.deepEqual(
    created.map(({ previousState }) => previousState),
    [undefined, "closed"],
  );
  await equals(() => created[1].encryption.device.get()?.id, id);
});

test("a wrong option reaches the error boundary", async (t) => {
  class Boundary extends Component {
    state = {};
    static getDerivedStateFromError = (error) => ({ error });
    render = () => this.state.error?.message ?? this.props.children;
  }
  const Screen = () => void useChat({ url: "https://localhost", address: "a@localhost" });
  const container = window.document.createElement("div");
  const root = createRoot(container, { onCaughtError() {} });
  t.after(() => root.unmount());
  root.render(createElement(Boundary, {}, createElement(Screen)));
  await equals(() => container.textContent, "The URL must start with wss://.");
});

test("useTimeline follows its conversation, pages, and closes what it has opened", async (t) => {
  const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
  for (let number = 1; number <= 60; number++) await bert.with(anna).send({ text: `${number}` });
  await bert.drained();
  await carla.say(anna, "From Carla");

  const open = new Set();
  for (const conversation of [anna.with(bert), anna.with(carla)]) {
    const original = conversation.timeline.bind(conversation);
    conversation.timeline = (options) => {
      const timeline = original(options);
      open.add(timeline);
      return { ...timeline, close: () => (open.delete(timeline), timeline.close()) };
    };
  }
  const hook = mount(t, ({ peer, around }) => useTimeline(peer && anna.with(peer), { around }), {});
  const texts = () => hook.latest().messages.map(({ text }) => text);
  assert.equal(hook.latest().isLoading, true);
  await hook.latest().loadOlder();

  hook.render({ peer: bert });
  await eventually(() => hook.latest().hasOlder);
  await hook.latest().loadOlder();
  await bert.say(anna, "61");
  await equals(() => [texts().length, texts().at(-1)], [61, "61"]);

  hook.render({ peer: bert, around: hook.latest().messages[0] });
  await equals(() => [texts()[0], hook.latest().hasNewer], ["1", true]);

  hook.results.length = 0;
  hook.render({ peer: carla });
  await equals(texts, ["From Carla"]);
  assert.ok(hook.results.every(({ messages }) => messages.length <= 1));
  assert.equal(open.size, 1);
  hook.unmount();
  assert.equal(open.size, 0);
});

test("useNames follows profiles and contacts, and useLive the unread count", async (t) => {
  const [anna, bert, carla] = await people(t, server, "anna", "bert", "carla");
  await bert.chat.people.setProfile({ name: "贝特" });
  const addresses = [bert.address, undefined, carla.address, anna.address];
  const hook = mount(t, () => ({
    names: useNames(anna.chat, [...addresses]),
    unread: useLive(anna.chat.unread),
  }));
  const names = () => addresses.map((address) => hook.latest().names.get(address));
  await equals(names, ["贝特", undefined, carla.address, anna.address]);

  await anna.chat.people.add(carla.address, "Aunt Carla");
  await equals(() => names()[2], "Aunt Carla");
  await anna.chat.people.setProfile({ name: "Anna" });
  await equals(() => names()[3], "Anna");
  await bert.say(anna, "Hello");
  await equals(() => hook.latest().unread, 1);
});

test("usePictureUrls has only the people with a picture", async (t) => {
  const [anna, bert] = await people(t, server, "anna", "bert");
  const url = "https://cdn.example.org/bert.jpg";
  await server.command("user", "profile", bert.address, "--picture-url", url);
  const hook = mount(t, () => usePictureUrls(anna.chat, [anna.address, undefined, bert.address]));
  await equals(() => [...hook.latest()], [[bert.address, url]]);
});

test("a server renders a screen without connecting, and the browser hydrates it", async (t) => {
  const { options, sockets } = await account("rendered");
  function Screen() {
    const chat = useChat(options);
    const status = useLive(chat?.status);
    const { isLoading } = useTimeline(chat?.conversation(options.address));
    const names = useNames(chat, [options.address]);
    return createElement("p", {}, `${status?.state} ${isLoading} ${names.size}`);
  }
  const container = window.document.createElement("div");
  container.innerHTML = renderToString(createElement(Screen));
  assert.equal(container.textContent, "undefined true 0");
  await server.command("status");
  assert.equal(sockets.length, 0);

  const mismatches = [];
  const root = hydrateRoot(container, createElement(StrictMode, {}, createElement(Screen)), {
    onRecoverableError: (error) => mismatches.push(error),
  });
  t.after(() => root.unmount());
  await equals(() => container.textContent, "online false 1");
  assert.deepEqual(mismatches, []);
});
