// The list of conversations, with previews and unread counts.
import type { Chat, ConversationSummary } from "eider-client";
import { useLive, useNames } from "eider-client/react";
import type { ReactNode } from "react";
import { previewOf } from "./texts";

export interface ConversationListProps {
  chat: Chat;
  selected?: string;
  onSelect: (address: string) => void;
  /** The default leaves out the archived conversations. */
  filter?: (summary: ConversationSummary) => boolean;
  /** The addresses of people who are listed at the end, unless the user already has a conversation with them. */
  suggestions?: readonly string[];
  /** Your own content in a row, such as an order's price. */
  renderExtra?: (summary: ConversationSummary) => ReactNode;
}

type Row = Partial<ConversationSummary> & { address: string; extra?: ReactNode };

export function ConversationList(props: ConversationListProps) {
  const { chat, selected, onSelect, suggestions = [], renderExtra } = props;
  const { filter = ({ archived }) => !archived } = props;
  const summaries = useLive(chat.conversations);
  const contacts = useLive(chat.people.contacts);

  const listed = new Set(summaries?.map(({ address }) => address));
  const rows: Row[] = [
    ...(summaries ?? []).filter(filter).map((one) => ({ ...one, extra: renderExtra?.(one) })),
    ...suggestions.filter((address) => !listed.has(address)).map((address) => ({ address })),
  ];
  const names = useNames(
    chat,
    rows.map(({ address, name }) => (name ? undefined : address)),
  );
  const online = new Set(
    contacts.filter(({ presence }) => presence !== "offline").map(({ address }) => address),
  );

  return (
    <nav className="chat-list" aria-label="Conversations" aria-busy={!summaries}>
      {summaries &&
        rows.map(
          ({
            address,
            name = names.get(address),
            pictureUrl,
            unread,
            latest,
            pinned,
            muted,
            extra,
          }) => (
            <button
              key={address}
              className={muted ? "chat-muted" : undefined}
              aria-current={address === selected}
              onClick={() => onSelect(address)}
            >
              <Avatar name={name} url={pictureUrl} />
              <strong className={online.has(address) ? "chat-online" : undefined}>{name}</strong>
              <span className="chat-unread">{unread || ""}</span>
              <small className={pinned ? "chat-pinned" : undefined}>
                {latest ? previewOf(latest) : "No messages yet"}
              </small>
              {extra}
            </button>
          ),
        )}
    </nav>
  );
}

/** Only your backend can set a picture's URL, so it needs no check. */
function Avatar({ name = "", url }: { name?: string; url?: string }) {
  const [initial] = name;
  return (
    <span className="chat-avatar" aria-hidden>
      {url ? <img src={url} alt="" loading="lazy" /> : initial}
    </span>
  );
}
