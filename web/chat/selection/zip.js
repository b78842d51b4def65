// Writes a ZIP archive without compression, which photos and videos do not need.

/** @typedef {{name: string, time: number, blob: Blob}} Entry */

/** Sizes and offsets have 32 bits, and some programs take them as signed. */
export const ZIP_BYTES_MAX = 2_000_000_000;
const CHUNK_BYTES = 1 << 22;
const NAME_CHARACTERS = 60;
const VERSION = 20;
const HAS_UTF8_NAME = 0x800;

const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? 0xedb88320 ^ (crc >>> 1) : crc >>> 1;
    return crc;
});

/** @param {Blob} blob */
async function checksumOf(blob) {
    let crc = ~0;
    for (let start = 0; start < blob.size; start += CHUNK_BYTES) {
        const bytes = new Uint8Array(await blob.slice(start, start + CHUNK_BYTES).arrayBuffer());
        for (const byte of bytes) crc = CRC_TABLE[(crc ^ byte) & 0xff] ^ (crc >>> 8);
    }
    return ~crc;
}

/** Two bytes in little-endian order. @param {number} number */
const short = (number) => [number & 0xff, (number >>> 8) & 0xff];
/** @param {number} number */
const long = (number) => [...short(number), ...short(number >>> 16)];

/** The local time and date in the format of MS-DOS. @param {number} time */
function stampOf(time) {
    const date = new Date(time);
    const year = Math.max(0, date.getFullYear() - 1980);
    return [
        ...short((date.getHours() << 11) | (date.getMinutes() << 5) | (date.getSeconds() >> 1)),
        ...short((year << 9) | ((date.getMonth() + 1) << 5) | date.getDate()),
    ];
}

/** A sender chooses the name, so it must neither leave the archive's directory nor replace another file. @param {string} name @param {Set<string>} taken */
function safeName(name, taken) {
    const plain = name.replace(/[\p{Cc}"*/:<>?\\|]/gu, '_').replace(/^[. ]+|[. ]+$/g, '') || '_';
    const ending = plain.match(/\.[^.]{1,10}$/)?.[0] ?? '';
    const stem = [...plain.slice(0, plain.length - ending.length)]
        .slice(0, NAME_CHARACTERS)
        .join('');
    for (let count = 1; ; count++) {
        const candidate = stem + (count > 1 ? ` (${count})` : '') + ending;
        if (taken.has(candidate.toLowerCase())) continue;
        taken.add(candidate.toLowerCase());
        return candidate;
    }
}

/** @param {Entry[]} entries Together at most `ZIP_BYTES_MAX`. */
export async function zip(entries) {
    /** @type {BlobPart[]} */
    const parts = [];
    /** @type {number[]} */
    const directory = [];
    const taken = new Set();
    let offset = 0;
    for (const { name, time, blob } of entries) {
        const encodedName = [...new TextEncoder().encode(safeName(name, taken))];
        const [method, extraBytes] = [0, 0];
        const common = [
            [VERSION, HAS_UTF8_NAME, method].map(short),
            stampOf(time),
            [await checksumOf(blob), blob.size, blob.size].map(long),
            [encodedName.length, extraBytes].map(short),
        ].flat(2);
        const header = [long(0x04034b50), common, encodedName].flat();
        parts.push(new Uint8Array(header), blob);

        // The zeros are the length of a comment, the disk, and the attributes.
        const place = [...new Array(10).fill(0), ...long(offset)];
        directory.push(...[long(0x02014b50), short(VERSION), common, place, encodedName].flat());
        offset += header.length + blob.size;
    }

    const counts = [0, 0, entries.length, entries.length].flatMap(short);
    const end = [long(0x06054b50), counts, long(directory.length), long(offset), short(0)].flat();
    return new Blob([...parts, new Uint8Array(directory), new Uint8Array(end)]);
}
