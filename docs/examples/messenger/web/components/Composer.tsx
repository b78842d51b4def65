// The field for a new message. Its text is the conversation's draft, which outlasts a reload.
import type { Attachment, Message } from "eider-client";
import { useLive } from "eider-client/react";
import { type RefObject, useRef } from "react";
import { useView } from "./context";
import { onKeys } from "./keys";
import { previewOf } from "./texts";

async function attachmentOf(file: File): Promise<Attachment> {
  const picture = await createImageBitmap(file).catch(() => undefined);
  const { width, height } = picture ?? {};
  picture?.close();
  return { blob: file, name: file.name, type: file.type || undefined, width, height };
}

interface ComposerProps {
  field: RefObject<HTMLTextAreaElement | null>;
  /** The message that the user is answering. */
  original?: Message;
  /** The message that Arrow Up edits. */
  lastEditable?: Message;
}

export function Composer({ field, original, lastEditable }: ComposerProps) {
  const { conversation, replyTo, edit, attempt } = useView();
  const draft = useLive(conversation.draft);
  const picker = useRef<HTMLInputElement>(null);
  const lastSending = useRef<Promise<unknown>>(Promise.resolve());

  /** Measuring a photo takes time, and the next message must not pass it meanwhile. */
  function inTurn(send: () => Promise<unknown>) {
    return (lastSending.current = lastSending.current.then(send, send));
  }

  function changeDraft(text: string) {
    attempt(conversation.setDraft(text));
    conversation.setTyping(text !== "");
  }

  async function sendText() {
    const text = draft.trim();
    if (!text) return;
    attempt(conversation.setDraft(""));
    replyTo(undefined);
    try {
      await inTurn(() => conversation.send({ text, replyTo: original }));
    } catch (error) {
      // The message has not reached the outbox, so the field has its only copy.
      replyTo(original);
      await conversation.setDraft(draft + conversation.draft.get());
      throw error;
    }
  }

  async function sendFiles(files: File[]) {
    replyTo(undefined);
    const failures: string[] = [];
    const sendings = files.map((file) =>
      inTurn(async () =>
        conversation.send({ attachment: await attachmentOf(file), replyTo: original }),
      ).catch((reason: Error) => failures.push(`${file.name} was not sent: ${reason.message}`)),
    );
    await Promise.all(sendings);
    if (failures.length > 0) throw new Error(failures.join(" "));
  }

  const onKeyDown = onKeys({
    Enter: () => attempt(sendText()),
    Escape: () => replyTo(undefined),
    ArrowUp: !draft && lastEditable ? () => edit(lastEditable) : undefined,
  });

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
        onChange={(event) => changeDraft(event.currentTarget.value)}
        onKeyDown={onKeyDown}
      />
      <button onClick={() => attempt(sendText())}>Send</button>
    </div>
  );
}
