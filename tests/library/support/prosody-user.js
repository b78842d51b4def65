// A user of Prosody, who writes XML on a plain connection.
import { once } from "node:events";
import { connect } from "node:net";
import { eventually } from "./servers.js";

/** Logs in, and returns `send`, and `ask` for a request that must succeed. */
export async function prosodyUser(test, { port, address, password }) {
  const [name, host] = address.split("@");
  const socket = connect(port, "127.0.0.1").setEncoding("utf8");
  test.after(() => socket.destroy());
  let received = "";
  socket.on("data", (text) => (received += text));
  await once(socket, "connect");

  const gets = (pattern) =>
    eventually(() => {
      if (!pattern.test(received)) throw new Error(`${pattern} is not in: ${received}`);
      return received.match(pattern);
    });
  async function exchange(xml, pattern) {
    received = "";
    socket.write(xml);
    await gets(pattern);
  }
  let requests = 0;
  function ask(payload, to = address) {
    const id = `request${++requests}`;
    socket.write(`<iq type='set' id='${id}' to='${to}'>${payload}</iq>`);
    return gets(new RegExp(`<iq(?=[^>]* id='${id}')(?=[^>]* type='result')`));
  }

  const header = `<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='${host}' version='1.0'>`;
  const response = Buffer.from(`\0${name}\0${password}`).toString("base64");
  await exchange(header, /<\/stream:features>/);
  await exchange(
    `<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>${response}</auth>`,
    /<success/,
  );
  await exchange(header, /<\/stream:features>/);
  await exchange(
    "<iq type='set' id='bind'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>",
    /<\/jid>/,
  );
  socket.write("<presence/>");
  return { send: (xml) => void socket.write(xml), gets, ask };
}
