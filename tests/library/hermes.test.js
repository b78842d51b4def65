// The library in the engine of React Native, against a real server.
/* global app, chat, library, timeline */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { test } from "node:test";
import { equals, people } from "./support/devices.js";
import { Phone } from "./support/phone.js";
import { Eider, PASSWORD, scratch } from "./support/servers.js";

const server = await new Eider().start();
const download = async (url) =>
  (await fetch(`http://127.0.0.1:${server.port}${new URL(url).pathname}`)).text();

test(
  "in Hermes",
  { skip: process.arch !== "x64" && "its package has a binary only for x86-64" },
  async (t) => {
    const [bert] = await people(t, server, "bert");
    const anna = await server.addUser("änna");
    const phone = new Phone(t);
    const shown = () =>
      phone.evaluate(() => timeline.get().messages.map(({ text, state }) => `${text}: ${state}`));
    await phone.evaluate(
      (port, address, peer) => {
        const store = library.memoryStore();
        globalThis.app = {
          rewrite: (url) => url.replace(/^https:\/\/[^/]+/, `http://127.0.0.1:${port}`),
          start(password) {
            const rewriteUploadUrl = (url) => app.rewrite(url);
            globalThis.chat = library.createChat({
              url: `ws://127.0.0.1:${port}/ws`,
              address,
              password,
              store,
              rewriteUploadUrl,
            });
            globalThis.timeline = chat.conversation(peer).timeline();
          },
          send: (content, options) => chat.conversation(peer).send(content, options),
          file: {
            name: "a.txt",
            arrayBuffer: () => Promise.resolve(new Uint8Array([104, 105]).buffer),
          },
        };
      },
      server.port,
      anna,
      bert.address,
    );

    await t.test("createChat names what is missing", async () => {
      await assert.rejects(
        phone.evaluate(() => app.start("")),
        /lacks crypto\.getRandomValues\. .* react-native-get-random-values/,
      );
      phone.errors.length = 0;
      await phone.evaluate(() => {
        const getRandomValues = (array) => array.map(() => Math.random() * 256);
        globalThis.crypto = { getRandomValues };
      });
    });

    await t.test("it chats, and starts again with its token and its outbox", async () => {
      await phone.evaluate((password) => app.start(password), PASSWORD);
      await phone.evaluate(() => app.send({ text: "Grüße 🎉" }));
      await bert
        .with(anna)
        .edit(await bert.say(anna, "typo", { replyTo: await bert.sees(anna, "Grüße 🎉") }), "你好");
      await equals(shown, ["Grüße 🎉: sent", "你好: sent"]);
      await equals(
        () => phone.evaluate(() => chat.conversations.get().map(({ unread }) => unread)),
        [1],
      );

      await phone.evaluate(() => app.send({ text: "später \ud800" }).then(() => chat.close()));
      await phone.evaluate(() => app.start());
      await equals(async () => (await shown()).length, 3);
      await equals(() => bert.messages(anna).at(-1).text.slice(0, 6), "später");
    });

    await t.test("it finds words and links without Unicode's properties", async () => {
      const found = await phone.evaluate(
        (conversation) =>
          chat.search("GRUSSE 🎉", { conversation }).then((all) => all.map(({ text }) => text)),
        bert.address,
      );
      assert.deepEqual(found, ["Grüße 🎉"]);
      const links = await phone.evaluate(() => library.findLinks("见https://example.orgを見て"));
      assert.equal(links[0].url, "https://example.org");
    });

    await t.test("a group", async () => {
      const group = await phone.evaluate(
        (member) => chat.groups.create({ name: "Trip", members: [member] }),
        bert.address,
      );
      await phone.evaluate((group) => chat.conversation(group).send({ text: "Welcome" }), group);
      await bert.chat.groups.join(group);
      assert.equal((await bert.sees(group, "Welcome")).sender, anna);
    });

    await t.test("a file's bytes are uploaded without a Blob", async () => {
      await phone.evaluate(() => app.send({ text: "bytes", file: app.file }));
      assert.equal(await download((await bert.sees(anna, "bytes")).file.url), "hi");
    });

    await t.test("a file is given by its URI", async () => {
      const path = `${scratch()}/photo`;
      writeFileSync(path, "picture");
      const attachment = {
        uri: `file://${path}`,
        name: "a.jpg",
        type: "image/jpeg",
        width: 4,
        height: 3,
      };
      await phone.evaluate((attachment) => app.send({ text: "uri", attachment }), attachment);
      const { url, ...details } = (await bert.sees(anna, "uri")).file;
      assert.deepEqual(details, {
        name: "a.jpg",
        type: "image/jpeg",
        size: 7,
        width: 4,
        height: 3,
      });
      assert.equal(await download(url), "picture");
    });

    await t.test("a photo loses its location, and a video needs keepsMetadata", async () => {
      for (const [name, content, expected, options = {}] of [
        ["b.webp", "RIFF....WEBPEXIF\x06\0\0\0Mantua", "RIFF....WEBPJUNK\x06\0\0\0\0\0\0\0\0\0"],
        ["Holiday", "RIFF....WEBPEXIF\x02\0\0\0Mt", "RIFF....WEBPJUNK\x02\0\0\0\0\0"],
        ["notes", "No photo", "No photo"],
        ["b.mp4", "frames", "frames", { keepsMetadata: true }],
      ]) {
        const path = `${scratch()}/${name}`;
        writeFileSync(path, content);
        const attachment = { uri: `file://${path}`, name };
        await phone.evaluate((...all) => app.send(...all), { text: name, attachment }, options);
        assert.equal(await download((await bert.sees(anna, name)).file.url), expected);
      }

      const path = `${scratch()}/clip`;
      writeFileSync(path, "frames");
      const code = await phone.evaluate(
        (attachment) =>
          app.send({ attachment }, { waitUntilStored: true }).catch((error) => error.code),
        { uri: `file://${path}`, name: "clip", type: "video/mp4" },
      );
      assert.equal(code, "cannot-remove-location");
      await equals(async () => (await shown()).at(-1).endsWith("failed"), true);
      await phone.evaluate(
        (peer) => chat.conversation(peer).discard(timeline.get().messages.at(-1)),
        bert.address,
      );
    });
    assert.deepEqual(phone.errors, []);

    await t.test("an exception fails the message, and does not hold up the next one", async () => {
      await phone.evaluate(() => {
        app.rewrite = () => {
          throw new Error("on purpose");
        };
        return app.send({ text: "broken", file: app.file }).then(() => app.send({ text: "next" }));
      });
      await equals(async () => (await shown()).slice(-2), ["broken: failed", "next: sent"]);
      assert.match(await phone.evaluate(() => chat.unsent.get()[0].error.message), /on purpose/);
      assert.equal(await phone.evaluate(() => chat.logout()), true);
    });
  },
);
