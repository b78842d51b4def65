// The other people of a story, who use xmpp.js.
import { TIMEOUT_MS, env, freshWindow } from "./browser.js";
import { body, make } from "./xmppjs/client.js";
import { xml } from "./xmppjs/xml.js";

export { xml };

/** @param {string} name */
export const address = (name) => `${name}@${env.EIDER_HOST}`;

/** Opens a link in a window of a phone's size, and submits the page's form with these fields. */
export async function accept(link, fields, withScripts) {
  const page = await freshWindow();
  await page.setViewport({ width: 390, height: 844, isMobile: true, hasTouch: true });
  await page.setJavaScriptEnabled(withScripts);
  await page.goto(link);
  for (const [name, value] of Object.entries(fields)) await page.type(`[name=${name}]`, value);
  await Promise.all([page.waitForNavigation(), page.keyboard.press("Enter")]);
  return page;
}

/** Logs a user in, and returns what they can do. */
export async function person(name) {
  // SCRAM costs xmpp.js seconds of CPU time. With PLAIN it sends one byte per character, so it is given UTF-8 in that form.
  const password = Buffer.from(env.EIDER_PASSWORD).toString("latin1");
  const credentials = (authenticate) => authenticate({ username: name, password }, "PLAIN");
  const client = make(address(name), "phone", undefined, { credentials, timeout: TIMEOUT_MS });
  await client.start();
  const contacts = async () => {
    const items = (
      await client.iqCaller.get(xml("query", { xmlns: "jabber:iq:roster" }))
    ).getChildren("item");
    return items
      .map(
        (item) => `${item.attrs.name} (${item.getChildren("group").map((group) => group.text())})`,
      )
      .sort();
  };
  await contacts();
  await client.send(xml("presence"));
  return {
    client,
    contacts,
    say: (to, text, type = "chat") =>
      client.send(xml("message", { to, type, id: text }, xml("body", {}, text))),
    hears: (text) => client.stanza(text, body(text)),
    /** The addresses in the bookmarks. */
    async rooms() {
      const request = xml(
        "pubsub",
        { xmlns: "http://jabber.org/protocol/pubsub" },
        xml("items", { node: "urn:xmpp:bookmarks:1" }),
      );
      return (await client.iqCaller.get(request))
        .getChild("items")
        .getChildren("item")
        .map((item) => item.attrs.id);
    },
    /** Returns the error's condition if the room refuses. */
    async join(room, nick) {
      const to = `${room}/${nick}`;
      await client.send(
        xml("presence", { to }, xml("x", { xmlns: "http://jabber.org/protocol/muc" })),
      );
      // Status 210 says that the room has given the user her assigned name instead.
      const isRenamed = (one) =>
        one.attrs.from.startsWith(`${room}/`) && one.getChildByAttr("code", "210", undefined, true);
      const answer = await client.stanza(
        to,
        (one) =>
          one.is("presence") &&
          one.attrs.type !== "unavailable" &&
          (one.attrs.from === to || isRenamed(one)),
      );
      return answer.getChild("error")?.getChildElements()[0].name;
    },
  };
}
