// Stands in for your product's backend. It knows the users, logs them in and decides who is in a group.
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { Eider, type Settings } from "./eider.ts";
import { forwardRequest, forwardWebSocket } from "./proxy.ts";

/** Like the ids in your own database, a user id says nothing about its user. */
const idOf = (login: string): string =>
  createHash("sha256").update(login.toLowerCase()).digest("hex").slice(0, 20);
const FRIENDS = ["Anna", "Bert", "Carla"];
const COLLEAGUES = Array.from({ length: 47 }, (_, index) => `Colleague ${index + 1}`);
/** The users' names, by id. */
const USERS = new Map([...FRIENDS, ...COLLEAGUES].map((name) => [idOf(name), name]));
const FILES = new Map([
  ["/index.html", "text/html"],
  ["/app.css", "text/css"],
  ["/app.js", "text/javascript"],
  ["/worker.js", "text/javascript"],
]);

/** Answers a request of the web app with a status and a JSON value. */
async function answer(
  eider: Eider,
  request: IncomingMessage,
  { pathname, searchParams }: URL,
): Promise<[number, unknown]> {
  const route = `${request.method} ${pathname}`;
  if (route === "POST /login") {
    // Anybody can log in as any user. Replace this with your product's own authentication.
    const user = idOf(searchParams.get("user") ?? "");
    return USERS.has(user)
      ? [
          200,
          {
            address: eider.address(user),
            token: await eider.token(user),
            fileHost: eider.fileHost,
          },
        ]
      : [403, "Unknown user"];
  }
  const user = await eider.userOf(request.headers.authorization?.replace("Bearer ", "") ?? "");
  if (!user) return [401, "Log in first"];
  if (route === "GET /names")
    return [200, [...USERS].map(([id, name]) => [eider.address(id), name])];
  if (route === "POST /groups") {
    const [name, members] = [searchParams.get("name")?.trim(), searchParams.getAll("member")];
    if (!name || !members.every((member) => USERS.has(member)))
      return [400, "A group needs a name and known members"];
    return [200, await eider.createGroup(user, name, members)];
  }
  return [404, "Not found"];
}

export async function serve(settings: Settings, port: number): Promise<void> {
  const eider = new Eider(settings);
  for (const [user, name] of USERS) await eider.addUser(user, name);
  const friends = FRIENDS.map(idOf);
  for (const [index, user] of friends.entries()) {
    for (const other of friends.slice(0, index)) await eider.makeContacts(user, other);
  }
  await eider.createGroup(friends[0], "Company", [...USERS.keys()], "company");

  async function handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const url = new URL(request.url ?? "/", "http://localhost");
    const path = url.pathname === "/" ? "/index.html" : url.pathname;
    if (path.startsWith("/files/")) {
      forwardRequest(settings.webUrl, request, response);
    } else if (FILES.has(path)) {
      const content = await readFile(`dist${path}`);
      response.writeHead(200, { "Content-Type": FILES.get(path) }).end(content);
    } else {
      const [status, value] = await answer(eider, request, url);
      response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(value));
    }
  }

  const server = createServer((request, response) => {
    handle(request, response).catch((error: unknown) => {
      console.error(error);
      response.writeHead(500).end(JSON.stringify("The request failed; try again"));
    });
  });
  server.on("upgrade", (request, socket) => forwardWebSocket(settings.webUrl, request, socket));
  await once(server.listen(port, "127.0.0.1"), "listening");
}
