// The mocks of the push services. Each has its configuration, and creates devices with a `fate`: 200, 410 (a dead token), or
// 429 or 503 for the first request only.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { generateKeyPairSync, randomBytes, verify } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { resolve } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import standardWebhooks from "standardwebhooks";
import { startWebPush } from "./web-push.js";

export const RETRY_AFTER_SECONDS = 4;
/** Every request so far, as `{token, at, accepted, shown, data}`. */
export const requests = [];
/** The errors in requests that the mocks have found. */
export const violations = [];

const PEM = {
  publicKeyEncoding: { type: "spki", format: "pem" },
  privateKeyEncoding: { type: "pkcs8", format: "pem" },
};
const newToken = (fate) => `${fate}0${randomBytes(30).toString("hex")}`;
const record = (request) => requests.push({ at: Date.now(), ...request });
const statusFor = (token, fate = Number(token.slice(0, 3))) =>
  fate === 410 || !requests.some((one) => one.token === token) ? fate : 200;
const retryAfter = (status) =>
  ({
    429: { "retry-after": RETRY_AFTER_SECONDS },
    503: { "retry-after": new Date(Date.now() + (RETRY_AFTER_SECONDS + 2) * 1000).toUTCString() },
  })[status];

async function serve(answer) {
  const server = createServer(async (request, response) => {
    try {
      const [status, body] = answer(request, await text(request));
      response.writeHead(status, retryAfter(status)).end(JSON.stringify(body));
    } catch (error) {
      violations.push(error.message);
      response.writeHead(400).end();
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

export async function apns() {
  const [right, wrong] = [0, 1].map(() =>
    generateKeyPairSync("ec", { namedCurve: "P-256", ...PEM }),
  );
  writeFileSync("apns.pem", right.publicKey);
  const unused = [410, 410, 411, 429, 503, ...Array(12).fill(200)].map(newToken);
  const java = spawn("java", ["-XX:TieredStopAtLevel=1", "Apns.java", "apns.pem", ...unused], {
    stdio: ["pipe", "pipe", 2],
  });
  const lines = createInterface(java.stdout);
  const [port] = await once(lines, "line");
  lines.on("line", (line) => {
    const request = JSON.parse(line);
    const data = JSON.parse(request.payload);
    record({ ...request, data, shown: data.aps.alert });
  });
  const app = { key: right.privateKey, key_id: "KEY", team_id: "TEAM", topic: "org.example.chat" };
  return {
    config: { kind: "apns", url: `https://127.0.0.1:${port}`, ca_file: resolve("tls.pem"), ...app },
    wrongKey: wrong.privateKey,
    device: (fate) => ({
      device_id: unused.splice(
        unused.findIndex((one) => one.startsWith(fate)),
        1,
      )[0],
    }),
  };
}

const discovery = JSON.parse(readFileSync("fcm.v1.json", "utf8"));

/** Checks a value against a schema of Google's discovery document. */
function checkSchema(value, schema, path) {
  assert(schema, `${path} is not in the schema`);
  if (schema.$ref) return checkSchema(value, discovery.schemas[schema.$ref], path);
  if (schema.type === "any") return;
  assert.equal(typeof value, schema.type === "integer" ? "number" : schema.type, path);
  if (schema.enum) assert(schema.enum.includes(value), path);
  if (schema.format === "google-duration") assert.match(value, /^\d+s$/);
  for (const [name, field] of schema.type === "object" ? Object.entries(value) : []) {
    checkSchema(field, schema.properties?.[name] ?? schema.additionalProperties, `${path}.${name}`);
  }
}

export async function fcm() {
  const [right, wrong] = [0, 1].map(() =>
    generateKeyPairSync("rsa", { modulusLength: 2048, ...PEM }),
  );
  const { send } = discovery.resources.projects.resources.messages.methods;
  const grant = (form) => {
    const [header, claims, signature] = form.get("assertion").split(".");
    const { aud, scope } = JSON.parse(Buffer.from(claims, "base64url"));
    assert.equal(form.get("grant_type"), "urn:ietf:params:oauth:grant-type:jwt-bearer");
    assert(aud === `${url}/token` && send.scopes.includes(scope));
    return verify(
      "sha256",
      Buffer.from(`${header}.${claims}`),
      right.publicKey,
      Buffer.from(signature, "base64url"),
    )
      ? [200, { access_token: "granted", expires_in: 3599 }]
      : [400, { error: "invalid_grant", error_description: "Invalid JWT Signature." }];
  };
  const url = await serve((request, body) => {
    if (request.url === "/token") return grant(new URLSearchParams(body));
    assert.equal(request.url, `/${send.path.replace("{+parent}", "projects/chat")}`);
    assert.equal(request.headers.authorization, "Bearer granted");
    checkSchema(JSON.parse(body), send.request, "request");
    const { fid, token = fid, data, android, webpush } = JSON.parse(body).message;
    assert(
      !Object.keys(data).some((key) => /^(from$|message_type$|google|gcm)/.test(key)),
      "a reserved key",
    );
    const status = statusFor(token);
    record({ token, fid, data, webpush, shown: android.notification, accepted: status === 200 });
    const errorCode = { 410: "UNREGISTERED", 429: "QUOTA_EXCEEDED", 503: "UNAVAILABLE" }[status];
    const details = [{ "@type": "type.googleapis.com/google.firebase.fcm.v1.FcmError", errorCode }];
    return [
      status === 410 ? 404 : status,
      errorCode ? { error: { details } } : { name: "projects/chat/messages/1" },
    ];
  });
  const account = ({ privateKey }) =>
    JSON.stringify({
      project_id: "chat",
      client_email: "push@example.org",
      token_uri: `${url}/token`,
      private_key: privateKey,
    });
  return {
    config: { kind: "fcm", url, key: account(right) },
    wrongKey: account(wrong),
    device: (fate) => ({ device_id: newToken(fate) }),
  };
}

export async function webhook() {
  const [key, wrongKey] = [0, 1].map(() => `whsec_${randomBytes(32).toString("base64")}`);
  const url = await serve((request, body) => {
    try {
      new standardWebhooks.Webhook(key).verify(body, request.headers);
    } catch {
      return [401];
    }
    const { device_id: token, account, notification } = JSON.parse(body);
    const status = statusFor(token);
    record({ token, account, data: notification, shown: notification, accepted: status === 200 });
    return [status];
  });
  return {
    config: { kind: "webhook", url, key },
    wrongKey,
    device: (fate) => ({ device_id: newToken(fate) }),
  };
}

export async function webPush(vapidKey) {
  const fates = new Map();
  const model = await startWebPush((request, response, next) => {
    const id = request.url.split("/").pop();
    const [token, at] = [model.notifyUrl + id, Date.now()];
    const status = statusFor(token, fates.get(id));
    response.on("finish", () => {
      const accepted = response.statusCode === 201;
      const data = accepted && JSON.parse(model.messages[id].at(-1));
      record({ token, at, accepted, data, shown: data, topic: request.headers.topic });
    });
    return retryAfter(status) ? response.writeHead(status, retryAfter(status)).end() : next();
  });
  return {
    config: { kind: "webpush", networks: ["127.0.0.1"] },
    wrongKey: generateKeyPairSync("ec", { namedCurve: "P-256", ...PEM }).privateKey,
    async device(fate) {
      const { endpoint, keys, clientHash } = await model.subscribe({
        applicationServerKey: await vapidKey(),
      });
      fates.set(clientHash, fate);
      if (fate === 410) model.expireSubscription(clientHash);
      return { endpoint, ...keys };
    },
  };
}
