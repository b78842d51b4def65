// xmpp.js: login by SASL2 and Bind 2, roster and subscription, chat, archive, carbons, PEP, resumption by FAST, rooms.
import { xml } from "@xmpp/client";
import { bare, body, check, env, finish, interrupted, make, presence, say, step, within } from "./client.js";
import { rooms } from "./rooms.js";

async function subscription(romeo, juliet) {
  await romeo.send(xml("presence", { type: "subscribe", to: env.EIDER_JULIET }));
  await juliet.stanza("subscribe", presence("subscribe", env.EIDER_ROMEO));
  await juliet.send(xml("presence", { type: "subscribed", to: env.EIDER_ROMEO }));
  await romeo.stanza("subscribed", presence("subscribed", env.EIDER_JULIET));
  await romeo.stanza("presence", presence(undefined, env.EIDER_JULIET));
  await juliet.send(xml("presence", { type: "subscribe", to: env.EIDER_ROMEO }));
  await romeo.stanza("subscribe", presence("subscribe", env.EIDER_JULIET));
  await romeo.send(xml("presence", { type: "subscribed", to: env.EIDER_JULIET }));
  await juliet.stanza("presence", presence(undefined, env.EIDER_ROMEO));
  check("subscription approved, presence seen", true);
  const roster = await romeo.iqCaller.get(xml("query", { xmlns: "jabber:iq:roster" }));
  const item = roster.getChildren("item").find((i) => i.attrs.jid === env.EIDER_JULIET);
  check("roster says both", item?.attrs.subscription === "both");
}

async function chat(romeo, juliet, phone) {
  for (const one of [romeo, phone]) await one.iqCaller.set(xml("enable", { xmlns: "urn:xmpp:carbons:2" }));
  await romeo.send(say(env.EIDER_JULIET, "one"));
  check("chat to juliet", (await juliet.stanza("one", body("one"))).attrs.from === String(romeo.jid));
  await juliet.send(say(String(romeo.jid), "two"));
  check("chat back", (await romeo.stanza("two", body("two"))).attrs.from === String(juliet.jid));
  for (const kind of ["sent", "received"]) {
    const copy = await phone.stanza(kind, (s) => s.is("message") && s.getChild(kind, "urn:xmpp:carbons:2"));
    const inner = copy.getChild(kind, "urn:xmpp:carbons:2").getChild("forwarded").getChild("message");
    check(`carbon ${kind}`, ["one", "two"].includes(inner.getChildText("body")));
  }
}

async function archive(romeo) {
  const query = xml("iq", { type: "set" }, xml("query", { xmlns: "urn:xmpp:mam:2", queryid: "q" }));
  const fin = (await romeo.iqCaller.request(query)).getChild("fin", "urn:xmpp:mam:2");
  const texts = romeo.seen
    .filter((s) => s.getChild("result", "urn:xmpp:mam:2"))
    .map((s) => s.getChild("result").getChild("forwarded").getChild("message").getChildText("body"));
  check("archive query finished", fin?.attrs.complete === "true");
  check("archive holds all in order", texts.join() === "one,two", texts.join());
}

async function pep(romeo, juliet) {
  const node = "http://jabber.org/protocol/nick";
  const publish = xml("publish", { node }, xml("item", { id: "current" }, xml("nick", { xmlns: node }, "Montague")));
  await romeo.iqCaller.set(xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, publish));
  const items = xml("pubsub", { xmlns: "http://jabber.org/protocol/pubsub" }, xml("items", { node }));
  const got = await juliet.iqCaller.get(items, env.EIDER_ROMEO);
  check("PEP item fetched", got.getChild("items").getChild("item").getChildText("nick") === "Montague");
}

async function resumption(romeo, juliet) {
  check("stream management on", romeo.streamManagement.enabled && Boolean(romeo.streamManagement.id));
  await interrupted(romeo, () => juliet.send(say(String(romeo.jid), "while you were away")));
  check("stream resumed by FAST", romeo.mechanismsUsed.join() === "SCRAM-SHA-1,HT-SHA-256-NONE", romeo.mechanismsUsed);
  await romeo.stanza("message", body("while you were away"));
  check("message of the meantime arrives", true);
}

async function directTls() {
  const late = make(env.EIDER_ROMEO, "late", `xmpps://${env.EIDER_HOST}:${env.EIDER_DIRECT_PORT}`);
  await within(late.start(), "direct TLS");
  check("direct TLS", late.status === "online");
  await late.stop();
}

const romeo = make(env.EIDER_ROMEO, "orchard");
const juliet = make(env.EIDER_JULIET, "balcony");
const phone = make(env.EIDER_ROMEO, "phone");
for (const one of [romeo, juliet, phone]) {
  await step("login", async () => {
    await within(one.start(), "login");
    check("login by SASL2", one.status === "online" && one.mechanismsUsed.join() === "SCRAM-SHA-1", one.mechanismsUsed);
    check("Bind 2 keeps the tag", /^(orchard|balcony|phone)\/./.test(one.jid.resource), one.jid);
    await one.iqCaller.get(xml("query", { xmlns: "jabber:iq:roster" }));
    await one.send(xml("presence"));
    await one.stanza("own presence", presence(undefined, bare(one.jid)));
  });
}
await step("subscription", () => subscription(romeo, juliet));
await step("chat", () => chat(romeo, juliet, phone));
await step("archive", () => archive(romeo));
await step("PEP", () => pep(romeo, juliet));
await step("resumption", () => resumption(romeo, juliet));
await step("direct TLS", directTls);
for (const [name, part] of rooms) await step(name, () => part(romeo, juliet));
finish();
