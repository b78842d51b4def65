// What the library and the web client do to files before they send them. This needs neither a browser nor a server.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { mayContainPhotos, statesLocation } from "../../web/client/src/metadata/documents.js";
import { takeShare } from "../../web/chat/composer/share.js";
import { photoWithoutLocation } from "../../web/client/src/metadata/photos.js";
import { videoWithoutMetadata } from "../../web/client/src/metadata/videos.js";

const PLACE = "+52.5200+013.4050/";
const GPS_POINTER = "\x88\x25\0\x04\0\0\0\x01";

/** The files here are built as strings, with one character for each byte. */
const bytesOf = (text) => Buffer.from(text, "latin1");
const textOf = async (blob) => Buffer.from(await blob.arrayBuffer()).toString("latin1");
const fileOf = (text, name = "clip.mp4") => new File([bytesOf(text)], name);
const words = (...numbers) =>
  numbers
    .map((number) => Buffer.from(number.toString(16).padStart(8, "0"), "hex").toString("latin1"))
    .join("");

describe("MP4 and QuickTime", () => {
  const box = (type, ...parts) => words(8 + parts.join("").length) + type + parts.join("");
  const free = (text) => box("free", "\0".repeat(text.length - 8));
  const track = (kind, tables = "", extra = "") =>
    box(
      "trak",
      box("mdia", box("hdlr", words(0, 0), kind), box("minf", box("stbl", tables))),
      extra,
    );
  const start = box("ftyp", "isom");
  const movie = (...parts) => box("moov", box("mvhd"), ...parts);
  const cleaned = async (text) => textOf(await videoWithoutMetadata(fileOf(text)));

  for (const [camera, data] of Object.entries({
    Android: box("udta", box("\xa9xyz", PLACE)),
    iPhone: box("meta", box("keys", "com.apple.quicktime.location.ISO6709"), box("ilst", PLACE)),
    "3GPP": box("udta", box("loci", words(0x00348520, 0x000d67ae))),
    XMP: box("uuid", "exif:GPSLatitude"),
    unknown: box("CNTH", GPS_POINTER),
  })) {
    test(`${camera} data is blanked, and nothing moves`, async () => {
      const video = (part) => start + part + box("mdat", "frames") + movie(track("vide"), part);
      assert.equal(await cleaned(video(data)), video(free(data)));
    });
  }

  test("a track's own metadata is blanked", async () => {
    const data = box("udta", PLACE);
    const video = (part) => start + movie(track("vide", "", part)) + box("mdat");
    assert.equal(await cleaned(video(data)), video(free(data)));
  });

  for (const [form, sizes, offsets] of [
    ["32-bit offsets", words(0, 0, 4, 1, 3, 2, 2), (all) => box("stco", words(0, 3, ...all))],
    [
      "64-bit offsets and equal samples",
      words(0, 2, 4),
      (all) => box("co64", words(0, 3, ...all.flatMap((one) => [0, one]))),
    ],
  ]) {
    test(`a recorded route is blanked between the frames, with ${form}`, async () => {
      const data = "frame1RRRRframe2RRframe3RRframe4";
      const first = start.length + 8;
      const runs = box("stsc", words(0, 2, 1, 2, 1, 2, 1, 1));
      const chunks = offsets([first + 6, first + 16, first + 24]);
      const route = track("meta", box("stsz", sizes) + runs + chunks);
      assert.equal(
        await cleaned(start + box("mdat", data) + movie(track("vide"), route)),
        start + box("mdat", data.replaceAll("R", "\0")) + movie(track("vide"), free(route)),
      );
    });
  }

  test("a box can have a 64-bit size, and data can follow the last box", async () => {
    const video = `${start}${words(1)}mdat${words(0, 22)}frames${movie(track("vide"))}`;
    const result = await cleaned(`${video}\xff\xff\xff\xff${PLACE}`);
    assert(result.startsWith(video) && !result.includes("013.4050"));
  });

  test("music keeps its title, and a recording loses its location", async () => {
    const sound = (part) => start + movie(track("soun"), part) + box("mdat");
    const [title, place] = [box("udta", "Yesterday"), box("udta", box("\xa9xyz", PLACE))];
    assert.equal(await cleaned(sound(title)), sound(title));
    assert.equal(await cleaned(sound(place)), sound(free(place)));
  });

  test("other files stay the same", async () => {
    const photo = box("ftyp", "heic") + box("meta", "items");
    for (const file of [
      fileOf(photo, "a.heic"),
      fileOf("The free world", "a.txt"),
      fileOf("x", "x"),
      fileOf("<html>Not found</html>", "clip.mp4"),
    ])
      assert.equal(await videoWithoutMetadata(file), file);
  });

  test("a video that cannot be cleaned is an error", async () => {
    const whole = start + box("mdat", "frames") + movie(track("vide"));
    const outside = box("stsz", words(0, 9, 1)) + box("stsc", words(0, 1, 1, 1, 1));
    for (const file of [
      fileOf(whole.slice(0, -3)),
      fileOf(start + box("moov", box("cmov", "compressed"))),
      fileOf(start + movie(track("vide"), track("meta")) + box("moof") + box("mdat")),
      fileOf(start + movie(track("vide"), track("meta", outside + box("stco", words(0, 1, 9999))))),
      fileOf("RIFF....AVI LIST", "clip.avi"),
      fileOf("FLV\x01\x05", "clip.flv"),
      fileOf("\0\0\x01\xba", "clip.mpg"),
      fileOf("\x12\x34\x56\x78G@\0\x10", "clip.mts"),
      fileOf(box("pnot", "preview") + whole, "clip.mov"),
    ])
      await assert.rejects(videoWithoutMetadata(file));
  });
});

