// Writes PNG files.
import { readFileSync } from "node:fs";
import { crc32, deflateSync } from "node:zlib";

function chunk(type, data) {
  const framed = Buffer.concat([Buffer.alloc(4), Buffer.from(type), data, Buffer.alloc(4)]);
  framed.writeUInt32BE(data.length);
  framed.writeUInt32BE(crc32(framed.subarray(4, -4)), framed.length - 4);
  return framed;
}

/** `rowAt` returns the red, green and blue bytes of each pixel in a row. */
export function png(width, height, rowAt) {
  const header = Buffer.from([0, 0, 0, 0, 0, 0, 0, 0, 8, 2, 0, 0, 0]);
  header.writeUInt32BE(width);
  header.writeUInt32BE(height, 4);
  const row = (_, y) => Buffer.concat([Buffer.alloc(1), rowAt(y)]);
  const pixels = deflateSync(Buffer.concat(Array.from({ length: height }, row)));
  const signature = Buffer.from("89504e470d0a1a0a", "hex");
  return Buffer.concat([
    signature,
    chunk("IHDR", header),
    chunk("IDAT", pixels),
    chunk("IEND", Buffer.alloc(0)),
  ]);
}

/** A gradient from the top to the bottom. */
export const picture = (width, height) =>
  png(width, height, (y) => Buffer.alloc(3 * width, Buffer.from([(255 * y) / height, 120, 200])));

/** The screen of an Xvfb with 24 bits that was started with `-fbdir DIRECTORY`, or a part of it. */
export function screenPicture(directory, part) {
  const dump = readFileSync(`${directory}/Xvfb_screen0`);
  // The header of the xwd format.
  const [headerBytes, screenWidth, screenHeight, rowBytes, colours] = [0, 4, 5, 12, 19].map(
    (field) => dump.readUInt32BE(4 * field),
  );
  const { top = 0, width = screenWidth, height = screenHeight } = part ?? {};
  return png(width, height, (y) => {
    const start = headerBytes + 12 * colours + (top + y) * rowBytes;
    return Buffer.alloc(3 * width).map(
      (_, at) => dump[start + 4 * Math.floor(at / 3) + 2 - (at % 3)],
    );
  });
}
