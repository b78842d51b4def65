// The library's rules for words, nicknames and links. The server's tests read the same tables. It needs no server or browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { matchIn } from "../../web/chat/list/excerpt.js";
import { findLinks } from "../../web/client/index.js";
import { keepMentions, mentionsUser } from "../../web/client/src/messages/mentions.js";
import { matchesName, matchesText, simplify } from "../../web/client/src/messages/words.js";
import nicknames from "../cases/mentions.json" with { type: "json" };
import words from "../cases/words.json" with { type: "json" };

const isMention = (nickname, text, mentions = []) =>
  mentionsUser({ text, mentions }, "anna@example.org", { nickname });

test("text is folded and found as on the server", () => {
  for (const [text, folded] of words.folds) assert.equal(simplify(text), folded);
  for (const [typed, text, isFound] of words.searches)
    assert.equal(matchesText(text, typed), isFound, `${typed} in ${text}`);
});

test("a result marks whatever the search has found", () => {
  for (const [typed, text] of words.searches.filter(([, , isFound]) => isFound))
    assert(matchIn(text, typed), `${typed} in ${text}`);
  assert.deepEqual(matchIn("新ﾊﾟｽﾜｰﾄﾞを", "パスワード"), { start: 1, end: 8 });
});

test("a list's filter folds alike, and finds any part of a name", () => {
  for (const [text, folded] of words.folds)
    assert(matchesName(text, folded) && matchesName(folded, text), text);
  assert(matchesName("Anna Lindberg", "berg ann"));
  assert(matchesName("Anna", ""));
  assert(!matchesName("Anna Lindberg", "anna olsen"));
});

test("a nickname in plain text counts as on the server", () => {
  for (const [nickname, text, expected] of nicknames.cases)
    assert.equal(isMention(nickname, text), expected, `${nickname} in ${text}`);
});

test("a reference to somebody else does not mention her namesake", () => {
  const other = [{ address: "anna.berg@example.org", start: 0, end: 10 }];
  assert(!isMention("Anna", "@Anna Berg, hello", other));
  assert(isMention("Anna", "@Anna Berg, ask Anna", other));
});

test("an edit keeps each mention with its own name", () => {
  const anna = { address: "anna", start: 0, end: 5 };
  const berg = { address: "berg", start: 6, end: 16 };
  const kept = (edited) =>
    keepMentions({ text: "@Anna @Anna Berg", mentions: [anna, berg] }, edited).map(
      ({ address, start }) => `${address} ${start}`,
    );
  assert.deepEqual(kept("@Anna Berg"), ["berg 0"]);
  assert.deepEqual(kept("Hi @Anna Berg and @Anna"), ["berg 3", "anna 18"]);
  assert.deepEqual(kept("@Annabel"), []);
  assert.equal(keepMentions({ text: "@Annas", mentions: [anna] }, "@Annas cake").length, 1);
});

test("a link ends where the sentence goes on without a space", () => {
  for (const [text, ...urls] of [
    ["https://example.orgを見て", "https://example.org"],
    ["https://example.org에서 봐", "https://example.org"],
    ["看https://example.org/doc这个页面", "https://example.org/doc"],
    ["example.org/docดูสิ", "https://example.org/doc"],
    ["https://a.exampleとhttps://b.example", "https://a.example", "https://b.example"],
    ["mailto:anna@example.orgまで", "mailto:anna@example.org"],
    ["anna+x@example.orgまで", "mailto:anna+x@example.org"],
    ["https://example.org/wiki/東京2020大会。次", "https://example.org/wiki/東京2020大会"],
    ["https://example.org/?q=北京 好", "https://example.org/?q=北京"],
    ["https://www.例え.jp/a https://例え.jp", "https://www.例え.jp/a", "https://例え.jp"],
    ["https://example.org/wiki/Москва, да", "https://example.org/wiki/Москва"],
    ["www.müller.de/ä\u202egpj.exe", "https://www.müller.de/ä"],
    ["geo:1.5,-2", "https://www.openstreetmap.org/?mlat=1.5&mlon=-2&zoom=16"],
    ["https:// and javascript:alert(1) photo.zip"],
  ])
    assert.deepEqual(
      findLinks(text).map(({ url }) => url),
      urls,
    );
});
