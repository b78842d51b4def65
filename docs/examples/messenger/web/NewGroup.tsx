// The form for a new group, which the backend creates.
import { type FormEvent, useRef } from "react";
import * as backend from "./backend.ts";

export function NewGroup({
  session,
  onCreated,
}: {
  session: backend.Session;
  onCreated: (group: string) => void;
}) {
  const details = useRef<HTMLDetailsElement>(null);
  const others = [...session.names].filter(([address]) => address !== session.address);

  async function create(event: FormEvent<HTMLFormElement>) {
    event.preventDefault();
    const data = new FormData(event.currentTarget);
    event.currentTarget.reset();
    onCreated(await backend.createGroup(session.user, data));
    details.current?.removeAttribute("open");
  }

  return (
    <details ref={details} id="new-group">
      <summary>New group</summary>
      <form id="group" onSubmit={create}>
        <input name="name" placeholder="Name" aria-label="Name" maxLength={100} required />
        <div id="members">
          {others.map(([address, name]) => (
            <label key={address}>
              <input type="checkbox" name="member" value={address.split("@")[0]} />
              {name}
            </label>
          ))}
        </div>
        <button>Create</button>
      </form>
    </details>
  );
}
