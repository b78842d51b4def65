// The scrolling list of messages. It loads older ones at its top, and marks as read what the user has reached.
import type { useTimeline } from "eider-client/react";
import { Fragment, useEffect, useRef, useSyncExternalStore } from "react";
import { Bubble } from "./Bubble";
import { useView } from "./context";
import { useScrolling } from "./useScrolling";

function onVisibilityChange(listener: () => void) {
  document.addEventListener("visibilitychange", listener);
  return () => document.removeEventListener("visibilitychange", listener);
}

const useIsPageVisible = () =>
  useSyncExternalStore(
    onVisibilityChange,
    () => !document.hidden,
    () => false,
  );

const dayOf = (time: number) => new Date(time).toDateString();

interface HistoryProps {
  timeline: ReturnType<typeof useTimeline>;
  editedKey?: string;
  isOnline: boolean;
}

export function History({ timeline, editedKey, isOnline }: HistoryProps) {
  const { messages, isLoading, hasOlder, loadOlder } = timeline;
  const { conversation, attempt } = useView();
  const { scroller, list, isAtEnd, onScroll, scrollToEnd } = useScrolling();
  const isPageVisible = useIsPageVisible();
  const last = messages.at(-1);

  useEffect(() => {
    if (last && isAtEnd && isPageVisible && !isLoading) conversation.markRead(last);
  }, [conversation, last, isAtEnd, isPageVisible, isLoading]);

  const ownLastKey = last?.isOwn ? last.key : undefined;
  useEffect(() => {
    if (ownLastKey) scrollToEnd();
  }, [ownLastKey, scrollToEnd]);

  // Each page gets a new observer, which reports again if the button is still in view. After an error, the user can press it.
  const older = useRef<HTMLButtonElement>(null);
  const firstKey = messages.at(0)?.key;
  useEffect(() => {
    if (!older.current) return;
    const observer = new IntersectionObserver(
      (entries) => {
        if (!entries.some((entry) => entry.isIntersecting)) return;
        observer.disconnect();
        loadOlder().catch(console.warn);
      },
      { root: scroller.current, rootMargin: "200px" },
    );
    observer.observe(older.current);
    return () => observer.disconnect();
  }, [scroller, hasOlder, firstKey, loadOlder]);

  return (
    <div className="chat-history">
      <div ref={scroller} className="chat-scroller" tabIndex={0} onScroll={onScroll}>
        <ol ref={list} aria-label="Messages" aria-busy={isLoading}>
          {isLoading && (
            <li className="chat-note">
              {isOnline ? "Loading…" : "Earlier messages appear once you are connected"}
            </li>
          )}
          {hasOlder && (
            <li className="chat-note">
              <button ref={older} onClick={() => attempt(loadOlder())}>
                Show older messages
              </button>
            </li>
          )}
          {messages.map((message, index) => (
            <Fragment key={message.key}>
              {(index === 0 || dayOf(message.time) !== dayOf(messages[index - 1].time)) && (
                <li className="chat-note">
                  {new Date(message.time).toLocaleDateString([], { dateStyle: "medium" })}
                </li>
              )}
              <Bubble message={message} isBeingEdited={message.key === editedKey} />
            </Fragment>
          ))}
        </ol>
      </div>
      {!isAtEnd && (
        <button className="chat-to-end" aria-label="Go to the newest message" onClick={scrollToEnd}>
          ↓
        </button>
      )}
    </div>
  );
}
