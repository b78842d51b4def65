// A message's text, in which HTTP(S) URLs are links.

/** A URL can contain pairs of parentheses. Punctuation at its end belongs to the sentence. */
const URL_PATTERN = /(https?:\/\/(?:[^\s<>"()]|\([^\s<>"()]*\))+(?<![.,;:!?']))/i;

export function LinkedText({ text }: { text: string }) {
  // `split` puts the matches at the odd positions.
  const parts = text.split(URL_PATTERN).map((part, index) =>
    index % 2 === 0 ? (
      part
    ) : (
      <a key={index} href={part} target="_blank" rel="noreferrer">
        {part}
      </a>
    ),
  );
  return <p dir="auto">{parts}</p>;
}
