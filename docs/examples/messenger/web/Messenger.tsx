// The messenger's screen: the two components, and around them flags, new groups and notifications.
import { type Chat, indexedDbStore } from "eider-client";
import { useChat, useLive } from "eider-client/react";
import { useEffect, useState } from "react";
import * as backend from "./backend.ts";
import { ChatView, Confirm, ConversationList } from "./components";
import { LogOut } from "./LogOut.tsx";
import { NewGroup } from "./NewGroup.tsx";
import { Notifications } from "./Notifications.tsx";
import { useOpenChat } from "./useOpenChat.ts";

const STATUS = {
  connecting: "Connecting…",
  online: "Connected",
  offline: "Reconnecting…",
  "logged-out": "Logged out",
  closed: "Closed",
};

export function Messenger({
  session,
  onLogout,
}: {
  session: backend.Session;
  /** Called after a logout in any tab, and with the reason if the server has refused the login. */
  onLogout: (reason?: string) => void;
}) {
  const chat = useChat({
    url: `${location.origin.replace("http", "ws")}/ws`,
    address: session.address,
    password: async () => (await backend.logIn(session.user)).token,
    store: indexedDbStore(),
    rewriteUploadUrl: (url) => session.filePath(url) ?? url,
  });
  const status = useLive(chat?.status);
  const { open, select, close } = useOpenChat(session.address);
  const [deleting, setDeleting] = useState<string[]>([]);
  const [showsArchive, setShowsArchive] = useState(false);

  useEffect(() => {
    const reconnect = () => chat?.reconnect();
    addEventListener("online", reconnect);
    return () => removeEventListener("online", reconnect);
  }, [chat]);

  useEffect(() => {
    if (status?.state === "logged-out") onLogout(status.error?.message);
  }, [status, onLogout]);

  if (!chat || !status) return null;

  /** A deletion is not queued. It fails if the server stays unreachable, or has a message that the user has not seen. */
  const deleteChat = async (address: string) => {
    setDeleting((all) => [...all, address]);
    try {
      await chat.conversation(address).delete();
      close();
    } catch (cause) {
      throw new Error(`The chat was not deleted. ${(cause as Error).message}`, { cause });
    } finally {
      setDeleting((all) => all.filter((one) => one !== address));
    }
  };

  const others = [...session.names.keys()].filter((address) => address !== chat.address);
  return (
    <div id="app">
      <div id="side">
        <header>
          <h2>{session.names.get(chat.address)}</h2>
          <small id="status" role="status">
            {(status.state !== "offline" && status.error?.message) || STATUS[status.state]}
          </small>
        </header>
        <ConversationList
          chat={chat}
          selected={open}
          onSelect={select}
          filter={({ archived }) => archived === showsArchive}
          suggestions={showsArchive ? [] : others}
          renderExtra={({ address }) => deleting.includes(address) && <em>Deleting the chat…</em>}
        />
        <button id="archive" onClick={() => setShowsArchive(!showsArchive)}>
          {showsArchive ? "Back to the chats" : "Archived chats"}
        </button>
        <NewGroup session={session} onCreated={select} />
        <footer id="account">
          <Notifications chat={chat} />
          <LogOut chat={chat} />
        </footer>
      </div>
      {open ? (
        <ChatView chat={chat} address={open} fileUrl={session.filePath} onClose={close}>
          {deleting.includes(open) ? (
            <em role="status">Deleting the chat…</em>
          ) : (
            <Actions chat={chat} address={open} onClose={close} onDelete={deleteChat} />
          )}
        </ChatView>
      ) : (
        <p id="welcome">Choose a conversation</p>
      )}
    </div>
  );
}

interface ActionsProps {
  chat: Chat;
  address: string;
  onClose: () => void;
  onDelete: (address: string) => void;
}

function Actions({ chat, address, onClose, onDelete }: ActionsProps) {
  const summary = useLive(chat.conversations)?.find((one) => one.address === address);
  const [question, setQuestion] = useState<{ latestKey?: string }>();
  if (!summary) return null;

  const { pinned, muted, archived, isGroup, latest } = summary;
  // A new message closes the dialog, which would hide it until it is deleted.
  const asksToDelete = question && question.latestKey === latest?.key;
  const conversation = chat.conversation(address);
  const markUnread = () => {
    // An open chat would mark itself as read again.
    onClose();
    return conversation.setFlags({ markedUnread: true });
  };
  return (
    <div id="actions">
      <button onClick={() => conversation.setFlags({ pinned: !pinned })}>
        {pinned ? "Unpin" : "Pin"}
      </button>
      <button onClick={() => conversation.setFlags({ muted: !muted })}>
        {muted ? "Unmute" : "Mute"}
      </button>
      <button onClick={() => conversation.setFlags({ archived: !archived })}>
        {archived ? "Unarchive" : "Archive"}
      </button>
      <button onClick={markUnread}>Mark unread</button>
      <button id="delete" onClick={() => setQuestion({ latestKey: latest?.key })}>
        Delete chat
      </button>
      {asksToDelete && (
        <Confirm
          question="Delete this chat?"
          action="Delete chat"
          onConfirm={() => onDelete(address)}
          onClose={() => setQuestion(undefined)}
        >
          Its messages disappear from all your devices, and this cannot be undone. Other people keep
          their copies.
          {isGroup && " You remain a member, but the group is hidden until somebody writes in it."}
        </Confirm>
      )}
    </div>
  );
}
