// The story without encryption. In each scene, `page` is what Anna does first, `apps` what happens in Dino and Gajim, and `result`
// what her page must then show. The replay sends the recorded stanzas in place of `apps`.
import assert from "node:assert/strict";
import { CHATS, MESSAGES } from "./chat.js";
import { ANNA, ROOM, attach, seesPhoto, until } from "./family.js";

const lastMessage = async (anna) => (await anna.texts(MESSAGES)).at(-1);
const showsPhoto = (app, name) =>
  until(`the app shows ${name}`, async () =>
    (await app.photos()).some((file) => file.startsWith(name)),
  );

/** The scenes of a direct chat with the person whom the page calls `name`. */
const directChat = (app, name) => [
  {
    name: `${app} writes, and sees that Anna has read it`,
    async apps(apps) {
      await apps[app].open(ANNA);
      await apps[app].say("Hello Anna");
    },
    async result(anna) {
      await anna.sees(CHATS, name, "Hello Anna", "1 unread");
      await anna.open(name);
      await anna.reads("Hello Anna");
    },
  },
  {
    name: `${app} shows her reply, and the page that it was read`,
    async page(anna) {
      await anna.onMessage("Hello Anna", "Reply");
      await anna.say("Come on Sunday");
    },
    async apps(apps) {
      await apps[app].showsAsRead("Hello Anna");
      await apps[app].showsReply("Come on Sunday", "Hello Anna");
      await apps[app].reply("Come on Sunday", "Gladly");
    },
    async result(anna) {
      await anna.reads("Hello Anna", "Come on Sunday", "Read");
      await anna.reads("You", "Come on Sunday", "Gladly");
      assert.doesNotMatch(await lastMessage(anna), />/);
    },
  },
  {
    name: `edits cross between the page and ${app}`,
    async page(anna) {
      await anna.say("At six");
      await anna.reads("At six");
      await anna.onMessage("At six", "Edit");
      await anna.fill("Message", "At seven");
      await anna.press("Save");
    },
    async apps(apps) {
      await apps[app].shows("At seven");
      assert(!(await apps[app].hasText("At six")));
      await apps[app].say("I bring tea");
      await apps[app].editLast("I bring cake");
    },
    async result(anna) {
      await anna.reads("I bring cake", "edited");
      await anna.lacks(MESSAGES, "I bring tea");
    },
  },
  {
    name: `a photo from ${app} is one unread message, and keeps its shape`,
    page: (anna) => anna.open("Family"),
    apps: (apps) => apps[app].sendPhoto("cake"),
    async result(anna) {
      await anna.sees(CHATS, name, "Photo", "1 unread");
      await anna.open(name);
      await seesPhoto(anna, name);
      await anna.lacks(MESSAGES, "needs another app");
    },
  },
  {
    name: `${app} shows her reaction to the photo, and her own photo with its caption`,
    async page(anna) {
      await anna.page.$$eval(`${MESSAGES} [aria-label="Message options"]`, (menus) =>
        menus.at(-1).click(),
      );
      await anna.press("👍");
      await attach(anna, "garden");
      await anna.say("Our garden");
    },
    async apps(apps) {
      await apps[app].showsReactionToPhoto("👍");
      await showsPhoto(apps[app], "garden");
      await apps[app].reply("Our garden", "How green");
    },
    result: (anna) => anna.reads("Our garden", "How green"),
  },
];

export const SCENES = [
  {
    name: "the apps join the group of the family, and write there",
    async apps({ Dino, Gajim }) {
      for (const app of [Gajim, Dino]) await app.open(ROOM);
      await Dino.say("Bert is here");
      await Gajim.shows("Bert is here");
      await Gajim.say("Clara is here");
    },
    async result(anna) {
      await anna.open("Family");
      await anna.reads("Bert is here");
      await anna.reads("Clara is here");
    },
  },
  {
    name: "both apps answer her captioned photo in the group, and edit",
    async page(anna) {
      await attach(anna, "lake");
      await anna.say("Who comes along?");
    },
    async apps({ Dino, Gajim }) {
      for (const app of [Dino, Gajim]) await showsPhoto(app, "lake");
      await Dino.reply("Who comes along?", "I do");
      await Gajim.say("Not me");
      await Gajim.editLast("Me too");
    },
    async result(anna) {
      await anna.reads("Who comes along?", "I do");
      await anna.reads("Me too", "edited");
      await anna.lacks(MESSAGES, "Not me");
    },
  },
  {
    name: "a photo from Dino in the group is shown as one",
    apps: ({ Dino }) => Dino.sendPhoto("boat"),
    async result(anna) {
      await seesPhoto(anna, "Bert");
      await anna.lacks(MESSAGES, "needs another app");
    },
  },
  ...directChat("Dino", "Bert"),
  ...directChat("Gajim", "clara"),
  {
    name: "the page shows the name that Clara chooses in Gajim",
    apps: ({ Gajim }) => Gajim.changeName("Clara Berg"),
    result: (anna) => anna.sees(CHATS, "Clara Berg"),
  },
];
