// Asks before an action that cannot be undone. Cancel comes first, so it has the focus.
import { type ReactNode, useEffect, useId, useRef } from "react";

export interface ConfirmProps {
  question: string;
  /** The label of the button that confirms. */
  action: string;
  /** Explains what will be lost. */
  children: ReactNode;
  onConfirm: () => void;
  /** Called after either answer. */
  onClose: () => void;
}

export function Confirm({ question, action, children, onConfirm, onClose }: ConfirmProps) {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useEffect(() => dialog.current?.showModal(), []);

  return (
    <dialog
      ref={dialog}
      className="chat-confirm"
      aria-labelledby={`${id}-question`}
      aria-describedby={`${id}-loss`}
      onClose={({ currentTarget }) => {
        onClose();
        if (currentTarget.returnValue === "confirm") onConfirm();
      }}
    >
      <h2 id={`${id}-question`}>{question}</h2>
      <div id={`${id}-loss`}>{children}</div>
      <form method="dialog">
        <button>Cancel</button>
        <button value="confirm">{action}</button>
      </form>
    </dialog>
  );
}
