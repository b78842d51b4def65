// The button that logs out. A logout deletes the outbox, so it asks first if anything is unsent.
import type { Chat } from "eider-client";
import { useState } from "react";
import { Confirm } from "./components";

export function LogOut({ chat }: { chat: Chat }) {
  const [asks, setAsks] = useState(false);
  const logOut = () => chat.logout();
  return (
    <>
      <button id="logout" onClick={() => (chat.unsent.get().length > 0 ? setAsks(true) : logOut())}>
        Log out
      </button>
      {asks && (
        <Confirm
          question="Log out anyway?"
          action="Log out"
          onConfirm={logOut}
          onClose={() => setAsks(false)}
        >
          Some of your messages, edits or deletions have not reached the server. If you log out now,
          they are never sent.
        </Confirm>
      )}
    </>
  );
}
