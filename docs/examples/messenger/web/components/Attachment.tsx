// A photo, a link to a file, or the progress of an upload.
import type { Message } from "eider-client";
import { useState } from "react";
import { useView } from "./context";
import { isPhoto, sizeOf } from "./texts";

const PHOTO_HEIGHT_PIXELS = 180;

export function Attachment({ file }: { file: NonNullable<Message["file"]> }) {
  const { fileUrl } = useView();
  const [isBroken, setIsBroken] = useState(false);
  const { name, size, url, width, height, progress } = file;
  if (!url) {
    return (
      <label>
        {name} <progress value={progress} />
      </label>
    );
  }

  // Loading a URL tells its site the user's IP address, so a file on another site is only shown as its address.
  const trusted = fileUrl(url);
  if (!trusted) return <span>{url}</span>;

  if (!isPhoto(file) || isBroken) {
    return (
      <span>
        <a href={trusted} target="_blank" rel="noreferrer">
          {name}
        </a>{" "}
        {size !== undefined && <small>{sizeOf(size)}</small>}
      </span>
    );
  }

  // With its dimensions, a photo takes its space before it has loaded.
  const space =
    width && height
      ? { width: width * Math.min(1, PHOTO_HEIGHT_PIXELS / height), aspectRatio: width / height }
      : {};
  const style = { ...space, maxHeight: PHOTO_HEIGHT_PIXELS };
  return (
    <a href={trusted} target="_blank" rel="noreferrer">
      <img src={trusted} alt={name} style={style} onError={() => setIsBroken(true)} />
    </a>
  );
}
