// The field for a new message. Its text is the conversation's draft, which outlasts a reload.
import type { Attachment, Message } from "eider-client";
import { useLive } from "eider-client/react";
import { type KeyboardEvent, useEffect, useRef } from "react";
import { useView } from "./context";
import { previewOf } from "./texts";

/** The key code of a key that an input method has handled. Safari reports its Enter after the composition has ended. */
const INPUT_METHOD_KEY = 229;

async function attachmentOf(file: File): Promise<Attachment> {
  const picture = await createImageBitmap(file).catch(() => undefined);
  const { width, height } = picture ?? {};
  picture?.close();
  return { blob: file, name: file.name, type: file.type || undefined, width, height };
}

export function Composer({ original }: { original?: Message }) {
  const { conversation, replyTo, attempt } = useView();
  const draft = useLive(conversation.draft);
  const field = useRef<HTMLTextAreaElement>(null);
  const picker = useRef<HTMLInputElement>(null);

  useEffect(() => {
    if (original) field.current?.focus();
  }, [original]);

  function edit(text: string) {
    attempt(conversation.setDraft(text));
    conversation.setTyping(text !== "");
  }

  async function sendText() {
    const text = draft.trim();
    if (!text) return;
    attempt(conversation.setDraft(""));
    replyTo(undefined);
    try {
      await conversation.send({ text, replyTo: original });
    } catch (error) {
      // The message has not reached the outbox, so the field has its only copy.
      replyTo(original);
      await conversation.setDraft(draft + conversation.draft.get());
      throw error;
    }
  }

  async function sendFiles(files: File[]) {
    replyTo(undefined);
    for (const file of files) {
      const content = { attachment: await attachmentOf(file), replyTo: original };
      await conversation.send(content, { mayBeOvertaken: true });
    }
  }

  function onKeyDown(event: KeyboardEvent) {
    if (event.nativeEvent.isComposing || event.keyCode === INPUT_METHOD_KEY) return;
    if (event.key === "Escape") replyTo(undefined);
    if (event.key !== "Enter" || event.shiftKey) return;
    event.preventDefault();
    attempt(sendText());
  }

  return (
    <div className="chat-composer">
      {original && (
        <div className="chat-reply">
          <blockquote>{previewOf(original)}</blockquote>
          <button aria-label="Cancel the reply" onClick={() => replyTo(undefined)}>
            ×
          </button>
        </div>
      )}
      <input
        ref={picker}
        type="file"
        multiple
        hidden
        onChange={({ currentTarget }) => {
          attempt(sendFiles([...(currentTarget.files ?? [])]));
          currentTarget.value = "";
        }}
      />
      <button onClick={() => picker.current?.click()}>Attach</button>
      <textarea
        ref={field}
        rows={1}
        dir="auto"
        placeholder="Message"
        aria-label="Message"
        value={draft}
        onChange={(event) => edit(event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <button onClick={() => attempt(sendText())}>Send</button>
    </div>
  );
}
