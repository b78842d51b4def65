// A client of xmpp.js, and how the scenario waits for it.
import { webcrypto } from "node:crypto";
import { client, xml } from "@xmpp/client";

// Debian's node 18 has it as a module only; @xmpp/client expects the global.
globalThis.crypto ??= webcrypto;

export const env = process.env;
const PATIENCE_MS = 60_000;
let passed = 0;
let failed = 0;

export function check(name, condition, detail = "") {
  condition ? passed++ : failed++;
  console.log(`${condition ? "ok      " : "FAILED  "}${name} ${condition ? "" : detail}`);
}

export function within(promise, what) {
  let timer;
  const late = new Promise((_, no) => {
    timer = setTimeout(() => no(new Error(`${what}: nothing came`)), PATIENCE_MS);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

/**
 * xmpp.js 0.14 listens for the server's stream header only after its own write has completed. With TLS the answer can be
 * read before that, and `start()` then times out although the client is online. So listen before the write.
 */
function listenBeforeOpening(one) {
  const open = one.open.bind(one);
  one.open = (options) => Promise.race([new Promise((done) => one.once("open", done)), open(options)]);
}

/** The same can happen to an error that answers a request. Nothing waits for it yet, so Node.js would end the process. */
function allowEarlyErrors({ iqCaller: { handlers } }) {
  const set = handlers.set.bind(handlers);
  handlers.set = (id, answer) => {
    answer.promise.catch(() => {});
    return set(id, answer);
  };
}

export function make(jid, resource, service = `xmpp://127.0.0.1:${env.EIDER_PORT}`, options = {}) {
  const [username, domain] = jid.split("@");
  // By default, xmpp.js gives each step of a login only two seconds.
  const defaults = { password: env.EIDER_PASSWORD, timeout: PATIENCE_MS };
  const made = client({ service, domain, username, resource, ...defaults, ...options });
  listenBeforeOpening(made);
  allowEarlyErrors(made);
  made.seen = [];
  made.waiting = [];
  made.on("stanza", (stanza) => {
    const at = made.waiting.findIndex((one) => one.accept(stanza));
    if (at >= 0) made.waiting.splice(at, 1)[0].done(stanza);
    else made.seen.push(stanza);
  });
  made.on("error", () => {});
  made.mechanismsUsed = [];
  made.on("send", (element) => {
    if (element.is("authenticate", "urn:xmpp:sasl:2")) made.mechanismsUsed.push(element.attrs.mechanism);
  });
  made.stanza = (what, accept) => {
    const at = made.seen.findIndex(accept);
    if (at >= 0) return Promise.resolve(made.seen.splice(at, 1)[0]);
    return within(new Promise((done) => made.waiting.push({ accept, done })), what);
  };
  return made;
}

export const bare = (jid) => String(jid).split("/")[0];
export const say = (to, text) => xml("message", { type: "chat", to }, xml("body", {}, text));
export const body = (text) => (s) => s.is("message") && s.getChildText("body") === text;
export const presence = (type, from) => (s) => s.is("presence") && s.attrs.type === type && bare(s.attrs.from) === from;

/** Cuts the connection, and waits until the session goes on over another one. */
export async function interrupted(one, meanwhile) {
  const back = within(new Promise((done) => one.streamManagement.once("resumed", done)), "resumption");
  (one.socket.socket ?? one.socket).destroy();
  await meanwhile();
  await back;
}

export async function step(name, work) {
  try {
    await work();
  } catch (error) {
    check(name, false, error.stack);
  }
}

export function finish() {
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed === 0 ? 0 : 1);
}
