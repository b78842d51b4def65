// Texts that several components show.
import type { FileInfo, Message } from "eider-client";

export const DELETED = "This message was deleted";

/** The library shows a deletion at once, but the others keep the message until the server has it. */
export const deletionOf = ({ pendingChange }: Pick<Message, "pendingChange">) =>
  pendingChange === "retraction" ? "Deleting…" : DELETED;

/** The title of a group without a name. The server reports the same one once the group is opened. */
export const groupIdOf = (address: string) => address.split("@")[0];

export const isPhoto = ({ name, type }: FileInfo) =>
  type ? type.startsWith("image/") : /\.(png|jpe?g|gif|webp)$/i.test(name);

export function sizeOf(bytes: number): string {
  const kib = bytes / 1024;
  return kib < 1024 ? `${kib.toFixed(1)} KiB` : `${(kib / 1024).toFixed(1)} MiB`;
}

/** One line for a message in the list, or in a reply. */
export function previewOf(
  message: Pick<Message, "text" | "file" | "retracted" | "pendingChange">,
): string {
  const { text, file, retracted, pendingChange } = message;
  if (retracted || pendingChange === "retraction") return deletionOf(message);
  if (text) return text;
  if (file) return isPhoto(file) ? "Photo" : file.name;
  return "Message";
}
