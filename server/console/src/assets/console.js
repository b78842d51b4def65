// Live updates, dialogs and the trace. Except for the trace, every page also works without this script.

const REFRESH_MS = 10_000;
const LOAD_TIMEOUT_MS = 90_000;
const TRACE_ROWS = 200;
/** The start of this page's path. After a login, it includes the session's key: see url_key.rs. */
const HOME = location.pathname.match(/^\/console(\/~[^/]*)?/)?.[0] ?? "";

/**
 * @typedef {object} TraceEvent
 * @property {number} at_us
 * @property {string} direction
 * @property {string} kind
 * @property {string | null} stanza_type
 * @property {string | null} from
 * @property {string | null} to
 * @property {string[]} payloads
 * @property {number} bytes
 */

let paused = false;

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {string} text
 * @param {string} className
 */
const element = (name, text = "", className = "") =>
  Object.assign(document.createElement(name), { textContent: text, className });

/**
 * Shows a problem below the heading. Screen readers announce it.
 * @param {string} text
 */
function complain(text) {
  const status = document.getElementById("status");
  if (status?.textContent !== text) status?.replaceChildren(element("p", text, "notice warn"));
}

/** @param {string} url */
async function load(url) {
  const response = await fetch(url, { signal: AbortSignal.timeout(LOAD_TIMEOUT_MS) });
  return new DOMParser().parseFromString(await response.text(), "text/html");
}

/** Replaces the live parts of the page, except those that somebody is using. */
async function refresh() {
  if (!paused && !document.hidden) {
    try {
      const fresh = await load(location.href);
      if (fresh.querySelector(".login")) return location.reload();
      const inUse =
        getSelection()?.isCollapsed === false || document.querySelector("dialog, details[open]");
      for (const part of document.querySelectorAll("[data-live]")) {
        const replacement = fresh.getElementById(part.id);
        if (replacement && !inUse && !part.contains(document.activeElement))
          part.replaceChildren(...replacement.childNodes);
      }
      document.querySelector("#status .warn")?.remove();
    } catch {
      complain("The server does not answer. This page shows the last values that it sent.");
    }
  }
  setTimeout(refresh, REFRESH_MS);
}

/**
 * Loads the slow content of a page that has already appeared.
 * @param {HTMLAnchorElement} link
 */
async function loadDeferred(link) {
  link.hidden = true;
  document.getElementById("status")?.replaceChildren(element("p", "Running…", "notice busy"));
  const fresh = (await load(link.href).catch(() => null))?.getElementById("sections");
  link.hidden = false;
  if (!fresh) return complain("The server did not answer.");
  document.getElementById("sections")?.replaceWith(fresh);
  document.getElementById("status")?.replaceChildren(element("p", "Finished.", "unseen"));
}

/**
 * Shows the form of an operation in a dialog, instead of on its own page.
 * @param {string} url
 */
async function openForm(url) {
  const page = await load(url).catch(() => null);
  const form = page?.querySelector("form.operation");
  if (!page || !form) return location.assign(url);
  document.querySelector("dialog")?.remove();
  const dialog = element("dialog");
  const title = Object.assign(element("h2", page.querySelector("h1")?.textContent ?? ""), {
    id: "dialog-title",
  });
  const summary = element("p");
  summary.append(...(page.getElementById("summary")?.childNodes ?? []));
  dialog.setAttribute("aria-labelledby", title.id);
  dialog.append(title, summary, form);
  dialog.addEventListener("close", () => dialog.remove());
  form.querySelector(".cancel")?.addEventListener("click", (event) => {
    event.preventDefault();
    dialog.close();
  });
  document.body.append(dialog);
  dialog.showModal();
}

/**
 * Shows the values under the pointer in the legend of a chart. They are read from the chart's table.
 * @param {PointerEvent} event
 */
function pointAt(event) {
  const plot = event.target instanceof Element ? event.target.closest(".plot svg") : null;
  const chart = plot?.closest(".chart");
  const rows = chart?.querySelector("tbody")?.rows;
  if (!plot || !chart || !rows) return;
  const box = plot.getBoundingClientRect();
  const share =
    event.type === "pointerout"
      ? 1
      : Math.min(Math.max((event.clientX - box.left) / box.width, 0), 1);
  const row = rows[Math.round((1 - share) * (rows.length - 1))];
  const [time, ...values] = [...row.cells].map((cell) => cell.textContent);
  const cursor =
    plot.querySelector(".cursor") ??
    plot.appendChild(document.createElementNS(plot.namespaceURI, "path"));
  cursor.setAttribute("class", "cursor");
  cursor.setAttribute("d", share < 1 ? `M${share * 1000} 0V100` : "");
  const headline = chart.querySelector("strong");
  if (headline) {
    headline.dataset.latest ??= headline.textContent ?? "";
    headline.textContent = share < 1 ? `${time} UTC` : headline.dataset.latest;
  }
  chart.querySelectorAll(".legend b").forEach((value, at) => (value.textContent = values[at]));
}

