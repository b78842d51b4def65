// What was released keeps working: programs for its API, the last release's library, and the stores in tests/released.
import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { describe, test } from "node:test";
import { fileStore } from "../../web/client/src/stores/file.js";
import * as last from "./released/last.js";
import { launchChromium, serveLibrary } from "./support/chromium.js";
import { archivedTexts, deviceOf, equals, library, people, REPOSITORY } from "./support/devices.js";
import { omemo, sendAs } from "./support/encrypted.js";
import { Proxy } from "./support/proxy.js";
import { Eider, eventually, PASSWORD, run, scratch } from "./support/servers.js";

const CURRENT = `${REPOSITORY}/web/client`;
const RELEASED = `${REPOSITORY}/tests/released`;
const server = await new Eider().start();
const dead = Object.assign(await Proxy.start(() => server.port), { isDown: true });
const origin = serveLibrary(CURRENT);

async function compile(name, text, directory) {
  const cwd = scratch();
  mkdirSync(`${cwd}/node_modules`);
  symlinkSync(directory, `${cwd}/node_modules/eider-client`);
  writeFileSync(`${cwd}/${name}`, text);
  const options = "--strict --noEmit --skipDefaultLibCheck --module nodenext --target es2022".split(
    " ",
  );
  await run(`${REPOSITORY}/target/tools/library/node_modules/.bin/tsc`, [...options, name], {
    cwd,
  }).catch((error) => assert.fail(`with ${directory}: ${error.stdout || error}`));
}

/** Like the next function, it also runs in the browser. The recorded token is of another server, so the first client only reads. */
async function openStore({ createChat, omemo }, { deadUrl, password, isEncrypted, ...options }) {
  const pause = () => new Promise((resolve) => setTimeout(resolve, 25));
  const start = (more) =>
    createChat({ ...options, encryption: isEncrypted ? omemo() : undefined, ...more });
  const offline = start({ url: deadUrl });
  while (offline.status.get().state === "connecting") await pause();
  const found = {
    unsent: offline.unsent.get().map(({ state }) => state),
    draft: offline.conversation("bert@localhost").draft.get(),
    invitations: offline.groups.invitations.get().map(({ name }) => name),
    // Unlike the preview of a waiting message, the name can come only from the stored list.
    listedName:
      offline.conversations.get()?.find(({ address }) => address === "carla@localhost")?.name ??
      null,
  };
  await offline.close();

  const rewriteUploadUrl = (url) =>
    url.replace(/^https:\/\/[^/]+/, `http://${new URL(options.url).host}`);
  for (let starts = 0; starts < 2; starts++) {
    const chat = start({ password, rewriteUploadUrl });
    while (
      chat.status.get().state === "connecting" ||
      chat.unsent.get().some(({ state }) => state === "queued")
    )
      await pause();
    await chat.close();
  }
  return found;
}

async function readEncrypted({ createChat, omemo }, options) {
  const encryption = omemo();
  const chat = createChat({ ...options, encryption });
  const timeline = chat.conversation("carla@localhost").timeline();
  while (timeline.get().isLoading || !encryption.device.get())
    await new Promise((resolve) => setTimeout(resolve, 25));
  const texts = timeline
    .get()
    .messages.map((message) => message.encryption.problem ?? message.text);
  const device = encryption.device.get();
  await chat.close();
  return { device, texts };
}

const readJson = (path) => JSON.parse(readFileSync(path, "utf8"));
const inNode = (store) => (work, options) => work({ ...library, omemo }, { ...options, store });

async function storeWith(texts) {
  const store = library.memoryStore();
  for (const [key, text] of Object.entries(texts)) await store.update(key, () => Buffer.from(text));
  return store;
}

/** By the name of the store's account. Each returns a function that calls one of those above with that store. */
const STORES = {
  files(t, directory) {
    const copy = scratch();
    cpSync(`${directory}/files`, copy, { recursive: true });
    return inNode(fileStore(copy));
  },
  custom: async (t, directory) => inNode(await storeWith(readJson(`${directory}/custom.json`))),
  async browser(t, directory) {
    const browser = await launchChromium();
    t.after(() => browser.close());
    const page = await browser.newPage();
    await page.goto(origin, { timeout: 0 });
    await page.evaluate(
      async (databases) => {
        for (const { name, version, tables } of databases) {
          const request = indexedDB.open(name, version);
          request.onupgradeneeded = () => {
            for (const [table, values] of Object.entries(tables)) {
              const store = request.result.createObjectStore(table);
              for (const [key, text] of Object.entries(values))
                store.put(new TextEncoder().encode(text), key);
            }
          };
          await new Promise(
            (resolve) => (request.onsuccess = () => resolve(request.result.close())),
          );
        }
      },
      readJson(`${directory}/indexed-db.json`),
    );
    return (work, options) =>
      page.evaluate(`Promise.all([import("/index.js"), import("/omemo/index.js")]).then(([library, { omemo }]) =>
        (${work})({ ...library, omemo }, { ...${JSON.stringify(options)}, store: library.indexedDbStore() }))`);
  },
};

