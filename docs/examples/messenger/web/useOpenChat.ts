// Keeps the open chat in the tab's history, so that Back leads to the list, and a reload returns to the chat.
import { useEffect, useState } from "react";

/** An entry can be left over from another user's login. */
const openChatOf = (account: string): string | undefined =>
  history.state?.account === account ? history.state.address : undefined;

export function useOpenChat(account: string) {
  const [open, setOpen] = useState(openChatOf(account));

  useEffect(() => {
    const follow = () => setOpen(openChatOf(account));
    addEventListener("popstate", follow);
    return () => removeEventListener("popstate", follow);
  }, [account]);

  function select(address: string) {
    if (openChatOf(account)) history.replaceState({ account, address }, "");
    else history.pushState({ account, address }, "");
    setOpen(address);
  }

  function close() {
    // The user may have left the chat while the caller was waiting for the server.
    if (openChatOf(account) !== open) return;
    setOpen(undefined);
    history.back();
  }

  return { open, select, close };
}
