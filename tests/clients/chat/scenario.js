// Juliet uses /chat as her everyday app: the list, messages and their changes, outages, notifications and logging out.
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { ORIGIN, checkWindows, env, finish, step, storedData, watch } from "./browser.js";
import { CHATS, MESSAGES, items, visit } from "./chat.js";
import {
  WEB_PUSH,
  allowNotifications,
  closeDeadSockets,
  closeTab,
  endOutage,
  newTab,
  notification,
  pushes,
  registrations,
  startOutage,
  toBackground,
} from "./device.js";
import { person, xml } from "./people.js";

// This file runs as a copy in another directory.
const { configure, succeed, until } = await import(`${process.cwd()}/../push/eider.js`);

const [ROMEO, JULIET, ROOM] = [
  env.EIDER_ROMEO,
  env.EIDER_JULIET,
  `verona@conference.${env.EIDER_HOST}`,
];
const NAME = "Romeo Montague";
const REQUESTS = items("Invitations and requests");
const MUC_USER = "http://jabber.org/protocol/muc#user";
const BUDGET_BYTES = 168_000;
/** A default login publishes keys, so it also loads the encryption. */
const WITH_ENCRYPTION_BYTES = 275_000;
/** Browsers open six connections to a host, and the style sheet needs one. */
const SCRIPTS_MAX = 5;
const TRANSLATIONS = readdirSync(`${process.cwd()}/../../../web/chat/texts`)
  .filter((name) => name.endsWith(".json"))
  .map((name) => name.replace(".json", ""));

/** Checks the files that a page has loaded, and describes their size without and with the encryption. */
async function checkFirstLoad(page) {
  const entries = await page.evaluate(() =>
    performance.getEntries().map((entry) => [entry.name, entry.encodedBodySize ?? 0]),
  );
  // The scenario "encryption" checks that this script loads only for a login that publishes keys.
  const loaded = entries.filter(([name]) => !name.includes("/chat/encryption-"));
  const scripts = loaded.filter(([name]) => /\.js($|\?)/.test(name));
  assert(scripts.length > 0 && scripts.length <= SCRIPTS_MAX, `${scripts.length} scripts`);

  const [bytes, total] = [loaded, entries].map((files) =>
    files.reduce((sum, [, size]) => sum + size, 0),
  );
  const sizes = `${bytes} bytes, and ${total} with the encryption`;
  assert(bytes > 0 && bytes <= BUDGET_BYTES && total <= WITH_ENCRYPTION_BYTES, sizes);
  return sizes;
}

await configure(WEB_PUSH);
await succeed("user", "profile", ROMEO, "--name", NAME);
await succeed("user", "profile", JULIET, "--name", "Juliet Capulet");
await succeed("group", "add", `Verona@${env.EIDER_HOST}`, ROMEO, JULIET, "--room", ROOM);
const [romeo, laptop] = [await person("chat-romeo"), await person("chat-juliet")];
await romeo.join(ROOM, NAME);
await romeo.say(ROOM, "Dinner is at eight", "groupchat");
await romeo.hears("Dinner is at eight");
await romeo.say(JULIET, "Are you <b>there</b>?");
await laptop.hears("Are you <b>there</b>?");

const send = (id, ...children) =>
  romeo.client.send(
    xml("message", { to: JULIET, type: "chat", id }, ...children, xml("store", "urn:xmpp:hints")),
  );
const receives = (child) =>
  romeo.client.stanza(child, (one) => one.attrs.from?.startsWith(JULIET) && one.getChild(child));
let juliet = await visit(watch(await newTab()));
const { page } = juliet;

