// Runs in Hermes: the globals that React Native 0.74 adds to the engine. phone.js plays their native side.
const host = (...call) => print(`@${JSON.stringify(call)}`);
const microtasks = [];
const objects = new Map();
let lastId = 0;

function register(object) {
  objects.set(++lastId, object);
  return lastId;
}

const DIGITS = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const bits = (numbers, width) =>
  numbers.map((number) => number.toString(2).padStart(width, "0")).join("");

/** It has no `arrayBuffer`, so only a `Response` can read it. */
const blobOf = (nativeBytes, uri) => ({
  nativeBytes,
  uri,
  size: nativeBytes.length,
  slice: (start, end) => blobOf(nativeBytes.slice(start, end)),
});

// Newer versions of the engine have these three.
Object.defineProperty(Array.prototype, "at", {
  value(index) {
    return this[index < 0 ? this.length + index : index];
  },
});
globalThis.btoa = (text) => {
  const codes = text.split("").map((byte) => byte.charCodeAt(0));
  const digits = (bits(codes, 8).match(/.{1,6}/g) ?? [])
    .map((six) => DIGITS[parseInt(six.padEnd(6, "0"), 2)])
    .join("");
  return digits.padEnd(Math.ceil(digits.length / 4) * 4, "=");
};
globalThis.atob = (text) => {
  const values = [...text.replace(/=/g, "")].map((digit) => DIGITS.indexOf(digit));
  return String.fromCharCode(
    ...(bits(values, 6).match(/.{8}/g) ?? []).map((byte) => parseInt(byte, 2)),
  );
};

Object.assign(globalThis, {
  console: { error: (error) => host("error", `${error?.stack ?? error}`) },
  performance: { now: () => Date.now() },
  queueMicrotask: (work) => microtasks.push(work),
  setImmediate: (work) => microtasks.push(work),
  clearTimeout: (id) => objects.delete(id),
  setTimeout(work, ms) {
    const id = register({ work });
    host("timer", id, ms);
    return id;
  },

  WebSocket: class {
    constructor(url, protocol) {
      this.id = register(this);
      host("connect", this.id, url, protocol);
    }
    send = (frame) => host("send", this.id, frame);
    close = () => host("close", this.id);
  },

  Blob: class {
    constructor(parts) {
      if (parts.some((part) => typeof part !== "string"))
        throw new Error("Creating blobs from bytes is not supported");
    }
  },

  /** The Blob of a local file is only a reference to it. */
  fetch: (uri) =>
    new Promise((resolve) => {
      const end = (bytes) =>
        resolve({
          status: 200,
          blob: () => Promise.resolve(blobOf(bytes, uri)),
          arrayBuffer: () => Promise.resolve(new Uint8Array(bytes).buffer),
        });
      host("read", register({ end }), uri);
    }),

  Response: class {
    constructor(blob) {
      this.arrayBuffer = () => Promise.resolve(new Uint8Array(blob.nativeBytes).buffer);
    }
  },

  AbortController: class {
    listeners = [];
    signal = { addEventListener: (_, listener) => this.listeners.push(listener) };
    abort() {
      for (const listener of [this.signal.onabort, ...this.listeners]) listener?.();
    }
  },

  XMLHttpRequest: class {
    upload = {};
    headers = {};
    open = (method, url) => Object.assign(this, { method, url });
    setRequestHeader = (name, value) => (this.headers[name] = value);
    send = (body) =>
      host("request", register(this), this.method, this.url, this.headers, body.uri ?? [...body]);
    end(status) {
      this.status = status;
      this.onloadend();
    }
  },

  /** The native side calls this for each event. */
  dispatch(id, method, argument) {
    try {
      if (id) objects.get(id)?.[method]?.(argument);
      else
        Promise.resolve((0, eval)(argument)).then((value) => host("result", value), console.error);
      while (microtasks.length > 0) microtasks.shift()();
    } catch (error) {
      console.error(error);
    }
  },
});
