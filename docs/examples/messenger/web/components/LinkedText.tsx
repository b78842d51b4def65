// A message's text, in which web addresses are links.
import { findLinks } from "eider-client";
import type { ReactNode } from "react";

export function LinkedText({ text }: { text: string }) {
  const parts: ReactNode[] = [];
  let position = 0;
  for (const { start, end, url } of findLinks(text)) {
    if (!url.startsWith("http")) continue;
    parts.push(
      text.slice(position, start),
      <a key={start} href={url} target="_blank" rel="noreferrer">
        {text.slice(start, end)}
      </a>,
    );
    position = end;
  }
  return <p dir="auto">{[...parts, text.slice(position)]}</p>;
}
