// One conversation: its title, its messages and the field for a new one.
import type { Chat, ConversationSummary, Message, Person } from "eider-client";
import { useLive, useNames, usePictureUrls, useTimeline } from "eider-client/react";
import { type ReactNode, useState } from "react";
import { Composer } from "./Composer";
import { type View, ViewContext } from "./context";
import { History } from "./History";
import { groupIdOf } from "./texts";

export interface ChatViewProps {
  chat: Chat;
  address: string;
  /** Returns the URL from which a file is loaded, or undefined for a site that you do not trust. Senders choose these URLs. */
  fileUrl: (url: string) => string | undefined;
  /** Your own content in a message, such as an offer. */
  renderExtra?: (message: Message) => ReactNode;
  /** Your own content beside the title, such as an order's price. A chat has a summary once it is in the list. */
  renderHeader?: (summary: ConversationSummary) => ReactNode;
  /** Your own content beside the title that needs no summary. */
  children?: ReactNode;
  /** Called by the button that leads back to the list on a narrow screen. */
  onClose?: () => void;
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

/** A group leaves the list when the user is removed from it. Its open chat keeps the title and the senders' names. */
function useLastSummary(chat: Chat, address: string) {
  const current = useLive(chat.conversations)?.find((one) => one.address === address);
  const [last, setLast] = useState(current);
  if (current && current !== last) setLast(current);
  return current ?? last;
}

function OpenChat(props: ChatViewProps) {
  const { chat, address, fileUrl, renderExtra, renderHeader, children, onClose } = props;
  const conversation = chat.conversation(address);
  const timeline = useTimeline(conversation);
  const summary = useLastSummary(chat, conversation.address);
  const status = useLive(chat.status);
  const typists = useLive(conversation.typists);
  const [original, setOriginal] = useState<Message>();
  const [error, setError] = useState<string>();

  const people: Person[] = [{ address }, ...typists, ...timeline.messages.flatMap(peopleIn)];
  const names = useNames(
    chat,
    people.map((person) => person.address),
  );
  const isGroup = summary?.isGroup ?? false;
  const pictureUrls = usePictureUrls(
    chat,
    isGroup ? timeline.messages.map(({ sender }) => sender) : [],
  );
  const view: View = {
    conversation,
    isGroup,
    nameOf: ({ address, nickname }) => (address ? names.get(address) : nickname) ?? "",
    pictureUrls,
    fileUrl,
    renderExtra,
    replyTo: setOriginal,
    attempt(work) {
      setError(undefined);
      work.catch((reason: Error) => setError(reason.message));
    },
  };
  const typing = typists.map(view.nameOf).join(", ");
  const isOutside = summary?.left || timeline.error?.code === "forbidden";
  const problem = error ?? (isOutside ? undefined : timeline.error?.message);

  return (
    <ViewContext.Provider value={view}>
      <section className="chat-view">
        <header>
          {onClose && (
            <button className="chat-back" aria-label="Back to the list" onClick={onClose}>
              ←
            </button>
          )}
          <h2>{summary?.name ?? (isGroup ? groupIdOf(address) : names.get(address))}</h2>
          <small className="chat-activity" role="status">
            {status.state === "online"
              ? typing && `${typing} ${typists.length > 1 ? "are" : "is"} typing…`
              : "Not connected"}
          </small>
          {summary && renderHeader?.(summary)}
          {children}
        </header>
        <History timeline={timeline} />
        {problem && (
          <p className="chat-error" role="alert">
            {problem}
          </p>
        )}
        {isOutside ? (
          <p className="chat-note">You are not a member of this group</p>
        ) : (
          <Composer original={original} />
        )}
      </section>
    </ViewContext.Provider>
  );
}
