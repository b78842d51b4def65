// From the provider's login page to a chat: Anna signs in, creates a device password for slixmpp, and signs in to the web client.
import { execFileSync } from "node:child_process";
import { ORIGIN, checkWindows, env, finish, follow, phone, scan, see, step } from "./browser.js";
import { user } from "./chat.js";
import { person } from "./people.js";

const ANNA = `anna@${env.EIDER_HOST}`;
const page = await phone("Pixel 5");

/**
 * Creates a device password, and returns it as its QR code has it.
 * @param {string} name
 * @returns {Promise<string>}
 */
async function createPassword(name) {
  await page.type("[name=name]", name);
  await follow(page, "[value=add_password] ~ button");
  const { protocol, address, password } = JSON.parse(await scan(page));
  if (protocol !== "xmpp" || address !== ANNA)
    throw new Error(`the code is for ${protocol}:${address}`);
  await see(page, password, "sso-password");
  return password;
}

await step("Anna signs in without JavaScript, and no cookie of the page stays", async () => {
  await page.goto(`${ORIGIN}/account`);
  await see(page, "Sign in", "sso-login");
  await follow(page, "a.button");
  await page.type("[name=user]", "anna");
  await follow(page, "button");
  await see(page, ANNA, "sso-account");
  const cookies = await page.browserContext().cookies();
  if (cookies.some((cookie) => cookie.name.includes("eider")))
    throw new Error("the cookie is still there");
});
await step("slixmpp logs in with a device password, by SCRAM and by PLAIN", async () => {
  const password = await createPassword("Laptop");
  const account = { ...env, EIDER_ROMEO: ANNA, EIDER_PASSWORD: password };
  execFileSync("../slixmpp/run", ["sso.py"], { env: account, stdio: ["ignore", 2, 2] });
});
await step("Anna signs in to the web client at the provider, and chats", async () => {
  const romeo = await person("sso-romeo");
  const anna = user(await phone("Pixel 5"));
  await anna.page.setJavaScriptEnabled(true);
  await anna.page.goto(await page.$eval("a.button", (link) => link.href));
  const signIn = await anna.control("Sign in with your organisation");
  await see(anna.page, "Sign in with your organisation", "sso-chat");
  await Promise.all([anna.page.waitForNavigation(), signIn.click()]);
  await anna.page.type("[name=user]", "anna");
  await follow(anna.page, "button");
  await anna.hasList();
  const cookies = await anna.page.browserContext().cookies();
  if (cookies.some((cookie) => cookie.name.includes("eider")))
    throw new Error("the login is still in a cookie");
  await anna.page.reload();
  await anna.writeTo(env.EIDER_ROMEO);
  await anna.say("Here I am");
  await romeo.hears("Here I am");
});
await checkWindows();
await step("Anna revokes a device password", async () => {
  await follow(page, ".passwords button");
  await see(page, "was revoked", "sso-revoked");
});
await finish();
