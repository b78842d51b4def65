// The service worker of /chat in a browser that, like Safari, replaces nothing by its tag and closes nothing in its first 30 seconds.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { runInNewContext } from "node:vm";
import { FakeClock } from "./support/fake-clock.js";

const WORKER = readFileSync(new URL("../../web/chat/worker.js", import.meta.url), "utf8");

function safari(t) {
  const [clock, shown, listeners, events] = [new FakeClock(t), new Set(), {}, new Set()];
  const registration = {
    async showNotification(title, options) {
      const since = clock.now;
      // The worker runs only while an event lasts.
      const close = () => clock.now - since >= 30_000 && events.size > 0 && shown.delete(one);
      const one = { ...options, close };
      shown.add(one);
    },
    getNotifications: async ({ tag } = {}) => [...shown].filter((one) => !tag || one.tag === tag),
  };
  const addEventListener = (name, listener) => (listeners[name] = listener);
  runInNewContext(WORKER, { self: { registration, addEventListener }, setTimeout, console });

  function send(name, data) {
    const waitUntil = (work) => events.add(work) && work.finally(() => events.delete(work));
    listeners[name]({ data, waitUntil });
    return clock.pass(5000);
  }
  const push = (type, body) =>
    send("push", { json: () => ({ type, body, tag: "bert", title: "Bert" }) });
  return { clock, events, send, push, bodies: () => [...shown].map(({ body }) => body) };
}

test("a deleted text goes as soon as the browser allows it, and later pushes do not wait", async (t) => {
  const { clock, events, push, bodies } = safari(t);
  await push("message", "A secret");
  await push("retraction", "Message deleted");
  await push("message", "Hello");
  assert.deepEqual(bodies(), ["A secret", "Message deleted", "Hello"]);
  await clock.pass(16_000);
  assert.deepEqual(bodies(), ["Message deleted", "Hello"]);
  await clock.pass(10_000);
  assert.deepEqual([bodies(), events.size], [["Hello"], 0]);
});

test("the worker closes a notification that a page has closed in vain", async (t) => {
  const { clock, send, push, bodies } = safari(t);
  await push("message", "Hello");
  await send("message", { tag: "bert", body: "Hello" });
  await clock.pass(21_000);
  assert.deepEqual(bodies(), []);
});
