// One message, with its ticks, its reactions and its menu.
import type { Message } from "eider-client";
import { memo, useRef, useState } from "react";
import { Attachment } from "./Attachment";
import { Avatar } from "./Avatar";
import { Confirm } from "./Confirm";
import { usePeople, useView } from "./context";
import { Editor, isEditable } from "./Editor";
import { LinkedText } from "./LinkedText";
import { DELETED, deletionOf, previewOf } from "./texts";

const EMOJIS = ["👍", "❤️", "😂", "😮", "🙏"];
const TICKS = {
  queued: ["Sending", "Sending"],
  sent: ["✓", "Sent"],
  delivered: ["✓✓", "Delivered"],
  read: ["✓✓", "Read"],
  failed: ["!", "Not sent"],
  unconfirmed: ["?", "Perhaps not sent"],
};

interface BubbleProps {
  message: Message;
  isBeingEdited: boolean;
}

/** A message remains the same object until it changes, so `memo` skips all the others. */
export const Bubble = memo(function Bubble({ message, isBeingEdited }: BubbleProps) {
  const { conversation, isGroup, attempt } = useView();
  const [showsMenu, setShowsMenu] = useState(false);
  const [asksToDelete, setAsksToDelete] = useState(false);
  const menuButton = useRef<HTMLButtonElement>(null);
  const { isOwn, time, isEdited, retracted, pendingChange } = message;

  function closeMenu() {
    setShowsMenu(false);
    // The chosen button disappears. Reply has already moved the focus to the field for a new message.
    if (document.activeElement?.closest(".chat-menu")) menuButton.current?.focus();
  }

  return (
    <li className={isOwn ? "chat-message chat-own" : "chat-message"}>
      {isGroup && !isOwn && <Sender message={message} />}
      {retracted ? (
        <em>{deletionOf(message)}</em>
      ) : (
        <Content message={message} isBeingEdited={isBeingEdited} />
      )}
      <footer>
        {!retracted && <Reactions message={message} />}
        <small>
          {isEdited && !retracted && "edited · "}
          {new Date(time).toLocaleTimeString([], { timeStyle: "short" })}
        </small>
        {(isOwn || pendingChange) && <Ticks message={message} />}
        {!retracted && (
          <button
            ref={menuButton}
            aria-label="Options"
            aria-expanded={showsMenu}
            onClick={() => setShowsMenu(!showsMenu)}
          >
            ⋯
          </button>
        )}
      </footer>
      {showsMenu && !retracted && (
        <Menu message={message} onChoice={closeMenu} onDelete={() => setAsksToDelete(true)} />
      )}
      {message.error && <Failure message={message} />}
      {asksToDelete && (
        <Confirm
          question="Delete this message?"
          action="Delete"
          onConfirm={() => attempt(conversation.retract(message))}
          onClose={() => setAsksToDelete(false)}
        >
          <blockquote>{previewOf(message)}</blockquote>
          It is deleted for everybody. This cannot be undone.
        </Confirm>
      )}
    </li>
  );
});

function Sender({ message: { sender, nickname } }: { message: Message }) {
  const { nameOf, pictureUrls } = usePeople();
  const name = nameOf({ address: sender, nickname });
  const url = sender && pictureUrls.get(sender);
  return (
    <strong>
      {url && <Avatar name={name} url={url} />}
      {name}
    </strong>
  );
}

function Content({ message, isBeingEdited }: BubbleProps) {
  const { renderExtra } = useView();
  const { text, file, moreFiles = [], replyTo, unsupported } = message;
  const body = isBeingEdited ? <Editor message={message} /> : text && <LinkedText text={text} />;
  return (
    <>
      {replyTo && <blockquote>{replyTo.isRetracted ? DELETED : previewOf(replyTo)}</blockquote>}
      {file && [file, ...moreFiles].map((one, index) => <Attachment key={index} file={one} />)}
      {unsupported ? <em>This app cannot show this message</em> : body}
      {renderExtra?.(message)}
    </>
  );
}

function Ticks({ message: { state, readBy, pendingChange } }: { message: Message }) {
  const { nameOf } = usePeople();
  const reached = readBy ? "read" : state;
  const shown = pendingChange ? "queued" : reached;
  const [sign, label] = TICKS[shown];
  const title = readBy && !pendingChange ? `Read by ${readBy.map(nameOf).join(", ")}` : label;
  return (
    <small className="chat-ticks" data-state={shown} role="img" aria-label={title} title={title}>
      {sign}
    </small>
  );
}

/** Returns a function that adds one of the user's reactions, or takes it back. */
function useToggleReaction(message: Message) {
  const { conversation, attempt } = useView();
  const own = message.reactions.filter(({ isOwn }) => isOwn).map(({ emoji }) => emoji);
  return (emoji: string) => {
    const emojis = own.includes(emoji) ? own.filter((one) => one !== emoji) : [...own, emoji];
    attempt(conversation.setReactions(message, emojis));
  };
}

function Reactions({ message }: { message: Message }) {
  const { nameOf } = usePeople();
  const toggle = useToggleReaction(message);
  return message.reactions.map(({ emoji, people = [], isOwn }) => (
    <button
      key={emoji}
      className="chat-reaction"
      aria-pressed={isOwn}
      title={people.map(nameOf).join(", ")}
      onClick={() => toggle(emoji)}
    >
      {emoji} {people.length}
    </button>
  ));
}

interface MenuProps {
  message: Message;
  onChoice: () => void;
  onDelete: () => void;
}

function Menu({ message, onChoice, onDelete }: MenuProps) {
  const { replyTo, edit } = useView();
  const toggle = useToggleReaction(message);
  const isStored = ["sent", "delivered", "read"].includes(message.state);
  return (
    <div className="chat-menu" onClick={onChoice}>
      {isStored &&
        EMOJIS.map((emoji) => (
          <button key={emoji} onClick={() => toggle(emoji)}>
            {emoji}
          </button>
        ))}
      {isStored && <button onClick={() => replyTo(message)}>Reply</button>}
      {isEditable(message) && <button onClick={() => edit(message)}>Edit</button>}
      {message.isOwn && <button onClick={onDelete}>Delete</button>}
    </div>
  );
}

/** The library repeats a message by itself after a lost connection. This is for one that was refused, or is in doubt. */
function Failure({ message }: { message: Message }) {
  const { conversation, attempt } = useView();
  const [asksToDiscard, setAsksToDiscard] = useState(false);
  const { state, error } = message;
  // In other states, the message has arrived, and its edit, reaction or deletion has failed.
  const isUnsent = state === "failed" || state === "unconfirmed";
  const [, label] = TICKS[state];
  // The error warns that the file may reveal a location, so the user can decide.
  const keepsMetadata = error?.code === "cannot-remove-location";
  return (
    <div className="chat-failure">
      <small role="alert">
        {isUnsent ? label : "Not changed"}: {error?.message}
      </small>
      <button onClick={() => attempt(conversation.retry(message, { keepsMetadata }))}>
        {keepsMetadata ? "Send anyway" : "Retry"}
      </button>
      <button onClick={() => setAsksToDiscard(true)}>Discard</button>
      {asksToDiscard && (
        <Confirm
          question={isUnsent ? "Discard this message?" : "Discard this change?"}
          action="Discard"
          onConfirm={() => attempt(conversation.discard(message))}
          onClose={() => setAsksToDiscard(false)}
        >
          You cannot retry it afterwards.
        </Confirm>
      )}
    </div>
  );
}
