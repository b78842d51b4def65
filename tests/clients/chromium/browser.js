// What the browser scenarios share: Chromium, the reporting of steps, and the controls of Converse.js.
import { execFileSync } from "node:child_process";
import puppeteer, { KnownDevices } from "puppeteer-core";

/** @typedef {import("puppeteer-core").Page} Page */

export const env = process.env;
export const TIMEOUT_MS = 30_000;
export const ORIGIN = `https://${env.EIDER_HOST}:${env.EIDER_WEB_PORT}`;
const otherSites = new Set();
const complaints = new Set();
let passed = 0;
let failed = 0;

/**
 * @param {import("puppeteer-core").LaunchOptions} [options]
 * @param {string} [localhost] the address of that name
 */
export const launch = (options, localhost = "127.0.0.1") => puppeteer.launch({
  ...options,
  executablePath: "/usr/bin/chromium",
  args: [
    // The sandbox does not start for root, nor in a namespace without users.
    "--no-sandbox",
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

/** Prints the result and exits. */
export async function finish() {
  await browser.close();
  console.log(`${passed} passed, ${failed} failed`);
  process.exit(failed === 0 ? 0 : 1);
}

/**
 * Opens a window that shares no storage with the others.
 * @returns {Promise<Page>}
 */
export async function freshWindow() {
  const page = await (await browser.createBrowserContext()).newPage();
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
    (selector, text) => [...document.querySelectorAll(selector)].some((one) => one.textContent.includes(text)),
    {},
    selector,
    text,
  );

/**
 * @param {Page} page
 * @param {string} selector
 */
export const click = async (page, selector) => (await page.waitForSelector(selector)).evaluate((one) => one.click());

/**
 * Opens a dialog from the web client's sidebar, and submits its first field if `text` is given.
 * @param {Page} page
 * @param {string} button
 * @param {string} [text]
 */
export async function chatDialog(page, button, text) {
  await click(page, `.actions ::-p-text(${button})`);
  await page.waitForSelector("dialog[open]");
  if (text) await page.type("dialog input", `${text}\n`);
}

/**
 * Fills in the login form of Converse.
 * @param {Page} page
 * @param {string} account
 * @param {string} [password]
 */
export async function enterChat(page, account, password = env.EIDER_PASSWORD) {
  await (await page.waitForSelector("#converse-login-jid")).type(account);
  await page.type("#converse-login-password", password);
  await page.keyboard.press("Enter");
  await page.waitForSelector("converse-user-profile");
}

/**
 * Logs in to Converse in a fresh window.
 * @param {string} account
 * @returns {Promise<Page>}
 */
export async function login(account) {
  const page = await freshWindow();
  await page.goto(`${ORIGIN}/chat`);
  await enterChat(page, account);
  return page;
}

/**
 * Logs out from the open profile dialog.
 * @param {Page} page
 */
export async function logOut(page) {
  await click(page, ".modal.show .btn-danger");
  await Promise.all([page.waitForNavigation(), click(page, "converse-confirm-modal [type=submit]")]);
  await page.waitForSelector("#converse-login-jid");
}

/**
 * The content of the page's Web Storage and IndexedDB, as JSON.
 * @param {Page} page
 */
export const storedData = (page) => page.evaluate(async () => {
  const result = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const all = [localStorage, sessionStorage];
  for (const { name } of await indexedDB.databases()) {
    const database = await result(indexedDB.open(name));
    for (const store of database.objectStoreNames) {
      all.push(await result(database.transaction(store).objectStore(store).getAll()));
    }
    database.close();
  }
  return JSON.stringify(all);
});

/**
 * @param {Page} page
 * @param {string} account
 */
export async function chatWith(page, account) {
  await click(page, "#converse-roster .new-chat");
  const address = await page.waitForSelector(".modal.show input[name=jid]", { visible: true });
  await address.type(account);
  await page.keyboard.press("Enter");
  await page.waitForSelector(".chat-textarea", { visible: true });
}

/**
 * @param {Page} page
 * @param {string} text
 */
export async function say(page, text) {
  const field = await page.waitForSelector(".chat-textarea", { visible: true }).catch(async (cause) => {
    const shown = await page.$eval("body", (body) => body.innerText);
    throw new Error(`no message field; the page shows ${JSON.stringify(shown)}`, { cause });
  });
  await field.type(text);
  await page.keyboard.press("Enter");
}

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
export const follow = (page, selector) => Promise.all([page.waitForNavigation(), page.click(selector)]);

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
  return execFileSync("zbarimg", ["--quiet", "--raw", "--nodbus", "-Sdisable", "-Sqrcode.enable", path]).toString().trim();
}
