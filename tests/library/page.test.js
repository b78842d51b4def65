// The state of the web client in web/chat. It needs neither a browser nor a server.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Layers } from "../../web/chat/state/layers.js";
import { FakeTab } from "./support/fake-history.js";

describe("layers", () => {
  /** `closed` has the layers that Back or Escape has closed, and `followed` the fragments that the user has asked for. */
  async function start(tab = new FakeTab("https://example.org/chat/")) {
    const layers = new Layers(tab);
    const [closed, followed] = [[], []];
    tab.onPopState = () => layers.followHistory() && followed.push(tab.location.hash);
    tab.onPopState();
    await tab.settle();
    const open = (name, options) => layers.add({ close: () => closed.push(name), ...options });
    return { tab, layers, open, closed, followed };
  }

  test("Back and Escape close one at a time, and leave no entry behind", async () => {
    const { tab, layers, open, closed } = await start();
    for (const name of ["chat", "viewer", "menu"]) open(name);
    await tab.settle();
    await tab.go(-1);
    assert.deepEqual(closed, ["menu"]);
    assert(layers.closeTop());
    await tab.settle();
    assert.deepEqual([closed, tab.stepsBack], [["menu", "viewer"], 1]);
    await tab.go(-1);
    assert.deepEqual([closed, tab.stepsBack], [["menu", "viewer", "chat"], 0]);
    assert(!layers.closeTop());
  });

  test("a jump over several entries closes their layers from the top", async () => {
    const { tab, open, closed } = await start();
    for (const name of ["chat", "viewer", "menu"]) open(name);
    await tab.settle();
    await tab.go(-2);
    assert.deepEqual(closed, ["menu", "viewer"]);
  });

  test("a layer that opens while the page goes back stays open, and gets its entry", async () => {
    const { tab, open, closed, followed } = await start();
    const removeMenu = open("menu");
    await tab.settle();
    removeMenu();
    await null;
    open("dialog");
    await tab.settle();
    assert.deepEqual([closed, followed, tab.stepsBack], [[], [""], 1]);
    await tab.go(-1);
    assert.deepEqual(closed, ["dialog"]);
  });

  test("a layer can close below another", async () => {
    const { tab, layers, open, closed } = await start();
    const removeSearch = open("search");
    await tab.settle();
    open("chat");
    layers.setHash("#chat=bert");
    removeSearch();
    await tab.settle();
    assert.deepEqual([tab.stepsBack, tab.location.hash], [1, "#chat=bert"]);
    await tab.go(-1);
    assert.deepEqual(closed, ["chat"]);
  });

  test("Back passes over a reply, and Escape cancels it", async () => {
    const { tab, layers, open, closed } = await start();
    open("chat");
    open("edit", { ignoresBack: true });
    open("reply", { ignoresBack: true });
    await tab.settle();
    layers.closeTop();
    await tab.go(-1);
    assert.deepEqual([closed, tab.stepsBack], [["reply", "chat"], 0]);
  });

  test("a link becomes the list's entry, and Forward does not stay on a closed dialog's", async () => {
    const { tab, open, followed } = await start(new FakeTab("https://example.org/chat/#chat=bert"));
    assert.deepEqual([followed, tab.location.hash], [["#chat=bert"], ""]);
    open("dialog");
    await tab.settle();
    await tab.go(-1);
    await tab.go(1);
    assert.equal(tab.stepsBack, 0);
    await tab.follow("#chat=carla");
    assert.equal(followed.at(-1), "#chat=carla");
  });

  test("a reload gives up the entries of the layers that it has lost", async () => {
    const { tab, layers, open } = await start();
    for (const name of ["chat", "viewer"]) open(name);
    layers.setHash("#chat=bert");
    await tab.settle();
    const { followed } = await start(tab);
    assert.deepEqual([followed, tab.stepsBack], [["#chat=bert"], 0]);
  });
});
