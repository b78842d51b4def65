// Encrypted chats with slixmpp-omemo, and a search of everything that the server has for their texts.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { text as readText } from "node:stream/consumers";
import { after, test } from "node:test";
import { equals, REPOSITORY } from "./support/devices.js";
import { Tab } from "./support/encrypted.js";
import { filesOf, formsOf, keysOf } from "./support/keys.js";
import { Eider, eventually, PASSWORD } from "./support/servers.js";

const pushes = [];
createServer(async (request, response) => {
  pushes.push(await readText(request));
  response.end();
})
  .listen(22001, "127.0.0.1")
  .unref();
const webhook = `kind = "webhook", name = "fcm", url = "http://127.0.0.1:22001/", key = "whsec_${"eHh4".repeat(8)}"`;
const options = `federation.enabled = false
  logging.level = "trace"
  push.services = [{ ${webhook}, include = ["sender", "text"] }]`;
const server = await new Eider({ options, hasBackend: true }).start();

const [annaAddress, bertAddress, carlaAddress] = await Promise.all(
  ["anna", "bert", "carla"].map((name) => server.addUser(name)),
);
const [anna, bert, carla] = await Promise.all(
  [annaAddress, bertAddress, carlaAddress].map((one) => Tab.open(server, one)),
);
after(() => Promise.all([anna, bert, carla].map((tab) => tab.chat.close())));
const group = await anna.chat.groups.create({
  name: "Family",
  members: [bert.address, carla.address],
});
for (const tab of [bert, carla]) await tab.chat.groups.join(group);

/** Bert has both the library and this app. */
function startApp() {
  const ca = `${server.directory}/data/ca.pem`;
  const script = `${REPOSITORY}/tests/library/support/omemo_app.py`;
  const child = spawn(
    `${REPOSITORY}/target/clients/slixmpp/bin/python`,
    ["-W", "ignore", script, bert.address, PASSWORD, server.clientPort, ca, group, "app"],
    { stdio: ["pipe", "pipe", "inherit"], env: { ...process.env, SSL_CERT_FILE: ca } },
  );
  after(() => child.kill());
  const lines = [];
  createInterface(child.stdout).on("line", (line) => lines.push(JSON.parse(line)));
  const find = (matches) =>
    eventually(() => lines.find(matches) ?? assert.fail(JSON.stringify(lines)));
  return {
    lines,
    find,
    reads: (from, text) => find((line) => line.sender === from.address && line.text === text),
    write: (order) => child.stdin.write(`${JSON.stringify(order)}\n`),
  };
}

async function showsPhoto(tab, peer, content) {
  const read = async ({ file }) => {
    const blob = file?.url && (await tab.omemo.download(file.url));
    return blob && `${blob.type} ${await blob.text()}`;
  };
  await eventually(
    async () => (await Promise.all(tab.messages(peer).map(read))).includes(`image/png ${content}`),
    200,
  );
}

const app = startApp();
const { fingerprint } = await app.find((line) => line.fingerprint);

test("both show the same fingerprint", async () => {
  const devices = await anna.omemo.devices(bert.address);
  assert.deepEqual(
    devices.map((device) => device.fingerprint).sort(),
    [fingerprint, bert.omemo.device.get().fingerprint].sort(),
  );
});

for (const [name, hers, his, readers] of [
  ["a direct chat", bert.address, anna.address, [anna.address]],
  ["a private group", group, group, [anna.address, bert.address, carla.address]],
]) {
  test(`${name} works both ways, with photos`, async () => {
    const secret = (what) => `Secret ${what} in ${name} 🎉`;
    app.write({ to: his, readers, text: secret("question") });
    const question = await anna.sees(hers, secret("question"));
    assert.ok((await bert.sees(his, secret("question"))).isOwn);

    await anna.say(hers, secret("answer"));
    await app.reads(anna, secret("answer"));
    await bert.say(his, secret("from the page"));
    await Promise.all([
      app.reads(bert, secret("from the page")),
      anna.sees(hers, secret("from the page")),
    ]);

    const mentions = [{ address: carla.address, start: 0, end: 6 }];
    const reply = await anna.say(hers, secret("reply"), { replyTo: question, mentions });
    await anna.with(hers).edit(reply, secret("edit"));
    // The group hides its history.
    const quotation = hers === group ? "" : `> ${secret("question")}\n`;
    await app.reads(anna, quotation + secret("edit"));

    app.write({ to: his, readers, text: secret("photo of his"), is_photo: true });
    await Promise.all([
      showsPhoto(anna, hers, secret("photo of his")),
      showsPhoto(bert, his, secret("photo of his")),
    ]);
    await anna.with(hers).send({
      file: new File([secret("photo of hers")], "Secret name.png"),
      text: secret("caption"),
    });
    await Promise.all([
      app.reads(anna, secret("photo of hers")),
      app.reads(anna, secret("caption")),
    ]);
    await showsPhoto(bert, his, secret("photo of hers"));
    assert.deepEqual(
      app.lines.filter((line) => line.error),
      [],
    );
  });
}

test("the server's database, uploads, pushes and log have none of those texts", async () => {
  await carla.chat.push.enable({ service: "fcm", token: "her-phone" });
  await carla.chat.close();
  // The same search must find a chat that is not encrypted.
  await bert.with(carla).send({ text: "Public text" }, { waitUntilStored: true });
  await bert
    .with(carla)
    .send({ file: new File(["Public photo"], "Public name.png") }, { waitUntilStored: true });
  await anna.omemo.setEncrypted(carla.address, true);
  await anna.say(carla, "Secret push");
  await eventually(() =>
    ["Public text", anna.address].every((text) => pushes.join().includes(text)),
  );

  const places = [
    ...(await filesOf(server)),
    ["pushes", pushes.join()],
    ["frames", [anna, bert, carla].flatMap((tab) => tab.sent).join()],
  ];
  const having = (pattern) =>
    places.filter(([name, content]) => pattern.test(name + content)).map(([name]) => name);
  for (const [pattern, place] of [
    [/Public text/, /export/],
    [/Public text/, /pushes/],
    [/Public name/, /\/data\/.*(db|sqlite)/],
    [/Public photo/, /\/data\//],
    [/anna@localhost/, /server\.log/],
  ]) {
    assert.match(having(pattern).join("\n"), place);
  }
  const keys = anna.messages(group).flatMap(({ file }) => file?.url.split("#")[1] ?? []);
  assert.equal(keys.length, 2);
  assert.deepEqual(having(new RegExp(["Secret( |%20)", "type=.mention", ...keys].join("|"))), []);

  const forms = Object.values(await keysOf(anna)).flatMap(({ key }) => formsOf(key));
  assert.ok(forms.length > 0);
  assert.deepEqual(
    places
      .filter(([, content]) => forms.some((form) => content.includes(form)))
      .map(([name]) => name),
    [],
  );

  carla.start();
  await equals(() => carla.texts(anna), ["Secret push"]);
});
