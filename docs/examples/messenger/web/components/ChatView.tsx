// One conversation: its title, its messages and the field for a new one.
import type { Chat, ConversationSummary, Message, Person } from "eider-client";
import { useLive, useNames, usePictureUrls, useTimeline } from "eider-client/react";
import { type ReactNode, useMemo, useRef, useState } from "react";
import { Composer } from "./Composer";
import { type People, PeopleContext, type View, ViewContext } from "./context";
import { isEditable } from "./Editor";
import { History } from "./History";
import { groupIdOf } from "./texts";
import { useReply } from "./useReply";

/** Another `fileUrl` or `renderExtra` renders all messages again, so define them outside your component, or use `useCallback`. */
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

export function ChatView(props: ChatViewProps) {
  const { state } = useLive(props.chat.status);
  if (state === "logged-out") return null;
  // The key keeps an edit and the scroll position from moving to another conversation.
  return <OpenChat key={`${props.chat.address} ${props.address}`} {...props} />;
}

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

function useNamesAndPictures(chat: Chat, named: Person[], pictured: readonly Message[]): People {
  const names = useNames(
    chat,
    named.map(({ address }) => address),
  );
  const pictureUrls = usePictureUrls(
    chat,
    pictured.map(({ sender }) => sender),
  );
  return useMemo(
    () => ({
      nameOf: ({ address, nickname }) => (address ? names.get(address) : nickname) ?? "",
      pictureUrls,
    }),
    [names, pictureUrls],
  );
}

function OpenChat(props: ChatViewProps) {
  const { chat, address, fileUrl, renderExtra, renderHeader, children, onClose } = props;
  const conversation = chat.conversation(address);
  const timeline = useTimeline(conversation);
  const summary = useLastSummary(chat, conversation.address);
  const isOnline = useLive(chat.status).state === "online";
  const typists = useLive(conversation.typists);
  const [original, setOriginal] = useReply(conversation, timeline);
  const [editedKey, setEditedKey] = useState<string>();
  const [error, setError] = useState<string>();
  const field = useRef<HTMLTextAreaElement>(null);

  const { messages } = timeline;
  const isGroup = summary?.isGroup ?? false;
  const named = [{ address }, ...typists, ...messages.flatMap(peopleIn)];
  const people = useNamesAndPictures(chat, named, isGroup ? messages : []);
  const view = useMemo<View>(
    () => ({
      conversation,
      isGroup,
      fileUrl,
      renderExtra,
      replyTo(message) {
        setOriginal(message);
        if (message) field.current?.focus();
      },
      edit(message) {
        setEditedKey(message?.key);
        if (!message) field.current?.focus();
      },
      attempt(work) {
        work.catch((reason: Error) => setError(reason.message));
      },
    }),
    [conversation, isGroup, fileUrl, renderExtra, setOriginal],
  );
  const typing = typists.map(people.nameOf).join(", ");
  const isOutside = summary?.left || timeline.error?.code === "forbidden";
  const problem = error ?? (isOutside ? undefined : timeline.error?.message);

  return (
    <ViewContext value={view}>
      <section className="chat-view">
        <header>
          {onClose && (
            <button className="chat-back" aria-label="Back to the list" onClick={onClose}>
              ←
            </button>
          )}
          <h2>{summary?.name ?? (isGroup ? groupIdOf(address) : people.nameOf({ address }))}</h2>
          <small className="chat-activity" role="status">
            {isOnline
              ? typing && `${typing} ${typists.length > 1 ? "are" : "is"} typing…`
              : "Not connected"}
          </small>
          {summary && renderHeader?.(summary)}
          {children}
        </header>
        <PeopleContext value={people}>
          <History timeline={timeline} editedKey={editedKey} isOnline={isOnline} />
        </PeopleContext>
        {problem && (
          <p className="chat-error" role="alert">
            {problem} {error && <button onClick={() => setError(undefined)}>Close</button>}
          </p>
        )}
        {isOutside ? (
          <p className="chat-note">You are not a member of this group</p>
        ) : (
          <Composer
            field={field}
            original={original}
            lastEditable={messages.findLast(isEditable)}
          />
        )}
      </section>
    </ViewContext>
  );
}
