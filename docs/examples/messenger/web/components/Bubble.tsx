// One message, with its ticks, its reactions and its menu.
import type { Message } from "eider-client";
import { useState } from "react";
import { Attachment } from "./Attachment";
import { Avatar } from "./Avatar";
import { useView } from "./context";
import { DELETED, previewOf } from "./texts";

const EMOJIS = ["👍", "❤️", "😂", "😮", "🙏"];
const TICKS = {
  queued: ["Sending", "Sending"],
  sent: ["✓", "Sent"],
  delivered: ["✓✓", "Delivered"],
  read: ["✓✓", "Read"],
  failed: ["!", "Not sent"],
  unconfirmed: ["?", "Perhaps not sent"],
};

export function Bubble({ message }: { message: Message }) {
  const { isGroup } = useView();
  const [showsMenu, setShowsMenu] = useState(false);
  const { isOwn, time, isEdited, retracted } = message;

  return (
    <li className={isOwn ? "chat-message chat-own" : "chat-message"}>
      {isGroup && !isOwn && <Sender message={message} />}
      {retracted ? <em>{DELETED}</em> : <Content message={message} />}
      <footer>
        {!retracted && <Reactions message={message} />}
        <small>
          {isEdited && "edited · "}
          {new Date(time).toLocaleTimeString([], { timeStyle: "short" })}
        </small>
        {isOwn && <Ticks message={message} />}
        {!retracted && (
          <button
            aria-label="Options"
            aria-expanded={showsMenu}
            onClick={() => setShowsMenu(!showsMenu)}
          >
            ⋯
          </button>
        )}
      </footer>
      {showsMenu && !retracted && <Menu message={message} onChoice={() => setShowsMenu(false)} />}
      <Failure message={message} />
    </li>
  );
}

function Sender({ message: { sender, nickname } }: { message: Message }) {
  const { nameOf, pictureUrls } = useView();
  const name = nameOf({ address: sender, nickname });
  const url = sender && pictureUrls.get(sender);
  return (
    <strong>
      {url && <Avatar name={name} url={url} />}
      {name}
    </strong>
  );
}

function Content({ message }: { message: Message }) {
  const { renderExtra } = useView();
  const { text, file, moreFiles = [], replyTo, unsupported } = message;
  return (
    <>
      {replyTo && <blockquote>{replyTo.isRetracted ? DELETED : previewOf(replyTo)}</blockquote>}
      {file && [file, ...moreFiles].map((one, index) => <Attachment key={index} file={one} />)}
      {unsupported ? <em>This app cannot show this message</em> : text && <p dir="auto">{text}</p>}
      {renderExtra?.(message)}
    </>
  );
}

function Ticks({ message: { state, readBy } }: { message: Message }) {
  const { nameOf } = useView();
  const shown = readBy ? "read" : state;
  const [sign, label] = TICKS[shown];
  const title = readBy ? `Read by ${readBy.map(nameOf).join(", ")}` : label;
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
  const { nameOf } = useView();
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

function Menu({ message, onChoice }: { message: Message; onChoice: () => void }) {
  const { conversation, replyTo, attempt } = useView();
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
      {message.isOwn && (
        <button onClick={() => attempt(conversation.retract(message))}>Delete</button>
      )}
    </div>
  );
}

/** The library repeats a message by itself after a lost connection. This is for one that was refused, or is in doubt. */
function Failure({ message }: { message: Message }) {
  const { conversation, attempt } = useView();
  if (!message.error) return null;
  return (
    <div className="chat-failure" role="alert">
      <small>
        {message.state === "unconfirmed" ? "Perhaps not sent" : "Not sent"}: {message.error.message}
      </small>
      <button onClick={() => attempt(conversation.retry(message))}>Retry</button>
      <button onClick={() => attempt(conversation.discard(message))}>Discard</button>
    </div>
  );
}
