// The library of the last release, from the repository's history.
import { readFileSync } from "node:fs";
import { REPOSITORY } from "../support/devices.js";
import { run, scratch } from "../support/servers.js";

export const commit = readFileSync(`${REPOSITORY}/tests/story/last-release`, "utf8").trim();
export const directory = scratch();

// The tests run as root, who need not own the clone.
const git = ["-c", "safe.directory=*", "-C", REPOSITORY];
await run("git", [
  ...git,
  "archive",
  `--output=${directory}/library.tar`,
  `${commit}:web/client`,
]).catch((cause) => {
  throw new Error(
    `The library of ${commit} cannot be read. In a shallow clone, run git fetch --unshallow.`,
    { cause },
  );
});
await run("tar", ["-xf", "library.tar"], { cwd: directory });

export const library = await import(`${directory}/index.js`);
export const { fileStore } = await import(`${directory}/src/stores/file.js`);
export const { omemo } = await import(`${directory}/omemo/index.js`);
