// The bot of docs/integrate/bot.md, and the library on a slow link.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { deviceOf, equals, people, REPOSITORY } from "./support/devices.js";
import { daemon, Eider, eventually, run } from "./support/servers.js";

const BOT = "bot@localhost";
const SECRET = `whsec_${"eHh4".repeat(8)}`;
const page = readFileSync(`${REPOSITORY}/docs/integrate/bot.md`, "utf8")
  .replaceAll("example.org", "localhost")
  .replaceAll("replace-with-the-secret", SECRET);
const block = (language) => page.match(new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, "s"))[1];

// The second answer is one byte too long for a file.
const options = "federation.enabled = false\nuploads.file_max_bytes = 16";
const server = await new Eider({ options, host: block("toml"), hasBackend: true }).start();
await server.addUser("bot");
const { stdout } = await run(server.words[0], [
  ...server.words.slice(1),
  "token",
  "add",
  "assistant",
  "--scope",
  "messages:write",
]);
daemon(`${server.directory}/bot.log`, ["python3", "-c", block("python")], {
  API_TOKEN: stdout.trim(),
  HOOK_SECRET: SECRET,
  SSL_CERT_FILE: `${server.directory}/data/ca.pem`,
});
await eventually(() => server.command("hook", "test", "assistant"), 300);

test("the answer grows, and ends as it is stored, also if its upload is refused", async (t) => {
  const [anna] = await people(t, server, "anna");
  anna.proxy.delayMs = 150;
  const answers = (device) =>
    device.messages(BOT).flatMap(({ isOwn, text, file }) => (isOwn ? [] : [[text, file?.name]]));
  const shown = new Set();
  const announced = [];
  anna.timeline(BOT).subscribe(() => shown.add(answers(anna).at(-1)?.[0]));
  anna.chat.onMessage((message) => announced.push(message));

  for (const [index, text] of ["first", "second"].entries()) {
    await anna.with(BOT).send({ text });
    await equals(() => announced.length, 2 * index + 2);
  }
  assert.ok(shown.has("You asked: "));
  assert.deepEqual(
    announced.map(({ text }) => text),
    ["...", "You asked: first", "...", "You asked: second"],
  );
  assert.equal(announced[1].key, announced[0].key);

  const fresh = await deviceOf(t, anna);
  await equals(
    () => answers(fresh),
    [
      ["You asked: first", "answer.txt"],
      ["You asked: second", undefined],
    ],
  );
  // The times become equal when the timeline has read the archive again.
  await equals(() => anna.messages(BOT), fresh.messages(BOT));
});
