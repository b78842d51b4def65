// Clients with OMEMO: tabs that share a simulated browser's store, and a peer whose every byte the test controls.
import { setImmediate } from "node:timers/promises";
import { Device, LIBRARY, plainSession } from "./devices.js";
import { Proxy } from "./proxy.js";
import { eventually, PASSWORD } from "./servers.js";

export const { omemo } = await import(`${LIBRARY}/omemo/index.js`);
const { toBase64 } = await import(`${LIBRARY}/omemo/bytes.js`);
const { writeBundle } = await import(`${LIBRARY}/omemo/directory.js`);
const { encryptText, writeEnvelope } = await import(`${LIBRARY}/omemo/envelope.js`);
const { bundleOf, Picomemo } = await import(`${LIBRARY}/omemo/picomemo.js`);

export const OMEMO = "eu.siacs.conversations.axolotl";
const picomemo = await Picomemo.load();

/** As with IndexedDB and Web Locks, each access takes time, and a tab's locks end with it. */
export class Browser {
  values = new Map();
  /** Gets each key and value that is written. */
  onWrite = () => {};
  #tabs = new Map();
  #locks = new Map();

  /** After `kill`, the tab's store is a copy that nobody else sees. `onWrite` can call it. */
  connect(onWrite) {
    const browser = this;
    const holding = new Set();
    let { values } = this;
    let leave = () => {};
    const link = {
      isKilled: false,
      kill() {
        link.isKilled = true;
        values = new Map(values);
        leave();
        for (const release of holding) release();
      },
    };
    link.store = {
      get: (key) => setImmediate().then(() => values.get(key)),
      async update(key, change) {
        await setImmediate();
        const value = change(values.get(key));
        if (value) values.set(key, value);
        else values.delete(key);
        if (link.isKilled) return;
        browser.onWrite(key, value);
        for (const onChange of browser.#tabs.values()) setImmediate().then(() => onChange(key));
        onWrite(key);
      },
      async share(_, onChange) {
        let tab = 1;
        while (browser.#tabs.has(tab)) tab++;
        if (!link.isKilled) browser.#tabs.set(tab, onChange);
        leave = () => browser.#tabs.get(tab) === onChange && browser.#tabs.delete(tab);
        return { tab, close: leave };
      },
      async lock(name, work) {
        if (link.isKilled) return work();
        const earlier = browser.#locks.get(name);
        let release;
        const released = new Promise((resolve) => holding.add((release = resolve)));
        browser.#locks.set(
          name,
          Promise.all([earlier, released]).then(() => {}),
        );
        await earlier;
        return work().finally(() => holding.delete(release) && release());
      },
    };
    return link;
  }
}

export class Tab extends Device {
  /** Gets the key of each value that this tab has written. */
  onWrite = () => {};

  /** The first tab of a browser logs in. */
  static async open(server, address, browser = new Browser()) {
    const tab = Object.assign(new Tab(), {
      server,
      address,
      browser,
      proxy: await Proxy.start(() => server.port),
    });
    tab.start(browser.values.has(`${address}/device`) ? {} : { password: PASSWORD });
    await tab.online();
    await eventually(() => Boolean(tab.omemo.device.get()));
    return tab;
  }

  start({ isOff, asksUser, ...options } = {}) {
    this.link = this.browser.connect((key) => this.onWrite(key));
    this.omemo = omemo({ isOff, asksUser });
    super.start({ store: this.link.store, encryption: this.omemo, ...options });
  }

  crash() {
    this.link.kill();
    return super.crash();
  }

  get id() {
    return this.omemo.device.get().id;
  }
}

const ping = "<iq type='get' id='ping'><ping xmlns='urn:xmpp:ping'/></iq>";
export const sendAs = (server, address, ...stanzas) =>
  plainSession(server, address, (exchange) => exchange([...stanzas, ping]));

export async function readNode(server, address, node, owner = address) {
  const request = `<iq type='get' id='read' to='${owner}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>
    <items node='${OMEMO}.${node}'/></pubsub></iq>`;
  return (await plainSession(server, address, (exchange) => exchange([request]))).at(-1);
}

export const listedDevices = async (server, address) =>
  [...(await readNode(server, address, "devicelist")).matchAll(/<device id=.(\d+)/g)].map(
    ([, id]) => Number(id),
  );

export const publish = (server, address, node, payload, access = "open") =>
  plainSession(server, address, (exchange) =>
    exchange([
      `<iq type='set' id='publish'><pubsub xmlns='http://jabber.org/protocol/pubsub'>
      <publish node='${OMEMO}.${node}'><item id='current'>${payload}</item></publish>
      <publish-options><x xmlns='jabber:x:data' type='submit'>
      <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>
      <field var='pubsub#access_model'><value>${access}</value></field></x></publish-options></pubsub></iq>`,
    ]),
  );

export const listOf = (...ids) =>
  `<list xmlns='${OMEMO}'>${ids.map((id) => `<device id='${id}'/>`).join("")}</list>`;

/** It only writes, and has one session. */
export class Puppet {
  store = picomemo.createStore();

  constructor(server, address, id) {
    Object.assign(this, { server, address, id });
  }

  get bundle() {
    return String(writeBundle(bundleOf(this.store)));
  }

  async publish() {
    await publish(this.server, this.address, `bundles:${this.id}`, this.bundle);
    await publish(this.server, this.address, "devicelist", listOf(this.id));
    return this;
  }

  /** It always takes the first prekey. */
  meet(tab) {
    const bundle = bundleOf(
      JSON.parse(Buffer.from(tab.browser.values.get(`${tab.address}/omemo/keys`))).store,
    );
    this.session = picomemo.initiate(this.store, bundle, bundle.preKeys[0]);
    this.recipient = tab.id;
    return this;
  }

  /** As if that many messages had been lost. */
  skip(count) {
    for (; count > 0; count--)
      this.session = picomemo.encrypt(this.session, new Uint8Array(32)).session;
  }

  /** Returns the `<encrypted/>` element. `damage` can change the envelope, and `wrongKey` replaces the payload's. */
  async encrypt(text, damage = () => {}, wrongKey = undefined) {
    const { key, iv, payload } = await encryptText(text);
    const { session, ...message } = picomemo.encrypt(this.session, wrongKey ?? key);
    this.session = session;
    const envelope = {
      device: this.id,
      iv,
      payload,
      keys: [{ device: this.recipient, ...message }],
    };
    damage(envelope);
    return String(writeEnvelope(envelope));
  }

  send(to, ...contents) {
    const type = to.includes("@conference.") ? "groupchat" : "chat";
    const wrap = (content) =>
      `<message to='${to}' type='${type}' id='${toBase64(crypto.getRandomValues(new Uint8Array(9)))}'>${content}
      <store xmlns='urn:xmpp:hints'/></message>`;
    return sendAs(this.server, this.address, ...contents.map(wrap));
  }

  async say(to, text) {
    await this.send(to, await this.encrypt(text));
  }
}
