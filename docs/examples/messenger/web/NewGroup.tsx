// The form for a new group, which the backend creates.
import { type FormEvent, useRef, useState } from "react";
import * as backend from "./backend.ts";

export function NewGroup({
  session,
  onCreated,
}: {
  session: backend.Session;
  onCreated: (group: string) => void;
}) {
  const details = useRef<HTMLDetailsElement>(null);
  const [isCreating, setIsCreating] = useState(false);
  const [error, setError] = useState<string>();
  const others = [...session.names].filter(([address]) => address !== session.address);

  async function create(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const form = event.currentTarget;
    setError(undefined);
    setIsCreating(true);
    try {
      onCreated(await backend.createGroup(session.user, new FormData(form)));
      form.reset();
      details.current?.removeAttribute("open");
    } catch (reason) {
      setError((reason as Error).message);
    } finally {
      setIsCreating(false);
    }
  }

  return (
    <details ref={details} id="new-group">
      <summary>New group</summary>
      <form id="group" onSubmit={create}>
        <input
          name="name"
          placeholder="Name"
          aria-label="Name"
          maxLength={100}
          pattern=".*\S.*"
          title="The name needs more than spaces."
          required
        />
        <div id="members">
          {others.map(([address, name]) => (
            <label key={address}>
              <input type="checkbox" name="member" value={address.split("@")[0]} />
              {name}
            </label>
          ))}
        </div>
        {error && <p role="alert">{error}</p>}
        <button disabled={isCreating}>Create</button>
      </form>
    </details>
  );
}
