// The network of one device: a TCP proxy that cuts, stalls and delays its connections.
import { once } from "node:events";
import { connect, createServer } from "node:net";
import { setTimeout } from "node:timers/promises";

export class Proxy {
  delayMs = 0;
  /** Whether new connections are refused. */
  isDown = false;
  /** The data of new connections waits for this. */
  gate = Promise.resolve();
  /** What has passed, in both directions. */
  bytes = 0;
  /** The part of that which the client has received. */
  downloaded = 0;
  #links = new Set();

  /** `port` returns the server's port for each connection. */
  static async start(port) {
    const proxy = new Proxy();
    const listener = createServer({ noDelay: true, allowHalfOpen: true }, (client) =>
      proxy.#accept(client, port()),
    );
    await once(listener.listen(0, "127.0.0.1").unref(), "listening");
    proxy.url = `ws://127.0.0.1:${listener.address().port}/ws`;
    return proxy;
  }

  /** Breaks the current connections. With "client", the server does not notice, and can still get what was stalled. */
  cut(...sides) {
    for (const link of this.#links) {
      for (const side of sides.length ? sides : ["client", "server"]) link[side].destroy();
    }
  }

  /** Holds back the current connections' data, "up" to the server or "down", until the returned function is called. */
  stall(...directions) {
    let release;
    const released = new Promise((resolve) => (release = resolve));
    for (const link of this.#links) {
      for (const direction of directions) link[direction] = link[direction].then(() => released);
    }
    return release;
  }

  #accept(client, port) {
    if (this.isDown) return client.destroy();
    const server = connect({ port, host: "127.0.0.1", noDelay: true });
    const link = { client, server, up: this.gate, down: this.gate };
    this.#links.add(link);
    client.on("close", () => this.#links.delete(link));
    server.on("data", ({ length }) => (this.downloaded += length));
    for (const [from, to, direction] of [
      [client, server, "up"],
      [server, client, "down"],
    ]) {
      const forward = (action) => {
        const delay = this.delayMs && setTimeout(this.delayMs);
        link[direction] = link[direction].then(() => delay).then(action);
      };
      from.unref().on("error", () => {});
      from.on("data", (data) => forward(() => to.write(data)));
      from.on("data", ({ length }) => (this.bytes += length));
      for (const event of ["end", "close"]) from.on(event, () => forward(() => to.end()));
    }
  }
}
