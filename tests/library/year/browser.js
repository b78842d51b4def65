// A browser with the library under test.
import assert from "node:assert/strict";
import { library } from "../support/devices.js";
import { omemo } from "../support/encrypted.js";
import { eventually, PASSWORD } from "../support/servers.js";
import { idsOf, withIdsBelow } from "./counters.js";

export class Browser {
  values = new Map();
  frames = 0;
  #timelines = new Map();

  /** The `owner` has her recovery code, and the messages whose keys her browsers have backed up. */
  constructor({ server, address, group, owner }) {
    Object.assign(this, { server, address, group, owner });
  }

  get isOnline() {
    return Boolean(this.chat);
  }

  async open() {
    const browser = this;
    const { values } = this;
    this.omemo = omemo();
    this.chat = library.createChat({
      url: `ws://127.0.0.1:${this.server.port}/ws`,
      address: this.address,
      password: PASSWORD,
      encryption: this.omemo,
      store: {
        get: async (key) => values.get(key),
        update: async (key, change) => void values.set(key, change(values.get(key))),
      },
      WebSocket: class extends WebSocket {
        send(frame) {
          if (/^<(iq|message)/.test(frame) && !frame.includes("<ping")) browser.frames++;
          super.send(frame);
        }
      },
    });
    await eventually(() => assert.ok(this.omemo.device.get(), `${this.address} publishes no keys`));
    await eventually(() =>
      assert.ok(this.chat.isListCurrent.get(), `${this.address} gets no list`),
    );
    if (!this.id) await this.chat.groups.join(this.group);
    this.id = this.omemo.device.get().id;
    await this.useBackup();
  }

  /** The owner does what the page asks for. */
  async useBackup() {
    await this.omemo.saveBackup();
    if (!this.owner.codes.length) await this.replaceCode();
    else if (this.omemo.backup.get() === "locked")
      assert.deepEqual(await this.omemo.restoreBackup(this.owner.codes.at(-1)), {
        isDamaged: false,
      });
    assert.equal(this.omemo.backup.get(), "on");
  }

  async replaceCode() {
    const { code, activate } = await this.omemo.newRecoveryCode();
    await activate();
    this.owner.codes.push(code);
  }

  /** The page saves the backup when it is hidden. */
  async close() {
    await this.useBackup();
    for (const message of this.history ?? []) this.owner.saved.add(message);
    await this.chat.close();
    this.chat = undefined;
    this.#timelines.clear();
  }

  catchUp = () => this.chat.ping();

  /** The message as the user sees it, once it is loaded. */
  async find({ text, to, from, time }) {
    const address = to === this.address ? from.address : to;
    if (!this.#timelines.has(address))
      this.#timelines.set(address, this.chat.conversation(address).timeline());
    const timeline = this.#timelines.get(address);
    for (;;) {
      const { messages, hasOlder } = timeline.get();
      const found = messages.find((message) => message.text === text);
      // The server's clock can be a second or two behind.
      if (found || !hasOlder || messages[0]?.time < time - 10_000) return found;
      await timeline.loadOlder();
    }
  }

  async hasRead(message) {
    const found = await this.find(message);
    return Boolean(
      found?.encryption && !found.encryption.problem && found.sender === message.from.address,
    );
  }

  get blankMessages() {
    const messages = [...this.#timelines.values()].flatMap((timeline) => timeline.get().messages);
    return messages.filter(({ text, unsupported }) => !text && !unsupported).length;
  }

  async say(to, text) {
    await this.omemo.setEncrypted(to, true);
    await this.chat.conversation(to).send({ text }, { waitUntilStored: true });
  }

  #read = (key) => JSON.parse(Buffer.from(this.values.get(key) ?? "[]"));
  #write = (key, value) => this.values.set(key, Buffer.from(JSON.stringify(value)));
  #keysOf = (table) => [...this.values.keys()].filter((key) => key.includes(`/omemo/${table}`));

  get ids() {
    return idsOf(this.#read(`${this.address}/omemo/keys`).store);
  }

  moveIdsBelow(boundary) {
    const key = `${this.address}/omemo/keys`;
    this.#write(key, { ...this.#read(key), store: withIdsBelow(this.#read(key).store, boundary) });
  }

  /** Changes the state of its current session with a device. */
  changeSession({ id }, change) {
    for (const key of this.#keysOf("people/")) {
      const people = this.#read(key);
      const device = people.flatMap(([, person]) => person.devices).find((one) => one.id === id);
      if (!device) continue;
      device.sessions[0].state = change(device.sessions[0].state);
      this.#write(key, people);
    }
  }

  /** The number of sessions with each device. */
  get sessionCounts() {
    return this.#keysOf("people/")
      .filter((key) => this.values.get(key))
      .flatMap((key) => this.#read(key))
      .flatMap(([, person]) => person.devices)
      .map((device) => device.sessions.length);
  }

  /** The key that it has derived from the recovery code. */
  get backupKey() {
    return this.#read(`${this.address}/omemo/backup`).key;
  }

  /** The size of its message keys, of its notes on the backup, and of the rest of the store. */
  get bytes() {
    const sum = (keys) => keys.reduce((all, key) => all + (this.values.get(key)?.length ?? 0), 0);
    const messageKeys = sum(this.#keysOf("messages/"));
    const backup = sum(this.#keysOf("backup"));
    return { messageKeys, backup, rest: sum([...this.values.keys()]) - messageKeys - backup };
  }

  backUp = () => new Map(this.values);
  restore = (backup) => void (this.values = backup);
}
