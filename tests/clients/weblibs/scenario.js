// Each library makes a short visit and then reloads its page, by WebSocket and by BOSH. Every message must arrive once.
import { deepStrictEqual } from "node:assert";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { ORIGIN, env, finish, freshWindow, step } from "./browser.js";
import { body, make, say, within } from "./xmppjs/client.js";
import { xml } from "./xmppjs/xml.js";

const URLS = { WebSocket: `${ORIGIN.replace("https:", "wss:")}/ws`, BOSH: `${ORIGIN}/bosh` };

/** The library as one script. The package of StanzaJS has no bundle. */
function source(library) {
  const directory = `${env.MODULES}/${library}`;
  if (library === "strophe-1.2") return readFileSync(`${directory}/strophe.js`);
  if (library !== "stanza") return readFileSync(`${directory}/dist/strophe.umd.min.js`);
  const options = ["--bundle", "--minify", "--global-name=XMPP", "--define:global=window"];
  return execFileSync(`${env.MODULES}/.bin/esbuild`, [`${directory}/index.js`, ...options]);
}

const files = {
  "/": '<!doctype html><meta charset="utf-8"><script src="library.js"></script><script src="page.js"></script>',
  "/page.js": readFileSync(env.PAGE_SCRIPT),
};
const site = createServer((request, response) => response.end(files[request.url]));
await once(site.listen(0, "127.0.0.1"), "listening");
const page = await freshWindow();
const romeo = make(env.EIDER_ROMEO, "desk");
await romeo.start();

/** Calls a method of the app in page.js. */
const app = (method, ...values) =>
  within(
    page.evaluate((method, values) => window.app[method](...values), method, values),
    method,
  );

/** Sends a message to the page's user, and waits until the server has handled it. */
async function write(text) {
  await romeo.send(say(env.EIDER_JULIET, text));
  await romeo.iqCaller.get(xml("ping", "urn:xmpp:ping"), env.EIDER_HOST);
}

/** Checks that exactly these messages have arrived since the last call. */
async function receives(...texts) {
  await page.waitForFunction(
    (last) => window.received.includes(last),
    { polling: 20 },
    texts.at(-1),
  );
  // The server has one request for an acknowledgement open at a time, so the last one can take two round trips.
  await app("ping");
  await app("ping");
  deepStrictEqual(await page.evaluate(() => window.received.splice(0)), texts);
}

for (const library of env.LIBRARIES.split(" ")) {
  files["/library.js"] = source(library);
  for (const [transport, url] of Object.entries(URLS)) {
    const logIn = () => app("logIn", url, env.EIDER_JULIET, env.EIDER_PASSWORD);
    await page.goto(`http://localhost:${site.address().port}/`);
    await step(
      `${library} by ${transport}: the messages of a short visit do not come again`,
      async () => {
        await write("while offline");
        await logIn();
        await app("send", String(romeo.jid), "hello");
        await romeo.stanza("the page's message", body("hello"));
        await write("while online");
        await receives("while offline", "while online");
        await app("logOut");
        await logIn();
        await write("second visit");
        await receives("second visit");
      },
    );
    await step(`${library} by ${transport}: messages during a reload arrive`, async () => {
      if (library !== "stanza") await app("idle");
      await page.reload();
      await write("first while loading");
      await write("second while loading");
      await logIn();
      await receives("first while loading", "second while loading");
      await app("logOut");
    });
  }
}
await romeo.stop();
await finish();
