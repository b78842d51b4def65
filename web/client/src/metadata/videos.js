// Removes the metadata from a video without encoding it again. Parts are overwritten, so all offsets stay valid.

import { PHOTO_BRAND } from './photos.js';

/**
 * @typedef {{start: number, end: number, prefix?: Iterable<number>}} Blank A range that becomes `prefix`, followed by zeros.
 * @typedef {{type: string, start: number, content: number, end: number}} Box Of ISO/IEC 14496-12, with positions in the file.
 */

const VIDEO = /\.(3gp|avi|flv|m2ts|m4v|mov|mp4|mpe?g|mts|ogv|wmv)$/i;
const MATROSKA = /\.(mkv|webm)$/i;
/** Old QuickTime files have no `ftyp`. The zero of the size tells them from a text. */
const FIRST_BOX = /^\0.{3}(ftyp|free|mdat|moov|skip|wide)/s;
/** AVI, FLV, Ogg, ASF, MPEG program and transport streams, and any other first box. A name alone does not make a video. */
const OTHER_CONTAINER = /^(RIFF|FLV|OggS|0&|\0\0[^\0]|G|.{4}(G|[a-z]{4}))/s;
/** Cameras invent boxes for their data, so these two levels keep only what a player needs. */
const NEEDED = /ftyp|styp|moov|mdat|moof|mfra|sidx|ssix|mvhd|trak|mvex|iods|pssh/;
const METADATA = /udta|meta|uuid|free|skip/;
const LOCATION = /©xyz|loci|location|GPSL/;
/** Other tracks, including subtitles, are where drones and action cameras record their route. */
const PLAYED_TRACK = /vide|soun|auxv|pict|tmcd/;
const PARTS_MAX = 100_000;
const HEADER_BYTES = 16;

const EBML_HEADER = 0x1a45dfa3;
/** The segment, its tracks, and the entry of one track. */
const SEARCHED_ELEMENTS = [0x18538067, 0x1654ae6b, 0xae];
const TRACK_TYPE = 0x83;
/** The types 1 to 3 are video, audio, and both in one track. */
const PLAYED_TYPE_MAX = 3;
const ATTACHMENTS = 0x1941a469;
const TAGS = 0x1254c367;
/** The id of an EBML element that means nothing, and the first byte of a size that takes eight. */
const VOID = [0xec, 1];

/** One character for each byte. Browsers decode 0x80 to 0x9F as Windows-1252 does. @param {BufferSource} bytes */
const asText = (bytes) => new TextDecoder('latin1').decode(bytes);

/** @param {Blob} blob @param {number} start @param {number} [end] */
export const textAt = async (blob, start, end) =>
    asText(await blob.slice(start, end).arrayBuffer());

/** @param {Blob} blob @param {number} start @param {number} end */
const viewAt = async (blob, start, end) => new DataView(await blob.slice(start, end).arrayBuffer());

/** Fails unless the range consists of whole boxes. @param {Blob} blob @param {Pick<Box, 'content' | 'end'>} [parent] */
async function boxesIn(blob, parent = { content: 0, end: blob.size }) {
    /** @type {Box[]} */
    const boxes = [];
    // QuickTime can end a list with four zeros.
    for (let start = parent.content; start + 8 <= parent.end;) {
        const header = await viewAt(blob, start, start + HEADER_BYTES);
        const short = header.getUint32(0);
        const content = start + (short === 1 ? 16 : 8);
        const size = short === 1 ? Number(header.getBigUint64(8)) : short || parent.end - start;
        const end = start + size;
        if (end < content || end > parent.end || boxes.length === PARTS_MAX) {
            // Some phones and cameras append their data to a complete video.
            if (boxes.at(-1)?.type === 'moov' && boxes.some(({ type }) => type === 'mdat'))
                return [...boxes, { type: 'free', start, content: start + 8, end: parent.end }];
            throw new Error('The video is damaged.');
        }
        boxes.push({ type: asText(header.buffer.slice(4, 8)), start, content, end });
        start = end;
    }
    return boxes;
}

/** @param {Box[]} boxes @param {string} types */
function required(boxes, types) {
    const found = boxes.find(({ type }) => types.includes(type));
    if (!found) throw new Error(`The video lacks the box ${types}.`);
    return found;
}

/** @param {Box} box @returns {Blank[]} */
const asFree = ({ start, content, end }) => [
    { start: start + 4, end: start + 8, prefix: new TextEncoder().encode('free') },
    { start: content, end },
];

/** Where a track has its data. @param {Blob} blob @param {Box[]} media The boxes in `mdia`. @returns {Promise<Blank[]>} */
async function chunksOf(blob, media) {
    const tables = await boxesIn(
        blob,
        required(await boxesIn(blob, required(media, 'minf')), 'stbl'),
    );
    const boxes = ['stsz', 'stsc', 'stco co64'].map((types) => required(tables, types));
    const [sizes, runs, offsets] = await Promise.all(
        boxes.map(({ content, end }) => viewAt(blob, content, end)),
    );
    const commonSize = sizes.getUint32(4);

    const chunks = [];
    for (let chunk = 0, run = 0, sample = 0; chunk < offsets.getUint32(4); chunk++) {
        // A run has the number of its first chunk, counted from 1, and the samples in each chunk.
        if (run + 1 < runs.getUint32(4) && runs.getUint32(20 + 12 * run) === chunk + 1) run++;
        const samples = runs.getUint32(12 + 12 * run);
        const start =
            boxes[2].type === 'stco'
                ? offsets.getUint32(8 + 4 * chunk)
                : Number(offsets.getBigUint64(8 + 8 * chunk));
        let end = start + samples * commonSize;
        for (let left = commonSize ? 0 : samples; left > 0; left--)
            end += sizes.getUint32(12 + 4 * sample++);
        chunks.push({ start, end });
    }
    return chunks;
}

