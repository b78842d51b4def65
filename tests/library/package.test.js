// The README's examples, with the packed library in a project outside the checkout.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import { archivedTexts, people, REPOSITORY } from "./support/devices.js";
import { Eider, eventually, PASSWORD, run, scratch } from "./support/servers.js";

const server = await new Eider().start();
const cwd = scratch();
const tools = `${REPOSITORY}/target/tools`;
const inProject = (program, words, env) =>
  run(program, words, { cwd, env: { ...process.env, HOME: cwd, ...env } }).then(
    ({ stdout }) => stdout,
    (error) => assert.fail(error.message + error.stdout),
  );

writeFileSync(`${cwd}/package.json`, '{"type": "module"}');
const archive = await inProject("npm", [
  "pack",
  "--offline",
  "--silent",
  `${REPOSITORY}/web/client`,
]);
await inProject("npm", ["install", "--offline", "--no-audit", `./${archive.trim()}`]);
assert.ok(!existsSync(`${cwd}/node_modules/react`), "React is optional");
mkdirSync(`${cwd}/node_modules/@types`);
for (const name of ["react", "react-dom", "@types/react", "jest-environment-jsdom"]) {
  symlinkSync(`${tools}/library/node_modules/${name}`, `${cwd}/node_modules/${name}`);
}
const readme = readFileSync(`${cwd}/node_modules/eider-client/README.md`, "utf8");

test("the first example runs, and the second time without a password", async () => {
  const accounts = await Promise.all(["anna", "bert"].map((name) => server.addUser(name)));
  writeFileSync(`${cwd}/hello.mjs`, readme.match(/```js\n(.*?)```/s)[1]);
  const hello = (env) =>
    inProject("node", ["hello.mjs", `ws://127.0.0.1:${server.port}/ws`, ...accounts], env);
  assert.match(await hello({ PASSWORD }), /anna@localhost: Hello! \(sent\)/);
  assert.match(await hello({ PASSWORD: undefined }), /(anna@localhost: Hello! \(sent\)\n){2}/);
  assert.deepEqual(await archivedTexts(server, accounts[1]), ["Hello!", "Hello!"]);
});

test("the React example builds with strict TypeScript, and renders", async (t) => {
  writeFileSync(
    `${cwd}/app.tsx`,
    `${readme.match(/```tsx\n(.*?)```/s)[1]}export { fileStore } from "eider-client/node";`,
  );
  const options =
    "--strict --skipDefaultLibCheck --jsx react-jsx --module nodenext --target es2022 app.tsx";
  await inProject(`${tools}/library/node_modules/.bin/tsc`, options.split(" "));

  const [carla] = await people(t, server, "carla");
  await carla.say(carla, "Buy milk");
  const { List } = await import(`${cwd}/app.js`);
  const { createElement } = await import(`${cwd}/node_modules/react/index.js`);
  const { renderToString } = await import(`${cwd}/node_modules/react-dom/server.node.js`);
  await eventually(() =>
    assert.match(renderToString(createElement(List, { chat: carla.chat })), /Buy milk/),
  );
});

test("it loads by require with its types, and lets a server that renders a page exit", async () => {
  writeFileSync(
    `${cwd}/render.cts`,
    `import { type Store, createChat, indexedDbStore } from "eider-client";
    import { fileStore } from "eider-client/node";
    import { omemo } from "eider-client/omemo";
    import { useChat } from "eider-client/react";
    const stores: Store[] = [indexedDbStore(), fileStore("data")];
    console.log(typeof createChat, stores.length, omemo().protocol, typeof useChat);`,
  );
  const options = "--strict --skipDefaultLibCheck --module node16 --target es2022 render.cts";
  await inProject(`${tools}/library/node_modules/.bin/tsc`, options.split(" "));
  assert.equal(
    await inProject("timeout", ["60", "node", "render.cjs"]),
    "function 2 eu.siacs.conversations.axolotl function\n",
  );
});

test("the CommonJS entry points work together, and have the same exports as the ES modules", async (t) => {
  const require = createRequire(`${cwd}/`);
  const library = require("eider-client");
  const { omemo } = require("eider-client/omemo");
  const encryption = omemo();
  const chat = library.createChat({
    url: `ws://127.0.0.1:${server.port}/ws`,
    address: await server.addUser("commonjs"),
    password: PASSWORD,
    store: require("eider-client/node").fileStore(scratch()),
    encryption,
  });
  t.after(() => chat.close());
  await eventually(() => assert.ok(encryption.device.get()));
  await assert.rejects(encryption.download("no link"), library.ChatError);

  for (const path of ["", "/omemo", "/calls", "/node", "/react"]) {
    const exported = require(`eider-client${path}`);
    const imported = await inProject("node", [
      "--input-type=module",
      `--eval=console.log(Object.keys(await import("eider-client${path}")).join())`,
    ]);
    assert.equal(Object.keys(exported).sort().join(), imported.trim());
    // `jest.spyOn` assigns to an export.
    for (const name of Object.keys(exported))
      assert(Object.getOwnPropertyDescriptor(exported, name).writable, name);
  }
});

test("it chats under Jest, in Node.js and in jsdom", async () => {
  const address = await server.addUser("jest");
  const options = JSON.stringify({
    url: `ws://127.0.0.1:${server.port}/ws`,
    address,
    password: PASSWORD,
  });
  for (const environment of ["node", "jsdom"]) {
    writeFileSync(
      `${cwd}/${environment}.test.cjs`,
      `/** @jest-environment ${environment} */
      const { createChat } = require("eider-client");
      test("sends", async () => {
        const chat = createChat(${options});
        await chat.conversation("${address}").send({ text: "${environment} 🎉" }, { waitUntilStored: true });
        await chat.close();
      }, 120000);`,
    );
  }
  await inProject(`${tools}/library/node_modules/.bin/jest`, [
    "--runInBand",
    "--no-watchman",
    "--testRegex=test.cjs$",
  ]);
  assert.deepEqual((await archivedTexts(server, address)).sort(), ["jsdom 🎉", "node 🎉"]);
});

test("it is at most 73 KB gzipped, with its dependencies", async (t) => {
  const options = ["--bundle", "--minify", "--format=esm", "eider-client"];
  const bundle = await inProject(`${tools}/web-bundle/node_modules/.bin/esbuild`, options);
  t.diagnostic(`${bundle.length} bytes minified, ${gzipSync(bundle).length} gzipped`);
  assert.ok(gzipSync(bundle).length <= 73_000);
});
