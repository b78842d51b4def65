// Operates /chat as a person does, by the roles and the names of its controls.
import { inspect } from "./admin.js";
import { ORIGIN, TIMEOUT_MS, complaints, env, freshWindow } from "./browser.js";

const CONTROLS = "button, a, input, textarea, select";
export const MESSAGES = "[role=log] article";
/** The selector for the items of a named list. */
export const items = (list) => `ul[aria-label="${list}"] > li`;
export const CHATS = items("Chats");

/**
 * Runs in the page. Finds an element that has all `texts`, or the control `name` in it, and uses that in the same task, so that
 * nothing can move in between. While a dialog is open, only its content counts.
 */
function locate({ selector, texts = [], name, controls, action, value, isAbsent }) {
  const root = [...document.querySelectorAll("dialog[open]")].at(-1) ?? document.body;
  if (!root) return false;
  // A form that is at work ignores its button. Its dialog is about to close, so "Close" would be meant for the one below.
  if (action && root.querySelector(".form > .buttons .spinner")) return false;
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
        ...[...part.childNodes].map((node) => node.nodeValue?.trim()),
      ]);

  const areas = selector ? [...(isAbsent ? document : root).querySelectorAll(selector)] : [root];
  const matches = areas.filter((area) => texts.every((text) => content(area).includes(text)));
  if (isAbsent) return matches.length === 0;
  if (!name) return matches.find((area) => area.checkVisibility());

  const control = matches
    .flatMap((area) => [...area.querySelectorAll(controls)])
    .find((one) => one.checkVisibility() && !one.disabled && names(one).includes(name));
  if (control && action === "press") control.click();
  if (control && action === "fill") {
    control.focus();
    control.value = control.options
      ? [...control.options].find((option) => option.text === value).value
      : value;
    for (const type of ["input", "change"])
      control.dispatchEvent(new Event(type, { bubbles: true }));
  }
  return control;
}

/** The things that a user does in a window with /chat. */
export function user(page) {
  page.on("pageerror", (error) => complaints.add(error.message));
  const wait = (query) =>
    page
      .waitForFunction(
        locate,
        { polling: 50, timeout: TIMEOUT_MS },
        { controls: CONTROLS, ...query },
      )
      .catch(async (cause) => {
        const shown = await page.$eval("body", (body) =>
          body.innerText.replace(/\s+/g, " ").replace(/(.{300}).+(.{300})/, "$1 … $2"),
        );
        throw new Error(`${cause.message}, for ${JSON.stringify(query)}; the page shows: ${shown}`);
      });

  const self = {
    page,
    control: (name) => wait({ name }),
    sees: (selector, ...texts) => wait({ selector, texts }),
    lacks: (selector, ...texts) => wait({ selector, texts, isAbsent: true }),
    reads: (...texts) => self.sees(MESSAGES, ...texts),
    texts: (selector) => page.$$eval(selector, (all) => all.map((one) => one.textContent)),
    fill: (name, value) => wait({ name, action: "fill", value }),
    async press(...names) {
      for (const name of names) await wait({ name, action: "press" });
    },
    /** A toast stays for only a few seconds, so the wait for it starts before its cause. */
    isTold: (text, cause) => Promise.all([self.sees(".toast", text), cause()]),
    /** Waits until the browser's history has this many open layers. Going back takes a moment, and can undo a navigation. */
    hasLayers: (count) =>
      page.waitForFunction((count) => history.state?.depth === count, { polling: 50 }, count),
    /** Opens the menu of the message with this text, and presses these controls. */
    async onMessage(text, ...names) {
      await wait({ selector: MESSAGES, texts: [text], name: "Message options", action: "press" });
      await self.press(...names);
    },
    /** Opens a chat from a list. */
    async open(name, list = "Chats") {
      // Closing a chat goes back in the browser's history, which takes a moment.
      await page.waitForFunction(() => !location.hash || document.querySelector("[role=log]"), {
        polling: 50,
      });
      // A group's row also names the author of its latest message.
      const controls = list === "People" ? "button" : "button .name";
      await wait({ selector: items(list), controls, name, action: "press" });
      await self.sees("h2 button", name);
    },
    async writeTo(query, name = query) {
      await self.fill("Search", query);
      await self.open(name, "People");
    },
    async say(text) {
      await self.fill("Message", text);
      await self.press("Send");
    },
    /** Starts a voice message. On a busy machine, the first sound comes later than the page's timer says. */
    async record() {
      await page.evaluate(() => {
        const { start } = MediaRecorder.prototype;
        window.hasSound = false;
        MediaRecorder.prototype.start = function (...options) {
          MediaRecorder.prototype.start = start;
          this.addEventListener("start", () => (window.hasSound = true));
          start.apply(this, options);
        };
      });
      await self.press("Record a voice message");
      await page.waitForFunction(() => window.hasSound, { polling: 50 });
      await self.sees("[role=timer]", "Recording");
      await self.lacks("[role=timer]", "0:00");
    },
    async chooseFile(button, path) {
      const input = await (
        await self.control(button)
      ).evaluateHandle((one) => one.parentElement.querySelector("[type=file]"));
      await input.uploadFile(path);
    },
    async logIn(account) {
      await self.fill("Username", account);
      await self.fill("Password", env.EIDER_PASSWORD);
      await self.press("Log in");
      await self.hasList();
    },
    hasList: () => page.waitForSelector('ul[aria-label="Chats"]'),
    async logOut() {
      await self.press("Menu", "Log out");
      await Promise.all([page.waitForNavigation(), self.press("Log out")]);
      await self.control("Username");
    },
    /** Checks the screen with axe-core. */
    async inspect(name) {
      const viewport = page.viewport();
      await inspect(page, name, "");
      await page.setViewport(viewport);
    },
  };
  return self;
}

/** Opens /chat on a wide screen, by default in a fresh window. */
export async function visit(page, fragment = "") {
  const self = user(page ?? (await freshWindow()));
  await self.page.setViewport({ width: 1440, height: 900 });
  await self.page.goto(`${ORIGIN}/chat${fragment}`);
  return self;
}

/** Logs in, in a fresh window. */
export async function login(account) {
  const self = await visit();
  await self.logIn(account);
  return self;
}
