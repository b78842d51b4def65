// Starts real servers. `run` provides a network namespace, so the ports are fixed, and a directory that it removes.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, openSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

export const PASSWORD = "pässword-密码-1";
export const run = promisify(execFile);

export function scratch() {
  const directory = mkdtempSync(`${tmpdir()}/test-`);
  chmodSync(directory, 0o777);
  return directory;
}

/** Waits until `check` returns something other than false without throwing. */
export async function eventually(check, pauseMs = 25) {
  const deadline = performance.now() + Number(process.env.EIDER_TESTS_WAIT_SECONDS ?? 180) * 1000;
  for (; ; await setTimeout(pauseMs)) {
    try {
      const result = await check();
      if (result === false) throw new Error(`still false: ${check}`);
      return result;
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
  }
}

/** A program in the background. It does not keep the test running, and ends with the namespace at the latest. */
export function daemon(log, [program, ...words], env) {
  const output = openSync(log, "a");
  const child = spawn(program, words, {
    stdio: ["ignore", output, output],
    cwd: "/",
    env: { ...process.env, ...env },
  });
  child.unref();
  const isRunning = () => child.exitCode === null && child.signalCode === null;
  async function kill(signal = "SIGKILL") {
    child.ref();
    if (isRunning() && child.kill(signal)) await once(child, "exit");
  }
  return { isRunning, kill };
}

/** The wall clock of this process, and through libfaketime that of the servers. */
export class Clock {
  #file = `${scratch()}/offset`;
  #days = 0;
  env = {
    LD_PRELOAD: "/usr/$LIB/faketime/libfaketimeMT.so.1",
    FAKETIME_TIMESTAMP_FILE: this.#file,
    FAKETIME_CACHE_DURATION: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
    // Otherwise timed waits return at once, and jemalloc's background threads take whole cores.
    FAKETIME_FORCE_MONOTONIC_FIX: "0",
  };

  constructor() {
    writeFileSync(this.#file, "+0d");
    const { now } = Date;
    Date.now = () => now() + this.#days * 86_400_000;
  }

  async skipDay(count = 1) {
    this.#days += count;
    writeFileSync(`${this.#file}.new`, `+${this.#days}d`);
    renameSync(`${this.#file}.new`, this.#file);
    // libfaketime reads the file again when its cache has expired.
    await setTimeout(2100);
  }
}

export class Eider {
  directory = scratch();

  /** `hasBackend` adds what the manual's programs use: the API on its default port, and HTTPS for uploads. */
  constructor({
    number = 0,
    options = "federation.enabled = false",
    host = "",
    env,
    hasBackend = false,
    binary = process.env.EIDER_BINARY,
  } = {}) {
    this.port = 21000 + number;
    this.clientPort = 21100 + number;
    this.env = env;
    const proxied = `{ address = "127.0.0.1", port = ${this.port}, tls = "none", http_proxy_networks = ["127.0.0.1"] }`;
    const config = `data_directory = "${this.directory}/data"
      listeners.c2s = [{ address = "127.0.0.1", port = ${this.clientPort} }]
      listeners.web = [${proxied}${hasBackend ? ', { address = "127.0.0.1", port = 443 }' : ""}]
      listeners.http.enabled = ${hasBackend}
      ${options}
      [[hosts]]
      name = "localhost"
      rooms.subscriptions = true
      ${host}`;
    writeFileSync(`${this.directory}/eider.toml`, config, { mode: 0o600 });
    this.words = [binary, "--config", `${this.directory}/eider.toml`];
  }

  launch() {
    this.process = daemon(`${this.directory}/server.log`, [...this.words, "serve"], this.env);
  }

  async start() {
    this.launch();
    await eventually(
      async () => (await fetch(`http://127.0.0.1:${this.port}/`, { redirect: "manual" })).text(),
      200,
    );
    await eventually(() => this.command("status"), 300);
    return this;
  }

  /** As under systemd. A member also exits by itself if a starved CPU costs it its lease. */
  startSupervised() {
    setInterval(() => this.process.isRunning() || this.launch(), 1000).unref();
    return this.start();
  }

  async command(...words) {
    const running = run(this.words[0], [...this.words.slice(1), "--json", ...words]);
    running.child.stdin.on("error", () => {}).end(`${PASSWORD}\n`);
    const lines = (await running).stdout.split("\n").filter(Boolean);
    return lines.map((line) => JSON.parse(line));
  }

  async addUser(name) {
    await this.command("user", "add", `${name}@localhost`);
    return `${name}@localhost`;
  }
}

export const DATABASE = "postgres://postgres@127.0.0.1:21999/postgres";

export async function startCluster({ options, ...others }) {
  const directory = scratch();
  const programs = `/usr/lib/postgresql/${Math.max(...readdirSync("/usr/lib/postgresql"))}/bin`;
  const asPostgres = (name, ...words) =>
    run("runuser", ["-u", "postgres", "--", `${programs}/${name}`, ...words], { cwd: "/" });
  await asPostgres("initdb", "--auth=trust", "--encoding=UTF8", "--no-sync", `${directory}/data`);
  await asPostgres(
    "pg_ctl",
    "start",
    "-D",
    `${directory}/data`,
    "-l",
    `${directory}/postgres.log`,
    "-o",
    `-p 21999 -k ${directory}`,
  );

  const members = [];
  for (const number of [0, 1, 2]) {
    const shared = `${options}
      storage = { engine = "postgres", dsn = "${DATABASE}" }
      cluster = { join_secret = "${"0123456789abcdef".repeat(2)}", address = "127.0.0.${11 + number}", settle_seconds = 2 }`;
    members.push(await new Eider({ ...others, number, options: shared }).startSupervised());
  }
  await toleratesFailure(members);
  return members;
}

export const toleratesFailure = (members) =>
  eventually(async () => {
    const [status] = await members[0].command("cluster", "status");
    return (
      status.deaths_borne > 0 &&
      status.members.filter((member) => member.up && member.slots > 0).length === members.length
    );
  }, 1000);
