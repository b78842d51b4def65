// npm's oidc-provider with a login form, and a second port on which tests control it. See tests/src/harness/oidc.rs.
import { generateKeyPairSync } from "node:crypto";
import { createServer } from "node:http";
import { text } from "node:stream/consumers";
import { SignJWT, UnsecuredJWT } from "jose";
import Provider from "oidc-provider";

const { PORT, CONTROL_PORT, CLIENT_SECRET, AUDIENCE } = process.env;
const ISSUER = `http://localhost:${PORT}`;
const LIFETIME_SECONDS = 3600;
const FORM =
  "<!DOCTYPE html><title>Example Ltd</title><link rel='icon' href='data:,'><form method='post'><input name='user'><button>Go</button></form>";

/** The subjects that are disabled. A subject is a user name, with a suffix such as `#2` for another person of that name. */
const disabled = new Set();
const counts = { keys: 0, refreshed: 0, failed: 0 };
let state = "up";
/** "failing" answers with 503 instead of refusing a refresh token. "single" keeps only a user's newest one, as Dex does. */
let refreshing = "normal";

/** Exporting a key after generating it can deadlock Node.js, so it is generated as a JWK. @param {string} kid */
function newKey(kid, type = "ec", options = { namedCurve: "P-256" }) {
  return {
    ...generateKeyPairSync(type, { ...options, privateKeyEncoding: { format: "jwk" } }).privateKey,
    kid,
  };
}
/** Only the first key is published, until the test rotates them. */
const keys = [newKey("first"), newKey("second")];
const rsa = newKey("rsa", "rsa", { modulusLength: 2048 });

/** The claims that a test has set, by subject. */
const described = new Map();
/** @param {string} subject */
const claims = (subject) => ({
  sub: subject,
  preferred_username: subject.split("#")[0],
  ...described.get(subject),
});

const stored = new Map();
/** The provider's storage, which outlives a rotation of the keys. @param {string} model */
function adapter(model) {
  const all = () => [...stored].filter(([key]) => key.startsWith(`${model}:`));
  return {
    upsert: async (id, payload) => void stored.set(`${model}:${id}`, payload),
    find: async (id) => stored.get(`${model}:${id}`),
    findByUid: async (uid) => all().find(([, one]) => one.uid === uid)?.[1],
    consume: async (id) =>
      void (stored.get(`${model}:${id}`).consumed = Math.floor(Date.now() / 1000)),
    destroy: async (id) => void stored.delete(`${model}:${id}`),
    revokeByGrantId: async (id) =>
      all().forEach(([key, one]) => one.grantId === id && stored.delete(key)),
  };
}

/** Ends a subject's refresh tokens, as a change of her password does. */
function revoke(subject, except) {
  for (const [key, one] of stored)
    if (key.startsWith("RefreshToken:") && one.accountId === subject && one.jti !== except)
      stored.delete(key);
}

/** Applies `refreshing` to an answer of the token endpoint. */
async function varyRefreshing(context, next) {
  await next();
  const type = context.oidc?.params?.grant_type;
  const issued = context.oidc?.entities.RefreshToken;
  if (refreshing === "single" && type === "authorization_code" && issued)
    revoke(issued.accountId, issued.jti);
  if (refreshing === "single" && type === "refresh_token" && context.status === 400)
    context.body = {
      error: "invalid_request",
      error_description: "Refresh token is invalid or has already been claimed by another client.",
    };
  if (refreshing === "failing" && type === "refresh_token" && context.status === 400) {
    counts.failed++;
    context.status = 503;
    context.body = { error: "temporarily_unavailable" };
  }
}

/** It rotates refresh tokens, and revokes the grant if one is used twice. */
function newProvider() {
  const provider = new Provider(ISSUER, {
    adapter,
    clients: [
      {
        client_id: "eider",
        client_secret: CLIENT_SECRET,
        grant_types: ["authorization_code", "refresh_token"],
        redirect_uris: ["https://localhost/account"],
      },
    ],
    claims: { profile: ["preferred_username", "name", "groups"], email: ["email"] },
    cookies: { keys: ["tests"] },
    extraTokenClaims: (_, token) => claims(token.accountId),
    features: { devInteractions: { enabled: false } },
    findAccount: (_, accountId) =>
      disabled.has(accountId) ? undefined : { accountId, claims: () => claims(accountId) },
    jwks: { keys: [keys[0], rsa] },
    pkce: { required: () => true },
    rotateRefreshToken: true,
  });
  // The ports of test servers are not known in advance.
  provider.Client.prototype.redirectUriAllowed = (uri) =>
    /^https?:\/\/(localhost|127\.[\d.]+):\d+\/(account|console\/login)$/.test(uri);
  provider.use(varyRefreshing);
  provider.on(
    "grant.success",
    (context) => void (counts.refreshed += context.oidc.params.grant_type === "refresh_token"),
  );
  return provider;
}
let provider = newProvider();