/** The other end of the recorded sessions, with the last release's library. */
async function startCarla(t, server, texts) {
  const encryption = last.omemo();
  const options = { library: last.library, store: await storeWith(texts), encryption };
  const carla = await deviceOf(t, { server, address: await server.addUser("carla") }, options);
  await eventually(() => Boolean(encryption.device.get()));
  return carla;
}

/** The recordings have no server, so this puts their ciphertexts into the archives. */
async function replay(carla, address, history) {
  for (const [number, { from, encrypted }] of history.entries()) {
    const to = from === address ? carla.address : address;
    const content = `${encrypted}<store xmlns='urn:xmpp:hints'/>`;
    await sendAs(
      carla.server,
      from,
      `<message to='${to}' type='chat' id='old${number}'>${content}</message>`,
    );
  }
}

async function continuesSession(carla, call, options, { device, history }) {
  const { address } = options;
  await carla.sees(address, "Waiting secret");
  await carla.say(address, "Reply");
  const texts = ["Secret", "Answer", "Unread", "Waiting secret", "Reply"];
  assert.deepEqual(await call(readEncrypted, options), { device, texts });

  const headers = await archivedTexts(carla.server, address, address, /(<header.*<\/header>)/s);
  assert.equal(headers.length, texts.length);
  assert.doesNotMatch(headers.slice(history.length).join(), /prekey=/);
}

/** A new device of the account reads the messages whose keys an earlier one has exported. */
async function importsKeys(t, server, file) {
  const { account } = readJson(file);
  const encryption = omemo();
  const device = await deviceOf(t, { server, address: account }, { encryption });
  await eventually(() => Boolean(encryption.device.get()));
  await encryption.importHistory(new Blob([readFileSync(file)]));
  await equals(() => device.texts("carla@localhost").slice(0, 2), ["Secret", "Answer"]);
}

