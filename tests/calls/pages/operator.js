// The servers, which pages.py runs.
import { env } from "./browser.js";
import { address } from "./party.js";

export async function operate(action, ...values) {
  const response = await fetch(`${env.OPERATOR}/${action}`, {
    method: "POST",
    body: JSON.stringify(values),
  });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

export const eider = (...words) => operate("command", ...words);

/** Creates accounts that are each other's contacts. */
export async function createFamily(...names) {
  for (const name of names) await operate("add_account", name);
  await eider("group", "add", address("Family"), ...names.map(address));
}
