// Operates the console as a person does, by the texts of its buttons and labels, and checks its pages.
// Each page is seen in one theme and width, in turn. With EIDER_TESTS_SCREENSHOTS, it is seen and saved in all four.
import axe from "axe-core";
import { env, freshWindow, screenshot, shows } from "./browser.js";

/** @typedef {import("puppeteer-core").Page} Page */

const VIEWS = [
  ["light", 1440],
  ["dark", 390],
  ["dark", 1440],
  ["light", 390],
];
const AXE_RULES = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];
let inspected = 0;

/** What axe-core and a few rules of our own find in the window, at its present size. @param {Page} page */
export async function problemsOf(page) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  return page.evaluate(async (rules) => {
    // axe-core would measure the contrast in the middle of a fade.
    for (const animation of document.getAnimations()) animation.cancel();
    const { violations } = await window.axe.run({
      runOnly: rules,
      resultTypes: ["violations"],
      preload: false,
    });
    const found = violations.map((one) => `${one.id} in ${one.nodes[0].html}`);
    if (document.documentElement.scrollWidth > innerWidth) found.push("it scrolls sideways");
    if (/[\u202e\u2069]/.test(document.body.innerText)) found.push("it contains a direction mark");
    if (document.querySelector("img[onerror]")) found.push("it contains a stranger's HTML");
    return found;
  }, AXE_RULES);
}

/**
 * Checks that what the window shows now contains a text, fits its width and passes axe-core.
 * @param {Page} page
 * @param {string} name of the screenshot
 * @param {string} text
 */
export async function inspect(page, name, text) {
  await shows(page, "body", text);
  for (const [theme, width] of env.EIDER_TESTS_SCREENSHOTS
    ? VIEWS
    : [VIEWS[inspected++ % VIEWS.length]]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value: theme }]);
    await page.setViewport({ width, height: 900 });
    await screenshot(page, `${name}-${theme}-${width}`);
    const problems = await problemsOf(page);
    if (problems.length) throw new Error(`${theme}, ${width} pixels: ${problems.join("; ")}`);
  }
  await page.setViewport({ width: 1440, height: 900 });
}

/** Logs in with a password, and returns the window with the things that an administrator does in it. */
export async function administrator(account) {
  const page = await freshWindow();
  await page.setViewport({ width: 1440, height: 900 });
  // A school's import takes minutes in a debug build.
  page.setDefaultNavigationTimeout(600_000);
  const find = (selector, text) =>
    page.waitForFunction(
      (selector, text) => {
        const all = (document.querySelector("dialog[open]") ?? document).querySelectorAll(selector);
        const found = [...all].find(
          (one) => one.checkVisibility() && one.textContent.trim().startsWith(text),
        );
        // A live part of the page is not replaced while it has the focus.
        if (found?.closest("[data-live]")) found.focus();
        return found?.control ?? found;
      },
      {},
      selector,
      text,
    );
  const click = async (text) => (await find("a, button", text)).click();
  const admin = {
    page,
    go: (text) => Promise.all([page.waitForNavigation(), click(text)]),
    open: (text) => click(text).then(() => page.waitForSelector("dialog[open]")),
    sees: (name, text) => inspect(page, name, text),
    rows: () =>
      page.$$eval("tbody tr", (rows) => rows.map((row) => row.innerText.replace(/\s+/g, " "))),
    upload: async (label, path) => (await find("label", label)).uploadFile(path),
    async fill(values) {
      for (const [label, value] of Object.entries(values)) {
        await (
          await find("label", label)
        ).evaluate((control, value) => {
          if (typeof value === "boolean") control.checked = value;
          else
            control.value = control.options
              ? [...control.options].find((one) => one.text === value).value
              : value;
        }, value);
      }
    },
  };
  await page.goto(`http://${env.EIDER_HOST}:${env.EIDER_HTTP_PORT}/console`);
  await admin.fill({ "Administrator's address": account, Password: env.EIDER_PASSWORD });
  await admin.go("Log in");
  return admin;
}