await step("the page can be installed, and refuses a wrong password", async () => {
  await juliet.fill("Username", "chat-juliet");
  await juliet.fill("Password", "wrong");
  await juliet.press("Log in");
  await juliet.sees("[role=alert]", "password is wrong");
  await juliet.inspect("chat-login");
  const { installabilityErrors } = await (
    await page.createCDPSession()
  ).send("Page.getInstallabilityErrors");
  assert.deepEqual(installabilityErrors, []);
});
await step(
  "a new browser lists each chat once and by name, and the first load is at most 168 KB",
  async () => {
    await juliet.logIn("chat-juliet ");
    await juliet.sees(CHATS, NAME, "Are you <b>there</b>?", "1 unread");
    await juliet.sees(CHATS, "Verona", "Dinner is at eight");
    assert.equal((await juliet.texts(CHATS)).length, 2);
    await checkFirstLoad(page);
    await juliet.inspect("chat-list");
  },
);
await step("reading a chat counts on her other devices", async () => {
  const totals = () =>
    laptop.client.iqCaller.request(xml("iq", { type: "get" }, xml("inbox", "urn:xmpp:inbox:1")));
  await juliet.open("Verona");
  await juliet.lacks(CHATS, "Verona", "unread");
  await juliet.open(NAME);
  await juliet.sees("[role=log]", "Unread messages");
  await until(
    "nothing is unread",
    async () => (await totals()).getChild("fin").attrs["all-unread"] === "0",
  );
});
await step(
  "Enter in an input method sends nothing, and her message shows when it is read",
  async () => {
    const devtools = await page.createCDPSession();
    await juliet.fill("Message", "周日");
    await receives("composing");
    await devtools.send("Input.imeSetComposition", {
      text: "chi'fan",
      selectionStart: 7,
      selectionEnd: 7,
    });
    await devtools.send("Input.dispatchKeyEvent", {
      type: "rawKeyDown",
      key: "Enter",
      windowsVirtualKeyCode: 229,
    });
    await devtools.send("Input.insertText", { text: "吃饭" });
    await page.keyboard.press("Enter");
    const { id } = (await romeo.hears("周日吃饭")).attrs;
    await juliet.reads("周日吃饭", "Sent");
    await send("marker", xml("displayed", { xmlns: "urn:xmpp:chat-markers:0", id }));
    await juliet.reads("周日吃饭", "Read");
  },
);
await step("she reacts, replies and edits", async () => {
  await juliet.onMessage("Are you");
  await juliet.control("👍");
  await juliet.inspect("chat-menu");
  await juliet.press("👍");
  assert.equal((await receives("reactions")).getChild("reactions").getChildText("reaction"), "👍");
  await juliet.onMessage("Are you", "Reply");
  await juliet.say("On the balkony");
  assert.equal((await receives("reply")).getChild("reply").attrs.id, "Are you <b>there</b>?");
  await juliet.onMessage("balkony", "Edit");
  await juliet.fill("Message", "On the balcony");
  await juliet.press("Save");
  assert.match((await receives("replace")).getChildText("body"), /On the balcony$/);
  await juliet.reads("On the balcony", "edited", "Sent");
});
await step("styling, links and right-to-left text are shown as in other apps", async () => {
  const found = async (text, selector, property = "textContent") => {
    await romeo.say(JULIET, text);
    const message = await juliet.sees(`${MESSAGES}:last-child`, text.slice(-4));
    return message.$$eval(selector, (all, property) => all.map((one) => one[property]), property);
  };
  const styled = "> a *quote*\n```\n*raw*\n```\n_slanted ~old~_ `*code*` 2*3*4 * no* style";
  const parts = ["a *quote*", "*quote*", "*raw*\n", "_slanted ~old~_", "~old~", "`*code*`"];
  assert.deepEqual(await found(styled, ".text :not(span)"), parts);

  const typed =
    "“www.example.org”, [Https://example.org/a_(b)] example.com/c. javascript:alert(1) photo.zip Done.It is all";
  const links = ["https://www.example.org/", "https://example.org/a_(b)", "https://example.com/c"];
  assert.deepEqual(await found(typed, "a", "href"), links);
  assert.deepEqual(await found("هل رأيت example.org/d؟ جميل", "a", "href"), [
    "https://example.org/d",
  ]);
  assert.deepEqual(await found("/me waves", ".text"), [`${NAME} waves`]);

  await found("A line that is much longer than the next\nשלום", ".text");
  const gap = await page.$eval(`${MESSAGES}:last-child .text`, (text) => {
    const range = document.createRange();
    range.selectNode(text.lastChild);
    return text.getBoundingClientRect().right - range.getBoundingClientRect().right;
  });
  assert(gap < 1, `the Hebrew line ends ${gap} pixels before the right edge`);

  await romeo.say(JULIET, `xmpp:${ROOM}?join`);
  await juliet.reads("?join");
  await juliet.inspect("chat-text");
  await (await juliet.sees(`${MESSAGES} a`, "?join")).evaluate((link) => link.click());
  await juliet.sees("h2 button", "Verona");
  await juliet.open(NAME);
});
await step(
  "she searches for an emoji, chooses its skin tone, and finds it among the recent ones",
  async () => {
    await juliet.press("Emoji", "Skin tone 4");
    await juliet.fill("Search emoji", "waving");
    await juliet.press("waving hand", "waving hand");
    await juliet.inspect("chat-emoji");
    await page.keyboard.press("Escape");
    await page.keyboard.press("Escape");
    await juliet.lacks("dialog[open]");
    await juliet.press("Emoji");
    await juliet.control("waving hand");
    assert.deepEqual(await juliet.texts(".emoji-grid button"), ["👋🏽"]);
    await page.keyboard.press("Escape");
    await juliet.press("Send");
    await romeo.hears("👋🏽👋🏽");
  },
);
await step(
  "after a click on an emoji, Enter or one click on Send sends it, and typing continues the message",
  async () => {
    async function pick(text) {
      await juliet.fill("Message", text);
      await juliet.press("Emoji");
      const emoji = await juliet.control("waving hand");
      await page.evaluate(() =>
        document.getAnimations().forEach((animation) => animation.cancel()),
      );
      await emoji.click();
      await page.waitForFunction(() => document.querySelector("textarea").value.endsWith("👋🏽"));
    }
    await pick("Hi ");
    await page.keyboard.press("Enter");
    await romeo.hears("Hi 👋🏽");
    await pick("Bye ");
    // The picker's backdrop covers the button, and must pass the click on.
    await page.click(".composer [aria-label=Send]", { checkCoverage: false });
    await romeo.hears("Bye 👋🏽");
    await pick("Oh ");
    await page.keyboard.type(" you");
    await juliet.press("Send");
    await romeo.hears("Oh 👋🏽 you");
  },
);
await step("OMEMO 2 and calls get a notice, and another site's photo is not loaded", async () => {
  const url = `https://127.0.0.1:${env.EIDER_WEB_PORT}/photo.png`;
  await send(
    "secret",
    xml("encrypted", "urn:xmpp:omemo:2", xml("header", { sid: 1 }), xml("payload", {}, "AAAA")),
  );
  await send("call", xml("propose", { xmlns: "urn:xmpp:jingle-message:0", id: "call" }));
  await send("photo", xml("body", {}, url), xml("x", "jabber:x:oob", xml("url", {}, url)));
  for (const text of ["cannot read", "Calls work only in an app", "Load from 127.0.0.1"])
    await juliet.reads(text);
  await juliet.inspect("chat-notices");
});
await step(
  "an untrusted browser shows the same changes later, without a jump, and keeps nothing",
  async () => {
    const change = async (text, emoji) => {
      await send(
        text,
        xml("body", {}, text),
        xml("replace", { xmlns: "urn:xmpp:message-correct:0", id: "At six" }),
      );
      await send(
        emoji,
        xml("reactions", { xmlns: "urn:xmpp:reactions:0", id: "Cake" }, xml("reaction", {}, emoji)),
      );
    };
    for (const text of ["Cake", "At six", "A secret"]) await romeo.say(JULIET, text);
    await change("At seven", "👎");
    // The later changes are on another page of the archive.
    for (let number = 0; number < 50; number++) {
      await romeo.say(JULIET, `line ${number}`);
      // One wait would have to cover the drawing of all of them.
      if (number % 10 === 9) await juliet.reads(`line ${number}`);
    }
    await change("At eight", "🎂");
    await send(
      "retraction",
      xml("retract", { xmlns: "urn:xmpp:message-retract:1", id: "A secret" }),
    );
    await juliet.reads("This message was deleted");
    await juliet.say("Enough");
    await juliet.reads("Enough", "Sent");

    const later = await visit();
    await later.press("This is a trusted device");
    await later.logIn(JULIET);
    await later.open(NAME);
    const anchor = await later.reads("line 30");
    const before = await anchor.evaluate((one) => {
      one.closest("[role=log]").scrollTop = 0;
      return one.getBoundingClientRect().top;
    });
    await later.reads("Cake");
    const after = await anchor.evaluate((one) => one.getBoundingClientRect().top);
    assert(Math.abs(after - before) < 2, `a message moved from ${before} to ${after}`);
    for (const reader of [juliet, later]) {
      const history = (await reader.texts(MESSAGES)).join("|");
      assert.match(
        history,
        /Cake[^|👎]*🎂[^|👎]*\|[^|]*At eight[^|]*\|[^|]*was deleted[^|]*\|[^|]*line 0/u,
      );
    }

    await later.press("Your profile", "Change name");
    await later.fill("Name", "Jules");
    await later.press("Save");
    await later.sees("[role=alert]", "Only an administrator can change your name");
    assert.doesNotMatch(await storedData(later.page), /juliet|romeo|token/i);
    await later.page.close();
  },
);
await step(
  "messages that are deleted in a group are gone for everybody, and Enter works after the confirmation",
  async () => {
    const stanzaId = async (text) => (await romeo.hears(text)).getChild("stanza-id").attrs.id;
    await juliet.open("Verona");
    await romeo.say(ROOM, "His mistake", "groupchat");
    await juliet.reads("His mistake");
    const retract = xml("retract", {
      xmlns: "urn:xmpp:message-retract:1",
      id: await stanzaId("His mistake"),
    });
    await romeo.client.send(xml("message", { to: ROOM, type: "groupchat", id: "his" }, retract));
    await juliet.lacks(MESSAGES, "His mistake");

    await juliet.say("Her mistake");
    await juliet.reads("Her mistake", "Sent");
    await juliet.onMessage("Her mistake", "Delete", "Delete for everyone");
    const hers = await romeo.client.stanza(
      "her retraction",
      (one) => one.getChild("retract") && one.attrs.id !== "his",
    );
    assert.equal(hers.getChild("retract").attrs.id, await stanzaId("Her mistake"));
    await juliet.lacks(CHATS, "mistake");

    await juliet.fill("Message", "Sorry");
    await page.keyboard.down("Shift");
    await page.keyboard.press("Enter");
    await page.keyboard.up("Shift");
    await page.keyboard.type("@Ro");
    await juliet.sees("[role=option]", NAME);
    await page.keyboard.type("\n\n");
    assert((await romeo.hears(`Sorry\n@${NAME}`)).getChild("reference"));
    await juliet.say("Thanks");
    await juliet.reads("Thanks", "Sent");
    await juliet.onMessage("Thanks", "Edit");
    await juliet.fill("Message", `Thanks, @${NAME}.`);
    await juliet.press("Save");
    assert((await romeo.hears(`Thanks, @${NAME}.`)).getChild("reference"));
    await juliet.fill("Search", "mistake");
    await juliet.sees("[role=status]", "Nothing found");
    await juliet.press("Clear");
  },
);
await step(
  "a confirmation is as high as its content, in a way that WebKit understands too",
  async () => {
    await juliet.press("Menu", "Log out");
    await juliet.control("Cancel");
    // In a column without a fixed height, Chromium sizes such a part by its content, and WebKit gives it no height.
    const collapsing = await page.$$eval("dialog[open] *", (parts) =>
      parts
        .filter((part) => getComputedStyle(part.parentElement).flexDirection === "column")
        .filter((part) => parseFloat(getComputedStyle(part).flexBasis) === 0)
        .map((part) => part.className),
    );
    await juliet.press("Cancel");
    assert.deepEqual(collapsing, []);
  },
);
await step(
  "a report hides the writer's messages in the group, until she unblocks him while he is away",
  async () => {
    await juliet.open("Verona");
    await romeo.say(ROOM, "Something rude", "groupchat");
    await juliet.onMessage("Something rude", "Report and block", "Report and block");
    await juliet.lacks("dialog[open]");
    await romeo.say(ROOM, "Something worse", "groupchat");
    await romeo.hears("Something worse");
    await romeo.client.send(xml("presence", { to: `${ROOM}/${NAME}`, type: "unavailable" }));
    await juliet.hasLayers(1);
    await page.reload();
    await juliet.reads("Sorry");
    const history = (await juliet.texts(MESSAGES)).join();

    await juliet.open(NAME);
    await juliet.press("Unblock");
    await juliet.control("Message");
    await romeo.join(ROOM, NAME);
    await romeo.say(ROOM, "Forgive me", "groupchat");
    await juliet.sees(CHATS, "Verona", "Forgive me", "unread");
    await juliet.open("Verona");
    await juliet.reads("Something worse");
    assert.doesNotMatch(history, /Something/);
    const reports = (await succeed("report", "list", "--json"))
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    await succeed("report", "close", reports.find(({ reporter }) => reporter === JULIET).id);
  },
);
await step("a pin, an archived chat and a declined invitation stay so after a reload", async () => {
  const invitation = xml("x", {
    xmlns: "jabber:x:conference",
    jid: `party@conference.${env.EIDER_HOST}`,
  });
  await romeo.client.send(xml("message", { to: JULIET, id: "party" }, invitation));
  await juliet.sees(REQUESTS, `${NAME} has invited you`);
  await juliet.press("Decline");
  await juliet.lacks(REQUESTS);
  await juliet.press("Chat options", "Archive");
  await juliet.lacks("[role=log]");
  await juliet.open(NAME);
  await juliet.press("Chat options", "Pin");
  await juliet.sees(CHATS, NAME, "Pinned");
  // The list shows the pin before the store or the server has it.
  await until("the pin is stored", async () => /pinned\\":true/.test(await storedData(page)));

  await juliet.hasLayers(1);
  await page.reload();
  await juliet.sees(CHATS, NAME, "Pinned");
  await romeo.say(JULIET, "A pity");
  await juliet.reads("A pity");
  assert.deepEqual(await juliet.texts(REQUESTS), []);
  await juliet.press("Archived (1)");
  await juliet.open("Verona", "Archived");
  await juliet.press("Chat options", "Unarchive");
  await juliet.open(NAME);
});
await checkWindows();
await step(
  "a message and a draft from an outage survive a reload, and the message arrives once, under her name",
  async () => {
    await startOutage(page);
    await juliet.say("In the tunnel");
    await juliet.reads("In the tunnel", "Waiting");
    await romeo.say(JULIET, "Where are you?");
    await juliet.press("Menu", "Log out");
    await juliet.sees("p", "You have unsent messages");
    await juliet.press("Cancel");
    await juliet.fill("Message", "Half a thought");
    await until("the draft is stored", async () =>
      (await storedData(page)).includes("Half a thought"),
    );
    await closeDeadSockets(page);
    await juliet.sees("[role=status]", "No connection");

    await endOutage(page);
    await page.reload();
    await romeo.hears("In the tunnel");
    await juliet.reads("You", "In the tunnel", "Sent");
    await juliet.reads(NAME, "Where are you?");
    await juliet.press("Send");
    await romeo.hears("Half a thought");
    assert(!romeo.client.seen.some((one) => one.getChildText("body") === "In the tunnel"));
  },
);
await step(
  "she mutes Romeo, allows notifications, closes the page, and is notified of the group",
  async () => {
    await juliet.press("Chat options", "Mute", "1 hour");
    await juliet.sees(CHATS, NAME, "Muted");
    const offer = await juliet.control("Turn on notifications");
    await allowNotifications();
    await offer.evaluate((button) => button.click());
    await until("the browser is registered", () => registrations(JULIET));
    await closeTab(page, JULIET);
    await until(
      "she has left the room",
      async () => !(await succeed("room", "occupants", ROOM)).includes(JULIET),
    );

    await romeo.say(JULIET, "Muted");
    await laptop.hears("Muted");
    await romeo.say(ROOM, "Good night", "groupchat");
    assert.deepEqual(await notification("Good night"), ["Verona", `${NAME}: Good night`]);
    assert(!(await pushes()).join().includes("Muted"));
  },
);
await step(
  "an open page in the background notifies of a new group and a contact request, and counts them",
  async () => {
    const [TYBALT, FEAST] = [`chat-tybalt@${env.EIDER_HOST}`, `feast@conference.${env.EIDER_HOST}`];
    await succeed("user", "add", TYBALT);
    const [tybalt, background] = [await person("chat-tybalt"), await visit(await newTab())];
    try {
      await background.sees(CHATS, "Verona", "Good night", "1 unread");
      const notifications = await toBackground(background.page);
      const isNotified = async (text) =>
        (await notifications()).some(({ body }) => body.includes(text));
      const notifies = (text) => until(`a notification says "${text}"`, () => isNotified(text));
      const counts = (count) =>
        until(
          `${count} in the title`,
          async () => (await background.page.title()) === `(${count}) Chat`,
        );

      await romeo.join(FEAST, NAME);
      await romeo.client.send(
        xml("message", { to: FEAST }, xml("x", MUC_USER, xml("invite", { to: JULIET }))),
      );
      await notifies(`${NAME} has invited you`);
      await counts(2);
      await tybalt.client.send(xml("presence", { to: JULIET, type: "subscribe" }));
      await notifies(`${TYBALT} wants to add you`);
      await counts(3);

      await background.press("Decline");
      await counts(2);
      await background.press("Decline");
      await counts(1);

      // Each notification replaces the one before, and must still be found.
      for (let code = 4701; code <= 4711; code++) {
        await romeo.say(ROOM, `The code is ${code}`, "groupchat");
        await notifies(`${code}`);
      }
      const id = (await romeo.hears("The code is 4711")).getChild("stanza-id").attrs.id;
      const retract = xml("retract", { xmlns: "urn:xmpp:message-retract:1", id });
      await romeo.client.send(xml("message", { to: ROOM, type: "groupchat", id: "code" }, retract));
      await until(
        "the deleted text has left the notifications",
        async () => !(await isNotified("4711")),
      );
    } finally {
      await Promise.all([tybalt.client.stop(), background.page.close()]);
    }
  },
);
await step(
  "the notification's link opens the group, and logging out ends the notifications and deletes her data",
  async () => {
    juliet = await visit(await newTab(), `/#room=${encodeURIComponent(ROOM)}`);
    await juliet.reads("Good night");
    assert.match(await storedData(juliet.page), /token/);
    await juliet.logOut();
    assert.equal(await registrations(JULIET), 0);
    assert.doesNotMatch(await storedData(juliet.page), /juliet|romeo|token/i);
    assert.equal(juliet.page.url(), `${ORIGIN}/chat/`);
  },
);
await step("the next person creates an account, and sees why a message was not sent", async () => {
  const nurse = juliet;
  await nurse.press("New here? Create an account");
  await nurse.fill("Username", "chat-nurse");
  await nurse.fill("Password", env.EIDER_PASSWORD);
  await nurse.press("Create account");
  await nurse.fill("Search", `nobody@${env.EIDER_HOST}`);
  await nurse.press(`nobody@${env.EIDER_HOST}`);
  await nurse.say("Anybody?");
  await nurse.reads("Anybody?", "Not sent");
  await nurse.inspect("chat-failed");
  await nurse.press("Discard");
  await nurse.lacks(MESSAGES);
});
await step(
  "she removes a stranger from her group by mistake, and he is offered again",
  async () => {
    const nurse = juliet;
    await nurse.press("New chat", "New group");
    await nurse.fill("Name of the group", "Kitchen");
    await nurse.press("Create group", "Add members");
    await nurse.fill("Name or username", ROMEO);
    await nurse.press(ROMEO, "Add");
    await nurse.press("Chat options", "Group info");
    await (await nurse.sees(`${items("Members")} button`)).evaluate((menu) => menu.click());
    await nurse.press("Remove from group", "Remove from group");
    await nurse.lacks(items("Members"), ROMEO);
    await nurse.press("Add members", ROMEO, "Add");
    await nurse.sees(items("Members"), ROMEO);
    await nurse.press("Delete group", "Delete group");
    await nurse.lacks("[role=log]");
  },
);
for (const language of ["en", ...TRANSLATIONS]) {
  await step(`the first load is at most 168 KB in the language "${language}"`, async () => {
    const { page } = juliet;
    await page.setCacheEnabled(false);
    await page.evaluateOnNewDocument((language) => {
      Object.defineProperty(navigator, "languages", { value: [language], configurable: true });
    }, language);
    await page.reload();
    await page.waitForSelector(`html[lang="${language}"] .sidebar`);
    await page.waitForNetworkIdle();
    console.log(`        ${language}: ${await checkFirstLoad(page)}`);
  });
}
await succeed("group", "remove", `Verona@${env.EIDER_HOST}`);
await configure([]);
await finish();