test("WebM loses its tags, also if its length is unknown", async () => {
  const element = (id, content) => words(id) + String.fromCharCode(0x80 + content.length) + content;
  const unknown = (id) => `${words(id)}\x01${"\xff".repeat(7)}`;
  const [header, segment, cluster, tags] = [0x1a45dfa3, 0x18538067, 0x1f43b675, 0x1254c367];
  const video = (content) =>
    element(header, "webm") +
    unknown(segment) +
    element(cluster, "frames") +
    element(tags, content) +
    `${unknown(cluster)}frames`;

  const result = await videoWithoutMetadata(fileOf(video(PLACE), "clip.webm"));
  assert.equal(await textOf(result), video(`\xec\x01\0\0\0${words(9)}${"\0".repeat(9)}`));
});

test("Matroska cannot be cleaned if it has subtitles, data or attachments", async () => {
  const element = (id, content) => id + String.fromCharCode(0x80 + content.length) + content;
  const video = (content) =>
    fileOf(element(words(0x1a45dfa3), "mkv") + element(words(0x18538067), content), "clip.mkv");
  const entry = (type) => element("\xae", element("\xd7", "\x01") + element("\x83", type));
  const tracks = (...types) => element(words(0x1654ae6b), types.map(entry).join(""));

  const plain = video(tracks("\x01", "\x02"));
  assert.equal(await videoWithoutMetadata(plain), plain);
  const attachments = element(words(0x1941a469), PLACE);
  for (const content of [tracks("\x01", "\x11"), tracks("\x21", "\x01"), attachments])
    await assert.rejects(videoWithoutMetadata(video(content)), /subtitles, data or attached/);
});

function cleanedPhoto(text) {
  const original = new Uint8Array(bytesOf(text));
  const result = photoWithoutLocation(original);
  assert.deepEqual(Buffer.from(original), bytesOf(text));
  return result && Buffer.from(result).toString("latin1");
}

