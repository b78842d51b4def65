// The button that turns on push notifications. worker/worker.ts shows them.
import type { Chat } from "eider-client";
import { useEffect, useState } from "react";

async function enablePush(chat: Chat): Promise<void> {
  await navigator.serviceWorker.register("/worker.js");
  const { pushManager } = await navigator.serviceWorker.ready;
  const subscription = await pushManager.subscribe({
    userVisibleOnly: true,
    applicationServerKey: await chat.push.key(),
  });
  await chat.push.enable(subscription.toJSON());
  localStorage.pushUser = chat.address;
}

export function Notifications({ chat }: { chat: Chat }) {
  const [isEnabled, setIsEnabled] = useState(false);

  // Each new client has to enable them again.
  useEffect(() => {
    if (localStorage.pushUser === chat.address)
      void enablePush(chat).then(() => setIsEnabled(true));
  }, [chat]);

  async function ask() {
    await Notification.requestPermission();
    await enablePush(chat);
    setIsEnabled(true);
  }

  return (
    <button id="notify" hidden={isEnabled} onClick={ask}>
      Enable notifications
    </button>
  );
}
