// A browser that stays logged in, with its push service and a network that can fail.
import assert from "node:assert/strict";
import { ORIGIN, freshWindow } from "./browser.js";

// This file runs as a copy in another directory.
const { eider, succeed, until } = await import(`${process.cwd()}/../push/eider.js`);
const { startWebPush } = await import(`${process.cwd()}/../push/web-push.js`);

export const WEB_PUSH = [{ kind: "webpush", networks: ["127.0.0.1"] }];

// Incognito windows can neither install a page nor show notifications.
const context = (await freshWindow()).browser().defaultBrowserContext();
// Chromium can subscribe only at Google's service. So the page gets its subscription from web-push-testing, and what that service
// decrypts is passed to the browser.
const service = await startWebPush();
let subscription;

export const allowNotifications = () => context.overridePermissions(ORIGIN, ["notifications"]);
export const pushes = async () => service.messages[(await subscription).clientHash] ?? [];
export const registrations = async (account) =>
  (await eider("push", "test", account)).output.match(/^.*webpush/gm)?.length ?? 0;

export async function newTab() {
  const page = await context.newPage();
  await page.exposeFunction(
    "subscribe",
    (applicationServerKey) => (subscription ??= service.subscribe({ applicationServerKey })),
  );
  await page.evaluateOnNewDocument(() => {
    PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
      const json = await window.subscribe(applicationServerKey);
      return { toJSON: () => json };
    };

    const { send } = WebSocket.prototype;
    Object.assign(window, { lost: "", deadSockets: new Set() });
    WebSocket.prototype.send = function (data) {
      if (sessionStorage.outage) window.deadSockets.add(this);
      if (window.deadSockets.has(this)) window.lost += data;
      else send.call(this, data);
    };
  });
  return page;
}

/** Takes the focus from a tab, and returns a function that lists the notifications of the browser. */
export async function toBackground(page) {
  await page.evaluate(() => {
    document.hasFocus = () => false;
    // Chromium forgets a notification if they are listed while it is being shown, so the page and the test take turns.
    const { prototype } = ServiceWorkerRegistration;
    for (const name of ["showNotification", "getNotifications"]) {
      const original = prototype[name];
      prototype[name] = function (...values) {
        return navigator.locks.request("notifications", () => original.apply(this, values));
      };
    }
  });
  return () =>
    page.evaluate(async () => {
      const shown = await (await navigator.serviceWorker.ready).getNotifications();
      return shown.map(({ body, silent }) => ({ body, silent }));
    });
}

/** Closes the tab, and waits until the server has noticed that. An open page gets no push. */
export async function closeTab(page, account) {
  const isConnected = async () => (await succeed("session", "list", account)).includes("/eider-");
  assert(await isConnected());
  await page.close();
  await until("the session has ended", async () => !(await isConnected()));
}

/** From now on, and after a reload too, the tab's connections carry nothing to the server. */
export const startOutage = (page) => page.evaluate(() => (sessionStorage.outage = "true"));
/** New connections work again. The old ones stay dead. */
export const endOutage = (page) => page.evaluate(() => delete sessionStorage.outage);
export const closeDeadSockets = (page) =>
  page.evaluate(() => window.deadSockets.forEach((socket) => socket.close()));

/** Passes the push with this text to the service worker, and returns the title and the body that the browser displays. */
export async function notification(text) {
  const data = await until("the push arrives", async () =>
    (await pushes()).find((one) => one.includes(text)),
  );
  const observer = await context.newPage();
  await observer.goto(`${ORIGIN}/chat/manifest.json`);
  const devtools = await observer.createCDPSession();
  const workers = [];
  devtools.on("ServiceWorker.workerRegistrationUpdated", (update) =>
    workers.push(...update.registrations),
  );
  await devtools.send("ServiceWorker.enable");
  const { registrationId } = await until("the worker", () =>
    workers.find((one) => one.scopeURL.startsWith(ORIGIN)),
  );

  const shown = [];
  devtools.on("BackgroundService.backgroundServiceEventReceived", (event) =>
    shown.push(event.backgroundServiceEvent),
  );
  await devtools.send("BackgroundService.setRecording", {
    service: "notifications",
    shouldRecord: true,
  });
  await devtools.send("BackgroundService.startObserving", { service: "notifications" });
  await devtools.send("ServiceWorker.deliverPushMessage", { origin: ORIGIN, registrationId, data });
  const { eventMetadata } = await until("the notification is shown", () => shown[0]);
  const { Title, Body } = Object.fromEntries(eventMetadata.map(({ key, value }) => [key, value]));
  await observer.close();
  return [Title, Body];
}
