// Starts WebKit on a screen of its own, and sends it WebDriver commands.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { until } from "./eider.js";

const BROWSER = readdirSync("/usr/lib")
  .map((name) => `/usr/lib/${name}/webkit2gtk-4.1/MiniBrowser`)
  .find(existsSync);
// No other test has the server's port, and the server uses it only on 127.0.0.1.
const [HOST, PORT] = ["127.0.0.2", process.env.EIDER_WEB_PORT];

/** Starts a program that ends with this one, together with its children. */
function start(program, words, options) {
  const child = spawn(program, words, { detached: true, ...options });
  process.on("exit", () => child.exitCode === null && process.kill(-child.pid));
  return child;
}
process.on("SIGTERM", () => process.exit(1));

/** Returns a function that sends a command to the session: a POST if it has a body, and otherwise a GET. */
export async function startWebKit() {
  const { PATH, HOME } = process.env;
  const screen = [
    "-displayfd",
    "1",
    "-screen",
    "0",
    "1600x1100x24",
    "-nolisten",
    "tcp",
    "-fbdir",
    HOME,
  ];
  const [display] = await once(
    start("Xvfb", screen, { stdio: ["ignore", "pipe", "ignore"] }).stdout,
    "data",
  );
  const env = {
    PATH,
    HOME,
    DISPLAY: `:${Number(display)}`,
    LANG: "C.UTF-8",
    NO_AT_BRIDGE: "1",
    WEBKIT_DISABLE_COMPOSITING_MODE: "1",
  };
  // The toolbar would keep the window wider than a phone.
  mkdirSync(`${HOME}/.config/gtk-3.0`, { recursive: true });
  writeFileSync(`${HOME}/.config/gtk-3.0/gtk.css`, "* { min-width: 0; margin: 0; padding: 0; }");
  start("WebKitWebDriver", [`--host=${HOST}`, `--port=${PORT}`], {
    env,
    stdio: ["ignore", "ignore", "inherit"],
  });

  async function send(path, body) {
    const options = {
      method: body ? "POST" : "GET",
      body: JSON.stringify(body),
      signal: AbortSignal.timeout(120_000),
    };
    const response = await fetch(`http://${HOST}:${PORT}${path}`, options);
    const { value } = await response.json();
    if (!response.ok) throw new Error(`${value.error}: ${value.message}`);
    return value;
  }
  await until("the driver listens", () => send("/status").catch(() => false));
  const options = {
    binary: BROWSER,
    args: ["--automation", "--enable-media-stream=true", "--enable-mock-capture-devices=true"],
  };
  const capabilities = {
    alwaysMatch: { acceptInsecureCerts: true, "webkitgtk:browserOptions": options },
  };
  const { sessionId } = await send("/session", { capabilities });
  return (path, body) => send(`/session/${sessionId}${path}`, body);
}
