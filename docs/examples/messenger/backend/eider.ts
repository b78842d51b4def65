// The backend's side of the chat: login tokens, and all calls to Eider's HTTP API. start.ts generates api.d.ts.
import { randomUUID } from "node:crypto";
import { jwtVerify, SignJWT } from "jose";
import createClient, { type Client } from "openapi-fetch";
import type { components, paths } from "./api.d.ts";

type Schemas = components["schemas"];

export interface Settings {
  /** The domain of the users' addresses. */
  host: string;
  apiUrl: string;
  apiToken: string;
  /** Eider's web listener, which serves WebSocket and files. */
  webUrl: string;
  /** The host name in the URLs of uploaded files. */
  fileHost: string;
  jwtSecret: string;
}

async function result<T>(
  call: Promise<{ data?: { result: T }; error?: Schemas["Problem"] }>,
): Promise<T> {
  const { data, error } = await call;
  if (!data) throw new Error(error?.detail ?? "Eider did not answer");
  return data.result;
}

export class Eider {
  private readonly api: Client<paths>;
  private readonly key: Uint8Array;
  private readonly host: string;
  readonly fileHost: string;

  constructor(settings: Settings) {
    this.api = createClient<paths>({
      baseUrl: settings.apiUrl,
      headers: { Authorization: `Bearer ${settings.apiToken}` },
    });
    this.key = new TextEncoder().encode(settings.jwtSecret);
    this.host = settings.host;
    this.fileHost = settings.fileHost;
  }

  address(user: string): string {
    return `${user}@${this.host}`;
  }

  /** The password for XMPP. It can be short-lived, because its expiry ends no session. */
  token(user: string): Promise<string> {
    const token = new SignJWT().setProtectedHeader({ alg: "HS256" }).setSubject(user);
    return token.setIssuedAt().setExpirationTime("5m").sign(this.key);
  }

  async userOf(token: string): Promise<string | undefined> {
    const verified = await jwtVerify(token, this.key).catch(() => undefined);
    return verified?.payload.sub;
  }

  /** Creates an account, so that others can write to it before its first login. Lists and notifications show its name. */
  async addUser(user: string, name: string): Promise<void> {
    const account = this.address(user);
    const { error } = await this.api.POST("/api/v1/user-add", { body: { account } });
    if (error && error.kind !== "exists") throw new Error(error.detail);
    await result(this.api.POST("/api/v1/profile-set", { body: { account, name } }));
  }

  /** Lets two users see whether the other is online. */
  async makeContacts(user: string, other: string): Promise<void> {
    const body = { account: this.address(user), contact: this.address(other), mutual: true };
    await result(this.api.POST("/api/v1/roster-set", { body }));
  }

  /** Creates a private group, and returns its address. It is in the members' conversation lists at once. */
  async createGroup(
    user: string,
    name: string,
    members: string[],
    id: string = randomUUID(),
  ): Promise<string> {
    const [room, owner] = [`${id}@conference.${this.host}`, this.address(user)];
    const body: Schemas["RoomCreateRequest"] = {
      room,
      owner,
      fields: Object.entries({
        roomname: name,
        membersonly: "1",
        publicroom: "0",
        whois: "anyone",
        reservednick: "1",
      }),
      affiliations: members.map((member) => [this.address(member), "member"]),
      subscribe: true,
    };
    const { error } = await this.api.POST("/api/v1/room-create", { body });
    if (error?.kind === "exists") return room;
    if (error) throw new Error(error.detail);
    // With the key, this request can be repeated after a timeout, and still stores one message.
    const headers = { "Idempotency-Key": `welcome-${id}` };
    const welcome = { from: owner, to: room, body: `Welcome to ${name}!` };
    await result(this.api.POST("/api/v1/message-send", { headers, body: welcome }));
    return room;
  }
}
