// The messenger's screen: the two components, and around them flags, new groups and notifications.
import { type Chat, indexedDbStore } from "eider-client";
import { useChat, useLive } from "eider-client/react";
import { useEffect, useState } from "react";
import * as backend from "./backend.ts";
import { ChatView, ConversationList } from "./components";
import { NewGroup } from "./NewGroup.tsx";
import { Notifications, unsubscribe } from "./Notifications.tsx";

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
  onLogout: () => void;
}) {
  const chat = useChat({
    url: `${location.origin.replace("http", "ws")}/ws`,
    address: session.address,
    password: async () => (await backend.logIn(session.user)).token,
    store: indexedDbStore(),
    rewriteUploadUrl: (url) => backend.filePath(url) ?? url,
  });
  const status = useLive(chat?.status);
  const [open, setOpen] = useState<string>();
  const [showsArchive, setShowsArchive] = useState(false);

  useEffect(() => {
    const reconnect = () => chat?.reconnect();
    addEventListener("online", reconnect);
    return () => removeEventListener("online", reconnect);
  }, [chat]);

  if (!chat || !status) return null;
  const logOut = () => Promise.all([chat.logout(), unsubscribe()]).finally(onLogout);
  const others = [...session.names.keys()].filter((address) => address !== chat.address);
  return (
    <div id="app">
      <aside>
        <header>
          <h1>{session.names.get(chat.address)}</h1>
          <small id="status" role="status">
            {(status.state !== "offline" && status.error?.message) || STATUS[status.state]}
          </small>
        </header>
        <ConversationList
          chat={chat}
          selected={open}
          onSelect={setOpen}
          filter={({ archived }) => archived === showsArchive}
          suggestions={showsArchive ? [] : others}
        />
        <button id="archive" onClick={() => setShowsArchive(!showsArchive)}>
          {showsArchive ? "Back to the chats" : "Archived chats"}
        </button>
        <NewGroup session={session} onCreated={setOpen} />
        <footer>
          <Notifications chat={chat} />
          <button id="logout" onClick={logOut}>
            Log out
          </button>
        </footer>
      </aside>
      {open ? (
        <ChatView
          chat={chat}
          address={open}
          fileUrl={backend.filePath}
          onClose={() => setOpen(undefined)}
        >
          <Actions chat={chat} address={open} onClose={() => setOpen(undefined)} />
        </ChatView>
      ) : (
        <p id="welcome">Choose a conversation</p>
      )}
    </div>
  );
}

function Actions({ chat, address, onClose }: { chat: Chat; address: string; onClose: () => void }) {
  const summary = useLive(chat.conversations)?.find((one) => one.address === address);
  if (!summary) return null;

  const { pinned, muted, archived } = summary;
  const conversation = chat.conversation(address);
  // An open chat would mark itself as read again.
  const afterClosing = (act: () => Promise<void>) => () => {
    onClose();
    return act();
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
      <button onClick={afterClosing(() => conversation.setFlags({ markedUnread: true }))}>
        Mark unread
      </button>
      <button onClick={afterClosing(() => conversation.delete())}>Delete chat</button>
    </div>
  );
}
