// The values that the parts of one ChatView share.
import type { Conversation, Message, Person } from "eider-client";
import { createContext, type ReactNode, useContext } from "react";

export interface View {
  conversation: Conversation;
  isGroup: boolean;
  nameOf: (person: Person) => string;
  pictureUrls: ReadonlyMap<string, string>;
  fileUrl: (url: string) => string | undefined;
  renderExtra?: (message: Message) => ReactNode;
  replyTo: (message: Message | undefined) => void;
  /** Shows the error if the work fails. */
  attempt: (work: Promise<unknown>) => void;
}

export const ViewContext = createContext<View | undefined>(undefined);

export function useView(): View {
  const view = useContext(ViewContext);
  if (!view) throw new Error("This component works only inside ChatView");
  return view;
}