describe("released versions", { concurrency: 3 }, () => {
  test("a program for the last release's API compiles against that and the current one", async () => {
    const program = readFileSync(`${REPOSITORY}/tests/library/released/program.ts`, "utf8");
    for (const directory of [last.directory, CURRENT])
      await compile("program.mts", program, directory);

    const declarations = ["api", "omemo", "calls", "react"]
      .map((name) => readFileSync(`${last.directory}/${name}.d.ts`, "utf8"))
      .join("\n")
      .replace(/\/\*\*.*?\*\/|\/\/[^\n]*/gs, "");
    const names = [...declarations.matchAll(/^(?:export \w+| {4}readonly| {3}) (\w+)/gm)].map(
      (match) => match[1],
    );
    assert.ok(names.length > 150);
    assert.deepEqual(
      names.filter((name) => !new RegExp(`\\b${name}\\b`).test(program)),
      [],
      "program.ts must use these",
    );
  });

  test("the last release's library chats with the current one", async (t) => {
    const [bert] = await people(t, server, "bert");
    const anna = await (
      await deviceOf(t, { server, address: await server.addUser("old") }, { library: last.library })
    ).online();
    const group = await anna.chat.groups.create({ name: "Trip", members: [bert.address] });
    await equals(() => bert.chat.groups.invitations.get().length, 1);
    await bert.chat.groups.join(group);

    for (const [writer, reader] of [
      [anna, bert],
      [bert, anna],
    ]) {
      for (const [to, from] of [
        [reader, writer],
        [group, group],
      ]) {
        const text = `from ${writer.address}`;
        await writer
          .with(to)
          .edit(await writer.say(to, "typo", { file: new File(["content"], "a.txt") }), text);
        const message = await reader.sees(from, text);
        assert.deepEqual(
          [message.sender, message.file.name, message.isEdited],
          [writer.address, "a.txt", true],
        );
        await equals(
          () => [reader.summary(from).latest.text, reader.summary(from).unread],
          [text, 1],
        );
        reader.with(from).markRead(message);
        await reader.with(from).setReactions(message, ["👍"]);
        await equals(
          () => [reader.summary(from).unread, writer.messages(to).at(-1).reactions[0].emoji],
          [0, "👍"],
        );
        if (to !== group) await equals(() => writer.messages(to).at(-1).state, "read");
      }
    }
    await anna.with(bert).setFlags({ pinned: true });
    await equals(() => anna.summary(bert).pinned, true);
  });

  test("the last release's library follows a backend's group, and ignores what is new", async (t) => {
    const [bert] = await people(t, server, "bert");
    const address = await server.addUser("subscriber");
    const anna = await (await deviceOf(t, { server, address }, { library: last.library })).online();
    const group = "order@conference.localhost";
    const settings = ["membersonly=1", "whois=anyone", "--subscribe", "--data", '{"price":5}'];
    await server.command(
      "room",
      "create",
      group,
      ...settings,
      "--owner",
      bert.address,
      "--member",
      address,
    );
    await bert.say(group, "Old", { data: { offer: 4 } });
    await anna.sees(group, "Old");
    await server.command("room", "mute", group, address);
    await server.command("room", "clear-history", group);
    await bert.say(group, "New");
    await equals(
      () => [anna.texts(group), anna.chat.conversations.get().map(({ latest }) => latest.text)],
      [["New"], ["New"]],
    );
  });

  test("an upgraded app stays logged in, and does not repeat the message that was on its way", async (t) => {
    const [bert] = await people(t, server, "bert");
    const anna = await deviceOf(
      t,
      { server, address: await server.addUser("upgraded") },
      { library: last.library },
    );
    await anna.say(bert, "one");
    anna.intercept = (frame) => void (frame.includes("<body>two<") && anna.proxy.stall("down"));
    await Promise.all(["two", "three"].map((text) => anna.with(bert).send({ text })));
    await bert.sees(anna, "two");
    await anna.crash();

    anna.start();
    await anna.sees(bert, "three");
    assert.equal(anna.sent.filter((frame) => frame.includes("<body>two<")).length, 1);
    assert.deepEqual(await archivedTexts(server, bert.address), ["one", "two", "three"]);
  });

  const releases = readdirSync(RELEASED).filter((name) => name.endsWith("-library"));
  test("the last release's stores are recorded", () =>
    assert.ok(releases.includes(`${last.commit}-library`)));

  test("recorded stores open, and their waiting messages are sent once", async (t) => {
    for (const [index, release] of releases.entries()) {
      // All recordings have the same accounts.
      const own = index === 0 ? server : await new Eider({ number: index }).start();
      await own.addUser("bert");
      const directory = `${RELEASED}/${release}`;
      // The library has had encryption and a stored list since 0.5.0.
      const recorded =
        existsSync(`${directory}/encryption.json`) && readJson(`${directory}/encryption.json`);
      const carla = recorded && (await startCarla(t, own, recorded.carla));
      for (const [name, load] of Object.entries(STORES)) {
        await t.test(`${release}: ${name}`, { timeout: 180_000 }, async (t) => {
          const address = await own.addUser(name);
          const options = { url: `ws://127.0.0.1:${own.port}/ws`, address };
          if (recorded) await replay(carla, address, recorded.accounts[address].history);
          const call = await load(t, directory);
          const found = await call(openStore, {
            ...options,
            deadUrl: dead.url,
            password: PASSWORD,
            isEncrypted: Boolean(recorded),
          });
          assert.deepEqual(found, {
            unsent: Array(recorded ? 3 : 2).fill("queued"),
            draft: "Unfinished",
            invitations: ["Trip"],
            listedName: recorded ? "Carla Ruiz" : null,
          });

          const bodies = await archivedTexts(own, address);
          const [text, file, ...others] = bodies.filter((body) => !body.includes("OMEMO"));
          assert.deepEqual([text, file.split("\n")[0], others], ["Waiting 🎉", "Look", []]);
          const { pathname } = new URL(file.split("\n")[1]);
          assert.equal(
            await (await fetch(`http://127.0.0.1:${own.port}${pathname}`)).text(),
            "content",
          );
          if (recorded) await continuesSession(carla, call, options, recorded.accounts[address]);
        });
      }
      const keys = `${directory}/message-keys.json`;
      if (existsSync(keys)) await t.test(`${release}: keys`, (t) => importsKeys(t, own, keys));
    }
  });
});
