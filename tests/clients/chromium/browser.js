// What the browser scenarios share: Chromium, the reporting of steps, and checks of any page.
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import puppeteer, { KnownDevices } from "puppeteer-core";

/** @typedef {import("puppeteer-core").Page} Page */

export const env = process.env;
export const TIMEOUT_MS = 30_000;
export const ORIGIN = `https://${env.EIDER_HOST}:${env.EIDER_WEB_PORT}`;
const otherSites = new Set();
export const complaints = new Set();
let passed = 0;
let failed = 0;

/**
 * @param {import("puppeteer-core").LaunchOptions} [options]
 * @param {string} [localhost] the address of that name
 */
export const launch = (options, localhost = "127.0.0.1") =>
  puppeteer.launch({
    ...options,
    executablePath: "/usr/bin/chromium",
    args: [
      // The sandbox does not start for root, nor in a namespace without users.
      "--no-sandbox",
      // A microphone that beeps, and needs no permission.
      "--use-fake-device-for-media-stream",
      "--use-fake-ui-for-media-stream",
      `--host-resolver-rules=MAP localhost ${localhost}`,
      // Saves the CPU time of an emulated GPU, and of rendering each window's address bar as a web page.
      "--disable-gpu",
      "--disable-software-rasterizer",
      "--disable-features=InitialWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,PreloadTopChromeWebUI",
      // A response whose headers a scenario has changed has no IP address, so its page needs a permission to reach loopback,
      // even for its icon. Chromium 150 crashes on that permission request if the page is sandboxed.
      "--disable-features=LocalNetworkAccessChecks",
    ],
  });
const browser = await launch();

/**
 * @param {string} name
 * @param {() => Promise<void>} work
 */
export async function step(name, work) {
  try {
    await work();
    passed++;
    console.log(`ok      ${name}`);
  } catch (error) {
    failed++;
    console.log(`FAILED  ${name}: ${error.message}`);
  }
}

/** Checks the requests and the console output of all windows so far. */
export async function checkWindows() {
  await step("nothing is asked of another site", async () => {
    if (otherSites.size) throw new Error([...otherSites].join());
  });
  await step("the browser complains of nothing", async () => {
    if (complaints.size) throw new Error([...complaints].join("; "));
  });
}

/**
 * Closes a browser whose profile is no longer needed. Puppeteer would wait without a limit, and kills what is left at the exit.
 * @param {import("puppeteer-core").Browser | undefined} unused
 */
export const discard = (unused) => Promise.race([unused?.close(), sleep(TIMEOUT_MS / 3)]);

/** Prints the result and exits. */
export async function finish() {
  await discard(browser);
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed === 0 ? 0 : 1);
}

/**
 * Opens a window that shares no storage with the others.
 * @returns {Promise<Page>}
 */
export async function freshWindow() {
  return watch(await (await browser.createBrowserContext()).newPage());
}

/**
 * Includes a window in `checkWindows`.
 * @param {Page} page
 */
export function watch(page) {
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on("request", (request) => {
    const { protocol, hostname } = new URL(request.url());
    if (/^(http|ws)/.test(protocol) && hostname !== env.EIDER_HOST) otherSites.add(hostname);
  });
  page.on("response", (response) => {
    if (response.status() >= 400) complaints.add(`${response.status()} ${response.url()}`);
  });
  page.on("console", (message) => {
    if (message.type() === "error") complaints.add(message.text());
  });
  return page;
}

/**
 * Saves a screenshot, if `EIDER_TESTS_SCREENSHOTS` names a directory.
 * @param {Page | undefined} page
 * @param {string} name
 */
export async function screenshot(page, name) {
  const directory = env.EIDER_TESTS_SCREENSHOTS;
  if (directory) await page?.screenshot({ path: `${directory}/${name}.png`, fullPage: true });
}

/**
 * Waits until an element that `selector` finds contains `text`.
 * @param {Page} page
 * @param {string} selector
 * @param {string} text
 */
export const shows = (page, selector, text) =>
  page.waitForFunction(
    (selector, text) =>
      [...document.querySelectorAll(selector)].some((one) => one.textContent.includes(text)),
    {},
    selector,
    text,
  );

/**
 * @param {Page} page
 * @param {string} selector
 */
export const click = async (page, selector) =>
  (await page.waitForSelector(selector)).evaluate((one) => one.click());

/**
 * The content of the page's Web Storage and IndexedDB, as JSON.
 * @param {Page} page
 */
export const storedData = (page) =>
  page.evaluate(async () => {
    const result = (request) =>
      new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
    const all = [localStorage, sessionStorage];
    for (const { name } of await indexedDB.databases()) {
      const database = await result(indexedDB.open(name));
      for (const store of database.objectStoreNames) {
        all.push(await result(database.transaction(store).objectStore(store).getAll()));
      }
      database.close();
    }
    return JSON.stringify(all, (_, value) =>
      value instanceof Uint8Array ? new TextDecoder().decode(value) : value,
    );
  });

/**
 * A fresh window on a phone, without JavaScript.
 * @param {string} device
 * @returns {Promise<Page>}
 */
export async function phone(device) {
  const page = await freshWindow();
  await page.emulate(KnownDevices[device]);
  await page.setJavaScriptEnabled(false);
  return page;
}

/**
 * Clicks a button or a link, and waits for the next page.
 * @param {Page} page
 * @param {string} selector
 */
export const follow = (page, selector) =>
  Promise.all([page.waitForNavigation(), page.click(selector)]);

/**
 * Checks that the page contains a text, and that it fits the width of the screen.
 * @param {Page} page
 * @param {string} text
 * @param {string} name of the screenshot
 */
export async function see(page, text, name) {
  await screenshot(page, name);
  const [content, width] = await page.$eval("html", (root) => [root.innerText, root.scrollWidth]);
  if (!content.includes(text)) throw new Error(`${name} lacks "${text}": ${content}`);
  if (width > page.viewport().width) throw new Error(`${name} is ${width} pixels wide`);
}

/**
 * Reads the QR code from a picture of the page.
 * @param {Page} page
 * @returns {Promise<string>}
 */
export async function scan(page) {
  const path = `${env.HOME}/code.png`;
  await page.screenshot({ path, fullPage: true });
  return execFileSync("zbarimg", [
    "--quiet",
    "--raw",
    "--nodbus",
    "-Sdisable",
    "-Sqrcode.enable",
    path,
  ])
    .toString()
    .trim();
}