describe("other photos", () => {
  /** EXIF data with a GPS directory between two other entries. The directory has a value of its own, and one outside. */
  function exif(isLittle) {
    const ordered = (text) => (isLittle ? [...text].reverse().join("") : text);
    const short = (number) => ordered(words(number).slice(2));
    const long = (number) => ordered(words(number));
    const entry = (tag, type, count, value) => short(tag) + short(type) + long(count) + value;
    const start = (isLittle ? "II" : "MM") + short(42) + long(8);
    const [first, last] = [entry(0x112, 3, 1, "turn"), entry(0xc612, 1, 4, "last") + long(0)];
    const gps = short(2) + entry(1, 2, 2, "N\0\0\0") + entry(2, 5, 1, long(80)) + long(0);
    return [
      start + short(3) + first + entry(0x8825, 4, 1, long(50)) + last + gps + "latitude",
      start + short(2) + first + last + last.slice(4) + "\0".repeat(38),
    ];
  }

  for (const [format, around] of Object.entries({
    TIFF: (data) => `${data}picture`,
    HEIC: (data) => `${words(12)}ftypheicII*\0 is no header here, Exif\0\0${data}picture`,
    "a truncated JPEG": (data) => `\xff\xd8\xff\xe1\xff\xffExif\0\0${data}`,
  })) {
    test(`${format} loses its GPS data, and nothing moves`, () => {
      for (const [before, after] of [exif(true), exif(false)])
        assert.equal(cleanedPhoto(around(before)), around(after));
    });
  }

  const box = (type, content) => words(8 + content.length) + type + content;
  /** The web client must find nothing to warn of afterwards. */
  async function assertCleaned(before, after) {
    assert.equal(cleanedPhoto(before), after);
    assert(await statesLocation(fileOf(before)));
    assert(!(await statesLocation(fileOf(after))));
  }

  test("XMP is blanked if it has coordinates or a place name", async () => {
    const photo = (xmp) =>
      `${box("ftyp", "avif")}<x:xmpmeta>${xmp}</x:xmpmeta><rdf:RDF>HDR</rdf:RDF>`;
    for (const place of [
      '<x exif:GPSLatitude="52,31.2N"/>',
      '<x drone-dji:GpsLatitude="+52.52"/>',
      "<photoshop:City>Mantua</photoshop:City>",
      "<Iptc4xmpExt:LocationShown>Mantua</Iptc4xmpExt:LocationShown>",
    ]) {
      const xmp = `<rdf:RDF>${place}</rdf:RDF>`;
      await assertCleaned(photo(xmp), photo(" ".repeat(xmp.length)));
    }
  });

  test("TIFF loses the place names of IPTC", () => {
    const tiff = (iptc) => `MM\0*${words(8)}\0\x01\x83\xbb\0\x07${words(11, 26, 0)}${iptc}picture`;
    assert.equal(cleanedPhoto(tiff("\x1c\x02Z\0\x06Mantua")), tiff("\0".repeat(11)));
  });

  test("a HEIC motion photo loses its video", async () => {
    const still = `${box("ftyp", "heic")}${words(1)}mdat${words(0, 23)}picture`;
    const video = box("ftyp", "mp42") + box("moov", box("udta", box("\xa9xyz", "+52.5+013.4/")));
    for (const type of ["mpvd", "sefd"])
      await assertCleaned(still + box(type, video), still + box("free", "\0".repeat(video.length)));
  });

  test("Canon's CR3 keeps an empty GPS directory", async () => {
    const photo = (gps) => box("ftyp", "crx ") + box("CMT4", `II*\0\x08\0\0\0${gps}`) + "picture";
    const gps = `\x01\0\x02\0\x05\0\x01\0\0\0\x1a\0\0\0${words(0)}latitude`;
    await assertCleaned(photo(gps), photo("\0".repeat(gps.length)));
  });

  test("a location that remains is an error", () => {
    for (const rest of [box("mdat", box("\xa9xyz", PLACE)), "<rdf:RDF><exif:GPSLatitude>52"])
      assert.throws(() => cleanedPhoto(box("ftyp", "heic") + rest), {
        code: "cannot-remove-location",
      });
  });

  test("PNG loses EXIF and XMP, and keeps other texts", () => {
    const chunk = (type, content) => `${words(content.length)}${type}${content}hash`;
    const png = (extras) =>
      `\x89PNG\r\n\x1a\n${chunk("tEXt", "Title")}${extras}${chunk("IEND", "")}`;
    const texts = chunk("iTXt", "XML:com.adobe.xmp") + chunk("zTXt", "Raw profile type exif");
    assert.equal(cleanedPhoto(png(chunk("eXIf", PLACE) + texts)), png(""));
  });

  test("WebP loses EXIF and XMP, and no longer announces them", () => {
    const webp = (flags, name, content) =>
      `RIFF....WEBPVP8X\x01\0\0\0${flags}\0${name}\x04\0\0\0${content}`;
    for (const name of ["EXIF", "XMP "])
      assert.equal(cleanedPhoto(webp("\x0e", name, "Rome")), webp("\x02", "JUNK", "\0\0\0\0"));
  });

  test("other files are not recognised", () => {
    for (const text of ["", "\xff\xd8", "GIF89a", `text ${exif(true)[0]}`])
      assert.equal(cleanedPhoto(text), undefined);
  });
});

