// Parses the styling of XEP-0393. The result has positions in the text, because mentions have those too.

/**
 * @typedef {[start: number, end: number]} Range
 * @typedef {{range: Range, isLiteral?: boolean} | {tag: string, parts: Part[]} | '\n'} Part
 */

/** @type {Record<string, string | undefined>} */
const SPANS = { '*': 'strong', _: 'i', '~': 's', '`': 'code' };
const QUOTATION_DEPTH_MAX = 5;

/** @param {string} character */
const isSpace = (character) => /\s/.test(character);

/** @param {number} position @returns {Part} */
const directiveAt = (position) => ({ tag: 'span', parts: [{ range: [position, position + 1] }] });

/** Returns -1 if the span is not closed. @param {string} text @param {number} opening @param {number} end */
function closingOf(text, opening, end) {
    for (let at = opening + 2; at < end; at++)
        if (text[at] === text[opening] && !isSpace(text[at - 1])) return at;
    return -1;
}

/** XEP-0393 §6.2. The directives stay visible, as it recommends. @param {string} text @param {Range} line @returns {Part[]} */
function spans(text, [start, end]) {
    /** @type {Part[]} */
    const parts = [];
    // Without this, a long line of openings would take quadratic time.
    const unclosed = new Set();
    let plainFrom = start;
    for (let at = start; at < end; at++) {
        const [directive, next] = [text[at], text[at + 1] ?? ' '];
        const tag = SPANS[directive];
        if (!tag || unclosed.has(directive) || isSpace(next) || next === directive) continue;
        if (at > start && !isSpace(text[at - 1])) continue;

        const closing = closingOf(text, at, end);
        if (closing < 0) {
            unclosed.add(directive);
            continue;
        }
        /** @type {Range} */
        const range = [at + 1, closing];
        const content = tag === 'code' ? [{ range, isLiteral: true }] : spans(text, range);
        parts.push(
            { range: [plainFrom, at] },
            { tag, parts: [directiveAt(at), ...content, directiveAt(closing)] },
        );
        plainFrom = closing + 1;
        at = closing;
    }
    return [...parts, { range: [plainFrom, end] }];
}

/** XEP-0393 §6.1 @param {string} text @param {Range[]} lines @returns {Part[]} */
function blocks(text, lines, depth = 0) {
    /** @type {Part[]} */
    const parts = [];
    const textOf = (/** @type {number} */ index) => text.slice(...lines[index]);
    const isQuoted = (/** @type {number} */ index) =>
        depth < QUOTATION_DEPTH_MAX && textOf(index).startsWith('>');
    let isAfterLine = false;
    for (let index = 0, last = 0; index < lines.length; index = ++last) {
        // A fence that is closed on its own line would hide that line's text.
        const isFence = /^```[^`]*$/.test(textOf(index)) && index + 1 < lines.length;
        if (isFence) {
            do last++;
            while (last < lines.length && textOf(last) !== '```');
            const [start, end] = lines[index];
            /** @type {Range[]} */
            const shown =
                end - start > 3
                    ? [[start + 3, end], ...lines.slice(index + 1, last)]
                    : lines.slice(index + 1, last);
            const content = shown.flatMap(
                (range) => /** @type {Part[]} */ ([{ range, isLiteral: true }, '\n']),
            );
            parts.push({ tag: 'pre', parts: content });
        } else if (isQuoted(index)) {
            while (last + 1 < lines.length && isQuoted(last + 1)) last++;
            /** @type {Range[]} */
            const inner = lines
                .slice(index, last + 1)
                .map(([start, end]) => [start + (text[start + 1] === ' ' ? 2 : 1), end]);
            parts.push({ tag: 'blockquote', parts: blocks(text, inner, depth + 1) });
        } else {
            if (isAfterLine) parts.push('\n');
            for (const part of spans(text, lines[index])) parts.push(part);
        }
        isAfterLine = !isFence && !isQuoted(index);
    }
    return parts;
}

/** @param {string} text @param {number} start Where the styled text begins. */
export function parseStyling(text, start = 0) {
    /** @type {Range[]} */
    const lines = [];
    for (const line of text.slice(start).split('\n')) {
        lines.push([start, start + line.length]);
        start += line.length + 1;
    }
    return blocks(text, lines);
}
