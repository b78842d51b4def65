// The library of the last release, from the repository's history.
import { readFileSync } from "node:fs";
import { REPOSITORY } from "../support/devices.js";
import { libraryOf } from "./history.js";

export const commit = readFileSync(`${REPOSITORY}/tests/story/last-release`, "utf8").trim();
export const { directory, library, fileStore, omemo } = await libraryOf(commit);
