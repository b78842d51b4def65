// The values that the parts of one ChatView share. A new value renders all of its readers again, so neither follows the messages.
import type { Conversation, Message, Person } from "eider-client";
import { createContext, type ReactNode, useContext } from "react";

export interface View {
  conversation: Conversation;
  isGroup: boolean;
  fileUrl: (url: string) => string | undefined;
  renderExtra?: (message: Message) => ReactNode;
  replyTo: (message: Message | undefined) => void;
  edit: (message: Message | undefined) => void;
  /** If the work fails, shows the error until the user closes it. */
  attempt: (work: Promise<unknown>) => void;
}

/** This changes whenever another person appears in the chat, so only the small parts that show names read it. */
export interface People {
  nameOf: (person: Person) => string;
  pictureUrls: ReadonlyMap<string, string>;
}

export const ViewContext = createContext<View | undefined>(undefined);
export const PeopleContext = createContext<People | undefined>(undefined);

function provided<T>(value: T | undefined): T {
  if (!value) throw new Error("This component works only inside ChatView");
  return value;
}

export const useView = () => provided(useContext(ViewContext));
export const usePeople = () => provided(useContext(PeopleContext));
