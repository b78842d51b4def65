// A round picture, or the first letter of a name. Only your backend can set a picture's URL, so it needs no check.
import { useState } from "react";

export function Avatar({ name = "", url }: { name?: string; url?: string }) {
  const [brokenUrl, setBrokenUrl] = useState<string>();
  const [initial] = name;
  return (
    <span className="chat-avatar" aria-hidden>
      {url && url !== brokenUrl ? (
        <img src={url} alt="" loading="lazy" onError={() => setBrokenUrl(url)} />
      ) : (
        initial
      )}
    </span>
  );
}
