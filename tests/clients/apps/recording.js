// Writes and replays recording.xml: the messages, room joins and names that the apps sent in each scene.
// A value that differs in each run is a placeholder there, such as {id:Hello} for the id of the received message "Hello".
import { readFileSync, writeFileSync } from "node:fs";
import { PHOTO, until } from "./family.js";
import { xml } from "./people.js";

const FILE = `${process.cwd()}/../apps/recording.xml`;
const UPLOAD = "urn:xmpp:http:upload:0";

/** The values that an app can take from a received stanza, each with its placeholder. */
function valuesOf(stanza) {
  const url = stanza.getChild("slot", UPLOAD)?.getChild("get").attrs.url;
  if (url) return [[url, `{upload:${url.split("/").at(-1)}}`]];
  const body =
    stanza.getChildText("body") ??
    stanza.getChild("file-sharing")?.getChild("file").getChildText("name");
  if (!body) return [];

  // Without a quotation, and of a file only the name.
  const text = body
    .split("\n")
    .at(-1)
    .replace(/^https:.*\/(.*)\.\w+$/, "$1");
  const values = { id: stanza.attrs.id, "stanza-id": stanza.getChild("stanza-id")?.attrs.id };
  if (stanza.attrs.type === "chat") values.from = stanza.attrs.from;
  return Object.entries(values).map(([kind, value]) => [value, `{${kind}:${text}}`]);
}

/** A copy of an element, with each attribute and each text passed through `change`. */
function rewritten(node, change) {
  if (typeof node === "string") return change(node);
  const attributes = Object.fromEntries(
    Object.entries(node.attrs).map(([name, value]) => [name, change(value)]),
  );
  return xml(node.name, attributes, ...node.children.map((child) => rewritten(child, change)));
}

/** Gajim exchanges keys even if it does not encrypt. Those are of no use in another run. */
const isRecorded = (stanza) =>
  (stanza.is("message") && !stanza.getChild("encrypted")) ||
  (stanza.is("presence") && stanza.getChild("x", "http://jabber.org/protocol/muc")) ||
  stanza.getChild("pubsub")?.getChild("publish")?.attrs.node === "http://jabber.org/protocol/nick";

export class Recorder {
  #scenes = [];
  #placeholders = new Map();

  begin(name) {
    this.#scenes.push({ name, lines: [] });
  }

  received(account, stanza) {
    for (const [value, placeholder] of valuesOf(stanza))
      this.#placeholders.set(`${account} ${value}`, placeholder);
  }

  sent(account, stanza) {
    if (!isRecorded(stanza)) return;
    const copy = rewritten(
      stanza,
      (value) => this.#placeholders.get(`${account} ${value}`) ?? value,
    );
    copy.attrs.from = account;
    this.#scenes.at(-1).lines.push(`    ${copy}\n`);
  }

  save(versions) {
    const scenes = this.#scenes.map(
      ({ name, lines }) => `  <scene name="${name}">\n${lines.join("")}  </scene>\n`,
    );
    writeFileSync(
      FILE,
      `<recording of="${versions}" by="tests/run apps record">\n${scenes.join("")}</recording>\n`,
    );
  }
}

async function upload(client, filename) {
  const request = xml("request", {
    xmlns: UPLOAD,
    filename,
    size: PHOTO.length,
    "content-type": "image/png",
  });
  const slot = (
    await client.iqCaller.request(
      xml("iq", { type: "get", to: `upload.${client.jid.domain}` }, request),
    )
  ).getChild("slot");
  const headers = slot
    .getChild("put")
    .getChildren("header")
    .map((header) => [header.attrs.name, header.text()]);
  const options = {
    method: "PUT",
    body: PHOTO,
    headers: [...headers, ["Content-Type", "image/png"]],
  };
  const { ok, status } = await fetch(slot.getChild("put").attrs.url, options);
  if (!ok) throw new Error(`the upload has the status ${status}`);
  return slot.getChild("get").attrs.url;
}

/** Returns a function that sends a scene's stanzas through these xmpp.js clients, which are listed by account. */
export function player(clients) {
  const scenes = new Map();
  new xml.Parser()
    .on("element", (scene) => scenes.set(scene.attrs.name, scene.getChildElements()))
    .write(readFileSync(FILE, "utf8"));

  async function valueOf(client, placeholder) {
    const find = () =>
      client.seen.flatMap(valuesOf).findLast((pair) => pair[1] === placeholder)?.[0];
    const [, filename] = placeholder.match(/^\{upload:(.*)\}$/) ?? [];
    return filename ? upload(client, filename) : until(placeholder, find);
  }

  return async (name) => {
    if (!scenes.has(name))
      throw new Error("this scene is not recorded; run `tests/run apps record`");
    for (const recorded of scenes.get(name)) {
      const client = clients[recorded.attrs.from];
      const values = new Map();
      for (const placeholder of new Set(recorded.toString().match(/\{[a-z-]+:[^}]*\}/g))) {
        values.set(placeholder, await valueOf(client, placeholder));
      }
      const stanza = rewritten(recorded, (value) => values.get(value) ?? value);
      delete stanza.attrs.from;
      await client.send(stanza);
      // The next stanza may be the other app's.
      await client.iqCaller.get(xml("ping", "urn:xmpp:ping"));
    }
  };
}
