// The message that the user is answering.
import type { Conversation, Message, TimelineState } from "eider-client";
import { useTimeline } from "eider-client/react";
import { useCallback, useState } from "react";

/** Like the draft, the choice outlasts a switch to another chat. */
const choices = new WeakMap<Conversation, Message | undefined>();

/** Returns the message with its newest edit, or undefined once it is deleted, and the function that chooses it. */
export function useReply(conversation: Conversation, timeline: TimelineState) {
  const [chosen, setChosen] = useState(choices.get(conversation));
  const choose = useCallback(
    (message: Message | undefined) => {
      choices.set(conversation, message);
      setChosen(message);
    },
    [conversation],
  );

  // A chat that is opened again has only its newest messages, so an older one needs its own timeline.
  const isChosen = ({ key }: Message) => key === chosen?.key;
  const isOlder = chosen && timeline.hasOlder && !timeline.messages.some(isChosen);
  const older = useTimeline(isOlder ? conversation : undefined, { around: chosen });
  const { messages, isLoading } = isOlder ? older : timeline;
  const current = isLoading ? chosen : messages.find(isChosen);
  return [current?.retracted ? undefined : current, choose] as const;
}
