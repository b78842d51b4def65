// A minimal chat app for each library. Both collect the text of incoming messages in `received`.
/* global XMPP, Strophe, $iq, $msg, $pres */
window.received = [];

class StanzaApp {
  async logIn(url, jid, password) {
    this.client = XMPP.createClient({
      jid,
      password,
      transports: { [url.startsWith("wss:") ? "websocket" : "bosh"]: url },
    });
    this.client.on("chat", (message) => window.received.push(message.body));
    if (url.startsWith("https:")) this.keepSession();
    await new Promise((resolve, reject) => {
      this.client.once("session:started", resolve);
      this.client.once("stream:management:resumed", resolve);
      this.client.once("auth:failed", () => reject(new Error("the login failed")));
      this.client.connect();
    });
    this.client.sendPresence();
  }

  /** Resumes after a reload. An abandoned BOSH session would keep its messages until it times out. */
  keepSession() {
    const saved = JSON.parse(sessionStorage.getItem("stanza"));
    if (saved?.id) this.client.sm.load(saved);
    this.client.sm.cache((state) => sessionStorage.setItem("stanza", JSON.stringify(state)));
  }

  send(to, body) {
    this.client.sendMessage({ to, body, type: "chat" });
  }

  async ping() {
    await this.client.ping(this.client.config.server);
  }

  logOut() {
    return new Promise((resolve) => {
      this.client.sm.cache(() => {});
      sessionStorage.clear();
      this.client.once("stream:end", resolve);
      this.client.disconnect();
    });
  }
}

class StropheApp {
  logIn(url, jid, password) {
    // With `keepalive`, a BOSH session continues after a reload.
    const connection = (this.connection = new Strophe.Connection(url, {
      keepalive: url.startsWith("https:"),
    }));
    const onMessage = (message) => {
      window.received.push(message.querySelector("body").textContent);
      return true;
    };
    connection.addHandler(onMessage, null, "message", "chat");
    return new Promise((resolve, reject) => {
      const { CONNECTED, ATTACHED, AUTHFAIL, CONNFAIL, DISCONNECTED } = Strophe.Status;
      const onStatus = (status) => {
        if (status === CONNECTED) connection.send($pres());
        if (status === CONNECTED || status === ATTACHED) resolve();
        if (status === AUTHFAIL || status === CONNFAIL) reject(new Error("the login failed"));
        if (status === DISCONNECTED) this.onDisconnected?.();
      };
      if (sessionStorage.getItem("strophe-bosh-session")) connection.restore(jid, onStatus);
      else connection.connect(jid, password, onStatus);
    });
  }

  send(to, body) {
    this.connection.send($msg({ to, type: "chat" }).c("body").t(body));
  }

  async ping() {
    const ping = $iq({ type: "get", to: this.connection.domain }).c("ping", {
      xmlns: "urn:xmpp:ping",
    });
    await new Promise((resolve, reject) => {
      this.connection.sendIQ(ping, resolve, reject);
      this.connection.flush();
    });
  }

  /** Waits until the server holds a BOSH request. It answers the first of these two when it has the second. */
  async idle() {
    if (!this.connection.options.keepalive) return;
    await new Promise((resolve) => {
      this.connection.rawInput = resolve;
      this.connection.flush();
      this.connection.send($iq({ type: "result", id: "idle" }));
      this.connection.flush();
    });
  }

  logOut() {
    return new Promise((resolve) => {
      this.onDisconnected = resolve;
      this.connection.disconnect();
    });
  }
}

window.app = window.Strophe ? new StropheApp() : new StanzaApp();
