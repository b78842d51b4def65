// The library in Hermes, the engine of React Native. Its command has no network, so this file passes events through its REPL.
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { REPOSITORY, WebSocket } from "./devices.js";
import { run } from "./servers.js";

const require = createRequire(`${REPOSITORY}/target/tools/library/`);
export const HERMES = require.resolve("hermes-engine-cli/linux64-bin/hermes");

/** As Metro does it. */
function compile(code) {
  const options = {
    unstable_transformProfile: "hermes-stable",
    enableBabelRuntime: false,
    dev: false,
  };
  const presets = [[require("@react-native/babel-preset"), options]];
  return require("@babel/core").transformSync(code, {
    presets,
    filename: "app.js",
    sourceType: "script",
    configFile: false,
  }).code;
}

const esbuild = `${REPOSITORY}/target/tools/web-bundle/node_modules/.bin/esbuild`;
const bundle = await run(esbuild, [
  "--bundle",
  "--global-name=library",
  `${REPOSITORY}/web/client/index.js`,
]);
const GLOBALS = `(function () {${compile(readFileSync(new URL("phone-globals.js", import.meta.url), "utf8"))}\n})()`;
const LIBRARY = `(function () {${compile(bundle.stdout)}\nglobalThis.library = library;})()`;

/** JSON in ASCII, because the REPL's encoding depends on the locale. */
const literal = (value) =>
  JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );

export class Phone {
  /** What the library has logged. */
  errors = [];
  #process = spawn(HERMES, ["-w"], { stdio: ["pipe", "pipe", "inherit"] });
  #sockets = new Map();
  #waiting;

  constructor(test) {
    test.after(() => {
      this.#process.kill();
      for (const socket of this.#sockets.values()) socket.terminate();
    });
    this.#process.stdin
      .on("error", () => {})
      .write(`void eval(${literal(GLOBALS)})\nvoid eval(${literal(LIBRARY)})\n`);
    createInterface(this.#process.stdout).on("line", (line) => {
      const text = line.replace(/^(>> )*/, "");
      if (text.startsWith("@")) {
        const [name, ...rest] = JSON.parse(text.slice(1));
        this.#native[name](...rest);
      } else if (text !== "undefined" && text !== "") {
        this.#native.error(text);
      }
    });
  }

  /** Calls a function in Hermes, and waits for its result. */
  evaluate(work, ...values) {
    const code = compile(`var result = (${work})(...${JSON.stringify(values)});`);
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
      this.#dispatch(0, "", `(function () {${code}\nreturn result;})()`);
    });
  }

  #dispatch(...values) {
    this.#process.stdin.write(`dispatch.apply(null, ${literal(values)})\n`);
  }

  #native = {
    result: (value) => this.#waiting.resolve(value),
    error: (text) => {
      this.errors.push(text);
      if (!text.includes("on purpose")) this.#waiting?.reject(new Error(text));
    },
    timer: (id, ms) => setTimeout(() => this.#dispatch(id, "work"), ms).unref(),
    connect: (id, url, protocol) => {
      const socket = new WebSocket(url, protocol);
      this.#sockets.set(id, socket);
      socket.on("message", (data) => this.#dispatch(id, "onmessage", { data: String(data) }));
      for (const event of ["open", "close", "error"])
        socket.on(event, () => this.#dispatch(id, `on${event}`));
    },
    send: (id, frame) => this.#sockets.get(id).send(frame),
    close: (id) => this.#sockets.get(id).terminate(),
    read: (id, uri) => this.#dispatch(id, "end", [...readFileSync(new URL(uri))]),
    request: async (id, method, url, headers, content) => {
      const body = Array.isArray(content) ? Buffer.from(content) : readFileSync(new URL(content));
      this.#dispatch(id, "end", (await fetch(url, { method, headers, body })).status);
    },
  };
}
