// Runs commands of the server under test, and changes its configuration.
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const [program, ...options] = JSON.parse(process.env.EIDER_COMMAND);
const file = options[options.indexOf("--config") + 1];
const originalConfig = readFileSync(file, "utf8");

/** Runs a command, with the tests' password as its input. */
export const eider = (...words) =>
  new Promise((resolve) => {
    const child = execFile(program, [...options, ...words], (error, output) =>
      resolve({ error, output }),
    );
    child.stdin.on("error", () => {}).end(process.env.EIDER_PASSWORD);
  });

/** Runs a command that must succeed. */
export async function succeed(...words) {
  const { error, output } = await eider(...words);
  if (error) throw error;
  return output;
}

/** Replaces the push services, and adds other sections. */
export async function configure(services, sections = "") {
  const lines = (service) =>
    Object.entries(service).map(([key, value]) => `${key} = ${JSON.stringify(value)}`);
  const base = services.length
    ? originalConfig.replace("[[hosts]]\n", "$&rooms.subscriptions = true\n")
    : originalConfig;
  writeFileSync(
    file,
    [base, sections, ...services.flatMap((one) => ["[[push.services]]", ...lines(one)])].join("\n"),
  );
  await succeed("reload");
}

/** Waits until `find` returns something. */
export async function until(what, find) {
  for (const end = Date.now() + 60_000; Date.now() < end; await sleep(200)) {
    const found = await find();
    if (found) return found;
  }
  throw new Error(`timeout: ${what}`);
}
