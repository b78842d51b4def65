// The family of these stories: Anna has only /chat, Bert has Dino, and Clara has Gajim.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { env } from "./browser.js";
import { MESSAGES } from "./chat.js";
import { address } from "./people.js";
import { picture } from "./picture.js";

// This file runs as a copy in another directory.
export const { succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

export const [ANNA, BERT, CLARA] = ["anna", "bert", "clara"].map(address);
export const ROOM = `family@conference.${env.EIDER_HOST}`;
/** Every photo is this upright one. */
export const PHOTO = picture(300, 400);

export async function createFamily() {
  for (const account of [ANNA, BERT, CLARA]) await succeed("user", "add", account);
  for (const [account, name] of [
    [ANNA, "Anna"],
    [BERT, "Bert"],
  ])
    await succeed("user", "profile", account, "--name", name);
  await succeed("group", "add", address("Family"), ANNA, BERT, CLARA, "--room", ROOM);
}

/** Attaches a photo in the page. */
export async function attach(user, name) {
  writeFileSync(`${env.HOME}/${name}.png`, PHOTO);
  await user.chooseFile("Attach a photo or file", `${env.HOME}/${name}.png`);
  await user.sees(`img[alt^="${name}."]`);
}

/** Checks that the page's last message is a photo by this person, neither cut nor stretched. */
export async function seesPhoto(user, author) {
  const isWhole = await user.page.waitForFunction(
    (selector, author) => {
      const message = [...document.querySelectorAll(selector)].at(-1);
      const image = message?.textContent.includes(author) && message.querySelector(".frame img");
      return (
        image?.naturalHeight === 400 && [
          getComputedStyle(image).objectFit === "contain" || image.width / image.height === 0.75,
        ]
      );
    },
    { polling: 50 },
    MESSAGES,
    author,
  );
  assert.deepEqual(await isWhole.jsonValue(), [true]);
}
