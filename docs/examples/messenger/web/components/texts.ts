// Texts that several components show.
import type { Message } from "eider-client";

export const DELETED = "This message was deleted";

/** One line for a message in the list, or in a reply. */
export function previewOf(message: Pick<Message, "text" | "file" | "retracted">): string {
  if (message.retracted) return DELETED;
  return message.text || (message.file ? "Attachment" : "Message");
}