describe("JPEG", () => {
  const segment = (code, content) => `\xff${code}${words(content.length + 2).slice(2)}${content}`;
  const exif = (entry) => segment("\xe1", `Exif\0\0${entry}${GPS_POINTER}Mantua`);
  const colours = segment("\xe2", "ICC_PROFILE\0");
  // A table between two scans can have the bytes that otherwise end the picture.
  const scans = `${segment("\xda", "1")}a\xff\0b\xff\xd0c${segment("\xc4", "\xff\xd9")}d\xff\xd9`;

  test("only the picture and its colours remain", () => {
    const extras = exif("") + segment("\xed", "Photoshop 3.0") + segment("\xfe", "");
    const photo = `\xff\xd8${extras}${colours}${scans}motion${PLACE}`;
    assert.equal(cleanedPhoto(photo), `\xff\xd8${colours}${scans}`);
  });

  test("it stays upright", () => {
    const turned = "\x01\x12\0\x03\0\0\0\x01\0\x06";
    const expected = segment("\xe1", `Exif\0\0MM\0*${words(8)}\0\x01${turned}\0\0${words(0)}`);
    for (const entry of [turned, "\x12\x01\x03\0\x01\0\0\0\x06\0"])
      assert.equal(cleanedPhoto(`\xff\xd8${exif(entry)}${scans}`), `\xff\xd8${expected}${scans}`);
  });
});

test("a location is found in any file, also between two reads", async () => {
  const littleEndian = "\x25\x88\x04\0\x01\0\0\0";
  for (const sign of [GPS_POINTER, littleEndian, "<exif:GPSLatitude>", PLACE])
    assert(await statesLocation(fileOf(`${"x".repeat(3_999_997)}${sign}`)), sign);
  for (const text of ["Exif\0\0MM\0*", '<path d="M-12.345-123.456z"/>'])
    assert(!(await statesLocation(fileOf(text))), text);
});

describe("an archive", () => {
  const entry = (name) => {
    const length = String.fromCharCode(name.length % 256, name.length >> 8);
    return `PK\x01\x02${"\0".repeat(24)}${length}${"\0".repeat(16)}${name}UT`;
  };
  const zip = (...names) => `PK\x03\x04data${names.map(entry).join("")}PK\x05\x06`;

  test("may contain photos if it lists a photo, a video or an archive", async () => {
    const photos = "JPEG heic dng NEF cr2 CR3 arw raf orf rw2 tif tiff avif webp jxl";
    for (const ending of `${photos} mov mp4 m4v 3gp avi mkv webm MTS zip 7z`.split(" "))
      assert(await mayContainPhotos(fileOf(zip("notes.txt", `media/1.${ending}`))), ending);
    for (const length of [130, 300])
      assert(await mayContainPhotos(fileOf(zip(`${"x".repeat(length)}.jpg`))));
  });

  test("may contain photos if its list is unreadable", async () => {
    assert(await mayContainPhotos(fileOf("7z", "holiday.7z")));
  });

  test("is harmless with drawings, a preview, and names that only resemble a photo's", async () => {
    const names = [
      "media/1.png",
      "docProps/thumbnail.jpeg",
      "image/a.txt",
      "a.movies",
      "a.jpg.txt",
    ];
    for (const name of names) assert(!(await mayContainPhotos(fileOf(zip(name)))), name);
  });

  test("is read without the methods that a Blob lacks in React Native", async (t) => {
    const large = zip("a.jpg").replace("data", "x".repeat(4_000_000));
    t.mock.method(Blob.prototype, "arrayBuffer", () => assert.fail());
    for (const body of [fileOf(large), bytesOf(large)]) assert(await mayContainPhotos(body));
  });
});

describe("a share", () => {
  /** Node.js has no CacheStorage. */
  function storageWith(fields) {
    const form = new FormData();
    for (const [name, value] of fields) form.append(name, value);
    let kept = new Response(form);
    return { match: async () => kept, delete: async () => (kept = undefined) };
  }
  const textFor = async (fields) => (await takeShare(storageWith(Object.entries(fields))))?.text;

  test("has each part of its text once", async () => {
    const url = "https://example.org/";
    assert.equal(await textFor({ title: "News", url }), `News\n${url}`);
    assert.equal(await textFor({ title: "News", text: `News ${url}`, url }), `News ${url}`);
    assert.equal(await textFor({ title: "", text: " ", files: new File([], "") }), undefined);
  });

  test("is taken once, with all its files", async () => {
    const files = ["一.jpg", "b.jpg"].map((name) => ["files", fileOf("photo", name)]);
    const storage = storageWith([["title", "2 photos"], ...files]);
    const share = await takeShare(storage);
    assert.deepEqual([share.files.map(({ name }) => name), share.text], [["一.jpg", "b.jpg"], ""]);
    assert.equal(await takeShare(storage), undefined);
  });
});
