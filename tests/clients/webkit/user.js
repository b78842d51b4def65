// Operates a page with the mouse and the keyboard. Nothing is scrolled for the user, so a control that she cannot see fails.
import { writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { screenPicture } from "./picture.js";
import { startWebKit } from "./webdriver.js";

const TIMEOUT_MS = 30_000;
const CONTROLS = "button, a, input, textarea, select";
export const PHONE = { width: 390, height: 844 };
const DESKTOP = { width: 1440, height: 900 };

/**
 * Runs in the page. Finds the last element that matches `selector`, has all `texts` and is called `name`. Returns its centre,
 * or why a person could not use it. While a dialog is open, only its content counts.
 */
function locate({ selector, texts = [], name, mustBeUnderPointer }) {
  const root = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document;
  const parts = (element) => [element, ...element.querySelectorAll("*")];
  const content = (element) =>
    [element.textContent, ...parts(element).map((part) => part.getAttribute("aria-label"))].join(
      "\n",
    );
  const names = (control) =>
    [control, ...(control.labels ?? [])]
      .flatMap(parts)
      .flatMap((part) => [
        part.getAttribute("aria-label"),
        part.alt,
        ...[...part.childNodes].map((node) => node.nodeValue?.trim()),
      ]);
  const element = [...root.querySelectorAll(selector)].findLast(
    (one) =>
      one.checkVisibility() &&
      !one.disabled &&
      texts.every((text) => content(one).includes(text)) &&
      (!name || names(one).includes(name)),
  );
  if (!element) return { problem: "is missing" };

  const { left, top, width, height } = element.getBoundingClientRect();
  const [x, y] = [Math.round(left + width / 2), Math.round(top + height / 2)];
  if (!element.contains(document.elementFromPoint(x, y)))
    return { problem: `is hidden at ${x}, ${y}` };
  if (!mustBeUnderPointer) return { x, y };
  if (!element.checkVisibility({ opacityProperty: true })) return { problem: "is transparent" };
  return element.matches(":hover") ? { x, y } : { problem: "is not under the pointer" };
}

/** Starts a browser with a window of a phone's size. */
export async function startUser() {
  const command = await startWebKit();
  const evaluate = (work, ...args) =>
    command("/execute/sync", { script: `return (${work})(...arguments)`, args });
  const mouse = (...actions) =>
    command("/actions", { actions: [{ type: "pointer", id: "mouse", actions }] });

  /** Repeats `attempt` until its result has no `problem`. */
  async function wait(what, attempt) {
    for (const end = Date.now() + TIMEOUT_MS; ; await sleep(50)) {
      const result = await attempt();
      if (!result.problem) return result;
      if (Date.now() < end) continue;
      const shown = await evaluate(() => document.body.innerText.replace(/\s+/g, " ").slice(-400));
      throw new Error(`${what} ${result.problem}; the page shows: ${shown}`);
    }
  }

  async function click(query) {
    await wait(JSON.stringify(query), async () => {
      const found = await evaluate(locate, query);
      if (found.problem) return found;
      await mouse({ type: "pointerMove", x: found.x, y: found.y });
      const now = await evaluate(locate, { ...query, mustBeUnderPointer: true });
      return now.problem || (now.x === found.x && now.y === found.y) ? now : { problem: "moves" };
    });
    await mouse({ type: "pointerDown", button: 0 }, { type: "pointerUp", button: 0 });
  }

  async function resize({ width, height }) {
    const [frameWidth, frameHeight] = await evaluate(() => [
      outerWidth - innerWidth,
      outerHeight - innerHeight,
    ]);
    await command("/window/rect", {
      x: 0,
      y: 0,
      width: width + frameWidth,
      height: height + frameHeight,
    });
    await wait("the window", async () => {
      const found = await evaluate(() => innerWidth);
      return found === width ? {} : { problem: `is ${found} pixels wide` };
    });
  }

  const self = {
    evaluate,
    visit: (url) => command("/url", { url }),
    reload: () => command("/refresh", {}),
    /** Waits until `test` holds in the page. */
    until: (what, test, ...args) =>
      wait(`"${what}"`, async () =>
        (await evaluate(test, ...args)) ? {} : { problem: "is not true" },
      ),
    sees: (selector, ...texts) =>
      wait(JSON.stringify([selector, ...texts]), () => evaluate(locate, { selector, texts })),
    click: (selector, ...texts) => click({ selector, texts }),
    async press(...names) {
      for (const name of names) await click({ selector: CONTROLS, name });
    },
    async type(text) {
      const actions = [...text].flatMap((value) => [
        { type: "keyDown", value },
        { type: "keyUp", value },
      ]);
      await command("/actions", { actions: [{ type: "key", id: "keyboard", actions }] });
    },
    async fill(name, text) {
      await click({ selector: "input, textarea", name });
      await self.type(text);
    },
    /** Answers the file dialog of the page's only file input. */
    async chooseFiles(paths) {
      await self.until("there is a file input", () =>
        Boolean(document.querySelector("input[type=file]")),
      );
      const [input] = Object.values(
        await command("/element", { using: "css selector", value: "input[type=file]" }),
      );
      await command(`/element/${input}/value`, { text: paths.join("\n") });
    },
    /** Checks that nothing scrolls sideways. If `EIDER_TESTS_SCREENSHOTS` names a directory, it saves the screen at both widths. */
    async inspect(name) {
      const directory = process.env.EIDER_TESTS_SCREENSHOTS;
      for (const size of directory ? [PHONE, DESKTOP] : [PHONE]) {
        if (size !== PHONE) await resize(size);
        await self.until("nothing scrolls sideways", () =>
          [...document.querySelectorAll("html, .dialog-body")].every(
            (one) =>
              one.scrollWidth <= one.clientWidth ||
              (one.matches(".dialog-body") && getComputedStyle(one).overflowX === "hidden"),
          ),
        );
        if (directory) await self.screenshot(`${name}-${size.width}`);
      }
      if (directory) await resize(PHONE);
    },
    async screenshot(name) {
      const directory = process.env.EIDER_TESTS_SCREENSHOTS;
      if (!directory) return;
      // WebDriver's own command often never answers. Nothing tells when the screen has been painted.
      await sleep(1_000);
      const part = await evaluate(() => ({
        top: outerHeight - innerHeight,
        width: innerWidth,
        height: innerHeight,
      }));
      writeFileSync(`${directory}/webkit-${name}.png`, screenPicture(process.env.HOME, part));
    },
  };
  await resize(PHONE);
  return self;
}