/** @param {Blob} blob @param {Box} box */
async function readTrack(blob, box) {
    const parts = await boxesIn(blob, box);
    const media = await boxesIn(blob, required(parts, 'mdia'));
    const { content } = required(media, 'hdlr');
    const metadata = [...parts, ...media].filter(({ type }) => METADATA.test(type));
    return { box, media, metadata, kind: await textAt(blob, content + 8, content + 12) };
}

/** MP4 and QuickTime @param {Blob} blob */
async function blanksInBoxes(blob) {
    const top = await boxesIn(blob);
    const movie = await boxesIn(blob, required(top, 'moov'));
    required(movie, 'mvhd');
    const tracks = await Promise.all(
        movie.filter(({ type }) => type === 'trak').map((box) => readTrack(blob, box)),
    );
    const extras = [...top, ...movie].filter(({ type }) => !NEEDED.test(type));

    // Music keeps its title and its cover.
    if (!tracks.some(({ kind }) => kind === 'vide')) {
        const blanks = [];
        for (const box of [...extras, ...tracks.flatMap(({ metadata }) => metadata)])
            if (LOCATION.test(await textAt(blob, box.start, box.end))) blanks.push(...asFree(box));
        return blanks;
    }

    const blanks = [extras.flatMap(asFree)];
    for (const { box, media, metadata, kind } of tracks) {
        if (PLAYED_TRACK.test(kind)) blanks.push(metadata.flatMap(asFree));
        else if (top.some(({ type }) => type === 'moof'))
            throw new Error('The data of a track is spread over fragments.');
        else blanks.push(asFree(box), await chunksOf(blob, media));
    }
    return blanks.flat();
}

/** WebM and Matroska (RFC 9559) @param {Blob} blob */
async function blanksInElements(blob) {
    /** @type {Blank[]} */
    const blanks = [];
    for (let start = 0, count = 0; start < blob.size && count < PARTS_MAX; count++) {
        const header = await viewAt(blob, start, start + HEADER_BYTES);
        // The leading zeros of an id or a size tell its length.
        const idBytes = Math.clz32(header.getUint8(0)) - 23;
        const sizeBytes = Math.clz32(header.getUint8(idBytes)) - 23;
        let size = header.getUint8(idBytes) & (0xff >> sizeBytes);
        for (let at = 1; at < sizeBytes; at++) size = size * 256 + header.getUint8(idBytes + at);

        const id = idBytes === 4 ? header.getUint32(0) : header.getUint8(0);
        const content = start + idBytes + sizeBytes;
        const type = id === TRACK_TYPE ? header.getUint8(content - start + size - 1) : 0;
        if (type > PLAYED_TYPE_MAX || id === ATTACHMENTS)
            throw new Error('The video has subtitles, data or attached files.');
        if (id === TAGS && size > 9) {
            const prefix = new Uint8Array(9);
            new DataView(prefix.buffer).setUint32(5, size - 9);
            prefix.set(VOID);
            blanks.push({ start: content, end: content + size, prefix });
        }
        // A recorder writes the largest size for "unknown", which ends the search. Its tags come first.
        start = SEARCHED_ELEMENTS.includes(id) ? content : content + size;
    }
    return blanks;
}

/** @param {Blob} blob @param {Blank[]} blanks */
function overwrite(blob, blanks) {
    /** @type {BlobPart[]} */
    const parts = [];
    let position = 0;
    for (const { start, end, prefix = [] } of blanks.sort(
        (one, other) => one.start - other.start,
    )) {
        if (start < position || end > blob.size) throw new Error('The video is damaged.');
        const bytes = new Uint8Array(end - start);
        bytes.set([...prefix]);
        parts.push(blob.slice(position, start), bytes);
        position = end;
    }
    return new Blob([...parts, blob.slice(position)], { type: blob.type });
}

/** Whether a file's name or type says that it is a video. @param {{name?: string, type?: string}} file */
export const isVideo = ({ name = '', type = '' }) =>
    !type.startsWith('audio/') &&
    (type.startsWith('video/') || VIDEO.test(name) || MATROSKA.test(name));

/**
 * Returns the file itself if there is nothing to remove, or it is no video. Fails for a video that it cannot read.
 * @param {Blob & {name?: string}} file
 */
export async function videoWithoutMetadata(file, name = file.name ?? '') {
    const header = await viewAt(file, 0, HEADER_BYTES);
    const text = asText(header.buffer);
    /** @type {Blank[]} */
    let blanks = [];
    // Some photos are made of boxes too, but need their `meta`.
    if (FIRST_BOX.test(text) && !PHOTO_BRAND.test(text)) blanks = await blanksInBoxes(file);
    else if (text.length > 4 && header.getUint32(0) === EBML_HEADER)
        blanks = await blanksInElements(file);
    else if (VIDEO.test(name) && OTHER_CONTAINER.test(text))
        throw new Error('The format is unknown.');

    if (blanks.length > PARTS_MAX) throw new Error('The video has too many parts.');
    return blanks.length > 0 ? overwrite(file, blanks) : file;
}
