// Plays the scenes with the stanzas that real Dino and Gajim sent in them.
import assert from "node:assert/strict";
import { checkWindows, finish, step } from "./browser.js";
import { login } from "./chat.js";
import { ANNA, BERT, CLARA, createFamily } from "./family.js";
import { person } from "./people.js";
import { player } from "./recording.js";
import { SCENES } from "./scenes.js";

await createFamily();
const [anna, bert, clara] = await Promise.all([login(ANNA), person("bert"), person("clara")]);
const replay = player({ [BERT]: bert.client, [CLARA]: clara.client });

for (const { name, page, result } of SCENES) {
  await step(name, async () => {
    await page?.(anna);
    await replay(name);
    await result(anna);
  });
}
await step("her photos have the form that Dino shows as a picture", async () => {
  const photos = bert.client.seen.filter((one) =>
    /\/(lake|garden)\.\w+$/.test(one.getChild("x", "jabber:x:oob")?.getChildText("url")),
  );
  assert.equal(photos.length, 2);
  for (const photo of photos) {
    assert.equal(
      photo.getChildText("body"),
      photo.getChild("x", "jabber:x:oob").getChildText("url"),
    );
    assert.equal(photo.getChild("file-sharing"), undefined);
  }
});
await checkWindows();
await finish();