/**
 * Adds a row for each stanza of the traced account, the newest first.
 * @param {HTMLTableElement} table
 */
function trace(table) {
  const source = new EventSource(table.dataset.events ?? "");
  const labels = [...table.rows[0].cells].map((cell) => cell.textContent ?? "");
  const body = table.tBodies[0];
  source.addEventListener("started", () => {
    table.dataset.started = "";
    document.querySelector("#status .warn")?.remove();
  });
  source.addEventListener("error", () =>
    complain("The trace was interrupted. Reload the page if it does not continue."),
  );
  source.addEventListener("failed", (message) => {
    source.close();
    complain(`The trace has stopped: ${JSON.parse(message.data)}.`);
  });
  source.addEventListener("message", (message) => {
    if (paused) return;
    /** @type {TraceEvent} */
    const event = JSON.parse(message.data);
    const values = [
      new Date(event.at_us / 1000).toISOString().slice(11, 23),
      event.direction === "in" ? "From client" : "To client",
      `${event.kind} ${event.stanza_type ?? ""}`,
      event.from ?? "–",
      event.to ?? "–",
      event.payloads.join("\n"),
      String(event.bytes),
    ];
    const row = body.insertRow(0);
    values.forEach((value, at) => {
      const cell = row.insertCell();
      cell.dataset.label = labels[at];
      // The same characters as in `Text` in cell.rs.
      const text = value.replace(
        /[\u2029-\u202e\u2066-\u2069]/g,
        (one) => `[U+${one.charCodeAt(0).toString(16).toUpperCase()}]`,
      );
      cell
        .appendChild(element("div", "", at >= 3 && at <= 5 ? "cell" : "cell short"))
        .append(element("bdi", text));
    });
    body.rows[TRACE_ROWS]?.remove();
  });
}

/** Lets bookmarks and tabs from an earlier login find the session. Unlike a cookie, `localStorage` is private to this port. */
function rememberOrResume() {
  if (!document.querySelector(".login")) return localStorage.setItem("home", HOME);
  const home = localStorage.getItem("home");
  const page = location.pathname.slice(HOME.length);
  // Other sites may link to the login page, and must not reach another page through it.
  if (!home || home === HOME || page === "/login") return;
  document.body.replaceChildren();
  location.replace(home + page + location.search + location.hash);
}

/**
 * Shows a button that only works with this script.
 * @param {string} id
 * @param {(button: HTMLElement) => void} onClick
 */
function enable(id, onClick) {
  const button = document.getElementById(id);
  button?.removeAttribute("hidden");
  button?.addEventListener("click", () => onClick(button));
}

enable("live", (button) => {
  paused = button.classList.toggle("paused");
  button.textContent = paused ? "Resume updates" : "Pause updates";
});
enable("copy", async (button) => {
  await navigator.clipboard.writeText(document.getElementById("secret")?.textContent ?? "");
  button.textContent = "Copied";
});
enable("print", () => print());
// An import can take a minute, and a second click would start it again.
document.addEventListener("submit", (event) => {
  const form = event.target;
  if (!(form instanceof HTMLFormElement) || !form.matches(".operation")) return;
  if (form.querySelector(".busy")) event.preventDefault();
  else form.append(Object.assign(element("p", "Working…", "notice busy"), { role: "status" }));
});
// An import does what its preview shows, so a changed setting needs a new preview first.
document.querySelector(".columns")?.addEventListener("change", () => {
  const notice = element(
    "p",
    'To import with the changed settings, choose "Update preview".',
    "notice warn",
  );
  document.querySelector(".confirmations .actions")?.replaceWith(notice);
});
addEventListener("pageshow", () => document.querySelector(".operation .busy")?.remove());
document.addEventListener("click", (event) => {
  const link =
    event.target instanceof Element
      ? event.target.closest(`a[href^='${HOME}/run/'], a[href^='${HOME}/do/']`)
      : null;
  if (!(link instanceof HTMLAnchorElement) || event.ctrlKey || event.metaKey || event.shiftKey)
    return;
  event.preventDefault();
  openForm(link.href);
});
document.addEventListener("pointermove", pointAt);
document.addEventListener("pointerout", pointAt);

// A reload should not repeat the message about the last action.
const address = new URL(location.href);
if (address.searchParams.has("done")) {
  address.searchParams.delete("done");
  history.replaceState(null, "", address);
}
const [traced, login] = [
  document.getElementById("trace"),
  document.querySelector("form[data-submit]"),
];
const deferred = document.querySelector(".deferred");
if (deferred instanceof HTMLAnchorElement) loadDeferred(deferred);
if (traced instanceof HTMLTableElement) trace(traced);
if (login instanceof HTMLFormElement) login.submit();
if (document.querySelector("[data-live]")) setTimeout(refresh, REFRESH_MS);
rememberOrResume();
