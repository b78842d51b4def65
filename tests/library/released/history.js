// Loads the library of an earlier commit.
import { REPOSITORY } from "../support/devices.js";
import { run, scratch } from "../support/servers.js";

export async function libraryOf(commit) {
  const directory = scratch();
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

  const library = await import(`${directory}/index.js`);
  const { fileStore } = await import(`${directory}/src/stores/file.js`);
  const { omemo } = await import(`${directory}/omemo/index.js`);
  return { directory, library, fileStore, omemo };
}
