// Chromium, and an empty page that can import a library's modules.
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { REPOSITORY } from "./devices.js";

/** Returns the page's origin. */
export function serveLibrary(directory) {
  createServer(async ({ url }, response) => {
    if (!url.endsWith(".js"))
      return response.setHeader("content-type", "text/html").end("<!doctype html>");
    response
      .setHeader("content-type", "text/javascript")
      .setHeader("cache-control", "max-age=3600");
    response.end(await readFile(`${directory}${url}`));
  })
    .listen(22000, "127.0.0.1")
    .unref();
  return "http://127.0.0.1:22000";
}

export const launchChromium = () =>
  createRequire(`${REPOSITORY}/target/clients/chromium/`)("puppeteer-core").launch({
    executablePath: "/usr/bin/chromium",
    timeout: 0,
    // tests/clients/chromium/browser.js explains these.
    args: [
      "--no-sandbox",
      "--disable-gpu",
      "--disable-software-rasterizer",
      "--disable-features=InitialWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,PreloadTopChromeWebUI",
    ],
  });
