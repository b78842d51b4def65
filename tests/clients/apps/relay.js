// Stands between the apps and the server, with the server's own certificate, and reports the stanzas that pass.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { dirname } from "node:path";
import { TLSSocket, connect } from "node:tls";
import { env } from "./browser.js";
import { xml } from "./people.js";

const STARTTLS = "xmlns='urn:ietf:params:xml:ns:xmpp-tls'";
const GREETING = `<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' id='relay' version='1.0'
  from='${env.EIDER_HOST}'><stream:features><starttls ${STARTTLS}><required/></starttls></stream:features>`;

async function startTls(socket) {
  await once(socket, "data");
  socket.write(GREETING);
  while (!String(await once(socket, "data")).includes("starttls"));
  socket.write(`<proceed ${STARTTLS}/>`);
  const pem = readFileSync(`${dirname(env.EIDER_CA)}/local-authority/${env.EIDER_HOST}.pem`);
  // Channel binding in TLS 1.2 names only the certificate, which both halves share.
  return new TLSSocket(socket, { isServer: true, key: pem, cert: pem, maxVersion: "TLSv1.2" });
}

function forward(from, to, onStanza) {
  let parser;
  from
    .setEncoding("utf8")
    .on("error", () => to.destroy())
    .on("data", (text) => {
      if (text.includes("<stream:stream")) parser = new xml.Parser().on("element", onStanza);
      parser?.write(text);
    })
    .pipe(to);
}

/** Listens on the standard port. The observer's `sent` and `received` get an account and a stanza of its app. */
export function startRelay(observer) {
  createServer(async (socket) => {
    const app = await startTls(socket);
    const server = connect({
      host: env.EIDER_HOST,
      port: env.EIDER_DIRECT_PORT,
      maxVersion: "TLSv1.2",
    });
    let account;
    forward(app, server, (stanza) => observer?.sent(account, stanza));
    forward(server, app, (stanza) => {
      const bound =
        stanza.getChild("bind")?.getChildText("jid") ??
        stanza.getChildText("authorization-identifier");
      account ??= bound?.split("/")[0];
      observer?.received(account, stanza);
    });
  }).listen(5222, "127.0.0.1");
}
