// Starts a local Eider, generates the API's types, bundles the web app and starts the backend.
// To use a running Eider instead, set CHAT_API_URL, CHAT_API_TOKEN, CHAT_WEB_URL, CHAT_JWT_SECRET and CHAT_HOST.
// If the URLs of its files have another host name than CHAT_HOST, set CHAT_FILE_HOST too.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { build } from "esbuild";
import openapiTS, { astToString } from "openapi-typescript";
import type { Settings } from "./backend/eider.ts";
import { serve } from "./backend/server.ts";

const { EIDER = "eider", PORT = "3000", API_PORT = "3001", WEB_PORT = "3002" } = process.env;
const SCOPES = "accounts:write,messages:write,rooms:write,rosters:write";
const CONFIG = ["--config", "data/eider.toml"];

/** Reads a secret, which the first run creates. */
function remembered(file: string, create: () => string): string {
  if (!existsSync(file)) writeFileSync(file, create(), { mode: 0o600 });
  return readFileSync(file, "utf8").trim();
}

async function requireFreePort(variable: string, port: string): Promise<void> {
  const probe = createServer().listen(Number(port), "127.0.0.1");
  await once(probe, "listening").catch((error: NodeJS.ErrnoException) =>
    fail(`Cannot listen on port ${port} (${error.code}). Set ${variable} to a free port.`),
  );
  await once(probe.close(), "close");
}

async function localEider(): Promise<Settings> {
  await requireFreePort("API_PORT", API_PORT);
  await requireFreePort("WEB_PORT", WEB_PORT);
  mkdirSync("data", { recursive: true, mode: 0o700 });
  const jwtSecret = remembered("data/jwt-secret", () => randomBytes(32).toString("hex"));
  const config = `data_directory = ${JSON.stringify(`${process.cwd()}/data`)}
logging.level = "warn"
federation.enabled = false
listeners.c2s = []
listeners.component = []
listeners.http.port = ${API_PORT}
listeners.web = [{ address = "127.0.0.1", port = ${WEB_PORT}, tls = "none", http_proxy_networks = ["127.0.0.1"] }]
${readFileSync("eider.toml", "utf8")}
[hosts.source.jwt]
secret = "${jwtSecret}"
`;
  writeFileSync("data/eider.toml", config);
  // Its standard output has only the first steps for an ordinary server. The log goes to standard error.
  const server = spawn(EIDER, [...CONFIG, "serve"], { stdio: ["ignore", "ignore", "inherit"] });
  server.on("error", (error) =>
    fail(`${error.message}: install Eider, or set EIDER to the path of its binary`),
  );
  server.on("exit", (code) => process.exit(code ?? 1));
  // The terminal sends Ctrl-C to Eider too, and a second signal would cut its shutdown short.
  process.on("SIGINT", () => console.log("Stopping…"));
  for (const event of ["SIGTERM", "exit"]) process.on(event, () => server.kill());
  while (spawnSync(EIDER, [...CONFIG, "status"]).status !== 0) await setTimeout(300);

  const addToken = ["token", "add", "messenger", "--scope", SCOPES, "--host", "localhost"];
  const apiToken = remembered("data/api-token", () =>
    execFileSync(EIDER, [...CONFIG, ...addToken], { encoding: "utf8" }),
  );
  const [apiUrl, webUrl] = [API_PORT, WEB_PORT].map((port) => `http://127.0.0.1:${port}`);
  return { host: "localhost", fileHost: "localhost", apiUrl, apiToken, webUrl, jwtSecret };
}

function runningEider(): Settings {
  const required = (name: string): string => process.env[name] ?? fail(`set ${name}`);
  return {
    host: required("CHAT_HOST"),
    fileHost: process.env.CHAT_FILE_HOST ?? required("CHAT_HOST"),
    apiUrl: required("CHAT_API_URL"),
    apiToken: required("CHAT_API_TOKEN"),
    webUrl: required("CHAT_WEB_URL"),
    jwtSecret: required("CHAT_JWT_SECRET"),
  };
}

function fail(message: string): never {
  console.error(message);
  process.exit(1);
}

await requireFreePort("PORT", PORT);
const settings = process.env.CHAT_API_URL ? runningEider() : await localEider();
writeFileSync(
  "backend/api.d.ts",
  astToString(await openapiTS(new URL("/api/v1/openapi.json", settings.apiUrl))),
);
await build({
  entryPoints: ["web/index.html", "web/app.tsx", "worker/worker.ts"],
  entryNames: "[name]",
  loader: { ".html": "copy" },
  bundle: true,
  // npm links eider-client from the checkout, and it must find this directory's React.
  preserveSymlinks: true,
  outdir: "dist",
});
await serve(settings, Number(PORT));
console.log(`Open http://localhost:${PORT} in two tabs. Ctrl-C stops the messenger.`);
