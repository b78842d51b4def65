// The list of conversations, with previews and unread counts.
import type { Chat, ConversationSummary } from "eider-client";
import { useLive, useNames } from "eider-client/react";
import type { ReactNode } from "react";
import { Avatar } from "./Avatar";
import { groupIdOf, previewOf } from "./texts";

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

/** The server counts no further. */
const UNREAD_MAX = 100;

const UNSENT = { queued: "Sending…", failed: "Not sent", unconfirmed: "Perhaps not sent" };

type Row = Partial<ConversationSummary> & { address: string; extra?: ReactNode };

const pictureOf = ({ data, pictureUrl }: Row) =>
  typeof data?.picture_url === "string" ? data.picture_url : pictureUrl;

export function ConversationList(props: ConversationListProps) {
  const { chat, selected, onSelect, suggestions = [], renderExtra } = props;
  const { filter = ({ archived }) => !archived } = props;
  const summaries = useLive(chat.conversations);
  const contacts = useLive(chat.people.contacts);
  const status = useLive(chat.status);

  const listed = new Set(summaries?.map(({ address }) => address));
  const rows: Row[] = [
    ...(summaries ?? []).filter(filter).map((one) => ({ ...one, extra: renderExtra?.(one) })),
    ...suggestions.filter((address) => !listed.has(address)).map((address) => ({ address })),
  ];
  const names = useNames(
    chat,
    rows.map(({ address, name, isGroup }) => (name || isGroup ? undefined : address)),
  );
  const online = new Set(
    contacts.filter(({ presence }) => presence !== "offline").map(({ address }) => address),
  );

  const isLoggedOut = status.state === "logged-out";
  let note;
  if (isLoggedOut) note = status.error?.message ?? "Logged out";
  else if (!summaries) note = status.error?.message ?? "Loading…";
  else if (rows.length === 0) note = "No conversations";

  return (
    <nav className="chat-list" aria-label="Conversations" aria-busy={!summaries}>
      {note && (
        <p className="chat-note" role="status">
          {note}
        </p>
      )}
      {summaries &&
        !isLoggedOut &&
        rows.map((row) => {
          const { address, isGroup, unread = 0, latest, unsentState, pinned, muted, extra } = row;
          // A remote server can refuse a message after it has left the outbox.
          const unsent = latest?.state === "failed" ? "failed" : unsentState;
          const name = row.name ?? (isGroup ? groupIdOf(address) : names.get(address));
          return (
            <button
              key={address}
              className={muted ? "chat-muted" : undefined}
              aria-current={address === selected}
              onClick={() => onSelect(address)}
            >
              <Avatar name={name} url={pictureOf(row)} />
              <strong className={online.has(address) ? "chat-online" : undefined}>{name}</strong>
              <span className="chat-unread">{unread >= UNREAD_MAX ? "99+" : unread || ""}</span>
              <small className={pinned ? "chat-pinned" : undefined}>
                {latest ? previewOf(latest) : "No messages yet"}
              </small>
              {unsent && (
                <em className="chat-unsent" data-state={unsent}>
                  {UNSENT[unsent]}
                </em>
              )}
              {extra}
            </button>
          );
        })}
    </nav>
  );
}
