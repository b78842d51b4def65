// Shows the runs that page.rs has embedded. Text from servers is only ever inserted as text nodes.

const OUTCOMES = ["passed", "failed", "not-applicable", "left-out"];
const FILTERS = {
    played: (results) => results.some((result) => result?.exchange.length),
    failed: (results) => results.some((result) => result?.outcome === "failed"),
    different: (results) => new Set(results.map((result) => result?.outcome)).size > 1,
    all: () => true,
};
// The elements of a login, and the pings by which a script waits for the server.
const ROUTINE =
    /^<(\?xml|stream:stream|features|starttls|proceed|auth|success)\b|^<iq [^>]*id='(barrier|bind)'/;

const byId = (id) => document.getElementById(id);
const words = (outcome) => outcome.replace("-", " ");
const gzip = new Blob([
    Uint8Array.from(atob(byId("runs").textContent), (byte) => byte.charCodeAt(0)),
]);
const runs = await new Response(gzip.stream().pipeThrough(new DecompressionStream("gzip"))).json();

function element(name, className, ...children) {
    const node = document.createElement(name);
    node.className = className;
    node.append(...children);
    return node;
}

function totals(run) {
    const bar = element("div", "bar");
    const counts = element("div", "");
    for (const outcome of OUTCOMES) {
        const count = run.cases.filter((result) => result.outcome === outcome).length;
        bar.appendChild(element("span", outcome)).style.flexGrow = count;
        counts.append(element("span", `count ${outcome}`, `${count} ${words(outcome)}`));
    }
    const began = new Date(run.began * 1000).toISOString().slice(0, 16).replace("T", " ");
    const features = element("pre", "", run.features.join("\n"));
    return element(
        "section",
        "",
        element("h2", "", run.label),
        element("small", "", `${run.host}, ${began} UTC`),
        bar,
        counts,
        element("details", "", element("summary", "note", "Advertised features"), features),
    );
}

function verdict(result) {
    if (!result) return element("span", "result", "not run");
    const time = result.exchange.length
        ? [" ", element("small", "", `${result.milliseconds} ms`)]
        : [];
    return element("span", `result ${result.outcome}`, words(result.outcome), ...time);
}

function line([milliseconds, kind, who, text]) {
    if (kind === "step") return element("div", kind, text);
    const heading = element("small", "", `${who} ${kind} at ${milliseconds} ms`);
    return element("div", ROUTINE.test(text) ? `${kind} routine` : kind, heading, text);
}

function detail(result, at) {
    const section = element(
        "section",
        result?.outcome ?? "",
        element("h3", "", runs[at].label),
        verdict(result),
    );
    if (result?.reason) section.append(element("pre", "reason", result.reason));
    if (result?.exchange.length)
        section.append(element("div", "exchange", ...result.exchange.map(line)));
    return section;
}

function row(name, results) {
    const node = element(
        "details",
        "",
        element("summary", "row", element("span", "name", name), ...results.map(verdict)),
    );
    const fill = () => {
        node.append(element("div", "columns", ...results.map(detail)));
        // A case ends at its first difference.
        for (const exchange of node.querySelectorAll(":is(.failed, .not-applicable) > .exchange")) {
            exchange.scrollTop = exchange.scrollHeight;
        }
    };
    node.addEventListener("toggle", fill, { once: true });
    return { name, results, node };
}

const byName = runs.map((run) => new Map(run.cases.map((result) => [result.name, result])));
const names = new Set(byName.flatMap((cases) => [...cases.keys()]));
const rows = [...names].map((name) =>
    row(
        name,
        byName.map((cases) => cases.get(name)),
    ),
);

function filter() {
    const search = byId("search").value.toLowerCase();
    for (const { name, results, node } of rows) {
        node.hidden = !name.toLowerCase().includes(search) || !FILTERS[byId("show").value](results);
    }
    byId("shown").textContent =
        `${rows.filter(({ node }) => !node.hidden).length} of ${rows.length} cases`;
    document.body.classList.toggle("everything", byId("everything").checked);
}

document.body.style.setProperty("--runs", runs.length);
byId("totals").append(...runs.map(totals));
byId("heading").append(
    ...["Case", ...runs.map((run) => run.label)].map((text) => element("span", "", text)),
);
byId("cases").append(...rows.map(({ node }) => node));
byId("filters").addEventListener("input", filter);
filter();
