// Ida reads in /chat: her place and the unread line, the keyboard, Back and Escape, mutes, mentions, sounds and folded rows.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { checkWindows, env, finish, step, watch } from "./browser.js";
import { CHATS, MESSAGES, items, login, visit } from "./chat.js";
import { address, person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const NAMES = { ida: "Ida Berg", bert: "Bert Olsen", carla: "Carla Ruiz", dora: "Adler Dora" };
const [IDA, ...OTHERS] = Object.keys(NAMES).map((name) => address(`reading-${name}`));
const [CLASS, ROOM] = [address("Readers"), `readers@conference.${env.EIDER_HOST}`];
const PICTURE =
  "iVBORw0KGgoAAAANSUhEUgAAAAIAAAACCAIAAAD91JpzAAAAEElEQVR4nGP4z8AARAwQCgAf7gP9i18U1AAAAABJRU5ErkJggg==";
const LINE = "Unread messages";

for (const [user, name] of Object.entries(NAMES)) {
  await succeed("user", "add", address(`reading-${user}`));
  await succeed("user", "profile", address(`reading-${user}`), "--name", name);
}
await succeed("group", "add", CLASS, IDA, ...OTHERS, "--room", ROOM);
const [bert, carla] = [await person("reading-bert"), await person("reading-carla")];
await bert.join(ROOM, NAMES.bert);
await bert.say(ROOM, "Welcome", "groupchat");
await bert.say(IDA, "Hello");
await carla.say(IDA, "Hi");

const ida = await login("reading-ida");
const { page } = ida;
await (await page.createCDPSession()).send("Emulation.setFocusEmulationEnabled", { enabled: true });

const send = (from, to, id, ...children) =>
  from.client.send(
    xml(
      "message",
      { to, type: to === ROOM ? "groupchat" : "chat", id },
      ...children,
      xml("store", "urn:xmpp:hints"),
    ),
  );
const mention = (text) =>
  send(
    bert,
    ROOM,
    text,
    xml("body", {}, text),
    xml("reference", {
      xmlns: "urn:xmpp:reference:0",
      type: "mention",
      uri: `xmpp:${IDA}`,
      begin: 0,
      end: 3,
    }),
  );
async function chatter(word, count, to = IDA) {
  for (let number = 0; number < count; number++) {
    await bert.say(to, `${word} ${number}`, to === ROOM ? "groupchat" : "chat");
    // One wait would have to cover the drawing of all of them.
    if (number % 10 === 9) await ida.sees(CHATS, `${word} ${number}`);
  }
}
const hasTitle = (title) =>
  until(`the title is "${title}"`, async () => (await page.title()) === title);
/** The texts of the rows on the screen. */
const inView = () =>
  page.$eval("[role=log]", (log) => {
    const { top, bottom } = log.getBoundingClientRect();
    return [...log.querySelectorAll("article, h3")]
      .filter(
        (row) =>
          row.getBoundingClientRect().bottom > top && row.getBoundingClientRect().top < bottom,
      )
      .map((row) => (row.querySelector(".text") ?? row).textContent);
  });
const showsLineAbove = (text) =>
  until(`the line is above "${text}"`, async () =>
    (await inView()).join("|").includes(`${LINE}|${text}|`),
  );
const setHidden = (hidden) =>
  page.evaluate((value) => {
    Object.defineProperty(document, "hidden", { value, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, hidden);
async function goBack(depth) {
  await ida.hasLayers(depth);
  await page.evaluate(() => history.back());
}

await step(
  "a mute and a choice of mentions are silent, a mention is marked, and a second device agrees",
  async () => {
    for (const [name, text] of [
      [NAMES.bert, "Hello"],
      [NAMES.carla, "Hi"],
      ["Readers", "Welcome"],
    ]) {
      await ida.sees(CHATS, name, text, "1 unread");
      await ida.open(name);
      // A chat is read only once its history has loaded.
      await ida.lacks(CHATS, name, text, "unread");
    }
    await hasTitle("Chat");
    await page.evaluate(() => {
      const { start } = OscillatorNode.prototype;
      window.tones = 0;
      OscillatorNode.prototype.start = function (time) {
        window.tones++;
        start.call(this, time);
      };
    });
    const tones = () => page.evaluate(() => window.tones);

    await ida.isTold("only when somebody mentions", () =>
      ida.press("Chat options", "Notify only of mentions"),
    );
    await ida.press("Chat options", "Mute");
    await ida.control("8 hours");
    await ida.inspect("reading-mute");
    await ida.press("8 hours");
    await ida.sees(CHATS, "Readers", "Muted until");
    await ida.open(NAMES.carla);
    await mention("Ida, are you coming?");
    await bert.say(ROOM, "Anybody?", "groupchat");
    await ida.sees(CHATS, "Readers", "You were mentioned", "2 unread");
    await hasTitle("(1) Chat");
    await ida.inspect("reading-mention");

    const second = await login("reading-ida");
    await second.sees(CHATS, "Readers", "Muted until", "You were mentioned");
    await second.press("Options for Readers", "Unmute");
    await second.lacks(CHATS, "Readers", "Muted");
    await second.press("Options for Readers");
    await second.control("Notify of all messages");
    await ida.lacks(CHATS, "Readers", "Muted");
    await second.page.close();
    await bert.say(ROOM, "Nobody?", "groupchat");
    await ida.sees(`${CHATS}.muted`, "Readers", "Nobody?");

    await ida.press("Menu", "Turn off sounds");
    await bert.say(IDA, "Quietly");
    await ida.sees(CHATS, NAMES.bert, "Quietly");
    assert.equal(await tones(), 0);

    // Turning them on plays a sample, and a sound that follows at once is left out.
    await ida.press("Menu", "Turn on sounds");
    const afterSample = await tones();
    let count = 0;
    await until("a mention makes a sound", async () => {
      const text = `Ida! (${++count})`;
      await mention(text);
      // One that is still on its way would stay unread.
      await ida.sees(CHATS, "Readers", text);
      return (await tones()) > afterSample;
    });
    await ida.open("Readers");
    await page.$eval("[role=log]", (log) => (log.scrollTop = log.scrollHeight));
    await ida.lacks(CHATS, "You were mentioned");
    await ida.open(NAMES.bert);
    await hasTitle("Chat");
  },
);
await step("she sees that somebody has reacted to her message", async () => {
  await ida.open(NAMES.carla);
  await ida.say("I have passed");
  const { id } = (await carla.hears("I have passed")).attrs;
  await ida.open("Readers");
  const cheer = xml("reactions", { xmlns: "urn:xmpp:reactions:0", id }, xml("reaction", {}, "🎉"));
  await ida.isTold(`${NAMES.carla} reacted 🎉`, () => send(carla, IDA, "cheer", cheer));
  await page.reload();
  await ida.sees(CHATS, `${NAMES.carla} reacted 🎉`);
});
await step(
  "only what is on the screen is read, and her place and the line survive another chat",
  async () => {
    await ida.open(NAMES.carla);
    await chatter("morning", 60);
    await ida.sees(CHATS, NAMES.bert, "60 unread");
    await ida.open(NAMES.bert);
    await showsLineAbove("morning 0");
    const shown = await inView();
    const seen = shown.filter((text) => text.startsWith("morning")).length;
    // The lowest row may be too little of a message to count.
    await until("the rest is unread", async () =>
      [`(${60 - seen}) Chat`, `(${61 - seen}) Chat`].includes(await page.title()),
    );

    await ida.open(NAMES.carla);
    await ida.open(NAMES.bert);
    assert.deepEqual(await inView(), shown);
    await ida.inspect("reading-line");
    await ida.press("Go to the newest message");
    await hasTitle("Chat");
  },
);
await step(
  "a hidden window stops at the first new message, also of more than the server counts",
  async () => {
    await setHidden(true);
    await chatter("evening", 120);
    await ida.sees(CHATS, NAMES.bert, "evening 119", "99+ unread");
    await showsLineAbove("evening 0");
    await page.reload();
    await ida.reads("evening 0");
    await showsLineAbove("evening 0");
    await ida.say("Read them all");
    await hasTitle("Chat");
    await ida.lacks("[role=log] h3", LINE);
  },
);
await step(
  "typing reaches the message field after a click on the history or a reaction",
  async () => {
    const typed = async () => {
      await page.keyboard.type(" so good");
      return page.$eval(".composer textarea", (field) => field.value);
    };
    await page.click("[role=log]");
    assert.equal(await typed(), " so good");
    await page.click(`${MESSAGES}:last-child [aria-haspopup]`);
    await ida.press("👍");
    await ida.reads("Read them all", "👍");
    assert.equal(await typed(), " so good so good");
    await ida.lacks("dialog[open]");
    await ida.fill("Message", "");
  },
);
await step("Back and Escape close one layer at a time", async () => {
  writeFileSync(`${env.HOME}/lake.png`, Buffer.from(PICTURE, "base64"));
  await ida.chooseFile("Attach a photo or file", `${env.HOME}/lake.png`);
  await ida.sees(`${items("Attachments")} img`);
  await ida.press("Send");
  await (await ida.sees(`${MESSAGES} button.frame`)).evaluate((frame) => frame.click());
  await ida.control("Zoom in");
  await ida.press("Message options");
  await goBack(3);
  await ida.lacks("[role=menu]");
  await ida.control("Zoom in");
  await goBack(2);
  await ida.lacks("dialog[open]");

  await ida.onMessage("Read them all", "Reply");
  await ida.press("Chat options");
  await ida.control("Mute");
  await page.keyboard.press("Escape");
  await ida.lacks("dialog[open]");
  await ida.sees(".intent");
  await page.keyboard.press("Escape");
  await ida.lacks(".intent");
  await ida.sees("[role=log]");
  await page.keyboard.press("Escape");
  await ida.lacks("[role=log]");
  await page.waitForFunction(() => history.state.depth === 0 && !location.hash, { polling: 50 });
});
await step("a voice message plays on in another chat, and Shift+Tab passes over it", async () => {
  await ida.open(NAMES.carla);
  await ida.record();
  await ida.lacks("[role=timer]", "0:01");
  await ida.press("Send");
  await page.waitForFunction(() => document.querySelector("[role=log] audio")?.duration > 0, {
    polling: 50,
  });
  await ida.say("That was me");
  await ida.reads("That was me", "Sent");

  await page.focus(".composer textarea");
  await page.keyboard.down("Shift");
  const stops = [];
  while (stops.at(-1) !== "Messages" && stops.length < 10) {
    await page.keyboard.press("Tab");
    stops.push(await page.evaluate(() => document.activeElement.ariaLabel));
  }
  await page.keyboard.up("Shift");
  assert.deepEqual(stops.slice(stops.indexOf("Message options")), ["Message options", "Messages"]);

  // The recording would otherwise end before a slow machine has changed the chat.
  await page.$eval("audio.player", (player) => (player.loop = true));
  await ida.press("Play");
  await ida.open(NAMES.bert);
  await ida.sees(".playback", "Voice message", "Pause");
  await ida.inspect("reading-playback");
  await ida.press("Stop playing");
  await ida.lacks(".playback");
  assert(await page.$eval("audio.player", (player) => player.paused));
});
await step(
  "a long message is folded, and a quotation names an author whose message is not loaded",
  async () => {
    const height = async () => (await (await ida.reads("Once upon")).boundingBox()).height;
    await ida.open(NAMES.carla);
    await send(carla, IDA, "story", xml("body", {}, "Once upon a time. ".repeat(550)));
    await ida.control("Read more");
    await ida.inspect("reading-folded");
    const folded = await height();
    assert(folded < 400, `${folded} pixels`);
    await ida.press("Read more");
    await ida.lacks(MESSAGES, "Read more");
    assert((await height()) > 3 * folded);

    const reply = xml("reply", { xmlns: "urn:xmpp:reply:0", id: "last year", to: IDA });
    await send(carla, IDA, "answer", xml("body", {}, "As you said"), reply);
    const message = await ida.reads("As you said");
    assert.equal(await message.$eval(".quote .name", (name) => name.textContent), "You");
  },
);
await step("a button leads to a mention, and a search result is not folded", async () => {
  await chatter("plan", 30, ROOM);
  await mention(`Ida, listen. ${"And so on. ".repeat(200)} Farewell`);
  await ida.sees(CHATS, "Readers", "You were mentioned");
  await ida.open("Readers");
  await ida.control("Go to the mention");
  await ida.inspect("reading-to-mention");
  await ida.press("Go to the mention");
  await ida.lacks(CHATS, "You were mentioned");
  await ida.reads("Farewell", "Read more");

  await ida.fill("Search", "farewell");
  await ida.open("Readers", "Messages");
  await ida.lacks(MESSAGES, "Read more");
  await ida.reads("Farewell");
  await ida.press("Clear");
});
await step(
  "a chat's search keeps its words, and the button leads from an old result to a mention",
  async () => {
    await ida.open(NAMES.carla);
    await chatter("list", 70, ROOM);
    await mention("Ida, the cups");
    await ida.sees(CHATS, "Readers", "the cups", "You were mentioned");
    await ida.open("Readers");
    await ida.press("Search this chat");
    await ida.fill("Search", "welcome");
    await ida.sees(items("Messages"), "Welcome");
    assert.deepEqual(await ida.texts(`${items("Messages")} .name`), [NAMES.bert]);
    await ida.inspect("reading-search");
    await ida.press(NAMES.bert);
    await ida.reads("Welcome");
    await ida.lacks(MESSAGES, "the cups");

    await ida.press("Search this chat");
    await ida.sees(items("Messages"), "Welcome");
    await page.keyboard.type("plan");
    assert.equal(await page.$eval("dialog input", (field) => field.value), "plan");
    await ida.press("Close", "Go to the mention");
    await until("the mention is on the screen", async () =>
      (await inView()).includes("Ida, the cups"),
    );
    await ida.lacks(CHATS, "You were mentioned");
  },
);
await step(
  "she chooses a class for a group, whose history has one line for it and one for a new name",
  async () => {
    await ida.press("Menu", "New group", "Everybody in Readers");
    await ida.fill("Name of the group", "Trip");
    await ida.inspect("reading-class");
    await ida.press("Create group", "3 people were added");
    await ida.sees("[role=log] .event p", `${NAMES.dora} was added`);

    await ida.press("Chat options", "Group info");
    await ida.sees(items("Members"), NAMES.dora);
    assert.deepEqual((await ida.texts(`${items("Members")} .name`)).slice(1), [
      NAMES.dora,
      NAMES.bert,
      NAMES.carla,
    ]);
    await ida.sees("small", "To invite somebody by link, ask the administrator");
    await ida.press("Change name");
    await ida.fill("Name", "Hike");
    await ida.press("Save");
    await ida.sees(".profile-name", "Hike");
    await ida.press("Close");
    await ida.sees("[role=log] .event", "The group is now called “Hike”");
    await ida.inspect("reading-events");
  },
);
await step("a search result near the end leaves the earlier messages unread", async () => {
  await chatter("song", 40);
  await ida.fill("Search", "song 38");
  await ida.open(NAMES.bert, "Messages");
  await until("the result is on the screen", async () => (await inView()).includes("song 38"));
  await ida.press("Clear");
  await bert.say(IDA, "Encore");
  await ida.sees(CHATS, NAMES.bert, "Encore", "41 unread");
  await ida.inspect("reading-result");
  await ida.press("Go to the newest message");
  await ida.lacks(CHATS, NAMES.bert, "Encore", "unread");
});
await step("a forward and a deletion show as done only once the server has them", async () => {
  await ida.say("Wrong chat");
  await ida.reads("Wrong chat", "Sent");
  await ida.onMessage("Wrong chat", "Forward", NAMES.carla);
  // This holds back the copy, and all that follows it.
  await page.evaluate(() => {
    const { send } = WebSocket.prototype;
    window.copies = [];
    WebSocket.prototype.send = function (frame) {
      if (window.copies?.length || (window.copies && frame.includes("<copy ")))
        window.copies.push(() => this.readyState === WebSocket.OPEN && send.call(this, frame));
      else send.call(this, frame);
    };
  });
  await ida.isTold("Forwarding…", () => ida.press("Send"));
  await ida.sees(CHATS, NAMES.carla, "Wrong chat", "Waiting");
  await until("the copy is held back", () => page.evaluate(() => window.copies.length));
  await ida.onMessage("Wrong chat", "Delete", "Delete for everyone");
  await ida.reads("Deleting…", "Waiting");
  await ida.sees(CHATS, NAMES.bert, "Deleting…", "Waiting");
  await ida.lacks(".toast", "Forwarded");
  await ida.inspect("reading-unfinished");

  await ida.isTold("Forwarded", () =>
    page.evaluate(() => {
      for (const send of window.copies) send();
      window.copies = undefined;
    }),
  );
  await carla.hears("Wrong chat");
  await ida.reads("This message was deleted");
  await ida.lacks(CHATS, "Waiting");
});
await step("a message that arrives behind the dialog stops the deletion of its chat", async () => {
  await ida.press(`Options for ${NAMES.carla}`, "Delete chat");
  await carla.say(IDA, "One more thing");
  await hasTitle("(1) Chat");
  await ida.press("Delete chat");
  await ida.sees("[role=alert]", "the chat was not deleted");
  await ida.inspect("reading-not-deleted");
  await ida.press("Delete chat");
  await ida.lacks(CHATS, "One more thing");
});
await step("a group's private messages can be deleted, and their menu has no flags", async () => {
  const forum = `forum-readers@conference.${env.EIDER_HOST}`;
  await succeed("room", "create", forum, "membersonly=0", "--owner", OTHERS[0], "--member", IDA);
  await bert.join(forum, "Whisperer");
  const isIda = (one) =>
    one.is("presence") && one.attrs.from.startsWith(forum) && String(one).includes(IDA);
  const { from } = (await bert.client.stanza("Ida's join", isIda)).attrs;
  await bert.say(from, "Between us");
  await ida.sees(CHATS, "Whisperer", "Between us");
  await ida.press("Options for Whisperer");
  await ida.control("Delete chat");
  assert.deepEqual(await ida.texts("[role=menuitem]"), ["Mark as read", "Delete chat"]);
  await ida.press("Delete chat");
  await ida.sees(".dialog-body", "Other apps and people keep their copy");
  await ida.press("Delete chat");
  await ida.lacks(CHATS, "Between us");
  await succeed("room", "destroy", forum);
});
await step("a stranger gets no read marker, receipt or typing state", async () => {
  await succeed("user", "add", address("reading-sam"));
  const [sam, laptop] = [await person("reading-sam"), await person("reading-ida")];
  async function writeAndRead(text, read) {
    await send(sam, IDA, text, xml("body", {}, text), xml("request", "urn:xmpp:receipts"));
    const { id } = (await laptop.hears(text)).getChild("stanza-id").attrs;
    await ida.sees(CHATS, text, "1 unread");
    await read();
    const node = xml("items", { node: "urn:xmpp:mds:displayed:0" });
    const query = xml("pubsub", "http://jabber.org/protocol/pubsub", node);
    await until("her other device has the position", async () =>
      String(await laptop.client.iqCaller.get(query).catch(() => "")).includes(id),
    );
  }
  await writeAndRead("Anybody there?", () => ida.press("Options for reading-sam", "Mark as read"));
  await writeAndRead("Are you online?", () => ida.open("reading-sam"));

  // Her answer follows everything else that the page has sent him.
  await ida.say("Who are you?");
  await sam.hears("Who are you?");
  const fromIda = sam.client.seen.filter((one) => one.attrs.from?.startsWith(IDA));
  assert.deepEqual(fromIda.map(String), []);
  for (const { client } of [sam, laptop]) await client.stop();
});
await step("a logout reaches the untrusted tabs, and asks in one with unsent work", async () => {
  const tabs = [];
  for (let count = 0; count < 3; count++) {
    const context = tabs[0]?.page.browserContext();
    const tab = await visit(context && watch(await context.newPage()));
    await tab.press("This is a trusted device");
    await tab.logIn("reading-ida");
    tabs.push(tab);
  }
  const [idle, busy, leaving] = tabs;
  await busy.page.bringToFront();
  await busy.open(NAMES.bert);
  await busy.reads("Encore");
  await busy.page.evaluate(() => (WebSocket.prototype.send = () => {}));
  await busy.say("Not yet");
  await busy.reads("Not yet", "Waiting");
  await leaving.page.bringToFront();
  await Promise.all([idle.page.waitForNavigation(), leaving.logOut()]);
  await idle.control("Username");
  await busy.sees("p", "You have unsent messages");
  await idle.page.browserContext().close();
});
await checkWindows();
await succeed("group", "remove", CLASS);
await finish();
