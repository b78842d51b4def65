// One conversation of the fake server, both as archive rows and as the messages that they amount to.
import { parse } from "../../../web/client/vendor/xmpp.js";

const RETRACT = "xmlns='urn:xmpp:message-retract:1'";

export class FakeConversation {
  /** Each has `id`, `time`, `user`, `stanza`, and `build`, which makes that stanza with another content. */
  rows = [];
  messages = [];
  /** The deliveries that wait, in their order. */
  undelivered = [];
  /** The time of the last row that Anna has read. */
  read = 0;
  pinned = false;
  /** In a group: how Anna takes part, and the backend's JSON. */
  membership;
  data;

  /** The message of which a version has this id or stanza-id. */
  find = (id) =>
    this.messages.find(
      (one) => one.id === id || one.versions.some((row) => [row.id, row.senderId].includes(id)),
    );

  latest = () => this.messages.findLast(({ isRetracted }) => !isRetracted);

  unread = () =>
    this.messages.filter(({ row, isRetracted }) => row.time > this.read && !isRetracted).length;

  /** With `erases`, a retraction replaces each version of its message with a tombstone. */
  add(row, erases) {
    this.rows.push(row);
    const stanza = parse(row.stanza);
    const target = (name) => stanza.getChild(name)?.attrs.id;
    const text = stanza.getChildText("body");
    const edited = this.find(target("replace"));
    Object.assign(row, { senderId: stanza.attrs.id ?? "", marks: target("displayed") });

    if (target("retract")) {
      const message = this.find(target("retract")) ?? { versions: [] };
      message.isRetracted = true;
      for (const version of erases ? message.versions : [])
        version.stanza = version.build(`<retracted ${RETRACT} id='${stanza.attrs.id}'/>`);
    } else if (edited) {
      Object.assign(edited, { text, shown: row }).versions.push(row);
    } else if (text) {
      const id = target("replace") ?? stanza.attrs.id;
      this.messages.push({ id, user: row.user, text, row, shown: row, versions: [row] });
      if (row.user === "anna") this.read = row.time;
    }
    if (row.user === "anna") this.markRead(row.marks);
  }

  markRead(id) {
    this.read = Math.max(this.read, this.find(id)?.row.time ?? 0);
  }

  clear() {
    this.rows = [];
    this.messages = [];
  }

  /** Blanks all of a user's rows in the group `address`. */
  erase(address, user) {
    const stanza = `<message xmlns='jabber:client' type='groupchat' from='${address}'><retracted ${RETRACT}/></message>`;
    for (const row of this.rows) {
      if (row.user === user) Object.assign(row, { stanza, user: undefined, marks: undefined });
    }
    this.messages = this.messages.filter((message) => message.user !== user);
  }

  /** The rows of a page. With `omitsMarkers`, it also returns each reader's furthest marker among the rows that it has passed. */
  page({ max, before, after, omitsMarkers }) {
    const numberOf = (id) => Number(id.replace("row", ""));
    const isBackwards = before !== null;
    const range = isBackwards
      ? this.rows.filter(({ id }) => !before || numberOf(id) < numberOf(before)).reverse()
      : this.rows.filter(({ id }) => !after || numberOf(id) > numberOf(after));

    const rows = [];
    const readers = new Map();
    let isComplete = true;
    for (const row of range) {
      if (omitsMarkers && row.marks) {
        const known = readers.get(row.user);
        if (!known || numberOf(known) < numberOf(row.marks)) readers.set(row.user, row.marks);
      } else if (rows.length === max) {
        isComplete = false;
        break;
      } else {
        rows.push(row);
      }
    }
    return { rows: isBackwards ? rows.reverse() : rows, readers, isComplete };
  }
}
