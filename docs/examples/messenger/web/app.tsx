// The page's entry point, with a login that stands in for your product's.
import { StrictMode, useEffect, useState } from "react";
import { createRoot } from "react-dom/client";
import * as backend from "./backend.ts";
import { Messenger } from "./Messenger.tsx";
import "./components/chat.css";
import "./style.css";

function App() {
  const [session, setSession] = useState<backend.Session>();
  const [error, setError] = useState<string>();

  useEffect(() => {
    const show = ({ reason }: PromiseRejectionEvent) =>
      setError(reason instanceof Error ? reason.message : "The connection failed");
    addEventListener("unhandledrejection", show);
    return () => removeEventListener("unhandledrejection", show);
  }, []);

  return (
    <>
      {error && (
        <p id="error" role="alert">
          {error} <button onClick={() => setError(undefined)}>Close</button>
        </p>
      )}
      {session ? (
        <Messenger session={session} onLogout={() => setSession(undefined)} />
      ) : (
        <div id="login">
          <h1>Messenger</h1>
          <p>This stands in for your product's login.</p>
          {["Anna", "Bert", "Carla"].map((name) => (
            <button
              key={name}
              value={name.toLowerCase()}
              onClick={() => backend.startSession(name).then(setSession)}
            >
              Log in as {name}
            </button>
          ))}
        </div>
      )}
    </>
  );
}

createRoot(document.body.appendChild(document.createElement("div"))).render(
  <StrictMode>
    <App />
  </StrictMode>,
);
