// Operates Dino by its keys and its actions. Its database tells what it shows.
import { env } from "./browser.js";
import { quoted, startDesktop } from "./desktop.js";
import { ROOM, until } from "./family.js";

const APP = ["im.dino.Dino", "/im/dino/Dino"];
const DATABASE = ".local/share/dino/dino.db";
const KEYS_DATABASE = ".local/share/dino/omemo.db";
const [OMEMO, READ, COMPLETE] = [2, 2, 0];
// The database has only the final state of a call.
const DECLINED = 5;
// From the window's top right corner.
const CALL_BUTTON = [-222, 28];
// What the chats show: the latest version of each text, and the files.
const TEXTS =
  "content_item item JOIN message ON item.content_type = 1 AND item.foreign_id = message.id AND NOT item.hide";
const FILES =
  "content_item item JOIN file_transfer file ON item.content_type = 2 AND item.foreign_id = file.id AND NOT item.hide";

/** Dino encrypts by default. Without `encrypts`, its preference for that is turned off. */
export async function startDino(account, { encrypts, hasSound }) {
  const desktop = await startDesktop("dino", [".local/share/dino"]);
  const sql = (text) => desktop.sql(DATABASE, text);
  const row = (what, query) => until(`Dino ${what}`, async () => (await sql(query))[0]);
  await sql(`
    CREATE TABLE account (id INTEGER PRIMARY KEY, bare_jid, resourcepart, password, alias, enabled, roster_version, mam_earliest_synced);
    CREATE TABLE account_settings (id INTEGER PRIMARY KEY, account_id, key, value, UNIQUE (account_id, key));
    INSERT INTO account VALUES (1, '${account}', 'dino', '${env.EIDER_PASSWORD}', NULL, 1, NULL, 0);
    ${encrypts ? "" : "INSERT INTO account_settings VALUES (1, 1, 'default-encryption', '0');"}`);
  if (hasSound) await desktop.startSound();
  desktop.start("dino");
  await desktop.focuses(/Dino/);

  const encryption = `encryption = ${encrypts ? OMEMO : 0}`;
  const shows = (text, condition = "1") =>
    row(
      `shows "${text}"`,
      `SELECT item.id, item.conversation_id FROM ${TEXTS}
      WHERE body LIKE ${quoted(`%${text}`)} AND ${encryption} AND ${condition} ORDER BY item.id DESC`,
    );

  let lastCall = 0;
  async function nextCall() {
    const call = await row(
      "has a new call",
      `SELECT call.id, conversation.id AS conversation FROM call JOIN conversation ON jid_id = counterpart_id
      WHERE call.id > ${lastCall}`,
    );
    lastCall = call.id;
    return call;
  }

  const self = {
    desktop,
    shows: (text) => shows(text),
    showsAsRead: (text) => shows(text, `marked = ${READ}`),
    showsReply: async (text, original) =>
      shows(
        text,
        `message.id IN (SELECT message_id FROM reply WHERE quoted_message_id = ${(await shows(original)).id})`,
      ),
    hasText: async (text) =>
      (await sql(`SELECT 1 FROM ${TEXTS} WHERE body LIKE ${quoted(`%${text}%`)}`)).length > 0,
    blankMessages: async () => (await sql(`SELECT 1 FROM ${TEXTS} WHERE trim(body) = ''`)).length,
    /** How many of an account's devices it encrypts for. */
    async devicesOf(address) {
      const query = `SELECT 1 FROM identity_meta WHERE address_name = ${quoted(address)} AND now_active`;
      return (await desktop.sql(KEYS_DATABASE, query)).length;
    },
    /** The names of the photos that it has downloaded. */
    async photos() {
      const files = await sql(`SELECT file_name FROM ${FILES}
        WHERE NOT direction AND state = ${COMPLETE} AND mime_type LIKE 'image/%' AND ${encryption}`);
      return files.map((file) => file.file_name);
    },
    showsReactionToPhoto: (emoji) =>
      row(
        `shows ${emoji}`,
        `SELECT 1 FROM ${FILES} JOIN reaction ON content_item_id = item.id WHERE emojis = '${emoji}'`,
      ),

    async open(address) {
      if (address !== ROOM)
        return desktop.call(
          ...APP,
          "org.freedesktop.Application.Open",
          `['xmpp:${address}?message']`,
          "{}",
        );
      const { id } = await row(
        "has joined",
        `SELECT conversation.id FROM conversation JOIN jid ON jid.id = jid_id
        WHERE bare_jid = '${address}' AND active`,
      );
      await desktop.activate(...APP, "open-conversation", id);
    },
    async say(text) {
      await desktop.enter(text);
      await shows(text);
    },
    async reply(original, text) {
      const { id, conversation_id: conversation } = await shows(original);
      await desktop.activate(...APP, "quote", `(${conversation}, ${id})`);
      await self.say(text);
    },
    async acceptCall() {
      const { id, conversation } = await nextCall();
      await desktop.activate(...APP, "accept-call", `(${conversation}, ${id})`);
    },
    /** Starts an audio call, which is the first item of the button's menu. */
    async call(address) {
      await self.open(address);
      await desktop.focuses(/Dino/);
      await desktop.click((await desktop.width()) + CALL_BUTTON[0], CALL_BUTTON[1]);
      await desktop.keys("Return");
      await nextCall();
    },
    /** Closes the call's window. */
    hangUp: () => desktop.keys("alt+F4"),
    hears: () => until("Dino plays sound", desktop.playsSound),
    hasNoCall: () => until("Dino's call has ended", async () => !(await desktop.isRecording())),
    showsDeclinedCall: () =>
      row(
        "shows a declined call",
        `SELECT 1 FROM call WHERE id = ${lastCall} AND state = ${DECLINED}`,
      ),
    async editLast(text) {
      await desktop.keys("Up", "ctrl+a");
      await self.say(text);
      // A letter returns the keyboard to the message field.
      await desktop.keys("x", "BackSpace");
    },
    async sendPhoto(name) {
      // Typing would mix with the dialog's suggestions.
      await desktop.copy(desktop.photo(name));
      await desktop.keys("ctrl+u");
      await desktop.focuses(/Select file/);
      // Nothing tells when the dialog has read the path, or when the preview has appeared. Until then, Enter does nothing.
      await desktop.keys("ctrl+l", "ctrl+v");
      await until("Dino sends the photo", async () => {
        await desktop.keys("Return");
        return (await sql(`SELECT 1 FROM file_transfer WHERE file_name = '${name}.png'`)).length;
      });
    },
  };
  return self;
}
