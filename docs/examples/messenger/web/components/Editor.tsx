// The field that replaces a message's text while the user edits it. It leaves the conversation's draft alone.
import type { Message } from "eider-client";
import { useEffect, useRef, useState } from "react";
import { useView } from "./context";
import { onKeys } from "./keys";

export function isEditable({ isOwn, text, file, moreFiles, retracted, state }: Message): boolean {
  const isUploading = file && !file.url;
  return isOwn && text !== "" && !retracted && !isUploading && !moreFiles && state !== "failed";
}

export function Editor({ message }: { message: Message }) {
  const { conversation, edit, attempt } = useView();
  const [text, setText] = useState(message.text);
  const field = useRef<HTMLTextAreaElement>(null);
  const newText = text.trim();

  useEffect(() => {
    const end = field.current?.value.length ?? 0;
    field.current?.setSelectionRange(end, end);
    field.current?.focus();
  }, []);

  const close = () => edit(undefined);

  async function save() {
    if (!newText) return;
    if (newText !== message.text) await conversation.edit(message, newText);
    close();
  }

  return (
    <div className="chat-editor">
      <textarea
        ref={field}
        dir="auto"
        aria-label="Edit the message"
        value={text}
        onChange={(event) => setText(event.currentTarget.value)}
        onKeyDown={onKeys({ Enter: () => attempt(save()), Escape: close })}
      />
      <button onClick={close}>Cancel</button>
      <button disabled={!newText} onClick={() => attempt(save())}>
        Save
      </button>
    </div>
  );
}
