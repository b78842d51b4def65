// Forwards WebSocket connections and file transfers to Eider, so that the browser needs no certificate for localhost.
// In production, your reverse proxy does this.
import http, { type ClientRequest, type IncomingMessage, type ServerResponse } from "node:http";
import https from "node:https";
import { type Duplex, pipeline } from "node:stream";

function open(target: string, request: IncomingMessage): ClientRequest {
  const headers = {
    ...request.headers,
    host: new URL(target).host,
    "x-forwarded-for": request.socket.remoteAddress,
  };
  return (target.startsWith("https:") ? https : http).request(target, {
    method: request.method,
    path: request.url,
    headers,
  });
}

export function forwardRequest(
  target: string,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  const upstream = open(target, request).on("error", () => response.destroy());
  upstream.on("response", (answer) => {
    pipeline(answer, response.writeHead(answer.statusCode ?? 502, answer.headers), () =>
      upstream.destroy(),
    );
  });
  request.pipe(upstream);
}

export function forwardWebSocket(target: string, request: IncomingMessage, browser: Duplex): void {
  const upstream = open(target, request);
  const close = (): void => {
    upstream.destroy();
    browser.destroy();
  };
  browser.on("error", close);
  upstream.on("error", close).on("response", close);
  upstream.on("upgrade", (answer, server) => {
    const headers = Object.entries(answer.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    browser.write(`HTTP/1.1 101 Switching Protocols\r\n${headers.join("")}\r\n`);
    pipeline(browser, server, close);
    pipeline(server, browser, close);
  });
  upstream.end();
}
