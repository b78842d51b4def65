// Operates Gajim by its keys and its actions. Its database and its thumbnails tell what it shows.
import { existsSync, readdirSync } from "node:fs";
import { env } from "./browser.js";
import { quoted, startDesktop } from "./desktop.js";
import { ROOM, until } from "./family.js";

const APP = ["org.gajim.Gajim", "/org/gajim/Gajim"];
const WINDOW = [APP[0], `${APP[1]}/window/1`];
const ACKNOWLEDGED = 2;
const NAME_FIELD = [350, 245];

function settings(address) {
  const app = { use_keyring: false, check_for_update: false, plugins_update_check: false };
  const account = {
    address,
    password: env.EIDER_PASSWORD,
    active: true,
    use_custom_host: true,
    custom_host: "127.0.0.1",
  };
  const empty = ["soundevents", "status_presets", "proxies", "plugins", "window_sizes"].map(
    (name) => `('${name}', '{}')`,
  );
  return `
    CREATE TABLE settings (name TEXT UNIQUE, settings TEXT);
    CREATE TABLE account_settings (account TEXT UNIQUE, settings TEXT);
    INSERT INTO settings VALUES ('app', '${JSON.stringify(app)}'), ('workspaces', '{"first": {}}'), ${empty};
    INSERT INTO account_settings VALUES ('family', '${JSON.stringify({ account, contact: {}, group_chat: {} })}');
    PRAGMA user_version = 7;`;
}

/** Gajim does not encrypt by default. With `encrypts`, its user chooses OMEMO in each chat that she opens. */
export async function startGajim(account, { encrypts }) {
  const desktop = await startDesktop("gajim", [".config/gajim"]);
  await desktop.sql(".config/gajim/settings.sqlite", settings(account));
  desktop.start("gajim");
  await desktop.focuses(/Gajim/);

  const sql = (text) => desktop.sql(".local/share/gajim/logs.db", text);
  const row = (what, query) => until(`Gajim ${what}`, async () => (await sql(query))[0]);
  const encryption = `fk_encryption_pk IS ${encrypts ? "NOT NULL" : "NULL"}`;
  const shows = (text, condition = "1") =>
    row(
      `shows "${text}"`,
      `SELECT pk, id FROM message
      WHERE text LIKE ${quoted(`%${text}`)} AND ${encryption} AND ${condition} ORDER BY pk DESC`,
    );
  const thumbnails = `${desktop.home}/.cache/gajim/downloads.thumb`;

  const self = {
    desktop,
    shows: (text) => shows(text),
    showsAsRead: (text) => shows(text, "id IN (SELECT id FROM displayed_marker)"),
    showsReply: async (text, original) =>
      shows(
        text,
        `pk IN (SELECT fk_message_pk FROM reply WHERE id = '${(await shows(original)).id}')`,
      ),
    hasText: async (text) =>
      (
        await sql(`SELECT 1 FROM message WHERE text LIKE ${quoted(`%${text}%`)}
        AND id NOT IN (SELECT correction_id FROM message WHERE correction_id IS NOT NULL)`)
      ).length > 0,
    /** The names of the photos that it has drawn. */
    photos: async () => (existsSync(thumbnails) ? readdirSync(thumbnails) : []),
    showsReactionToPhoto: (emoji) =>
      row(
        `shows ${emoji}`,
        `SELECT 1 FROM message JOIN reaction USING (id) WHERE text LIKE '%.png' AND emojis = '${emoji}'`,
      ),

    async open(address) {
      const chat = `'account': <'family'>, 'jid': <'${address}'>, 'type': <'${address === ROOM ? "groupchat" : "chat"}'>`;
      await desktop.activate(
        ...WINDOW,
        "add-chat",
        `{${chat}, 'select': <true>, '__types': <{'jid': 'JID'}>}`,
      );
      // Keys are lost until the chat is ready.
      await until("Gajim takes text", async () => {
        await desktop.type("x");
        return (await desktop.call(...WINDOW, "org.gtk.Actions.Describe", "send-message")).includes(
          "true",
        );
      });
      await desktop.keys("ctrl+a", "BackSpace");
      if (encrypts) await desktop.activate(...WINDOW, "set-encryption", "'OMEMO'");
    },
    async say(text) {
      await desktop.enter(text);
      await shows(text, `state = ${ACKNOWLEDGED}`);
    },
    async reply(original, text) {
      await desktop.activate(...WINDOW, "reply", `uint32 ${(await shows(original)).pk}`);
      await self.say(text);
    },
    async editLast(text) {
      await desktop.activate(...WINDOW, "correct-message");
      await desktop.keys("ctrl+a");
      await self.say(text);
    },
    async changeName(name) {
      await desktop.activate(...APP, "family-profile", "'family'");
      await desktop.focuses(/Profile/);
      // The window takes no input until it has loaded the profile.
      await until("the name can be edited", async () => {
        await desktop.copy("nothing");
        await desktop.keys("alt+e");
        await desktop.click(...NAME_FIELD);
        await desktop.keys("ctrl+a", "ctrl+c");
        return (await desktop.clipboard()) !== "nothing";
      });
      await desktop.type(name);
      await desktop.keys("alt+s");
    },
    async sendPhoto(name) {
      const { length } = await self.photos();
      await desktop.activate(...WINDOW, "send-file", `['file://${desktop.photo(name)}']`);
      await desktop.keys("Return");
      await until("Gajim shows its photo", async () => (await self.photos()).length > length);
    },
  };
  return self;
}
