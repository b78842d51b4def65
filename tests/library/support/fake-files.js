// The fake server's uploads. It replaces `fetch`, so nothing reaches a network.
import { replace } from "./fake-clock.js";

export class FakeFiles {
  /** The content of each file, by URL. */
  stored = new Map();
  /** When each running upload has started, by URL. */
  running = new Map();
  /** How long the next transfer takes, in either direction. */
  duration = () => 1;
  isFull = () => false;
  #server;
  #count = 0;

  constructor(test, clock, server) {
    this.#server = Object.assign(server, { files: this });
    replace(test, globalThis, "fetch", async (url, { method, body, signal }) => {
      if (method !== "PUT") {
        await this.#transfer(signal);
        const content = this.stored.get(url);
        const headers = { "content-length": content?.length };
        return new Response(content, { status: content ? 200 : 404, headers });
      }
      this.running.set(url, clock.now);
      await this.#transfer(signal).finally(() => this.running.delete(url));
      this.stored.set(url, await new Response(body).text());
      return new Response(null, { status: 201 });
    });
  }

  newUrl = (name) => `https://example.org/files/${++this.#count}/${name}`;

  answer({ name, attrs }) {
    if (name === "delete") return this.stored.delete(attrs.url) ? "" : undefined;
    if (this.isFull())
      return "<error type='wait'><resource-constraint/><quota xmlns='urn:eider:upload:0' used='9' max='9'/></error>";
    const url = this.newUrl(attrs.filename);
    return `<slot><put url='${url}'/><get url='${url}'/></slot>`;
  }

  #transfer(signal) {
    return new Promise((resolve, reject) => {
      const fail = () => reject(new TypeError("fetch failed"));
      signal.addEventListener("abort", fail);
      setTimeout(() => (this.#server.isDown ? fail() : resolve()), this.duration());
    });
  }
}