/** Shows the login form, or logs its user in and grants what was asked for. */
async function interact(request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === "GET") return response.setHeader("content-type", "text/html").end(FORM);
  const form = new URLSearchParams(await text(request));
  const accountId = form.get("user");
  if (disabled.has(accountId))
    return provider.interactionFinished(request, response, { error: "access_denied" });
  const grant = new provider.Grant({ accountId, clientId: "eider" });
  grant.addOIDCScope(params.scope);
  return provider.interactionFinished(request, response, {
    login: { accountId, ts: Math.floor(Date.now() / 1000) - Number(form.get("age")) },
    consent: { grantId: await grant.save() },
  });
}

createServer((request, response) => {
  if (state !== "up") {
    counts.failed++;
    if (state === "down") request.socket.destroy();
  } else if (request.url.startsWith("/interaction/")) {
    interact(request, response).catch((error) => response.writeHead(500).end(String(error)));
  } else {
    counts.keys += request.url === "/jwks";
    provider.callback()(request, response);
  }
}).listen(Number(PORT), "127.0.0.1");

const commands = {
  state: (to) => void (state = to),
  count: (name) => counts[name],
  disable: (subject) => void disabled.add(subject),
  enable: (subject) => void disabled.delete(subject),
  revoke: (subject) => revoke(subject),
  refreshing: (to) => void (refreshing = to),
  describe: ({ subject, ...all }) => void described.set(subject, all),
  rotate() {
    keys.reverse();
    provider = newProvider();
  },
  /** An access token for XMPP, as the provider issues it (RFC 9068). */
  async token({ subject, seconds }) {
    const client = await provider.Client.find("eider");
    const settings = {
      audience: AUDIENCE,
      accessTokenFormat: "jwt",
      jwt: { sign: { alg: "ES256" } },
      scope: "",
    };
    const resourceServer = new provider.ResourceServer(AUDIENCE, settings);
    return new provider.AccessToken({
      accountId: subject,
      client,
      resourceServer,
      expiresIn: seconds,
    }).save();
  },
  /** Such a token for anna, but with other claims, another header or the key that is not published. */
  forge({ header = {}, next = false, ...other }) {
    const iat = Math.floor(Date.now() / 1000);
    const payload = {
      ...claims("anna"),
      iss: ISSUER,
      aud: AUDIENCE,
      iat,
      exp: iat + LIFETIME_SECONDS,
      ...other,
    };
    if (header.alg === "none") return new UnsecuredJWT(payload).encode();
    const key = header.alg?.startsWith("PS") ? rsa : keys[Number(next)];
    const secret = header.alg === "HS256" ? Buffer.from(key.x, "base64url") : key;
    return new SignJWT(payload)
      .setProtectedHeader({ alg: "ES256", kid: key.kid, ...header })
      .sign(secret);
  },
  /** Does what a browser does at the provider, with a login `age` seconds ago. Returns the URL to which it is sent back. */
  async browse({ url, subject, age = 0 }) {
    const cookies = new Map();
    while (url.startsWith(ISSUER)) {
      const form = url.includes("/interaction/")
        ? { method: "POST", body: new URLSearchParams({ user: subject, age }) }
        : {};
      const headers = { cookie: [...cookies.values()].join("; ") };
      const response = await fetch(url, { ...form, headers, redirect: "manual" });
      for (const line of response.headers.getSetCookie())
        cookies.set(line.split("=")[0], line.split(";")[0]);
      if (!response.headers.has("location")) throw new Error(await response.text());
      url = new URL(response.headers.get("location"), url).href;
    }
    return url;
  },
};

createServer(async (request, response) => {
  try {
    const result = await commands[request.url.slice(1)](JSON.parse(await text(request)));
    response.end(String(result ?? ""));
  } catch (error) {
    response.writeHead(500).end(error.stack);
  }
}).listen(Number(CONTROL_PORT), "127.0.0.1");
