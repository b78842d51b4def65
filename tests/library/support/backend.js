// A product's backend, which uses the HTTP API of a server that has `hasBackend`.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { run } from "./servers.js";

const API = "http://127.0.0.1:5280/api/v1";
let tokens = 0;

export async function backendOf({ words: [program, ...words] }, scope = "all") {
  const token = await run(program, [
    ...words,
    "token",
    "add",
    `backend${++tokens}`,
    "--scope",
    scope,
  ]);
  const authorization = `Bearer ${token.stdout.trim()}`;
  async function resultOf(request) {
    const response = await request;
    const text = await response.text();
    assert.ok(response.ok, text);
    return JSON.parse(text).result;
  }
  const change = (operation, fields) =>
    resultOf(
      fetch(`${API}/${operation}`, {
        method: "POST",
        headers: { authorization, "content-type": "application/json" },
        body: JSON.stringify(fields),
      }),
    );

  return {
    change,
    read: (operation, fields) =>
      resultOf(
        fetch(`${API}/${operation}?${new URLSearchParams(fields)}`, { headers: { authorization } }),
      ),
    say: (from, to, body, more) => change("message-send", { from, to, body, ...more }),
    /** Creates a private group, as the example messenger does. */
    async order(owner, members, { whois = "anyone", ...more } = {}) {
      const room = `order-${randomUUID()}@conference.localhost`;
      const fields = Object.entries({
        roomname: "Order",
        membersonly: "1",
        publicroom: "0",
        whois,
      });
      const affiliations = members.map((member) => [member, "member"]);
      await change("room-create", { room, owner, fields, affiliations, subscribe: true, ...more });
      return room;
    },
  };
}

/** Runs `work` for each item, eight at a time. */
export async function forEach(items, work) {
  const remaining = items.values();
  async function worker() {
    for (const item of remaining) await work(item);
  }
  await Promise.all(Array.from({ length: 8 }, worker));
}
