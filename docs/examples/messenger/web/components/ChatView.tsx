// One conversation: its title, its messages and the field for a new one.
import type { Chat, Message, Person } from "eider-client";
import { useLive, useNames, useTimeline } from "eider-client/react";
import { type ReactNode, useState } from "react";
import { Composer } from "./Composer";
import { type View, ViewContext } from "./context";
import { History } from "./History";

export interface ChatViewProps {
  chat: Chat;
  address: string;
  /** Returns the URL from which a file is loaded, or undefined for a site that you do not trust. Senders choose these URLs. */
  fileUrl: (url: string) => string | undefined;
  /** Your own content in a message, such as an offer. */
  renderExtra?: (message: Message) => ReactNode;
  /** Your own content beside the title. */
  children?: ReactNode;
}

/** The key keeps a reply and the scroll position from moving to another conversation. */
export const ChatView = (props: ChatViewProps) => (
  <OpenChat key={`${props.chat.address} ${props.address}`} {...props} />
);

const peopleIn = ({ sender, readBy = [], reactions }: Message): Person[] => [
  { address: sender },
  ...readBy,
  ...reactions.flatMap(({ people = [] }) => people),
];

function OpenChat({ chat, address, fileUrl, renderExtra, children }: ChatViewProps) {
  const conversation = chat.conversation(address);
  const timeline = useTimeline(conversation);
  const summary = useLive(chat.conversations)?.find((one) => one.address === conversation.address);
  const status = useLive(chat.status);
  const typists = useLive(conversation.typists);
  const [original, setOriginal] = useState<Message>();
  const [error, setError] = useState<string>();

  const people: Person[] = [{ address }, ...typists, ...timeline.messages.flatMap(peopleIn)];
  const names = useNames(
    chat,
    people.map((person) => person.address),
  );
  const view: View = {
    conversation,
    isGroup: summary?.isGroup ?? false,
    nameOf: ({ address, nickname }) => (address ? names.get(address) : nickname) ?? "",
    fileUrl,
    renderExtra,
    replyTo: setOriginal,
    attempt(work) {
      setError(undefined);
      work.catch((reason: Error) => setError(reason.message));
    },
  };
  const typing = typists.map(view.nameOf).join(", ");
  const problem = error ?? timeline.error?.message;

  return (
    <ViewContext.Provider value={view}>
      <section className="chat-view">
        <header>
          <h2>{summary?.name ?? names.get(address)}</h2>
          <small className="chat-activity" role="status">
            {status.state === "online"
              ? typing && `${typing} ${typists.length > 1 ? "are" : "is"} typing…`
              : "Not connected"}
          </small>
          {children}
        </header>
        <History timeline={timeline} />
        {problem && (
          <p className="chat-error" role="alert">
            {problem}
          </p>
        )}
        <Composer original={original} />
      </section>
    </ViewContext.Provider>
  );
}
